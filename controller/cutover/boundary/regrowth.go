package boundary

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file handles a target that has lost its newest records, and whose lost offsets other producers have filled again.
// The log end offset then fits the checkpoint. The proof of such a loss is a batch that contradicts the checkpoint (see
// offsets.ProducerStart). The start of a leader epoch shows where the log can have been truncated (KIP-320).

// replacedIn returns 0, unless a batch of another producer has replaced records that the checkpoint has passed. It then
// returns the leader epoch at whose start offset the loss begins.
func replacedIn(c *offsets.Checkpoint, b batch.Batch) int32 {
	if b.ProducerID() == c.ProducerID {
		return 0
	}
	if epoch := replacedBeforeStart(c, b); epoch > 0 {
		return epoch
	}
	if copied, found := c.NextOwnCopy(b.BaseOffset()); found && copied < b.NextOffset() {
		return max(0, b.LeaderEpoch())
	}
	return 0
}

// ReplacesCopies reports whether a target batch of another producer has replaced records that the checkpoint has passed.
func ReplacesCopies(c *offsets.Checkpoint, b batch.Batch) bool { return replacedIn(c, b) > 0 }

// replacedBeforeStart is the part of replacedIn that also applies to transaction markers.
func replacedBeforeStart(c *offsets.Checkpoint, b batch.Batch) int32 {
	if c.ProducerStart.Contradicts(b.BaseOffset(), b.LeaderEpoch()) {
		return c.ProducerStart.LeaderEpoch + 1
	}
	return 0
}

// markerReplacedIn is like replacedIn, for a transaction marker. If holes are filled, the offset map counts markers as
// records, so a marker at the offset of a copy proves nothing.
func markerReplacedIn(c *offsets.Checkpoint, marker batch.Batch, filled bool) int32 {
	if filled || isOwnMarker(c, marker) {
		return replacedBeforeStart(c, marker)
	}
	return replacedIn(c, marker)
}

// isOwnMarker reports whether a marker fills a hole for the checkpoint's producer ID, or fences that ID.
func isOwnMarker(c *offsets.Checkpoint, marker batch.Batch) bool {
	id := marker.ProducerID()
	return c.Idempotent() && (id == c.ProducerID || id == offsets.MarkerID(c.ProducerID))
}

// SetProducerStarts completes seeds. The leader epochs in listed may be stale, so an epoch counts as unknown unless the
// partition leader confirms that it reaches the seed.
func (c *Cluster) SetProducerStarts(
	ctx context.Context, seeds []offsets.Checkpoint, listed *logscan.Snapshot, targetName func(string) string,
) {
	targets := make([]route.Partition, len(seeds))
	epochs := map[route.Partition]int32{}
	for i := range seeds {
		targets[i] = route.Partition{Topic: targetName(seeds[i].Partition.Topic), Partition: seeds[i].TargetPartition()}
		epochs[targets[i]] = listed.LeaderEpoch(targets[i])
	}
	logs := logscan.OpenAll(ctx, c.Client, targets)
	defer logs.Close()
	ends := c.epochEnds(ctx, logs, epochs)

	for i, target := range targets {
		epoch := int32(-1)
		if end := ends[target]; end.Err == nil && end.End >= seeds[i].TargetOffset {
			epoch = listed.LeaderEpoch(target)
		}
		seeds[i].ProducerStart = offsets.NewProducerStart(seeds[i].TargetOffset, epoch)
	}
}

// ShowsRegrowth reports whether the checkpoint would contradict a batch that has replaced any one of the copies. start is
// the log start offset of the target.
func (p *CutPartition) ShowsRegrowth(start route.Offset) bool {
	checkpoint := &p.Checkpoint
	first := max(start, checkpoint.StartPosition().Target)
	producer := checkpoint.ProducerStart
	otherProducerID := producer.LeaderEpoch < 0 && first < producer.Offset // of a padding, or of an earlier worker
	if !checkpoint.Idempotent() || otherProducerID {
		return false
	}
	for span := range checkpoint.Unmapped() {
		if max(span.Target, first, producer.Offset) < span.TargetEnd {
			return false
		}
	}
	return true
}

// beforeRegrowth returns the ending that a log had at the end offset of a leader epoch. It keeps the given ending if a
// copy follows that offset, or if the offset is unknown.
func (c *Cluster) beforeRegrowth(
	ctx context.Context, log logscan.Log, checkpoint *offsets.Checkpoint, ending Ending, epochEnd route.Offset,
) (Ending, error) {
	if ending.Copies > 0 || epochEnd < 0 || epochEnd >= ending.End {
		return ending, nil
	}
	copied := false
	err := log.Each(ctx, epochEnd, ending.End, func(b batch.Batch) (bool, error) {
		copied = b.ProducerID() == checkpoint.ProducerID
		return !copied, nil
	})
	if err != nil || copied {
		return ending, err
	}
	log.End = epochEnd
	return readEnding(ctx, log, checkpoint, c.Filled)
}

// Election is the result of examining the start of a leader epoch of a target partition.
type Election struct {
	// Start is the first offset of the epoch. It is negative if the broker does not know it.
	Start route.Offset
	// Replaced holds the target offsets that were lost and filled again. It is empty after a clean election.
	Replaced route.Range
	// Foreign is the part of Replaced that has records of other producers. The rest has transaction markers.
	Foreign route.Range
	// Pending is true if the checkpoint has not passed the start of the epoch. A later checkpoint can still show a loss.
	Pending bool
}

// ExamineElections examines one leader epoch of each target partition. epochs is by target partition, and the results
// are by source partition. earlier has the results for adjacent epochs that were examined already.
//
// Epochs that have no records, or whose records were deleted, have the same start offset. Only the first of them is read.
func (c *Cluster) ExamineElections(
	ctx context.Context, source *Cluster, parts []CutPartition,
	epochs map[route.Partition]int32, earlier map[route.Partition]Election,
) (map[route.Partition]Election, map[route.Partition]error) {
	_, targets := sidesOf(parts)
	logs := logscan.OpenAll(ctx, c.Client, targets)
	defer logs.Close()
	preceding := map[route.Partition]int32{}
	for target, epoch := range epochs {
		preceding[target] = epoch - 1
	}
	ends := c.epochEnds(ctx, logs, preceding)

	return EachPartition(parts, func(part *CutPartition) (Election, error) {
		previous, known := ends[part.Target]
		election := Election{Start: route.NoOffset}
		err := previous.Err
		if known && err == nil && previous.End >= 0 {
			election.Start = previous.End
			election.Pending = previous.End >= part.Checkpoint.TargetOffset
			if read, found := earlier[part.Checkpoint.Partition]; !found || read.Start != election.Start {
				election.Replaced, election.Foreign, err = part.replacedFrom(ctx, source, logs, election.Start)
			}
		}
		if err != nil && !expectedDenial(err, part.Checkpoint.Idempotent()) {
			return Election{}, fmt.Errorf("examine a leader election of %s on %s: %w", part.Target, c.Name, err)
		}
		return election, nil
	})
}

// replacedFrom returns Election.Replaced and Election.Foreign for the start of a leader epoch. It finds nothing if the
// worker has written to the lost offsets first, because the worker then notices the loss.
func (p *CutPartition) replacedFrom(
	ctx context.Context, source *Cluster, logs *logscan.Set, epochStart route.Offset,
) (replaced, foreign route.Range, err error) {
	checkpoint := &p.Checkpoint
	log, err := logs.Log(p.Target, false)
	if err != nil || checkpoint.TargetTopicID.Differs(log.TopicID) {
		return replaced, foreign, err
	}

	// A transaction coordinator can write a marker long after the producers have left the cluster.
	var markers route.Range
	log.Skipped = func(marker batch.Batch) {
		pair, found := checkpoint.NextCopy(marker.BaseOffset())
		if found && pair.Target == marker.BaseOffset() && !isOwnMarker(checkpoint, marker) {
			markers = spanning(markers, route.Range{From: pair.Target, To: pair.Target + 1})
		}
	}
	if foreign, err = p.replacedByHeaders(ctx, log, epochStart); err != nil {
		return foreign, foreign, err
	}
	earlier, err := p.replacedByContent(ctx, source, log, epochStart)
	foreign = spanning(foreign, earlier)
	if err != nil || spanning(foreign, markers) == foreign {
		return foreign, foreign, err
	}
	replaced, err = p.replacedByMarkers(ctx, source, log, markers)
	return spanning(foreign, replaced), foreign, err
}

// spanning returns the shortest range that includes two ranges. It ignores an empty range.
func spanning(a, b route.Range) route.Range {
	switch {
	case b.From >= b.To:
		return a
	case a.From >= a.To:
		return b
	}
	return route.Range{From: min(a.From, b.From), To: max(a.To, b.To)}
}

// replacedByHeaders finds the batches that contradict the checkpoint. After a clean election, it reads at most one batch.
func (p *CutPartition) replacedByHeaders(
	ctx context.Context, log logscan.Log, epochStart route.Offset,
) (replaced route.Range, err error) {
	checkpoint := &p.Checkpoint
	from, found := checkpoint.NextOwnCopy(epochStart)
	if start := checkpoint.ProducerStart; epochStart < start.Offset && start.LeaderEpoch >= 0 {
		from = epochStart
	} else if !found {
		return replaced, nil
	}
	if log.End < checkpoint.TargetOffset {
		return replaced, fmt.Errorf("the high watermark %d is below the checkpoint", log.End)
	}

	err = log.Each(ctx, from, checkpoint.TargetOffset, func(b batch.Batch) (bool, error) {
		if replacedIn(checkpoint, b) > 0 {
			replaced = route.Range{From: from, To: min(b.NextOffset(), checkpoint.TargetOffset)}
		}
		return replaced.To > 0 && b.ProducerID() != checkpoint.ProducerID, nil
	})
	return replaced, err
}

// ReplacedGaps returns the gaps on both clusters for Election.Replaced.
func (p *CutPartition) ReplacedGaps(election Election) []offsets.Gap {
	checkpoint := &p.Checkpoint
	originals := checkpoint.OriginalsOf(election.Replaced)
	gaps := []offsets.Gap{{
		Kind:      offsets.GapSkipped,
		TopicID:   checkpoint.SourceTopicID,
		Partition: checkpoint.Partition.Partition,
		From:      originals.From,
		To:        originals.To,
		Inexact:   true,
	}}
	if !p.Exclusive() || election.Foreign.To == 0 {
		return gaps
	}
	return append(gaps, offsets.Gap{
		Kind:      offsets.GapForeign,
		OnTarget:  true,
		TopicID:   checkpoint.TargetTopicID,
		Partition: p.Target.Partition,
		From:      election.Foreign.From,
		To:        election.Foreign.To,
		Inexact:   true,
	})
}
