package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// errKeepCheckpoint means that a restart needs no new producer epoch. If the problem persists, the restarted partition
// detects it again.
var errKeepCheckpoint = errors.New("keep the stored checkpoint")

// applyRestart sets d.next to the offset at which a restarted partition resumes. It is used when the partition could
// not continue from its checkpoint.
func (d *decision) applyRestart(ctx context.Context, restart mirror.EpochBump) error {
	if restart.Cause == mirror.Diverged || restart.Cause == mirror.CopyAgain {
		// If the query fails, the offset map expects a second copy of all offsets, so no group skips a record.
		d.sourceLost, _ = sourceLoss(ctx, d.deps.Source, d.pair, &d.at)
	}

	switch restart.Cause {
	// After an unclean leader election, the source can have other records at offsets that were already copied. The leader
	// epochs show that the logs diverge at restart.At (KIP-320). Kafka cannot remove the end of the target log, so the
	// target keeps the old records, and the new ones follow them.
	case mirror.Diverged:
		d.next.SourceMarks = route.LogMarks{}
		if restart.At < d.at.SourceOffset {
			d.seek(restart.At)
			d.emitWhenStored(d.event(events.SourceDiverged, events.Warning,
				"the source log has diverged; copying resumed at the first offset that differs. "+
					"Records that the source has lost remain on the target",
				restart.Reason).Range(restart.At, d.at.SourceOffset-1))
			return d.truncateSourceGaps(ctx, restart.At)
		}
	case mirror.CopyAgain: // the policy is to copy the whole source log again
		first, err := d.sourceOffset(ctx, wire.AtStart)
		if err != nil {
			return err
		}
		d.seek(min(first, d.at.SourceOffset)) // the lane reports records that were deleted after the checkpoint
		d.next.SourceMarks = route.LogMarks{}
		if first < d.at.SourceOffset {
			d.emitWhenStored(d.recopyEvent(restart.Reason))
			return d.truncateSourceGaps(ctx, d.at.SourceOffset-d.sourceLost)
		}
	case mirror.RecordSkipped, mirror.RecordsDeleted, mirror.ProducerIDForgotten, mirror.Compacted:
		return d.restartAtCheckpoint(ctx, restart)
	// The policy is to continue without the lost records. The loss has already been reported.
	case mirror.Lost:
		if err := d.moveToTargetEnd(ctx); err != nil {
			return err
		}
		d.next.LostOffsets = 0
		kept := d.next.TargetOffset
		if restart.End >= 0 {
			kept = min(kept, restart.End)
			d.targetLost = max(0, d.at.TargetOffset-restart.End)
		}
		if err := d.storeGap(ctx, d.lostGap(kept)); err != nil {
			return err
		}
	case mirror.RecreatedWithoutID:
		if err := d.restartSource(ctx, "source recreated in "+d.epochKey(), restart.Reason); err != nil {
			return err
		}
		d.next.SourceMarks = route.LogMarks{}
		return d.discardSourceWithoutID("the source topic was recreated")
	case mirror.Recreated, mirror.Uncounted: // resume has already handled a changed topic ID
	}
	d.warnIfUnclean(restart.Reason)
	return nil
}

// restartAtCheckpoint handles a restart in which the target has all records before the source offset restart.At, and no
// later records. If the last commit failed, the stored checkpoint is before restart.At. A new producer epoch would then
// skip or duplicate the records between the two offsets. In that case the worker keeps the checkpoint, and first checks
// again which records the target has.
//
// All these causes need a new epoch. A sequence number counts the records since the checkpoint, and the broker accepts no
// jump in the sequence. A skipped or deleted record therefore shifts all later sequence numbers, while a paused previous
// owner still uses the old numbers (ADR 13). And a broker before KIP-360 rejects a producer ID that it has forgotten with
// UNKNOWN_PRODUCER_ID, unless the batch has sequence 0. After a compaction, the new epoch fences the batches that were
// fetched before it (ADR 16).
func (d *decision) restartAtCheckpoint(ctx context.Context, restart mirror.EpochBump) error {
	switch {
	case restart.At != d.at.SourceOffset:
		return errKeepCheckpoint
	case restart.Cause == mirror.RecordSkipped:
		return d.skipRecord(ctx, restart)
	case restart.Cause == mirror.RecordsDeleted:
		// The source deleted records before they were copied; the lane emitted the event.
		d.seek(restart.To)
		d.next.TargetOffset = cmp.Or(restart.End, d.at.TargetOffset)
		if restart.LostOffsets == 0 { // otherwise the deleted range is a known gap
			if err := d.addRepeatedAfterDeletion(ctx); err != nil && !denied(err) {
				return fmt.Errorf("search for copies of the records after the deleted range: %w", err)
			}
		}
		return d.flushEvents(ctx)
	case restart.Cause == mirror.Compacted:
		d.next.AckedAt = time.Time{} // the lane then reports a late batch that precedes the new epoch
		d.fills = restart.Fills
	}
	d.onStored = append(d.onStored, func() {
		d.deps.Log.Info("started a new producer epoch",
			"topic", d.source.Topic, "partition", d.source.Partition, "reason", restart.Reason)
	})
	return nil
}

// writeDeadLetter writes the rejected record to the dead-letter topic. It does nothing if an earlier attempt has
// already written the record; key identifies the record across attempts.
func (d *decision) writeDeadLetter(ctx context.Context, restart mirror.EpochBump, topic, key, reason string) error {
	if topic == d.target.Topic {
		return status.ConfigurationInvalid.Haltf("dead_letter.topic: %s is the target topic; choose another name", topic)
	}
	if selection.InternalTarget(topic) {
		return status.ConfigurationInvalid.Haltf("dead_letter.topic: %s %s; choose another name",
			topic, selection.ReasonInternalTarget)
	}
	history := d.history()
	if history.deadLetter == key {
		return nil
	}

	failed := func(err error) error {
		return fmt.Errorf("write the record at offset %d to dead-letter topic %s: %w", restart.At, topic, err)
	}
	letter, err := deadletter.Make(restart.Record, deadletter.Origin{
		Cluster: d.cfg.SourceCluster,
		Source:  d.source,
		Offset:  restart.At,
		Target:  d.target,
		Reason:  reason,
	})
	if err != nil {
		return failed(err)
	}
	if err := d.deps.Topics.WriteDeadLetter(ctx, d.pair, topic, d.source, letter); err != nil {
		return failed(err)
	}
	history.deadLetter = key
	return nil
}

// skipRecord moves d.next past a record that the target rejects. The dead letter, the event and the gap are stored first.
//
// The order decides what a crash can cause. After a crash before the checkpoint is stored, the target rejects the record
// again, and the next owner writes a second dead letter. In the opposite order, the record would be in neither topic, and
// no event would report it.
func (d *decision) skipRecord(ctx context.Context, restart mirror.EpochBump) error {
	key := fmt.Sprintf("record %d in %s", restart.At, d.epochKey())
	reason := restart.Kind + ": " + restart.Reason
	if restart.Record != nil {
		topic := deadletter.Topic(d.cfg.DeadLetter, d.source.Topic)
		if err := d.writeDeadLetter(ctx, restart, topic, key, reason); err != nil {
			return err
		}
		reason += "; the record was written to dead-letter topic " + topic
	}
	d.emitOnce(key, d.event(events.RangeSkipped, events.Error, "skipped a record that the target rejects", reason))
	d.next.SourceOffset = restart.At + 1
	d.next.LeaderEpoch = restart.LeaderEpoch
	return d.storeGap(ctx, offsets.Gap{Kind: offsets.GapSkipped, From: restart.At, To: restart.At + 1})
}
