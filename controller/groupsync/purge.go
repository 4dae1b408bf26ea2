package groupsync

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// A repartition topic has no retention limit, because its application deletes the records that it has read. This file
// repeats that deletion on the target, so that the copy does not grow without a limit.

// purgeCopies deletes the copies of the records that applications have purged on the source. Call it after the commits
// of the plans.
//
// It runs inside the round, because a cutover waits for earlier rounds, and must not be followed by a deletion. It does
// nothing in the rounds of a failover or of a repair.
func (r *round) purgeCopies(ctx context.Context, plans map[string]*plan) {
	if r.req.Force != "" || len(r.req.Topics) > 0 || r.req.WithoutSource {
		return
	}
	purges := map[route.Partition]groups.Purge{} // by target partition
	for name, topic := range r.topics {
		names := groups.PurgingGroups(name)
		for n := int32(0); n < topic.Partitions && len(names) > 0 && !topic.reversed; n++ {
			source := route.Partition{Topic: name, Partition: n}
			partition := r.partition(source)
			limit := min(r.purgeLimit(source), r.readOnTarget(names, partition.target, plans))
			if limit <= max(0, partition.targetLog.Start) {
				continue
			}

			purge := groups.Purge{Before: limit, Checkpoint: *partition.checkpoint}
			if r.cutovers.Returned != nil {
				purge.Returned = r.cutovers.Returned(source, partition.checkpoint.TargetTopicID)
			}
			purges[partition.target] = purge
		}
	}

	r.term.purgeErr = nil
	if len(purges) > 0 {
		r.term.purgeErr = r.deps.PurgeCopies(ctx, purges)
	}
}

// purgeLimit returns the target offset below which the mirror needs no record of a partition, or 0.
func (r *round) purgeLimit(source route.Partition) route.Offset {
	s := r.partition(source)
	c := s.checkpoint
	log, known := r.source.log(source)
	if !known || s.obstacle.State != "" || s.topicID != s.template.topicID || r.cutovers.Promoted[source.Topic] || c.Sealed {
		return 0
	}
	// Without a producer ID, the copies cannot be distinguished from the records of another writer.
	if s.shared != "" || !c.HasProducerID() {
		return 0
	}

	// The last copy stays. A takeover and a cutover read it to prove that the target has not lost records. If a
	// marker that fills a hole follows the last copy, only that marker stays.
	limit := min(c.Translate(log.Start).Offset, c.TargetOffset-1)
	if first, n := s.gaps.onTarget.within(s.targetLog.Start, limit); n != 0 { // the operator may still export the gap
		return first
	}
	return limit
}

// readOnTarget returns the offset below which the application does not need a target partition after a failover, or 0.
// names holds the groups that may be the application's.
func (r *round) readOnTarget(names []string, target route.Partition, plans map[string]*plan) (read route.Offset) {
	for _, name := range names {
		offset := r.target.offsets[name].Offsets[target].Offset
		if p := plans[name]; p != nil && p.syncRecords[target] != nil { // the round may have rewound the group
			offset = min(offset, p.syncRecords[target].offset)
		}
		read = max(read, offset)
	}
	return read
}
