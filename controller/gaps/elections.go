package gaps

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// electionQuery names the log of a gap, and the first leader epoch that can have replaced the gap's records.
type electionQuery struct {
	onTarget        bool
	partition       route.Partition // on the cluster that has the records
	nextLeaderEpoch int32
}

// SetLeaderEpochs gives new gaps the leader epochs of an observation from before their records were read. found is by
// source topic. Call it before the gaps are stored, because an operator can accept them before the next observation.
func SetLeaderEpochs(observed *observe.Observation, found map[string][]offsets.Gap) {
	for name, gaps := range found {
		for i := range gaps {
			if gap := &gaps[i]; ofApplications(gap) && gap.NextLeaderEpoch == 0 {
				query, _ := queryFor(observed, name, gap)
				gap.NextLeaderEpoch = query.snapshot(observed).LeaderEpoch(query.partition) + 1
			}
		}
	}
}

// ApplyElections updates the stranded and foreign gaps of an observation whose partitions have had a leader election.
// Without such a gap, it does no I/O. A gap whose election cannot be examined stays unchanged, for the next call.
//
// An operator accepts records, but a gap has only their offsets. After an unclean election, a producer can write other
// records to those offsets. The acceptance must neither hide these records, nor allow a rebuild to delete them.
func (f *Finder) ApplyElections(ctx context.Context, observed *observe.Observation) error {
	due := map[electionQuery]bool{}
	topics := map[string]bool{}
	for name := range observed.Topics {
		for _, gap := range observed.Gaps[name] {
			if query, elected := queryFor(observed, name, &gap); elected {
				due[query] = true
				topics[name] = true
			}
		}
	}
	if len(due) == 0 {
		return nil
	}

	elections, readErr := f.readElections(ctx, observed, slices.Collect(maps.Keys(due)))
	storeErr := f.Table.Change(ctx, slices.Collect(maps.Keys(topics)), func(name string, known []offsets.Gap) []offsets.Gap {
		var next []offsets.Gap
		for _, gap := range known {
			query, elected := queryFor(observed, name, &gap)
			if election, read := elections[query]; elected && read {
				next = append(next, gap.AfterElection(election)...)
			} else {
				next = append(next, gap)
			}
		}
		return offsets.WithGaps(next)
	})
	return errors.Join(readErr, storeErr)
}

// unexaminedAcceptances returns the partitions that have an accepted gap for which ApplyElections has not succeeded.
func unexaminedAcceptances(observed *observe.Observation) (partitions []route.Partition) {
	for name := range observed.Topics {
		for _, gap := range observed.Gaps[name] {
			if _, elected := queryFor(observed, name, &gap); elected && !gap.Accepted.IsZero() {
				partitions = append(partitions, route.Partition{Topic: name, Partition: gap.Partition})
			}
		}
	}
	return partitions
}

// queryFor reports whether the present leader of a gap's partition can have other records at the gap's offsets.
func queryFor(observed *observe.Observation, name string, gap *offsets.Gap) (query electionQuery, elected bool) {
	query = electionQuery{
		onTarget:        gap.OnTarget,
		partition:       route.Partition{Topic: name, Partition: gap.Partition},
		nextLeaderEpoch: gap.NextLeaderEpoch,
	}
	if gap.OnTarget {
		query.partition.Topic = observed.Topics[name].Target
	}
	if !gap.Accepted.IsZero() { // if the leader epoch is unknown, any election can have followed the acceptance
		query.nextLeaderEpoch = max(1, gap.NextLeaderEpoch)
	}

	listed := query.snapshot(observed)
	log := listed.Of(query.partition)
	readable := log.Err == nil && !listed.Recreated(query.partition.Topic, gap.TopicID)
	inLog := gap.From < log.End && log.Start < gap.To
	return query, ofApplications(gap) && readable && inLog && !gap.SeenIn(listed.LeaderEpoch(query.partition))
}

func ofApplications(gap *offsets.Gap) bool {
	return gap.Kind == offsets.GapStranded || gap.Kind == offsets.GapForeign
}

func (q electionQuery) snapshot(observed *observe.Observation) *logscan.Snapshot {
	if q.onTarget {
		return observed.Target
	}
	return observed.Source
}

// readElections omits the queries that fail.
func (f *Finder) readElections(
	ctx context.Context, observed *observe.Observation, queries []electionQuery,
) (map[electionQuery]offsets.Election, error) {
	elections := map[electionQuery]offsets.Election{}
	var failures []error
	for len(queries) > 0 {
		// A request goes to one cluster, and has one leader epoch for each partition.
		first := queries[0]
		listed := first.snapshot(observed)
		positions := map[route.Partition]offsets.Checkpoint{}
		var sent, later []electionQuery
		for _, query := range queries {
			p := query.partition
			if _, taken := positions[p]; taken || query.onTarget != first.onTarget {
				later = append(later, query)
				continue
			}
			positions[p] = offsets.Checkpoint{SourceOffset: listed.Of(p).End, LeaderEpoch: query.nextLeaderEpoch - 1}
			sent = append(sent, query)
		}
		queries = later

		intact, failed := f.cluster(first.onTarget).IntactUntil(ctx, positions)
		for _, query := range sent {
			p := query.partition
			if failed[p] != nil {
				failures = append(failures, failed[p])
				continue
			}
			elections[query] = offsets.Election{
				LeaderEpoch: listed.LeaderEpoch(p),
				Kept:        intact[p],
				End:         listed.Of(p).End,
				FoundMs:     time.Now().UnixMilli(),
			}
		}
	}
	return elections, errors.Join(failures...)
}

func (f *Finder) cluster(onTarget bool) *boundary.Cluster {
	if onTarget {
		return f.Target
	}
	return f.Source
}
