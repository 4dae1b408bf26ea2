package lifecycle

// This file has property 11: a good verdict means that applications would find the same data on the other cluster.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// The codes of the findings that report a difference between the clusters.
const (
	targetDeletedRecords  = "target_deleted_records"
	targetTransactionOpen = "target_transaction_open"
	partitionCountsDiffer = "partition_counts_differ"
	keysDiffer            = "keys_differ"
	keysNotCompared       = "keys_not_compared"
)

// difference is something that an application would notice if it moved to the standby. The records that the mirror has
// not copied are the subject of the properties 1 and 4.
type difference struct {
	code      string // of the finding that reports it
	cause     string // only tells the classes of violations apart
	partition int
	record    *record // that one cluster lacks; nil if the difference is not that of one record
	site      *site   // that lacks the record
	detail    string
	// optional is true if a finding is neither required nor false, because another report or a user's action covers it.
	optional bool
}

// asFlaw returns the flaw of not reporting the difference. c may be nil.
func (d difference) asFlaw(t *topic, c *cutover) flaw {
	return flaw{topic: t, partition: d.partition, site: d.site, record: d.record, subject: d.code, cutover: c}
}

// differences compares the clusters. The gaps are those that a cutover reports.
func (w *world) differences(t *topic, gaps map[partitionID]offsetRange) []difference {
	active := t.on[t.active]
	standby := t.on[t.active.other]
	if !active.exists() || !standby.exists() {
		return nil
	}

	all := countDifferences(active, standby)
	for i := range active.partitions {
		all = append(all, deletedOnStandby(t, i)...)
		all = append(all, hiddenOnStandby(t, i)...)
		all = append(all, w.differentKeys(t, i, gaps[partitionID{t.name, i}])...)
	}
	return all
}

// countDifferences compares the partition counts, from which a producer computes the partition of a key.
func countDifferences(active, standby *replica) []difference {
	if active.partitionCount == standby.partitionCount {
		return nil
	}

	found := difference{code: partitionCountsDiffer, cause: "more"}
	if standby.partitionCount < active.partitionCount {
		found.cause = "fewer"
	}
	found.detail = fmt.Sprintf("the standby has %d partitions instead of %d", standby.partitionCount, active.partitionCount)
	return []difference{found}
}

// clockSkew is how far the mirror allows the clock of a broker to be ahead; see limits.md.
const clockSkew = time.Minute

// deletedOnStandby returns the records of the active cluster that precede the log start offset of the standby.
func deletedOnStandby(t *topic, i int) (all []difference) {
	standby := t.on[t.active.other]
	for _, e := range t.on[t.active].partition(i).entries {
		removal, deleted := t.deletions[copyID{e.record, standby.id}]
		// A retention that a user has set on only one topic is a conflict, unless the route declares it.
		declared := removal == byRetention && !t.had("configured")
		if !deleted || declared || standby.partition(i).has(e.record) {
			continue
		}

		all = append(all, difference{
			code: targetDeletedRecords, cause: "purged", partition: i, record: e.record,
			detail:   fmt.Sprintf("the standby has deleted %v of partition %d", e, i),
			optional: removal != early,
		})
	}
	return all
}

// retentionExplains reports whether the retention of either cluster may have deleted a record by now. Nothing then shows
// whether the standby has deleted it early, and a record that has expired on the active cluster is no loss.
func (t *topic) retentionExplains(r *record) bool {
	retains := func(on *replica) bool {
		return on.configs[retentionBytes] == "-1" && !on.isOlderThanRetention(r.timestamp.Add(-clockSkew))
	}
	return !retains(t.on[t.active]) || !retains(t.on[t.active.other])
}

// hiddenOnStandby returns the copies that a read_committed consumer cannot reach on the standby.
func hiddenOnStandby(t *topic, i int) []difference {
	hidden := t.on[t.active.other].partition(i).hidden
	if len(hidden) == 0 {
		return nil
	}
	detail := fmt.Sprintf("an open transaction on the standby hides %v of partition %d", hidden, i)
	return []difference{{code: targetTransactionOpen, cause: "hidden", partition: i, detail: detail}}
}

// copyID identifies a record in one topic of one cluster.
type copyID struct {
	record  *record
	topicID [16]byte
}

// deletion says why the log start offset has passed a record.
type deletion int

const (
	byRetention deletion = iota // under configs that a user has chosen
	early                       // by DeleteRecords, or under a retention that no user has chosen
	accepted                    // early, and the operator has accepted that
)

func (t *topic) acceptDeletions() {
	for id, reason := range t.deletions {
		if reason == early {
			t.deletions[id] = accepted
		}
	}
}

// differentKeys returns the keys of a compacted topic that have different latest values on the clusters.
func (w *world) differentKeys(t *topic, i int, gap offsetRange) (all []difference) {
	active := t.on[t.active]
	standby := t.on[t.active.other]
	if !active.hasPolicy("compact") && !standby.hasPolicy("compact") {
		return nil
	}

	log := active.partition(i)
	want := log.table()
	got := standby.partition(i).table()
	either := maps.Clone(want)
	maps.Copy(either, got)

	// A key differs by configuration, or until the mirror has caught up, or because of a reported gap.
	covered := func(r *record) bool {
		uncopied := !r.copied && r.origin == t.active
		inGap := gap.from <= r.firstOffset && r.firstOffset < gap.to
		pending := r.generation == t.generation && log.has(r)
		return r.origin == w.sites[0] && w.omits(r.origin, r) || w.filters(r) || r.skipped || uncopied && (inGap || pending)
	}
	readable := log.stable == log.end && standby.partition(i).stable == standby.partition(i).end
	isTable := active.hasPolicy("compact") && standby.hasPolicy("compact")

	for _, key := range slices.Sorted(maps.Keys(either)) {
		if want[key] == got[key] {
			continue
		}
		history := w.recordsOfKey(either[key])
		deleted := &record{id: "deleted"}
		found := difference{
			code: keysDiffer, cause: whyKeyDiffers(t, history), partition: i,
			detail: fmt.Sprintf("the key %s of partition %d is %s on the active cluster, and %s on the standby",
				key, i, cmp.Or(want[key], deleted).id, cmp.Or(got[key], deleted).id),
			optional: !readable || !isTable || slices.ContainsFunc(history, covered),
		}
		switch {
		case want[key] == nil:
			found.record = got[key]
			found.site = t.active
		case got[key] == nil:
			found.record = want[key]
			found.site = t.active.other
		}
		all = append(all, found)
	}
	return all
}

const strandedTail = "stranded-tail"

// whyKeyDiffers names the likely cause of a difference.
func whyKeyDiffers(t *topic, history []*record) string {
	switch {
	case t.had("deleted", "lost"):
		return "lost-records"
	case slices.ContainsFunc(history, func(r *record) bool { return r.stray }):
		return "foreign-record"
	case slices.ContainsFunc(history, func(r *record) bool { return r.inGap }):
		return strandedTail
	}
	return "expired-tombstone"
}

// checkEquivalence checks that a settled route is ready only without a difference, and that it reports no false one.
func (w *world) checkEquivalence(t *topic, route *routeStatus) {
	if !w.settled {
		return
	}

	found := w.differences(t, nil)
	for _, d := range found {
		if route.failover == ready && !d.optional {
			w.violateAt(11, "ready-hides/"+d.code+"/"+d.cause, d.asFlaw(t, nil), "%s", d.detail)
		}
	}

	if t.paused || w.transaction != nil {
		return
	}
	for _, c := range route.conditions {
		compares := slices.Contains([]string{targetDeletedRecords, partitionCountsDiffer, keysDiffer}, c.Code)
		exists := slices.ContainsFunc(found, func(d difference) bool { return d.code == c.Code })
		named := slices.Contains(topicName.FindAllString(strings.Join(c.Subjects, " "), -1), t.name)
		if compares && named && !exists && c.Severity != "info" {
			w.violate(11, "false-difference/"+c.Code, t, "%s", c.Message)
		}
	}
}

// checkCutoverEquivalence checks that a promote or a failover has a finding for each difference, and that it reports no
// missing offsets only if the standby lacks no record. The topic has not moved yet.
func (w *world) checkCutoverEquivalence(t *topic, c *cutover) {
	found := w.differences(t, c.gaps)
	if before := c.before[t]; c.kind == reverse && before != nil && before[t.active].exists() && t.on[t.active.other].exists() {
		// The opposite direction may have added partitions to the old source by now.
		found = append(found, countDifferences(before[t.active], t.on[t.active.other])...)
	}

	for _, d := range found {
		if d.optional {
			continue
		}
		reported := c.warnsOf(d.code, t) || d.code == keysDiffer && c.warnsOf(keysNotCompared, t)
		if !reported {
			w.violateAt(11, "cutover-hides/"+c.kind+"/"+d.code+"/"+d.cause, d.asFlaw(t, c), "%s", d.detail)
		}
		missing, listed := c.missing[partitionID{t.name, d.partition}]
		if d.code == targetDeletedRecords && listed && missing == 0 {
			w.violateAt(11, "missing-0-is-false/"+c.kind, d.asFlaw(t, c), "%s", d.detail)
		}
	}
}

// checkForeignGaps checks that the mirror calls neither its own records nor a transaction marker the records of another producer.
func (w *world) checkForeignGaps(t *topic, gaps []knownGap) {
	if t.had("written") {
		return
	}
	for _, g := range gaps {
		if g.Kind == "foreign" && modelName(g.Topic) == t.name {
			w.violateAt(11, "foreign-gap", flaw{topic: t, partition: g.Partition},
				"no producer has written to the standby, but there is the gap %+v", g)
		}
	}
}

// checkCompared checks that no comparison and no rebuild is left unfinished when a healthy route has been quiet.
func (w *world) checkCompared(status status) {
	for _, route := range status.routes {
		for _, code := range route.limits {
			if status.healthy && (strings.HasSuffix(code, "_not_compared") || code == "rebuild_incomplete") {
				w.violate(11, "never-finishes/"+code, nil, "%s", status)
			}
		}
	}
}
