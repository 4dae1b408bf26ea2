package recovery

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/connector/halt"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// resend moves d.next back to the first record that the target has lost (route.on.target_lost: resend).
//
// The checkpoint has the sequence number that the target should have reached. The route's last batch on the target has
// the sequence number that it really reached. The difference is the number of lost records. firstLost counts back that
// many records in the source log.
func (d *decision) resend(ctx context.Context, reason string) error {
	if !d.at.Idempotent() { // without sequence numbers, the first lost record cannot be found
		return d.resendAll(ctx, reason)
	}
	misplaced, err := d.removeMisplaced(ctx)
	if err != nil {
		return err
	}
	if misplaced {
		return d.resendAll(ctx, reason)
	}
	target, err := d.openTarget(ctx)
	if err != nil {
		return err
	}
	last, err := target.LastOf(ctx, d.at.ProducerID)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	// This cache key omits the target's log end offset, because other producers may change that offset constantly.
	key := fmt.Sprintf("loss in %s before %d, after sequence %d of epoch %d", d.epochKey(), d.at.SourceOffset, last.Sequence, last.Epoch)
	h := d.history()
	if h.unresolvedLoss == key {
		return h.unresolvedErr
	}
	if err := d.checkReplicated(ctx, last); err != nil {
		return err
	}
	lost := int64(d.at.Sequence)
	if last.Known && last.Epoch == d.at.ProducerEpoch {
		lost = offsets.Ahead(offsets.Plus(last.Sequence, 1), d.at.Sequence)
	}
	if last.Known && (last.Epoch > d.at.ProducerEpoch || lost < 0 || lost == 0 && last.Epoch == d.at.ProducerEpoch) {
		return errKeepCheckpoint // the target has all records again, or another owner is resending them
	}
	first, err := d.firstLost(ctx, last, lost)
	if halt.Is(err) {
		h.unresolvedLoss, h.unresolvedErr = key, err
	}
	if err != nil {
		return err
	}
	d.rewind(first)
	d.next.TargetOffset = target.End
	d.emitOnce(key, d.resendEvent(reason))
	return d.flushEvents(ctx)
}

// rewind moves d.next back to an offset, but never forward. The source may have deleted records that follow the
// checkpoint and were never copied. Those records are sent from the spill files if possible. Otherwise the partition
// reports them as lost.
func (d *decision) rewind(offset route.Offset) {
	if d.at.SourceOffset >= 0 { // a negative offset means that the start offset was not known yet
		offset = min(offset, d.at.SourceOffset)
	}
	d.seek(offset)
}

func (d *decision) rewindToLogStart(ctx context.Context) error {
	first, err := d.sourceOffset(ctx, wire.AtStart)
	d.rewind(first)
	return err
}

// resendEvent reports which records are copied again.
func (d *decision) resendEvent(reason string) events.Event {
	message, first, last := "the records that the target has lost are copied again", d.next.SourceOffset, d.at.SourceOffset-1
	if first > last {
		message, last = "continued without a resend: the target may have lost records, but they cannot be copied again because the source has deleted them", first
	}
	return d.event(events.TargetChanged, events.Error, message, reason).Range(first, last)
}

// checkReplicated returns an error while the target partition's leader still has unreplicated batches from this route.
// Those batches would count as lost and be sent twice. It also returns an error if DescribeProducers fails, so that the
// start is retried. If the broker does not support or allow DescribeProducers, the check is skipped.
func (d *decision) checkReplicated(ctx context.Context, last logscan.Last) error {
	state, err := d.producerState(ctx, d.at.ProducerID)
	if err != nil && !cannotDescribe(err) {
		return fmt.Errorf("check %s for unreplicated records: %w", d.target, err)
	}
	switch {
	case state.LastSequence < 0 || last.Known && state.Epoch == last.Epoch && state.LastSequence == last.Sequence:
		return nil
	case !last.Known:
		return halt.Errorf("target partition %s has producer state for the route's producer ID, but no record with that ID was found in its log; run `causeway partitions reset`", d.target)
	}
	return fmt.Errorf("target: %s has a record of this route that is not replicated yet (sequence %d, producer epoch %d)",
		d.target, state.LastSequence, state.Epoch)
}

// firstLost returns the source offset of the first of n lost records. If the source has deleted that record, the result
// may be an earlier offset.
//
// firstLost counts back n records from the checkpoint. Compaction or a skipped record makes that count wrong, and too
// many or too few records would be resent. To verify the count, firstLost compares two records: the source record just
// before the first lost record, and the target's last record. A mismatch halts the partition.
func (d *decision) firstLost(ctx context.Context, last logscan.Last, n int64) (route.Offset, error) {
	source, err := d.openSource(ctx, d.source)
	if err != nil || !last.Known { // the target has no record of this route
		return source.Start, err
	}
	back, err := source.Back(ctx, d.at.SourceOffset, n)
	if err != nil {
		return 0, fmt.Errorf("source: %w", err)
	}
	confirmed := last.Digest != 0 && back.Before == last.Digest
	// According to the record count, the source has already deleted the record that was last copied to the target.
	// Verify that the source really no longer has that record.
	if back.Before == 0 && last.Digest != 0 {
		has, err := source.Has(ctx, last.Digest, source.Start, d.at.SourceOffset)
		if err != nil {
			return 0, fmt.Errorf("source: %w", err)
		}
		confirmed = !has
	}
	if !confirmed {
		return 0, halt.Errorf("cannot find the first record that the target has lost: counting back %d records on the source does not lead to "+
			"the target's last record, because records were compacted or skipped; run `causeway partitions reset`", n)
	}
	return max(0, back.First-route.Offset(back.Missing)), nil
}

// removeMisplaced prepares a resend to a target partition that has lost all acknowledged records. It reports whether
// the partition holds misplaced batches: batches that follow the checkpoint and were appended before the loss was
// noticed.
//
// The resend copies the misplaced records again, in order. Before the resend, the misplaced records are deleted from
// the target. That is done only if they are at the start of the target log and the source still has them. The deletion
// needs the Delete ACL and fails on a compacted topic. The resend continues even if the deletion fails. The caller
// reports duplicates_possible in both cases, because a consumer may have read the records.
func (d *decision) removeMisplaced(ctx context.Context) (bool, error) {
	// A checkpoint at sequence number 0 cannot be used to identify misplaced batches. The route's other topics use the
	// same producer ID and also start at sequence number 0.
	if d.at.Sequence == 0 || !d.at.Idempotent() {
		return false, nil
	}
	log, err := d.openTarget(ctx)
	if err != nil {
		return false, err
	}
	next := logscan.Sent{ID: d.at.ProducerID, Epoch: d.at.ProducerEpoch, Sequence: d.at.Sequence}
	found, prefix, err := log.Misplaced(ctx, next, d.at.TargetOffset)
	switch {
	case denied(err): // the target log cannot be read without the Read ACL; resend without checking for misplaced batches
		return false, nil
	case err != nil:
		return false, fmt.Errorf("target: %w", err)
	case prefix == 0 || d.at.SourceTopicID.Differs(d.pair.Source.ID): // a recreated source no longer has these records
		return found, nil
	}
	sourceStart, err := d.sourceOffset(ctx, wire.AtStart)
	if err != nil || sourceStart > d.at.SourceOffset {
		return true, err
	}
	broker, err := topics.Leader(d.pair.Target, d.target)
	if err == nil {
		err = d.deps.Target.DeleteRecords(ctx, broker, d.target, prefix)
	}
	logger := d.deps.Log.With("topic", d.target.Topic, "partition", d.target.Partition, "records", int64(prefix))
	if err != nil {
		logger.Warn("failed to delete records that were written to the target after it lost data; they will be copied again, so the target will have duplicates", "error", err)
	} else {
		logger.Info("deleted records that were written to the target after it lost data; they will be copied again in order")
	}
	return true, nil
}

// resendAll moves d.next back to the source's log start offset. It is used when the target has lost all acknowledged
// records. Any batches that are still on the target were appended after the loss.
func (d *decision) resendAll(ctx context.Context, reason string) error {
	if err := d.rewindToLogStart(ctx); err != nil {
		return err
	}
	if err := d.moveToTargetEnd(ctx); err != nil {
		return err
	}
	d.emitOnce("resend of all records in "+d.epochKey(), d.resendEvent(reason), d.event(events.DuplicatesPossible, events.Warning,
		"records reached the target before its data loss was detected; consumers may read them twice", reason))
	return d.flushEvents(ctx)
}
