package connector

import (
	"cmp"
	"context"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/purgatory"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/producer"
)

// laneBuilder creates the lanes of starting partitions, and connects them to the data path.
type laneBuilder struct {
	cfg      Config
	table    *partitionTable
	drainer  *drainer
	spiller  *spiller
	fetchers *fetcher.Fetchers
	mirror   *mirror.Mirror
	producer *producer.Producer
	topics   *topics.Manager
	waits    *purgatory.Purgatory[string]
	events   *events.Log
}

// plan returns the settings with which a partition's lane copies records to the target topic.
func (b *laneBuilder) plan(pair *topics.Pair, target topics.Snapshot, part *partition, at offsets.Checkpoint) mirror.Plan {
	plan := mirror.Plan{
		Source:         part.source,
		Target:         pair.TargetOf(part.source),
		Merged:         pair.MergesTarget(part.source),
		Records:        pair.Mapping.Records,
		IDExpiration:   pair.IDExpiration,
		FetchResumed:   b.fetchers.Resumed,
		Codecs:         b.cfg.TargetCodecs,
		On:             &b.cfg.On,
		KeepAppendTime: target.KeepsTimestamps(),
		MaxBatchBytes:  target.BatchLimit(),
	}
	plan.Align = b.cfg.PreserveOffsets && pair.CanKeepOffsets(part.source)
	if pair.NoZstd {
		plan.Codecs = plan.Codecs.WithoutZstd()
	}
	if pair.Provenance != nil {
		plan.Returned = pair.Provenance.Returned
	}

	if restart := part.resume.Restart; restart != nil {
		afterSkippedRecord := restart.Cause == mirror.RecordSkipped && at.SourceOffset == restart.At+1
		afterDeletedRange := restart.Cause == mirror.RecordsDeleted && at.SourceOffset == restart.To
		if afterSkippedRecord || afterDeletedRange {
			plan.Skipped = restart // the lane's status mentions the records that were just skipped
		}
	}
	if b.cfg.On.TargetLost != mirror.Halt {
		plan.RecheckAfter = b.cfg.TargetRecheckAfter
	}
	if b.cfg.Merge {
		plan.Merge = min(mergeBytes, cmp.Or(plan.MaxBatchBytes, mergeBytes))
		plan.Replicated = len(pair.Target.Partitions[0].Replicas) > 1
	}
	return plan
}

// startLane creates a partition's lane at a checkpoint, and connects it to the fetcher and the producer. mapping is
// a copy of pair.Mapping, which the partitions of the topic share.
func (b *laneBuilder) startLane(
	ctx context.Context, pair *topics.Pair, mapping *handler.Topic, part *partition, at offsets.Checkpoint,
) {
	target := b.topics.Track(pair, part.source)
	plan := b.plan(pair, target, part, at)
	identity := b.table.logIdentity(part, at)
	if identity != nil {
		plan.SourceMarks = identity.Marks
	}
	slot := b.producer.Slot(plan.Target)
	partSpill := b.table.spillOf(part)
	wake := func() { b.fetchers.Wake(part.source) }
	if partSpill != nil {
		partSpill.Open(route.Position{Offset: at.SourceOffset, LeaderEpoch: at.LeaderEpoch})
		wake = partSpill.Wake
	}
	lane := b.mirror.Add(plan, at, mirror.Wakers{Source: wake, Sink: slot.Wake})

	b.table.mu.Lock()
	// While the partition was being started, Offline may have removed it, or SetAgreement may have been called.
	if b.table.parts[part.source] != part || len(b.table.mismatchLocked(pair.Mapping)) > 0 {
		b.table.mu.Unlock()
		slot.Detach()
		drain, commit, cancel := b.drainer.deadlines(ctx)
		defer cancel()
		_ = b.mirror.Drain(drain, commit, lane) // confirms the stop; after an error, a cutover writes a needless marker
		b.spiller.closeQueue(part)
		b.mirror.Remove(lane)
		return
	}

	recovered := part.haltReported
	part.mapping = mapping
	part.state = running
	part.lane = lane
	part.slot = slot
	part.planned = target
	part.resume.Restart = nil
	if b.table.suspended {
		lane.Suspend()
	}
	lane.SetShared(mapping.Shared)
	lane.Pause(b.table.pausedLocked(part.source))
	b.table.updateSpillHoldLocked(part)
	// Attach the lane to the producer and the fetcher while holding the lock. Otherwise the partition could be stopped
	// concurrently just before the lane is attached, and the lane would never be detached.
	slot.Attach(lane)
	if partSpill == nil {
		startFetching(b.fetchers, at, identity, lane)
	} else {
		partSpill.Attach(lane)
		startFetching(b.fetchers, at, identity, partSpill)
	}
	if part.resume.Reset.Load() != nil { // the reset arrived while the partition was being started
		b.drainer.drainLocked(ctx, part)
	}
	b.table.mu.Unlock()

	b.waits.Signal(part.source.Topic) // the checkpoint may already satisfy a WaitCaughtUp
	if recovered {
		b.events.Emit(events.Of(part.source, events.PartitionRecovered, events.Info, "the partition is running again"))
	}
}

// startFetching starts fetching the partition of a checkpoint. identity is the result of logIdentity.
func startFetching(fetchers *fetcher.Fetchers, at offsets.Checkpoint, identity *fetcher.LogIdentity, lane fetcher.Lane) {
	if identity != nil {
		fetchers.AddWithoutID(at.Partition, identity, lane)
		return
	}
	fetchers.Add(at.Partition, at.SourceTopicID, lane)
}
