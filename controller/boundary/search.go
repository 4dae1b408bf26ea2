package boundary

import (
	"context"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// The limits of one call of ContinueSearch. Its partitions share the bytes, and each reads at least one batch.
const (
	searchStepBytes = 256 << 20
	searchStepTime  = 2 * time.Second
)

// Searched is the position of the search for records of other producers in a target partition.
type Searched struct {
	// To is the target offset before which those records are known gaps.
	To route.Offset `json:"to"`
}

// Unsearched returns the offsets after a position in the ranges that are too long for ForeignGaps. start is the log
// start offset of the target.
func (p *CutPartition) Unsearched(start route.Offset, searched Searched) (rest []route.Range) {
	if !p.Checkpoint.HasProducerID() || p.Checkpoint.TargetOffset-start <= maxUnprovenOffsets {
		return nil
	}
	for _, r := range p.ForeignRanges(start) {
		long := r.Unproven && r.To-r.From > maxUnprovenOffsets
		if long && searched.To < r.To {
			rest = append(rest, route.Range{From: max(r.From, searched.To), To: r.To})
		}
	}
	return rest
}

// UnreportedForeign returns a function that selects the batches of other producers, so that a rebuild does not depend on
// the result of a search. start is the log start offset of the target.
func (p *CutPartition) UnreportedForeign(start route.Offset) func(batch.Batch) bool {
	long := p.Unsearched(start, Searched{})
	ownFrom := max(p.Checkpoint.ProducerStart.Offset, p.Checkpoint.StartPosition().Target)
	returnedAt := p.Returned.Start(p.Checkpoint.TargetTopicID, p.Target.Partition)
	return func(b batch.Batch) bool {
		if p.Checkpoint.HasProducer(b.ProducerID(), b.ProducerEpoch()) {
			return false
		}
		// The records from before a failback have the producer IDs of applications. A newer timestamp at their offsets
		// shows that the log was truncated and written again.
		if b.BaseOffset() < returnedAt && b.MaxTimestamp() > p.Returned.At.UnixMilli() {
			return true
		}
		overlaps := func(r route.Range) bool { return r.From < b.NextOffset() && b.BaseOffset() < r.To }
		return b.NextOffset() > ownFrom || slices.ContainsFunc(long, overlaps)
	}
}

// FollowsCheckpoint reports whether a target batch has copies that the checkpoint has not passed. If the target has lost
// records, it can have stored such a batch before the checkpoint's target offset.
func (p *CutPartition) FollowsCheckpoint(b batch.Batch) bool {
	c := &p.Checkpoint
	sameEpoch := c.HasProducerID() && b.ProducerID() == c.ProducerID && b.ProducerEpoch() == c.ProducerEpoch
	return sameEpoch && recordsAfter(c, b) > 0
}

// SearchStep is the result of ContinueSearch for one partition.
type SearchStep struct {
	Searched Searched
	Gaps     []offsets.Gap
}

// ContinueSearch reads a limited part of Unsearched. ForeignGaps must have covered the other ranges, up to the offsets in
// listed. The maps are by source partition.
func (c *Cluster) ContinueSearch(
	ctx context.Context, parts []CutPartition, listed *logscan.Snapshot, from map[route.Partition]Searched,
) (map[route.Partition]SearchStep, map[route.Partition]error) {
	_, targets := sidesOf(parts)
	logs := logscan.OpenAll(ctx, c.Client, targets)
	defer logs.Close()
	deadline := time.Now().Add(searchStepTime)

	return EachPartition(parts, func(part *CutPartition) (SearchStep, error) {
		searched := from[part.Checkpoint.Partition]
		log, err := logs.Log(part.Target, c.ReadCommitted)
		if err != nil || part.Checkpoint.TargetTopicID.Differs(log.TopicID) {
			return SearchStep{}, err
		}

		step := SearchStep{Searched: Searched{To: min(part.SearchEnd(listed).To, log.End)}}
		ranges := part.Unsearched(listed.Of(part.Target).Start, searched)
		bytes := searchStepBytes / len(parts)
		err = step.read(ctx, log, part, ranges, func(b batch.Batch) bool {
			bytes -= len(b)
			return bytes > 0 && time.Now().Before(deadline)
		})
		return step, err
	})
}

// SearchEnd returns the position of a search that has covered all readable offsets before the checkpoint.
func (p *CutPartition) SearchEnd(listed *logscan.Snapshot) Searched {
	return Searched{To: min(p.Checkpoint.TargetOffset, listed.Of(p.Target).LastStable)}
}

// read adds the gaps in the ranges before s.Searched. If it stops early, it lowers that position.
func (s *SearchStep) read(
	ctx context.Context, log logscan.Log, part *CutPartition, ranges []route.Range, withinLimit func(batch.Batch) bool,
) error {
	var others route.Ranges
	for _, r := range ranges {
		err := log.Each(ctx, r.From, min(r.To, s.Searched.To), func(b batch.Batch) (bool, error) {
			end := min(r.To, b.NextOffset())
			if !part.Checkpoint.HasProducer(b.ProducerID(), b.ProducerEpoch()) {
				others = others.With(route.Range{From: max(r.From, b.BaseOffset()), To: end})
			}
			more := withinLimit(b) && len(others) < maxForeignRanges
			if !more {
				s.Searched.To = min(s.Searched.To, end)
			}
			return more, nil
		})
		if err != nil {
			return err
		}
	}

	for _, other := range others {
		s.Gaps = append(s.Gaps, part.foreignGap(offsets.ForeignRange{From: other.From, To: other.To}))
	}
	return nil
}
