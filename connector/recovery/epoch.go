package recovery

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// For each producer ID, a partition's leader remembers the newest epoch and the sequence numbers of the last batches
// (KIP-98). The rules in this file follow from how the leader checks a batch against that state:
//
//   - In the same epoch, a batch must have the next sequence number. A repeat of a remembered batch is acknowledged and
//     not stored. Any other batch is rejected with OUT_OF_ORDER_SEQUENCE_NUMBER.
//   - A higher epoch is accepted if it starts at sequence 0. No coordinator is involved, so the worker chooses the epoch
//     itself. InitProducerId cannot do that: without a transactional ID, it always returns a new producer ID.
//   - A lower epoch is rejected with INVALID_PRODUCER_EPOCH, but only after the first write in the higher epoch. Until
//     then, a paused owner can still append, and the broker does not deduplicate across epochs.
//
// A new producer epoch must be one that the target partition has never seen. Adding 1 to the stored epoch is not
// enough, because a checkpoint from a backup can be several epochs old. If an epoch were reused, the worker would
// mistake the old records of that epoch for records that it has just copied. It would then skip that many source
// records.
//
// The producer ID is kept wherever possible, because a higher epoch of the same ID fences the workers that still use
// the old checkpoint (KIP-98). A new producer ID would not fence them.

// bumpEpoch stores d.next in a new producer epoch. It halts the partition if the target has a newer epoch than the
// stored checkpoint. The checkpoint's source offset is then out of date, and resuming there would duplicate records.
//
// A newer epoch on the target has two possible causes. Another worker may have stored and used that epoch after this
// worker loaded the checkpoint, which a retry resolves. Or the checkpoint store was restored from a backup, which needs
// an operator. A worker always stores an epoch before it writes with it, so loading the checkpoint again separates the
// two cases.
func (d *decision) bumpEpoch(ctx context.Context) error {
	if err := d.chooseEpoch(ctx); err != nil {
		return err
	}
	if d.next.ProducerID != d.at.ProducerID || d.next.ProducerEpoch <= d.at.ProducerEpoch+1 {
		return d.storeFencedEpoch(ctx)
	}
	stored, err := d.deps.Store.Load(ctx, []route.Partition{d.source})
	if err != nil {
		return offsets.WrapError("load checkpoint", err)
	}
	if !stored[d.source].Equal(d.at) { // another worker has just started that epoch
		return fmt.Errorf("start a new producer epoch for %s: %w", d.source, offsets.ErrConflict)
	}
	return status.CheckpointUnusable.Haltf(
		"the checkpoint of %s has epoch %d of producer ID %d, but the target has records of epoch %d, so it "+
			"is probably from an old backup: restore the newest checkpoints, or run %s",
		d.source, d.at.ProducerEpoch, d.at.ProducerID, d.next.ProducerEpoch-1,
		route.ResetCommand(d.cfg.Route, d.source, "target"),
	)
}

// overrideEpoch is like bumpEpoch, but does not halt if the stored checkpoint is out of date. It is used when the new
// source offset does not depend on the stored checkpoint, for example after an offset reset.
func (d *decision) overrideEpoch(ctx context.Context) error {
	if err := d.chooseEpoch(ctx); err != nil {
		return err
	}
	return d.storeEpoch(ctx)
}

// storeResetEpoch is overrideEpoch for a reset.
func (d *decision) storeResetEpoch(ctx context.Context) error {
	if err := d.chooseEpoch(ctx); err != nil {
		return err
	}
	d.fills = d.cfg.PreserveOffsets && d.pair.CanKeepOffsets(d.source) && d.next.TargetOffset < d.next.SourceOffset
	return d.storeFencedEpoch(ctx)
}

// storeFencedEpoch is like storeEpoch. If the new epoch begins with markers, the first one fences the earlier epochs. The
// lane's markers have another producer ID, so the broker would append a late batch after them.
//
// The fence has an unused epoch between the old and the new one. It therefore has no effect on the new epoch's sequence
// numbers, and the lane counts it like any other marker.
func (d *decision) storeFencedEpoch(ctx context.Context) error {
	mayWrite := slices.ContainsFunc(d.at.Owners.List(), func(o offsets.Owner) bool { return o.ProducerID == d.next.ProducerID })
	hasSpareEpoch := d.next.HasProducerID() && d.next.ProducerEpoch < math.MaxInt16-1
	if !d.fills || !mayWrite || !hasSpareEpoch {
		return d.storeEpoch(ctx)
	}

	fence := wire.Marker{Partition: d.target, ProducerID: d.next.ProducerID, ProducerEpoch: d.next.ProducerEpoch}
	d.next.ProducerEpoch++
	if err := d.storeEpoch(ctx); err != nil {
		return err
	}
	if d.next.Padding.Active() { // the padding needs all offsets for its fillers
		return nil
	}
	if err := d.writeFence(ctx, fence); err != nil { // a marker is never repeated, and never halts a partition (ADR 40)
		d.deps.Log.Warn("failed to fence the earlier producer epochs; the target may still append their batches",
			"topic", d.source.Topic, "partition", d.source.Partition, "error", err)
	}
	return nil
}

// fenceTimeout limits how long a fence delays the start of a partition.
const fenceTimeout = 5 * time.Second

func (d *decision) writeFence(ctx context.Context, fence wire.Marker) error {
	leader, err := topics.Leader(d.pair.Target, d.target)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	return wrap("target", d.deps.Target.WriteMarkers(ctx, leader, []wire.Marker{fence})[d.target])
}

// chooseEpoch sets a producer ID and epoch in d.next that the target partition has not seen.
//
// It allocates a new producer ID in three cases: the checkpoint has none, the 16-bit epoch is used up, or the target does
// not reveal the newest epoch. A new ID does not fence the previous owner, but guessing an epoch could lose records.
func (d *decision) chooseEpoch(ctx context.Context) (err error) {
	if d.cfg.AtLeastOnce {
		d.next.ProducerID = noProducerID
		d.next.ProducerEpoch = offsets.NextEpochWithoutID(d.at.ProducerEpoch)
		return nil
	}
	known := d.next.ProducerID >= 0
	if known && d.next.ProducerID == d.at.ProducerID {
		var seen int16
		if seen, known, err = d.newestEpoch(ctx, d.at); err != nil {
			return fmt.Errorf("find the newest epoch of producer ID %d: %w", d.at.ProducerID, err)
		}
		d.next.ProducerEpoch = max(d.next.ProducerEpoch, seen)
	}
	if known && d.next.ProducerEpoch < math.MaxInt16-1 {
		d.next.ProducerEpoch++
		return nil
	}
	d.next.ProducerID, err = d.allocateProducerID(ctx)
	// Use producer epoch 1. Epoch 0 is reserved for a partition's first start, and in epoch 0 the worker does not
	// report records that are already on the target.
	d.next.ProducerEpoch = 1
	return err
}

// newestEpoch looks up a checkpoint's producer ID on the target partition and returns its newest producer epoch, or -1
// if there is none. known is false if the epoch cannot be determined from the target.
//
// DescribeProducers (KIP-664) is preferred, because it also shows batches that the leader has appended and not yet
// replicated. Without it, the end of the log is read. That search has a byte limit, so finding no batch does not prove
// that there is none.
func (d *decision) newestEpoch(ctx context.Context, of offsets.Checkpoint) (epoch int16, known bool, err error) {
	state, err := d.producerState(ctx, of.ProducerID)
	if !cannotDescribe(err) {
		return state.Epoch, err == nil, err
	}
	log, err := d.openTarget(ctx)
	if err != nil || log.End == 0 || log.End == of.TargetOffset { // nothing was written after the checkpoint
		return -1, err == nil, err
	}
	tail, err := log.Tail(ctx, func(id int64) bool { return id == of.ProducerID }, producerSearchBytes)
	if err != nil && !denied(err) {
		return -1, false, fmt.Errorf("target: %w", err)
	}
	return tail.ProducerEpoch, tail.Found, nil
}

// storeEpoch replaces the stored checkpoint with d.next, as the first checkpoint of its epoch.
//
// The write is a compare-and-set against the checkpoint that the decision was based on. If two workers decide at the
// same time, both may choose the same epoch, but for different source offsets. They would then give different records the
// same sequence numbers, and the broker would drop one worker's records as duplicates. The worker whose write fails
// loads the other worker's checkpoint and decides again.
func (d *decision) storeEpoch(ctx context.Context) (err error) {
	if err = d.loosenGaps(ctx); err != nil {
		return err
	}
	if err = d.truncateTargetGaps(ctx); err != nil {
		return err
	}
	if err = d.storeSurplus(ctx); err != nil {
		return err
	}
	d.next.Continuity = d.nextContinuity()
	d.next.ProducerStart = d.nextProducerStart()
	d.next.Sequence = 0
	d.next.Opened = false
	d.next.Clean = false
	d.next.Writer = d.cfg.Worker
	d.next.Foreign = false
	d.next.Map = (offsets.Map{})
	if !d.sourceReplaced {
		previous := d.at
		previous.LostOffsets = max(previous.LostOffsets, d.targetLost)
		d.next = d.next.Continuing(previous)
	}
	if d.sourceLost > 0 { // storeSurplus has reported the copies of the lost records
		built := d.next.MapBuilder()
		built.LimitCopies(d.at.SourceOffset - d.sourceLost)
		d.next = d.next.WithMap(&built)
	}

	// The map is lost, and equal end offsets do not prove identical offsets: a later hole may have absorbed a surplus
	// marker. Without a record in its first segment, the map would look like the result of a padding.
	if d.hasHoles && d.cfg.PreserveOffsets && d.next.Map == (offsets.Map{}) {
		var unknown offsets.MapBuilder
		unknown.Cover(d.next.SourceOffset, d.next.TargetOffset, 1)
		d.next = d.next.WithMap(&unknown)
	}
	if d.next, err = d.withPadding(ctx, d.next); err != nil {
		return err
	}
	if d.missing[d.source] != nil {
		err = d.deps.Store.BeginAll(ctx, []offsets.BeginRequest{{Next: d.next, ReplacesMissing: true}})
	} else {
		err = d.deps.Store.Begin(ctx, &d.at, d.next)
	}
	if err != nil {
		return fmt.Errorf("start a new producer epoch for %s: %w", d.source, err)
	}

	// Without a producer ID, the lane waits for the previous owner's requests unless that owner has stopped cleanly.
	d.next.Clean = d.cfg.AtLeastOnce && d.at.Clean && d.missing[d.source] == nil
	for _, run := range d.onStored {
		run()
	}
	return nil
}

// nextProducerStart returns the ProducerStart of d.next. In a recreated target topic, records with other producer IDs are
// copies only if a reset has matched the last one with the source. Otherwise the leader must report them as foreign.
func (d *decision) nextProducerStart() offsets.ProducerStart {
	if d.at.TargetTopicID.Differs(d.next.TargetTopicID) && !d.resetsAfterLastCopy() {
		return offsets.ProducerStart{}
	}
	return d.next.ProducerStartAfter(d.at)
}

// With at-least-once delivery, checkpoints have no producer ID (ADR 26). They still have an epoch, which only the
// checkpoint store sees: it rejects the commits of a worker with an older epoch, and that worker then stops sending.

// noProducerID is the producer ID of checkpoints and batches with at-least-once delivery.
const noProducerID = -1

// fencePreviousOwner resumes at the stored checkpoint. If the previous owner did not stop cleanly, it may only be
// paused, and would later send old records after newer ones. A new epoch prevents that.
func (d *decision) fencePreviousOwner(ctx context.Context) error {
	if d.at.HasProducerID() || d.at.Clean {
		return nil
	}
	d.next.ProducerEpoch = offsets.NextEpochWithoutID(d.at.ProducerEpoch)
	d.next.Writer = d.cfg.Worker
	if err := d.deps.Store.Begin(ctx, &d.at, d.next); err != nil {
		return fmt.Errorf("start a new epoch for %s: %w", d.source, err)
	}
	return nil
}
