package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Reset is an operator's request to move a partition's checkpoint.
type Reset struct {
	To route.OffsetSpec
	// From is set if an earlier attempt at the same reset was interrupted. It is the producer epoch that the partition
	// had before that attempt. If the partition has a different epoch now, the earlier attempt succeeded.
	From *route.ProducerEpoch
	// SaveFrom, if set, persists From before anything is changed, so that an interrupted reset is not applied twice. An
	// error from it cancels the reset.
	SaveFrom func(ctx context.Context, from route.ProducerEpoch) error
}

// ResetRequest is a pending Reset.
type ResetRequest struct {
	Reset

	// Result receives nil when the new checkpoint is stored. It receives an error if the reset is rejected (see
	// ResetRejected) or if SaveFrom fails. Other errors are retried. The channel needs a buffer of 1.
	Result chan error
}

// RangeError means that the offset of a reset is outside the readable part of the source's log.
type RangeError struct {
	To         route.Offset
	Start, End route.Offset
}

// Error names the offset and the range.
func (e *RangeError) Error() string {
	return fmt.Sprintf("field \"to\": offset %d must be from %d to %d, the offset range of the source partition",
		e.To, e.Start, e.End)
}

// ResetRejected reports whether err means that the offset of a reset is invalid, or that the topic is promoted. Such a
// reset must not be retried.
func ResetRejected(err error) bool {
	_, outside := errors.AsType[*RangeError](err)
	_, unmatched := errors.AsType[*NoMatchError](err)
	return outside || unmatched || errors.Is(err, offsets.ErrSealed)
}

// decide computes the checkpoint from which the partition starts (d.next). A pending reset has priority. If the reset
// is rejected, the partition resumes as if no reset had been requested.
//
// A reset must be applied once. The worker can crash after it has stored the new checkpoint and before it has removed
// the stored command. The next owner would then reset the partition again, and with `--to earliest` copy it a second
// time. The command therefore records the producer epoch that it replaces (Reset.From). Every reset starts a new epoch,
// so a different epoch in the checkpoint is taken as proof that the reset was applied.
func (d *decision) decide(ctx context.Context) error {
	request := d.part.Reset.Load()
	if request == nil {
		return d.resumeWithPadding(ctx)
	}
	finish := func(err error) {
		d.part.Reset.CompareAndSwap(request, nil)
		request.Result <- err
	}
	resumeInstead := func(result error) error {
		finish(result)
		d.next = d.at
		return d.resumeWithPadding(ctx)
	}

	from := route.ProducerEpoch{ProducerID: d.at.ProducerID, Epoch: d.at.ProducerEpoch}
	if request.From != nil && *request.From != from && d.missing[d.source] == nil { // an earlier attempt has succeeded
		return resumeInstead(nil)
	}
	if err := d.locateReset(ctx, request.To); ResetRejected(err) {
		d.deps.Events.EmitStored(d.event(events.CheckpointOverridden, events.Warning,
			"reset rejected; the checkpoint is unchanged", err.Error()))
		return resumeInstead(err)
	} else if err != nil {
		return err
	}
	if err := d.cancelPadding(ctx); err != nil {
		return err
	}
	if request.From == nil && request.SaveFrom != nil {
		if err := request.SaveFrom(ctx, from); err != nil {
			return resumeInstead(err)
		}
	}
	request.From = &from
	err := d.storeReset(ctx, request.To)
	if err == nil {
		finish(nil)
	}
	return err
}

// locateReset moves d.next to the offset of a reset.
func (d *decision) locateReset(ctx context.Context, to route.OffsetSpec) error {
	if to.IsTarget() {
		err := d.locateTarget(ctx)
		if ResetRejected(err) && !d.cfg.StartAtTarget {
			d.part.searches[searchResume] = nil // the operator may fix the cause and try again at once
		}
		return err
	}
	offset, err := d.resetOffset(ctx, to)
	if err != nil {
		return err
	}
	d.reposition(offset)
	return d.moveToTargetEnd(ctx)
}

// locateTarget moves d.next to the first source record that the target partition lacks. This is how an operator copies
// lost records again, after an unclean leader election on the target or after the target topic was recreated.
//
// That record normally follows the target's last record. Stray records are the exception. A broker that has no state
// for a producer ID accepts any sequence number (KIP-360), so a recreated topic stores the next batches of a running
// partition. The worker sees the loss only in the offset of the Produce response. Resuming after these stray records
// would skip all earlier records, and the partition would look healthy.
//
// If the source has deleted all of its records, only the checkpoint shows which of them the target lacks. The reset then
// stores the same gaps as a reset to an offset.
func (d *decision) locateTarget(ctx context.Context) error {
	found, err := d.seekAfterTarget(ctx)
	if err != nil {
		return err
	}
	recreated := d.at.TargetTopicID.Differs(d.pair.Target.ID)
	lostAll := recreated || d.at.LostOffsets >= d.at.TargetOffset
	switch strays := d.strayRecords(found, recreated); {
	case found.targetEnd == 0:
	case strays == 0 && found.matched:
		return nil
	case strays == 0:
		d.unmatched = true
		if found.targetEnd > d.at.TargetOffset { // the target may have the records that follow the checkpoint
			return nil
		}
	case lostAll || int64(found.tail.Offset) < strays: // the target has none of the records before the checkpoint
		d.repeatsStrays = true
	default:
		return &NoMatchError{
			Route:  d.cfg.Route,
			Source: d.source,
			Target: d.target,
			Reason: fmt.Sprintf(
				"the record at target offset %d was written after the target had lost records, "+
					"so resuming after it would skip the lost records", found.tail.Offset,
			),
		}
	}

	// Copy everything again, but never move forward. If the source has deleted records that follow the checkpoint, the
	// spill files may still have them. Otherwise the lane reports them as lost.
	first, err := d.sourceOffset(ctx, wire.AtStart)
	if d.at.SourceOffset >= 0 && !d.at.SourceTopicID.Differs(d.pair.Source.ID) {
		first = min(first, d.at.SourceOffset)
	}
	d.seek(first)
	return err
}

// resetsAfterLastCopy reports whether locateTarget has moved d.next to the record after the target's last copy.
func (d *decision) resetsAfterLastCopy() bool {
	reset := d.part.Reset.Load()
	return reset != nil && reset.To.IsTarget() && !d.repeatsStrays && !d.unmatched
}

// strayRecords returns how many records the target stored after it had lost earlier ones, or 0. Such records follow the
// checkpoint in the source, but have lower target offsets than the checkpoint allows.
func (d *decision) strayRecords(found searchResult, recreated bool) int64 {
	tail := found.tail
	if !tail.Found || d.at.TargetOffset <= 0 || tail.ProducerID != d.at.ProducerID {
		return 0
	}
	if !d.at.HasProducerID() { // without sequence numbers, only the source offsets give an upper bound
		if recreated || tail.Offset < d.at.TargetOffset {
			return max(0, int64(found.resume-d.at.SourceOffset))
		}
		return 0
	}
	after := offsets.Ahead(d.at.Sequence, tail.Sequence) + 1
	// After a known loss, markers or another producer's records may have filled the missing offsets.
	fits := d.at.LostOffsets == 0 && int64(tail.Offset-d.at.TargetOffset)+1 >= after
	if tail.ProducerEpoch != d.at.ProducerEpoch || after <= 0 || fits {
		return 0
	}
	return after
}

// reposition moves d.next to a source offset that has no relation to the stored checkpoint.
func (d *decision) reposition(offset route.Offset) {
	d.seek(offset)
	d.rebase()
	d.next.LostOffsets = 0
	d.next.SourceMarks = route.LogMarks{}
}

// resetOffset returns the source offset of a reset, or a *RangeError.
func (d *decision) resetOffset(ctx context.Context, to route.OffsetSpec) (route.Offset, error) {
	offset, exact := to.Offset()
	if !exact {
		return d.sourceOffset(ctx, to.Timestamp())
	}
	start, err := d.sourceOffset(ctx, wire.AtStart)
	if err != nil {
		return 0, err
	}
	end, err := d.sourceOffset(ctx, wire.AtEnd)
	if err != nil {
		return offset, err
	}
	if offset < start || offset > end {
		return offset, &RangeError{To: offset, Start: start, End: end}
	}
	return offset, nil
}

// sourceLoss returns how many offsets before a checkpoint the source has lost. After an unclean leader election, the source
// can have new records at offsets that the checkpoint has passed (KIP-320). A reset to a later offset skips those records
// too, and it discards the leader epoch that shows the divergence.
func sourceLoss(ctx context.Context, source *wire.Client, pair *topics.Pair, at *offsets.Checkpoint) (route.Offset, error) {
	if at.LeaderEpoch < 0 || at.SourceOffset <= 0 {
		return 0, nil
	}
	leader, err := topics.Leader(pair.Source, at.Partition)
	if err != nil {
		return 0, err
	}

	query := wire.EpochQuery{Partition: at.Partition, CurrentLeaderEpoch: -1, LeaderEpoch: at.LeaderEpoch}
	ends, err := source.OffsetsForLeaderEpoch(ctx, leader, []wire.EpochQuery{query})
	epoch, found := ends[at.Partition]
	switch err = cmp.Or(err, epoch.Err); {
	case errclass.DeniedOrUnsupported(err): // the worker cannot detect a divergence by the leader epoch either
	case err != nil:
		return 0, fmt.Errorf("find the end of leader epoch %d: %w", at.LeaderEpoch, err)
	case found && epoch.End >= 0:
		return max(0, at.SourceOffset-epoch.End), nil
	}
	return 0, nil
}

// storeReset reports which records the reset skips or repeats, and then stores d.next.
func (d *decision) storeReset(ctx context.Context, to route.OffsetSpec) error {
	followsLastCopy := to.IsTarget() && !d.unmatched
	if !followsLastCopy && !d.at.SourceTopicID.Differs(d.next.SourceTopicID) {
		lost, err := sourceLoss(ctx, d.deps.Source, d.pair, &d.at)
		if err != nil {
			return fmt.Errorf("source: %w", err)
		}
		d.sourceLost = lost
	}

	was := d.at.SourceOffset - d.sourceLost
	now := d.next.SourceOffset
	if d.at.Padding.Active() && now > d.at.Padding.To {
		was = d.at.Padding.To
	}
	reason := fmt.Sprintf("reset to %s; the previous offset was %d", to, was+d.sourceLost)
	reports := []events.Event{
		d.event(events.CheckpointOverridden, events.Warning, "an operator reset the checkpoint", reason).Range(now, now),
	}
	switch {
	case was < 0: // nothing was copied yet, and the start offset was not known
	case d.repeatsStrays:
		reports = append(reports, d.event(events.DuplicatesPossible, events.Warning,
			"records that reached the target between the loss of its log and the halt are stored twice", reason))
	case now > was && !followsLastCopy:
		reports = append(reports, d.event(events.RangeSkipped, events.Error,
			"an operator reset the checkpoint past records that were not copied", reason).Range(was, now-1))
	case to.IsTarget(): // no record is repeated
	case now < was:
		reports = append(reports, d.recopyEvent(reason))
	// A checkpoint from a backup can be out of date even if its Clean flag is set.
	case !d.at.Clean || d.at.TargetOffset != d.next.TargetOffset:
		reports = append(reports, d.inFlightEvent(reason))
	}

	d.emitOnce(fmt.Sprintf("reset in %s from %d to %d", d.epochKey(), was, now), reports...)
	if err := d.flushEvents(ctx); err != nil {
		return err
	}
	var err error
	if followsLastCopy {
		err = d.storeDeletedStart(ctx)
	} else {
		err = d.storeResetGaps(ctx, was)
	}
	if err != nil {
		return err
	}
	const discardReason = "the partition was reset, " +
		"and the spilled batches may be from a deleted topic of the same name (the source has no topic IDs)"
	if err = d.discardSourceWithoutID(discardReason); err != nil {
		return err
	}
	return d.storeResetEpoch(ctx)
}
