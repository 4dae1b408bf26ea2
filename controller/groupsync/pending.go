package groupsync

import (
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// A transaction can hold offsets of a group. OffsetFetch returns the previous offsets until the transaction marker has
// reached the group coordinator, which is after EndTxn has been acknowledged (KIP-447). A group that moved in that time
// would process the records of the transaction again.
//
// A busy application almost always has such offsets. A round therefore still syncs the previous offsets, but does not
// call them exact.

const reasonPending = "an unfinished transaction has a later offset of the group; " +
	"it ends at the latest after the transaction.timeout.ms of its producer"

// maxPendingSearch limits the pairs of a group and a partition in which a round searches for a first commit outside
// the known topics of the groups. The search can be part of the pause of a client switch.
const maxPendingSearch = 100_000

// readPending finds the pending offsets, and updates the other offsets. Call it after the offsets have been fetched.
func (r *round) readPending(ctx context.Context) {
	var total int
	for _, topic := range r.copied {
		total += int(topic.Partitions)
	}
	everywhere := !r.req.scheduled && total*len(r.names) <= maxPendingSearch

	wanted := map[string][]route.Partition{}
	for name, fetched := range r.source.offsets {
		_, listed := r.source.listing.Groups[name]
		if fetched.Err == nil && (listed || len(fetched.Offsets) > 0) {
			wanted[name] = r.mayCommitIn(name, everywhere)
		}
	}
	maps.DeleteFunc(wanted, func(_ string, parts []route.Partition) bool { return len(parts) == 0 })

	for name, stable := range r.deps.Source.FetchStable(ctx, wanted) {
		if stable.Err == nil {
			// A transaction may have ended between the two requests.
			merged := r.source.offsets[name].Offsets
			if merged == nil {
				merged = groups.Offsets{}
			}
			maps.Copy(merged, stable.Offsets)
			stable.Offsets = merged
			stable.Pending = slices.DeleteFunc(stable.Pending, func(p route.Partition) bool {
				return r.ignores(name, p.Topic)
			})
		}
		r.source.offsets[name] = stable
	}
}

// mayCommitIn returns the partitions in which a group may have pending offsets. These are all mirrored partitions if
// everywhere is set, or if no topic of the group is known.
func (r *round) mayCommitIn(name string, everywhere bool) (parts []route.Partition) {
	topics := map[string]bool{}
	for _, topic := range r.source.assigned[name] {
		topics[topic] = true
	}
	for p := range r.source.offsets[name].Offsets {
		topics[p.Topic] = true
		if r.isCopy(p.Topic) && r.copied[p.Topic].Partitions == 0 {
			parts = append(parts, p)
		}
	}

	names := maps.Keys(topics)
	if everywhere || len(topics) == 0 {
		names = maps.Keys(r.copied)
	}
	for topic := range names {
		for n := range r.copied[topic].Partitions {
			parts = append(parts, route.Partition{Topic: topic, Partition: n})
		}
	}
	return parts
}

// markPending changes the rows of the partitions with pending offsets. It adds a row for the first commit in a topic.
// A group that skips records can also repeat others, and an operator accepts these two risks separately.
func (p *plan) markPending() {
	result := Result{State: Earlier, Reason: reasonPending}
	pending := map[route.Partition]bool{}
	for _, source := range p.source.offsets[p.name].Pending {
		pending[source] = true
	}

	for i := range p.rows {
		row := &p.rows[i]
		if pending[row.source()] && row.Repeats == 0 {
			row.Repeats = Unknown
			row.pending = true
			if row.State == Exact {
				row.Result = result
			}
		}
		delete(pending, row.source())
	}
	for source := range pending {
		row := p.addRow(source, route.NoOffset, result, Effect{Repeats: Unknown})
		row.SourceOffset = route.NoOffset
		row.pending = true
	}
}
