package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// resume computes the start checkpoint of a partition that has no pending reset. It checks that the stored checkpoint
// still describes the same topics and the same mapping. If not, the checkpoint's sequence number and target offset are
// no longer valid, and a new producer epoch starts.
//
// The last case is the usual one, and keeps the epoch on purpose. The previous owner may have sent records after its last
// commit. In the same epoch, those records get the same sequence numbers again, so the lane's takeover can skip them. A
// new epoch would store them twice.
//
// One call handles one change. If the target and the source were both recreated, the next start handles the source,
// because the new checkpoint still has the old source topic ID.
func (d *decision) resume(ctx context.Context) error {
	if evidence := d.missing[d.source]; evidence != nil {
		return d.resumeMissing(ctx, evidence)
	}
	if d.at.Foreign {
		return d.adoptForeign(ctx)
	}

	d.setMode(&d.next)
	moved := d.at.TargetPartition() != d.target.Partition
	var err error
	switch restart := d.part.restart(); {
	case d.at.TargetTopicID.Differs(d.pair.Target.ID):
		moved = false // targetRecreated sets the target offset itself
		err = d.targetRecreated(ctx)
	case d.at.SourceTopicID.Differs(d.pair.Source.ID):
		err = d.sourceRecreated(ctx)
	case moved:
		reason := fmt.Sprintf("the target topic now has %d partitions, so this partition is copied to partition %d instead of %d",
			len(d.pair.Target.Partitions), d.target.Partition, d.at.TargetPartition())
		d.emitWhenStored(d.event(events.TargetChanged, events.Warning,
			"new records are copied to another target partition; earlier records stay where they are", reason))
		d.warnIfUnclean(reason)
	case !sameMode(d.at, d.next):
		err = d.filterChanged(ctx)
	case restart.Cause != 0 && restart.ProducerID == d.at.ProducerID && restart.ProducerEpoch == d.at.ProducerEpoch:
		if err = d.applyRestart(ctx, restart); errors.Is(err, errKeepCheckpoint) {
			d.next = d.at
			return d.fencePreviousOwner(ctx)
		}
	default: // no restart is pending, or another owner has already handled the restart in a newer producer epoch
		return d.fencePreviousOwner(ctx)
	}
	if err != nil {
		return err
	}

	if moved {
		if err := d.moveToTargetEnd(ctx); err != nil {
			return err
		}
	}
	return d.bumpEpoch(ctx)
}

// adoptForeign resumes from an offset that another program, such as uReplicator, has stored. It starts a new producer
// epoch, because the stored sequence number does not correspond to that offset.
//
// Nothing is copied again: the offset is trusted, and the target's log end offset becomes its counterpart. uReplicator
// stores no topic IDs, so they are compared only if Causeway has mirrored the partition before.
func (d *decision) adoptForeign(ctx context.Context) (err error) {
	if d.at.TargetTopicID.Differs(d.pair.Target.ID) {
		return status.TargetLostRecords.Haltf(
			"target topic %s was recreated: its topic ID is %s, and the checkpoint has %s; %s",
			d.target.Topic, d.pair.Target.ID, d.at.TargetTopicID, route.CopyAgainHint(d.cfg.Route, d.source.Topic),
		)
	}
	if err := d.moveToTargetEnd(ctx); err != nil {
		return err
	}
	d.seek(d.at.SourceOffset)
	d.rebase()
	severity := events.Warning
	if d.at.ProducerEpoch < 0 { // only uReplicator has mirrored the partition so far
		if d.next.ProducerID, err = d.firstProducerID(ctx, d.source, d.next.TargetOffset); err != nil {
			return err
		}
		d.next.ProducerEpoch = -1 // the new epoch is 0
		severity = events.Info
	}
	d.emitWhenStored(d.event(events.CheckpointOverridden, severity,
		"resumed from an offset that another program has stored", ""))
	return d.overrideEpoch(ctx)
}

// staleTopicIDError returns the retriable error for a broker that still reports a recreated topic's old ID. Treating
// the old ID as another recreation would copy the topic twice.
func staleTopicIDError(side, topic string, id route.TopicID) error {
	return fmt.Errorf("%s: a broker still reports topic %s with the ID %s, which it had before it was recreated",
		side, topic, id)
}

// targetRecreated applies the target_lost policy to a target topic whose ID differs from the ID in the checkpoint.
//
// A recreated topic has a new topic ID (KIP-516) and no producer state. Its leader therefore accepts the checkpoint's
// sequence number without an error (KIP-360). Without this check, the partition would continue in the new topic, and
// all earlier records would be missing. Unlike a missing topic or a short log, a different ID needs no grace period,
// because confirmTopicIDs has just requested the metadata again.
func (d *decision) targetRecreated(ctx context.Context) error {
	id := d.pair.Target.ID
	if d.cfg.On.TargetLost == mirror.Halt {
		return d.haltWithEvent("target topic ID "+id.String(), events.TargetChanged,
			"the target topic's ID differs from the ID in the checkpoint",
			status.TargetLostRecords.Haltf(
				"target topic %s has the ID %s, but the checkpoint has %s: it was recreated, or its name was changed "+
					"and %s was copied to another topic before; restore the previous rules, or, %s",
				d.target.Topic, id, d.at.TargetTopicID, d.source.Topic, route.CopyAgainHint(d.cfg.Route, d.source.Topic),
			))
	}
	if d.Replaced(id) {
		return staleTopicIDError("target", d.target.Topic, id)
	}
	if err := d.moveToTargetEnd(ctx); err != nil {
		return err
	}

	d.next.TargetTopicID = id
	d.next.LostOffsets = 0
	d.markReplaced(d.at.TargetTopicID)
	reason := fmt.Sprintf("the target topic was recreated: its topic ID is %s, and the checkpoint has %s",
		id, d.at.TargetTopicID)
	d.emitWhenStored(d.event(events.TargetChanged, events.Error,
		"continued in the recreated target topic, which lacks the records that were copied before", reason))
	d.warnIfUnclean(reason)
	return d.storeGap(ctx, d.lostGap(0))
}

// sourceRecreated applies the route.on.recreated policy to a source topic whose ID differs from the ID in the
// checkpoint.
//
// The offsets of the new topic start at 0 again. If it has already grown past the checkpoint, a fetch at the stored
// offset is in range, so the first records of the new topic would be skipped. Only the topic ID (KIP-516) shows that.
func (d *decision) sourceRecreated(ctx context.Context) error {
	id := d.pair.Source.ID
	if d.Replaced(id) {
		return staleTopicIDError("source", d.source.Topic, id)
	}
	reason := fmt.Sprintf("its topic ID is %s, and the checkpoint has %s", id, d.at.SourceTopicID)
	if err := d.restartSource(ctx, "source topic ID "+id.String(), reason); err != nil {
		return err
	}
	d.markReplaced(d.at.SourceTopicID)
	return nil
}

// restartSource handles a recreated source topic, in which the old offsets are invalid. It either halts the partition
// or moves d.next to the log start offset. key identifies this recreation.
func (d *decision) restartSource(ctx context.Context, key, reason string) error {
	if d.cfg.On.Recreated == mirror.Halt {
		return d.haltWithEvent(key, events.TopicRecreated, "the source topic was recreated",
			status.SourceTopicRecreated.Haltf(
				"source topic %s was recreated, and route.on.recreated is %s; run %s to continue: %s",
				d.source.Topic, mirror.Halt, route.ResetCommand(d.cfg.Route, d.source, "earliest"), reason,
			))
	}
	first, err := d.sourceOffset(ctx, wire.AtStart)
	if err != nil {
		return err
	}
	if groups.IsRepartition(d.source.Topic) { // only a lane can distinguish a purge from a loss
		first = 0
	}
	d.seek(first)
	d.next.SourceTopicID = d.pair.Source.ID
	d.sourceReplaced = true
	d.emitWhenStored(d.event(events.TopicRecreated, events.Warning,
		"the source topic was recreated; copying it from its first record", reason).Range(first, first))
	return d.storeGap(ctx, offsets.Gap{Kind: offsets.GapTruncated, To: first})
}

// discardSourceWithoutID discards the spill files of a source topic that has no topic ID. It must be called before
// storing a checkpoint that may refer to a recreated topic. Without a topic ID, the files of the old topic look like
// files of the new topic, so the old records would be sent instead of the new records at the same offsets.
func (d *decision) discardSourceWithoutID(reason string) error {
	if !d.pair.Source.ID.IsZero() {
		return nil
	}
	return d.deps.DiscardSource(d.source, reason)
}

// setMode stores in a checkpoint everything that decides which records of its partition are forwarded, and to which
// partition.
func (a *attempt) setMode(c *offsets.Checkpoint) {
	c.Fingerprint = a.pair.Mapping.Fingerprint
	c.Mode = offsets.Mode{
		ReadUncommitted: !a.cfg.ReadCommitted,
		AtLeastOnce:     a.cfg.AtLeastOnce,
		DropLoops:       a.cfg.DropLoops,
	}
	c.SetTargetPartition(a.pair.TargetOf(c.Partition).Partition)
}

// sameMode reports whether two checkpoints agree in everything that setMode stores.
func sameMode(a, b offsets.Checkpoint) bool {
	return a.Fingerprint == b.Fingerprint && a.Mode == b.Mode
}

// filterChanged resumes after a change of the filter, transform or isolation level. The target may have records after
// the checkpoint that were sent with the old filter. The new filter forwards different records, so sequence numbers no
// longer show where to resume. The contents of the source and target records are compared instead.
func (d *decision) filterChanged(ctx context.Context) error {
	const reason = "the filter, transform, isolation or delivery setting was changed"
	sameIsolation := d.at.Mode.ReadUncommitted == d.next.Mode.ReadUncommitted
	if d.at.TargetOffset < 0 || !sameIsolation || !d.at.HasProducerID() { // only a producer ID identifies the records to compare
		d.warnIfUnclean(reason)
		return nil
	}

	state, err := d.producerState(ctx, d.at.ProducerID)
	if err != nil && !cannotDescribe(err) {
		return err
	}
	appended := int64(0) // number of target records that follow the checkpoint, as reported by the target partition's leader
	if state.Epoch >= 0 && state.Epoch == d.at.ProducerEpoch {
		appended = offsets.Ahead(d.at.Sequence, state.LastSequence) + 1
	}

	// The Clean flag is not enough, because a checkpoint from a backup can have the flag set and be out of date.
	if d.at.Clean && appended <= 0 {
		return nil
	}
	matched, err := d.matchByDigest(ctx, appended)
	if !matched {
		d.emitWhenStored(d.inFlightEvent(reason))
	}
	if d.cfg.AtLeastOnce && denied(err) {
		return nil
	}
	return err
}

// digestSearchBytes limits how much of the source log matchByDigest reads while the topic's other partitions wait. The
// limit is needed because no record matches if the old transform changed the records.
const digestSearchBytes = 64 << 20

// matchByDigest finds the source records after the checkpoint that the target already has. It identifies them by
// comparing record hashes, and moves d.next past them.
func (d *decision) matchByDigest(ctx context.Context, appended int64) (matched bool, err error) {
	target, err := d.openTarget(ctx)
	// A target that ends before the checkpoint has lost records. Keep the old target offset, so that the lane detects
	// the loss.
	if err != nil || target.End < d.at.TargetOffset {
		return false, err
	}

	digests, complete, err := target.DigestsAfter(ctx, d.at, appended)
	switch {
	case err != nil:
		return false, fmt.Errorf("target: %w", err)
	// A fetch ends at the high watermark, but DescribeProducers also counts batches that are not replicated yet. Those
	// batches would become visible after the new epoch has copied their records again, so the start is retried.
	case complete && appended > int64(len(digests)):
		return false, fmt.Errorf("target: the records of the previous producer epoch in %s are not all replicated yet",
			d.target)
	case !complete || appended > 0 && appended != int64(len(digests)):
		return false, nil
	}

	source, err := d.openSource(ctx, d.source)
	if err != nil {
		return false, err
	}
	from := route.Position{Offset: d.at.SourceOffset, LeaderEpoch: d.at.LeaderEpoch}
	after, found, err := source.MatchDigests(ctx, from, digests, digestSearchBytes)
	if err != nil || !found {
		return false, wrap("source", err)
	}

	d.next.SourceOffset = after.Offset
	d.next.LeaderEpoch = after.LeaderEpoch
	d.next.TargetOffset = target.End
	// Clear AckedAt. After the first acknowledgement in the new producer epoch, the worker then checks whether batches
	// of the old epoch arrived late.
	d.next.AckedAt = time.Time{}
	return true, nil
}
