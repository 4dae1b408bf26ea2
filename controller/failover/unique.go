package failover

import (
	"cmp"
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
	for _, name := range b.deletedTopics() {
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
		return codeOf(&g) != status.StrandedRecords || b.source.recreated(name, g.TopicID)
	})
}

// scanTopics compares source topics with the target. It returns a progressError if that takes longer than Config.ReadTimeout,
// and the next call continues the scan. A topic that cannot be read gets a finding that delays it.
func (t *term) scanTopics(ctx context.Context, a *attempt, b *failback, names []string, purpose string) ([]scanResult, error) {
	var inputs []scanInput
	for _, name := range names {
		target := b.inFull[name].Target
		stranded := t.strandedOnSource(b, name)
		mapped := cmp.Or(b.state.promoted[name], &promotion{}).Partitions
		for _, p := range b.source.partitions(name) {
			in := scanInput{source: p, target: route.Partition{Topic: target, Partition: p.Partition}}
			if int(p.Partition) < len(mapped) {
				in.target.Partition = mapped[p.Partition].TargetPartition
			}
			in.addedHeaders = t.addedHeaders(name, target)
			in.stranded = slices.DeleteFunc(slices.Clone(stranded), func(g offsets.Gap) bool { return g.Partition != p.Partition })
			inputs = append(inputs, in)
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
	if !route.IsReverse(t.deps.Route.Key()) {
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
// or accepts their code.
func (d *draft) listUniqueRecords(ctx context.Context, b *failback) {
	a := d.plan
	purpose := scanForDeletion
	if d.req.DryRun {
		purpose = scanForDryRun
	}
	results, err := d.scanTopics(ctx, a, b, b.deletedTopics(), purpose)
	if err != nil {
		a.add(rule{code: status.ComparingRecords}, err.Error())
	}

	// The plan compares the remaining topics later. It may then delete only what the request names.
	unknown := a.delayed(&a.Plan)
	for _, name := range b.deletedTopics() {
		if err != nil {
			unknown[name] = true
		}
	}
	a.Compared = len(unknown) == 0
	for _, r := range d.req.Discard {
		if unknown[r.Topic] {
			a.UniqueRecords = append(a.UniqueRecords, r)
		}
	}

	allowed := d.discardedIn(b, d.req.Discard)
	for i := range results {
		for _, r := range results[i].unique {
			if unknown[r.Topic] {
				continue
			}
			a.UniqueRecords = append(a.UniqueRecords, r)
			switch {
			case allowed.covers(&r):
				d.notes.addPartition(discardedRule(r.Code), r.partition(), r.describe())
			case d.req.Discard != nil:
				d.notes.addPartition(unseenRule(r.Code), r.partition(), r.describe())
			default:
				d.notes.addPartition(uniqueRule(r.Code), r.partition(), r.describe())
			}
		}
	}
	slices.SortStableFunc(a.UniqueRecords, func(x, y UniqueRange) int { return x.partition().Compare(y.partition()) })
}

// checkDiscarded ends a running plan if a scan has found unique records that the plan does not list.
func (t *term) checkDiscarded(a *attempt, b *failback, results []scanResult) {
	allowed := t.discardedIn(b, a.UniqueRecords)
	for i := range results {
		for _, r := range results[i].unique {
			if !allowed.covers(&r) {
				a.addPartition(unseenRule(r.Code), r.partition(), r.describe())
			}
		}
	}
}

// uniqueRule is the rule for unique records that are listed for the first time.
func uniqueRule(code status.Code) rule {
	kind := "records"
	if code == status.StrandedRecords {
		kind = "stranded records"
	}
	return rule{
		code: code, effect: fails, acceptable: true,
		summary: "the rebuild would delete " + kind + " that only {source} has",
		remedy:  "Save them first with `causeway failback --rebuild --topics TOPIC --export-stranded FILE`.",
	}
}

func discardedRule(code status.Code) rule {
	return rule{code: code, summary: "the rebuild deletes exported or accepted records that only {source} has", remedy: "None."}
}

// unseenRule is the rule for unique records that have appeared since the listing. It cannot be accepted, because the
// operator has made the decision without them.
func unseenRule(code status.Code) rule {
	return rule{
		code: code, effect: fails, summary: "only {source} has records that were neither exported nor accepted",
		remedy: "If retention on {target} is deleting the copies, raise it for the time of the rebuild. " +
			"Then run `causeway failback --rebuild --topics TOPIC --export-stranded FILE`.",
	}
}
