package recovery

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// storeGap stores a known gap in the source topic of d.next, together with the emitted events. It must be called before
// storing a checkpoint that passes the gap. The gap may be empty.
func (d *decision) storeGap(ctx context.Context, g offsets.Gap) error {
	g.TopicID = d.next.SourceTopicID
	d.deps.Events.AddGap(d.source, g)
	return d.flushEvents(ctx)
}

// lostGap returns the source offsets before d.next whose copies the target has lost. kept is the target offset at which
// the loss starts. The gap starts early if the offset map has no exact entry for that offset.
func (d *decision) lostGap(kept route.Offset) offsets.Gap {
	if d.at.LostOffsets > 0 {
		kept = min(kept, d.at.TargetOffset-d.at.LostOffsets)
	}
	from := d.at.OriginalOf(kept)
	if kept <= 0 || kept >= d.at.TargetOffset { // a log that has grown again does not show where the loss starts
		from = 0
	}
	return offsets.Gap{
		Kind:    offsets.GapSkipped,
		From:    from,
		To:      min(d.at.SourceOffset, d.next.SourceOffset),
		Inexact: d.next.TargetOffset != 0,
	}
}

// storeResetGaps stores the ranges that a reset leaves without a copy. was is the source offset that copying had reached.
func (d *decision) storeResetGaps(ctx context.Context, was route.Offset) error {
	if err := d.truncateSourceGaps(ctx, d.at.SourceOffset-d.sourceLost); err != nil {
		return err
	}

	// Records that were in flight after the checkpoint may be on the target.
	skipped := offsets.Gap{
		Kind:    offsets.GapSkipped,
		From:    was,
		To:      d.next.SourceOffset,
		Inexact: !d.at.Clean || d.at.TargetOffset < d.next.TargetOffset,
	}
	var lost offsets.Gap
	keepsOlder := false // the target still has the offsets before the lost ones
	switch {
	case d.missing[d.source] != nil: // nothing shows how far the partition was copied
		lost = offsets.Gap{Kind: offsets.GapSkipped, To: d.next.SourceOffset, Inexact: d.next.TargetOffset != 0}
	case d.at.SourceTopicID.Differs(d.next.SourceTopicID):
		skipped.From = 0
		skipped.Inexact = false
	case d.at.TargetTopicID.Differs(d.next.TargetTopicID):
		lost = d.lostGap(0)
	case d.at.LostOffsets > 0, d.next.TargetOffset < d.at.TargetOffset && d.at.TargetPartition() == d.target.Partition:
		lost = d.lostGap(d.next.TargetOffset)
		keepsOlder = d.next.TargetOffset > 0 && d.at.LostOffsets < d.at.TargetOffset
	}

	// A new copy begins at the source's log start offset, like the first one, so earlier offsets are no gap. After older
	// copies, the lost records are missing in the middle of the target's log, even if the source has deleted them.
	if lost.From < lost.To && !keepsOlder {
		start, err := d.sourceOffset(ctx, wire.AtStart)
		if err != nil {
			return err
		}
		lost.From = max(lost.From, start)
	}
	if err := d.storeGap(ctx, lost); err != nil {
		return err
	}
	if skipped.From < 0 {
		return nil
	}
	return d.storeGap(ctx, skipped)
}

// storeDeletedStart stores the offsets that a recreated source topic had deleted before a reset began to copy it.
func (d *decision) storeDeletedStart(ctx context.Context) error {
	if !d.at.SourceTopicID.Differs(d.next.SourceTopicID) {
		return nil
	}
	start, err := d.sourceOffset(ctx, wire.AtStart)
	if err != nil || d.next.SourceOffset > start { // the target has copies of the new topic
		return err
	}
	return d.storeGap(ctx, offsets.Gap{Kind: offsets.GapTruncated, To: d.next.SourceOffset})
}

// storeSurplus stores the copies that stay on the target although they no longer correspond to the source from d.next on.
// Their source topic was recreated or has lost them, their keys now belong to another partition, or their offsets are
// copied again.
func (d *decision) storeSurplus(ctx context.Context) error {
	surplus := offsets.Gap{
		Kind:     offsets.GapSurplus,
		OnTarget: true,
		TopicID:  d.at.TargetTopicID,
		To:       d.at.TargetOffset,
		Inexact:  true,
	}
	target := route.Partition{Topic: d.target.Topic, Partition: d.at.TargetPartition()}
	recreated := d.at.TargetTopicID.Differs(d.next.TargetTopicID)
	validUntil := min(d.next.SourceOffset, d.at.SourceOffset-d.sourceLost)
	switch {
	// The recreated topic may have stray records (see locateTarget).
	case recreated && d.next.TargetOffset > 0 && d.next.SourceOffset <= d.at.SourceOffset:
		return d.storeRepeated(ctx, 0)
	case recreated, d.at.TargetOffset < 0:
		return nil
	case d.sourceReplaced || d.at.SourceTopicID.Differs(d.next.SourceTopicID) || target != d.target:
	case d.resetsAfterLastCopy():
		// The checkpoint moves back only over offsets without copies.
		return nil
	case validUntil < d.at.SourceOffset:
		surplus.From = d.at.Translate(validUntil).Offset
		surplus.To = min(surplus.To, d.next.TargetOffset) // the target may have lost the later copies
	case d.next.SourceOffset == d.at.SourceOffset:
		return d.storeRepeated(ctx, d.at.TargetOffset)
	default:
		return nil
	}

	if !d.at.CurrentMap().HasRecords() {
		surplus.From = d.at.TargetOffset
	}
	if log, err := logscan.Open(ctx, d.deps.Target, target, false); err == nil { // otherwise the checkpoint must suffice
		surplus.From = max(surplus.From, log.Start)
		switch {
		case !d.at.Clean: // copies may follow the checkpoint
			surplus.To = log.End
		// Records of other producers may follow the surplus copies. The new offset map has one unproven range for both,
		// and the leader searches only the beginning of such a range.
		case surplus.From < surplus.To && target == d.target:
			surplus.To = max(surplus.To, d.next.TargetOffset)
		}
	}
	d.deps.Events.AddGap(route.Partition{Topic: d.source.Topic, Partition: target.Partition}, surplus)
	return d.flushEvents(ctx)
}

// storeRepeated stores the copies that follow the checkpoint on the target, because a new producer epoch at the same source
// offset copies their records again. The leader could not count these duplicates in a copy-only topic, or if the
// source has offsets without records. With at-least-once delivery, the user has chosen duplicates. from is the first target
// offset that can have such a copy.
func (d *decision) storeRepeated(ctx context.Context, from route.Offset) error {
	if d.cfg.AtLeastOnce || !d.at.HasProducerID() || d.at.Foreign || d.at.Padding.Active() {
		return nil
	}
	copies, err := d.copiesAfterCheckpoint(ctx, from)
	if err != nil && !denied(err) { // without the Read ACL, the lane halts the partition and names the remedy
		return fmt.Errorf("search for copies after the checkpoint: %w", err)
	}
	if copies.From >= copies.To {
		return nil
	}
	d.deps.Events.AddGap(route.Partition{Topic: d.source.Topic, Partition: d.target.Partition}, offsets.Gap{
		Kind:     offsets.GapSurplus,
		OnTarget: true,
		TopicID:  d.next.TargetTopicID,
		From:     copies.From,
		To:       copies.To,
		Inexact:  true,
	})
	return d.flushEvents(ctx)
}

// addRepeatedAfterDeletion adds a gap if the records that were in flight reach past a range that the source has deleted. The
// new producer epoch copies those records again. Their number does not show that, because the range can have offsets without
// records, so the first remaining source record is compared with them. After a filter or a transform, any copy can be repeated.
func (d *decision) addRepeatedAfterDeletion(ctx context.Context) error {
	from := max(0, d.at.TargetOffset)
	if from >= d.next.TargetOffset {
		return nil
	}
	source, err := d.openSource(ctx, d.source)
	if err != nil {
		return err
	}
	unfiltered := &logscan.Source{Log: source.Log}
	firstOffset, first, err := unfiltered.First(ctx, d.next.SourceOffset, source.End)
	if err != nil || firstOffset == route.NoOffset {
		return wrap("source", err)
	}
	target, err := d.openTarget(ctx)
	if err != nil {
		return err
	}

	repeated := offsets.Gap{Kind: offsets.GapSurplus, OnTarget: true, TopicID: d.next.TargetTopicID, Inexact: true}
	err = target.Each(ctx, from, d.next.TargetOffset, func(b batch.Batch) (bool, error) {
		if b.ProducerID() != d.at.ProducerID {
			return true, nil
		}
		err := batch.Each(b, func(r *batch.Record) error {
			if repeated.To == 0 && r.Offset >= from && (d.at.Rewrites() || r.Digest() == first) {
				repeated.From = r.Offset
				repeated.To = d.next.TargetOffset
			}
			return nil
		})
		return repeated.To == 0, err
	})
	d.deps.Events.AddGap(route.Partition{Topic: d.source.Topic, Partition: d.target.Partition}, repeated)
	return wrap("target", err)
}

// copiesAfterCheckpoint returns the target offsets that hold the partition's records with later sequence numbers than the
// stored checkpoint has. The range can include records of other producers. The target log is read only if the producer
// state shows such records, or is unknown.
func (d *decision) copiesAfterCheckpoint(ctx context.Context, from route.Offset) (route.Range, error) {
	follows := func(epoch int16, sequence int32) bool {
		return epoch > d.at.ProducerEpoch || epoch == d.at.ProducerEpoch && offsets.Ahead(d.at.Sequence, sequence) >= 0
	}
	state, err := d.producerState(ctx, d.at.ProducerID)
	if err != nil && !cannotDescribe(err) {
		return route.Range{}, err
	}
	described := state.LastSequence >= 0 // after a fence, the producer state has no sequence number
	if described && !follows(state.Epoch, state.LastSequence) {
		return route.Range{}, nil
	}

	log, err := d.openTarget(ctx)
	if err != nil {
		return route.Range{}, err
	}
	log.Start = max(log.Start, from)
	last, err := log.Tail(ctx, func(id int64) bool { return id == d.at.ProducerID }, producerSearchBytes)
	switch {
	case err != nil:
		return route.Range{}, wrap("target", err)
	case last.Found && follows(last.ProducerEpoch, last.Sequence):
		return route.Range{From: log.Start, To: last.Offset + 1}, nil
	case described && state.Epoch == d.at.ProducerEpoch: // other producers may have written more than the search reads
		return route.Range{From: log.Start, To: log.End}, nil
	}
	return route.Range{}, nil
}

// truncateSourceGaps corrects the known gaps if the source has lost offsets before the checkpoint. kept is the offset at
// which the loss starts. Call it before storing a gap of the new records, because an old gap would cover that gap.
func (d *decision) truncateSourceGaps(ctx context.Context, kept route.Offset) error {
	if kept >= d.at.SourceOffset {
		return nil
	}
	return d.truncateGaps(ctx, offsets.Gap{TopicID: d.at.SourceTopicID, Partition: d.source.Partition, From: kept})
}

// truncateTargetGaps corrects the known gaps if the target ends before the checkpoint. It keeps the gaps before the log end
// offset, because the leader may have found them after the loss.
func (d *decision) truncateTargetGaps(ctx context.Context) error {
	if d.next.TargetOffset >= d.at.TargetOffset || d.at.TargetPartition() != d.target.Partition {
		return nil
	}
	return d.truncateGaps(ctx, offsets.Gap{
		OnTarget:  true,
		TopicID:   d.next.TargetTopicID,
		Partition: d.target.Partition,
		From:      d.next.TargetOffset,
	})
}

func (d *decision) truncateGaps(ctx context.Context, lost offsets.Gap) error {
	err := offsets.ChangeGaps(ctx, d.deps.Store, []string{d.source.Topic}, func(_ string, known []offsets.Gap) []offsets.Gap {
		return offsets.AfterTruncation(known, lost)
	})
	if err != nil {
		return offsets.WrapError("handle a log truncation", err)
	}
	return nil
}

// loosenGaps marks the known gaps after d.next as inexact if the checkpoint moves back, because their offsets are about to
// be read again. The gaps stay in the list: the second copy can be interrupted, and does not restore the order.
func (d *decision) loosenGaps(ctx context.Context) error {
	if d.next.SourceOffset >= d.at.SourceOffset && d.missing[d.source] == nil {
		return nil
	}
	err := offsets.Gaps(d.deps.Store).Update(ctx, []string{d.source.Topic}, func(_ string, all []offsets.Gap, found bool) ([]offsets.Gap, bool) {
		for i, g := range all {
			sameLog := !g.OnTarget && g.Partition == d.source.Partition && !g.TopicID.Differs(d.next.SourceTopicID)
			if sameLog && g.To > d.next.SourceOffset {
				all[i].Inexact = true
			}
		}
		return all, found
	})
	if err != nil {
		return offsets.WrapError("update the known gaps", err)
	}
	return nil
}
