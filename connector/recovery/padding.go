package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// ErrPadding is the reason why a partition has not started while its target partition is being padded.
var ErrPadding = errors.New("padding the target partition to preserve offsets")

// Padder appends and deletes filler records in the background. *padding.Padder implements it.
type Padder interface {
	Pad(ctx context.Context, t padding.Task) (result padding.Result, done bool)
	Stop(source route.Partition)
}

// mayPad reports whether the target partition of a checkpoint may be padded before copying starts. A partition
// that has held copied records is never padded, because it may have consumers that would see the fillers.
func (a *attempt) mayPad(c offsets.Checkpoint) bool {
	stored := a.stored[c.Partition] // after a failback or a lost checkpoint, only an offset map shows the records
	unused := c.TargetOffset == 0 ||
		c.TargetOffset > 0 && c.AckedAt.IsZero() && !stored.Opened && !stored.Map.HasRecords() && !c.Map.HasRecords()
	return a.cfg.PreserveOffsets && unused && c.TargetOffset <= c.SourceOffset && a.pair.CanKeepOffsets(c.Partition)
}

// mayHaveManyHoles reports whether the target topic is compacted, and the source has enough offsets after a checkpoint to
// reach a threshold for fillers. The padding then estimates the holes in the background.
func (a *attempt) mayHaveManyHoles(ctx context.Context, c offsets.Checkpoint) bool {
	if !topicconfig.Compacts(a.pair.Configs) {
		return false
	}
	if a.sourceEnds == nil { // the error is ignored, because the padding lists a missing offset again
		a.sourceEnds, _, _ = a.deps.Source.EndOffsets(ctx, a.allSourcePartitions(), false)
	}
	end, known := a.sourceEnds[c.Partition]
	return !known || end-c.SourceOffset >= 2*padding.MinHoles
}

// withPadding returns the form in which the first checkpoint of a producer epoch is stored. The padding is part of the
// same write, so no reader ever sees offsets that the padding is about to change.
func (a *attempt) withPadding(ctx context.Context, c offsets.Checkpoint) (offsets.Checkpoint, error) {
	if !a.mayPad(c) || c.TargetOffset == c.SourceOffset && !a.mayHaveManyHoles(ctx, c) {
		return c, nil
	}
	if a.fillerProducerID == nil { // a broker tracks sequence numbers by partition, so a topic's partitions share the ID
		id, _, err := a.deps.Target.InitProducerID(ctx)
		if err != nil {
			return c, fmt.Errorf("target: allocate a producer ID for filler records: %w", err)
		}
		a.fillerProducerID = &id
	}
	return c.BeginPadding(*a.fillerProducerID), nil
}

// resumeWithPadding is resume for a partition that may need padding. It returns ErrPadding until the padding has ended.
//
// A producer cannot choose the offset of a record: the leader appends at its log end offset. The only way to copy source
// offset N to target offset N is to append N filler records first, and to remove them with DeleteRecords (KIP-107). While
// that runs, the stored checkpoint has no offsets, so the padding must end before resume can check the checkpoint.
func (d *decision) resumeWithPadding(ctx context.Context) error {
	padded := d.at.Padding.Active()
	switch {
	case !padded:
		d.deps.Padder.Stop(d.source) // another owner may have finished the padding
	case d.at.Foreign:
		if err := d.cancelPadding(ctx); err != nil {
			return err
		}
	default:
		if err := d.finishPadding(ctx); err != nil {
			return err
		}
	}
	if err := d.resume(ctx); err != nil {
		return err
	}
	// The setting was switched on, or an ACL was granted, for a partition that has not copied anything yet.
	if !padded && d.next.Equal(d.at) && d.at.Clean && d.at.TargetOffset == 0 && d.at.SourceOffset > 0 && d.mayPad(d.at) {
		return d.storePadding(ctx, d.at, true)
	}
	return nil
}

// awaitPadding returns the result of the stored padding, or ErrPadding. If cancel is not empty, the padding ends early.
func (d *decision) awaitPadding(ctx context.Context, checkpoint offsets.Checkpoint, cancel string) (padding.Result, error) {
	result, done := d.deps.Padder.Pad(ctx, padding.Task{
		Padding:       checkpoint.Padding,
		Source:        d.source,
		Target:        d.target,
		TargetID:      checkpoint.TargetTopicID,
		Cancel:        cancel,
		Configs:       d.pair.Configs,
		NoZstd:        d.pair.NoZstd,
		Removed:       d.part.Removed,
		SourceID:      checkpoint.SourceTopicID,
		ReadCommitted: d.cfg.ReadCommitted,
		Records:       d.pair.Mapping.Records,
		Fingerprint:   d.pair.Mapping.Fingerprint,
		Lane:          batch.Producer{ID: checkpoint.ProducerID, Epoch: checkpoint.ProducerEpoch},
	})
	if !done {
		return result, ErrPadding
	}
	return result, d.reportExpiredTombstones(ctx, checkpoint.Padding)
}

// reportExpiredTombstones emits an event if a copy has taken longer than the source keeps tombstones. The source may then
// have deleted a copied key, and removed its tombstone. The target topic has the source's value of the config by default.
func (d *decision) reportExpiredTombstones(ctx context.Context, p offsets.Padding) error {
	took := time.Since(time.UnixMilli(p.BeganMs))
	if !p.Copies() || !topicconfig.RemovesTombstonesWithin(d.pair.Configs, took) {
		return nil
	}
	d.emitOnce(fmt.Sprint("tombstones since ", p.BeganMs), d.event(events.SourceTruncated, events.Error,
		"the source may have removed tombstones before they were copied, so deleted keys may remain on the target; "+
			"run `causeway verify`",
		fmt.Sprintf("the padding took %s, which exceeds %s", took.Round(time.Second), topicconfig.DeleteRetentionMs)))
	return d.flushEvents(ctx)
}

// cancelPadding deletes the fillers of a partition whose checkpoint is about to be replaced, and updates the target
// offset of d.next. It returns ErrPadding until the fillers are deleted.
func (d *decision) cancelPadding(ctx context.Context) error {
	if !d.at.Padding.Active() {
		return nil
	}
	result, err := d.awaitPadding(ctx, d.at, "the partition was reset during the padding")
	if err != nil {
		return err
	}
	if d.at.Padding.Copies() && !d.at.Foreign { // the next attempt resets a checkpoint that shows the copied records
		defer d.deps.Wake()
		if err := d.storePadding(ctx, afterPadding(d.at, result), false); err != nil {
			return err
		}
		return ErrPadding
	}
	d.next.Padding = offsets.Padding{}
	d.onStored = append(d.onStored, func() { d.deps.Padder.Stop(d.source) })
	return d.moveToTargetEnd(ctx)
}

// finishPadding replaces the stored checkpoint when its padding has ended. It returns ErrPadding before that, and if
// more padding follows.
func (d *decision) finishPadding(ctx context.Context) error {
	cancel := ""
	switch {
	case !d.cfg.PreserveOffsets:
		cancel = "route.preserve_offsets was switched off during the padding"
	case d.at.SourceTopicID.Differs(d.pair.Source.ID):
		cancel = "the source topic was recreated during the padding"
	}

	result, err := d.awaitPadding(ctx, d.at, cancel)
	if err != nil {
		return err
	}
	// The padding up to the start offset can be followed by a padding of the holes.
	leading := d.at.Padding.CopyTo == 0 && cancel == ""
	next := afterPadding(d.at, result)
	again := leading && (result.Again || result.Reason == "")
	// Only a lane can distinguish a purge from a loss. The padding begins again after the lane has skipped the deleted
	// records.
	if leading && result.Reason == "" && d.cfg.On.Truncated != mirror.Halt && !groups.IsRepartition(d.source.Topic) {
		if err = d.followLogStart(ctx, &next); err != nil {
			return err
		}
	}
	if err := d.storePadding(ctx, next, again); err != nil {
		return err
	}

	d.part.NotPadded = result.Reason
	if d.next.Padding.Active() {
		return ErrPadding
	}
	if result.Reason == "" {
		d.deps.Log.Info("padded the target partition",
			"topic", d.target.Topic, "partition", d.target.Partition, "offset", int64(result.End))
	} else {
		d.deps.Log.Warn("the padding ended early",
			"topic", d.target.Topic, "partition", d.target.Partition, "reason", result.Reason)
	}
	return nil
}

// afterPadding returns the checkpoint that follows from the result of a checkpoint's padding.
func afterPadding(checkpoint offsets.Checkpoint, result padding.Result) offsets.Checkpoint {
	from := checkpoint.Padding.From
	switch {
	case result.CopyTo > 0:
		checkpoint.Padding.CopyTo = result.CopyTo
		checkpoint.Padding.LeaderEpoch = result.LeaderEpoch
		checkpoint.Padding.BeganMs = time.Now().UnixMilli()
		return checkpoint
	case !checkpoint.Padding.Copies() || result.End <= from:
		return checkpoint.EndPadding(result.End)
	}

	checkpoint = checkpoint.EndPadding(from)
	built := checkpoint.MapBuilder()
	checkpoint.SourceOffset = from + result.Copied
	checkpoint.TargetOffset = result.End
	checkpoint.ProducerStart.Offset = result.End // the copies have the producer ID of the padding
	checkpoint.LeaderEpoch = result.LeaderEpoch
	checkpoint.AckedAt = time.Now() // the partition has held copied records now; see mayPad
	checkpoint.Continuity = checkpoint.Continuity.Compacted(time.Now())
	if result.Inexact {
		built.Cover(checkpoint.SourceOffset, checkpoint.TargetOffset, int64(result.Copied))
	} else {
		built.Add(from, from, int64(result.Copied))
		built.Add(checkpoint.SourceOffset, checkpoint.TargetOffset, 0)
	}
	return checkpoint.WithMap(&built)
}

// followLogStart moves a checkpoint to the source's log start offset, if retention has passed the checkpoint during the
// padding. The lane would skip the same records, but the offsets could not be aligned any more after its first batch.
func (d *decision) followLogStart(ctx context.Context, next *offsets.Checkpoint) error {
	start, err := d.sourceOffset(ctx, wire.AtStart)
	if err != nil || start <= next.SourceOffset {
		return err
	}
	// A checkpoint from a backup can still show a padding that ended long ago. Skipping records without a new producer
	// epoch would then give the next records the sequence numbers of records that the target already has.
	from := next.SourceOffset
	if err := d.moveToTargetEnd(ctx); err != nil || d.next.TargetOffset != next.TargetOffset {
		return err
	}
	d.emitOnce(fmt.Sprintf("padding from %d to %d", from, start),
		d.event(events.SourceTruncated, events.Error, "the source deleted records before they were copied",
			"the target partition was being padded").Range(from, start-1),
		d.event(events.RangeSkipped, events.Error, "skipped deleted records and resumed at the source's log start offset",
			string(events.SourceTruncated)).Range(from, start-1))
	next.SourceOffset = start
	next.LeaderEpoch = -1
	return d.storeGap(ctx, offsets.Gap{Kind: offsets.GapTruncated, From: from, To: start})
}

// storePadding replaces the stored checkpoint without starting a new producer epoch, which is safe because fillers have
// their own producer ID. If begin is true, a new padding begins at the checkpoint.
func (d *decision) storePadding(ctx context.Context, next offsets.Checkpoint, begin bool) (err error) {
	if begin {
		if next, err = d.withPadding(ctx, next); err != nil {
			return err
		}
	}
	if err := d.deps.Store.Begin(ctx, &d.at, next); err != nil {
		return fmt.Errorf("store the padding of %s: %w", d.source, err)
	}
	d.deps.Padder.Stop(d.source)
	d.at = next
	d.next = next
	return nil
}

// start computes the checkpoint from which the partition starts. If that checkpoint has a padding, start begins the
// padding and returns ErrPadding.
func (d *decision) start(ctx context.Context) error {
	err := d.decide(ctx)
	begun := d.next.Padding.Active() && d.next.Padding != d.stored[d.source].Padding
	if begun && (err == nil || errors.Is(err, ErrPadding)) {
		_, _ = d.awaitPadding(ctx, d.next, "") // the next attempt reads the result
		return ErrPadding
	}
	return err
}
