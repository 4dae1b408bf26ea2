package cutover

import (
	"context"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file decides whether a rebuild may delete the records of a topic. The known gaps cannot show that. A record can be on
// only one cluster without ever having been a gap, for example because of route.start, a filter or a shorter retention.

// Gap returns the range in the form that Manager.GapRecords takes.
func (r *UniqueRange) Gap() offsets.Gap {
	return offsets.Gap{Kind: offsets.GapStranded, TopicID: r.TopicID, Partition: r.Partition, From: r.From, To: r.To}
}

func (r *UniqueRange) valid() bool {
	return (r.Code == status.StrandedRecords || r.Code == status.OnlyCopy) && 0 <= r.From && r.From < r.To && r.Records > 0
}

func (r *UniqueRange) partition() route.Partition {
	return route.Partition{Topic: r.Topic, Partition: r.Partition}
}

func (r *UniqueRange) describe() string {
	return fmt.Sprintf("%s at offsets %d to %d", human.Plural(r.Records, "record"), r.From, r.To-1)
}

// discarded holds the ranges that the operator allows a rebuild to delete, by source partition.
type discarded map[route.Partition][]offsets.Gap

// discardedIn returns the given ranges, and the stranded records of the topics that the operator has accepted earlier.
// An inexact gap does not count, because it can also hold the mirrored records that the target has deleted.
func (t *term) discardedIn(b *failback, ranges []UniqueRange) discarded {
	all := discarded{}
	for i := range ranges {
		p := ranges[i].partition()
		all[p] = append(all[p], ranges[i].Gap())
	}
	for _, name := range b.topicsToDelete() {
		for _, g := range t.strandedOnSource(b, name) {
			if !g.Accepted.IsZero() && !g.Inexact {
				p := route.Partition{Topic: name, Partition: g.Partition}
				all[p] = append(all[p], g)
			}
		}
	}
	return all
}

func (d discarded) covers(r *UniqueRange) bool {
	return slices.ContainsFunc(d[r.partition()], func(g offsets.Gap) bool {
		return !g.TopicID.Differs(r.TopicID) && g.From <= r.From && r.To <= g.To
	})
}

// strandedOnSource returns the gaps with the code stranded_records that the source's present topic has.
func (t *term) strandedOnSource(b *failback, name string) []offsets.Gap {
	return slices.DeleteFunc(t.gapsOf(name, b.inFull[name].Target), func(g offsets.Gap) bool {
		return codeOf(&g) != status.StrandedRecords || b.source.Recreated(name, g.TopicID)
	})
}

// scanTopics compares the topics to delete with the target. It returns a progressError if that takes longer than
// Config.ReadTimeout, and the next call continues the scan. A topic that cannot be read gets a finding that delays it.
// expiredBefore holds logscan.CopySearch.ExpiredBefore by topic, and may be nil.
func (t *term) scanTopics(ctx context.Context, a *attempt, b *failback, purpose string, expiredBefore map[string]int64) ([]scanResult, error) {
	var inputs []scanInput
	for _, name := range b.topicsToDelete() {
		target := b.inFull[name].Target
		stranded := t.strandedOnSource(b, name)
		for _, p := range b.source.Partitions(name) {
			inputs = append(inputs, scanInput{
				source:        p,
				target:        route.Partition{Topic: target, Partition: p.Partition},
				expiredBefore: expiredBefore[name],
				addedHeaders:  t.addedHeaders(name, target),
				stranded:      slices.DeleteFunc(slices.Clone(stranded), func(g offsets.Gap) bool { return g.Partition != p.Partition }),
			})
		}
	}
	if len(inputs) == 0 {
		return nil, nil
	}

	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	results, err := t.scans.poll(ctx, purpose, inputs)
	for i := range results {
		if r := &results[i]; r.err != nil {
			a.addPartition(notCompared(), r.source, r.err.Error())
		}
	}
	return results, err
}

// addedHeaders returns the headers that the route appends to the records of a topic. Only its forward direction does that.
func (t *term) addedHeaders(name, target string) []batch.Header {
	if t.deps.Route.Direction == route.Forward {
		return t.deps.AddedHeaders(name)
	}
	if forward, _ := t.deps.Opposite.Manager(); forward != nil {
		return forward.deps.AddedHeaders(target)
	}
	return nil
}

// The purposes of scans. The deletion never relies on the scan of a dry run, which can be old.
const (
	scanForDryRun   = "dry run"
	scanForDeletion = "deletion"
)

// listUniqueRecords adds the records that only the source has to a new plan. They block it unless the request discards them,
// or accepts their code. expiredBefore is the result of checkTargetConfigs.
func (d *draft) listUniqueRecords(ctx context.Context, b *failback, expiredBefore map[string]int64) {
	a := d.plan
	purpose := scanForDeletion
	if d.req.DryRun {
		purpose = scanForDryRun
	}
	hasDiscardList := d.req.Discard != nil
	if hasDiscardList { // more copies expire every moment, so the listing would never match the export
		expiredBefore = nil
	}
	results, err := d.scanTopics(ctx, a, b, purpose, expiredBefore)
	if err != nil {
		a.add(rule{code: status.ComparingRecords}, err.Error())
	}
	delayed := a.delayed(&a.Plan)
	a.Compared = err == nil && len(delayed) == 0

	var found []UniqueRange
	for i := range results {
		if !delayed[results[i].source.Topic] {
			found = append(found, results[i].unique...)
		}
	}
	allowed := d.discardedIn(b, d.req.Discard)
	a.UniqueRecords = found
	if hasDiscardList {
		d.notes.blockUnlisted(allowed, found)
		a.UniqueRecords = slices.DeleteFunc(slices.Clone(d.req.Discard), func(r UniqueRange) bool { return !a.active(r.Topic) })
	}
	for _, r := range a.UniqueRecords {
		finding := uniqueRule(r.Code)
		if allowed.covers(&r) {
			finding = discardedRule(r.Code)
		}
		d.notes.addPartition(finding, r.partition(), r.describe())
	}
}

// uniqueRule is the rule for unique records that are listed for the first time.
func uniqueRule(code status.Code) rule {
	summary := "the rebuild would delete records that {target} lacks or is about to delete"
	if code == status.StrandedRecords {
		summary = "the rebuild would delete stranded records that only {source} has"
	}
	return rule{
		code:       code,
		effect:     fails,
		acceptable: true,
		summary:    summary,
		remedy:     "Save them first with `causeway failback --rebuild --topics TOPIC --export-stranded FILE`.",
	}
}

func discardedRule(code status.Code) rule {
	return rule{
		code:    code,
		summary: "the rebuild deletes exported or accepted records that only {source} has",
		remedy:  "None.",
	}
}

// blockUnlisted adds the unique records that have appeared since the listing. They cannot be accepted, because the operator has
// decided without them.
func (f *findings) blockUnlisted(allowed discarded, found []UniqueRange) {
	for _, r := range found {
		if allowed.covers(&r) {
			continue
		}
		f.addPartition(rule{
			code:    r.Code,
			effect:  fails,
			summary: "only {source} has records that were neither exported nor accepted",
			remedy: "Stop the producers on {source}. If {target} is deleting or compacting the copies, raise its retention or " +
				"`min.compaction.lag.ms` for the time of the rebuild. Then run " +
				"`causeway failback --rebuild --topics TOPIC --export-stranded FILE` with a new file.",
		}, r.partition(), r.describe())
	}
}
