package boundary

import (
	"context"
	"fmt"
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
	// LeaderEpoch is the leader epoch from before the search. A later leader can have replaced the offsets from the end
	// offset of that epoch on (KIP-320).
	LeaderEpoch int32 `json:"leader_epoch"`
}

// ValidIn returns the position, or no progress if the leader epoch is later than that of the search.
func (s Searched) ValidIn(leaderEpoch int32) Searched {
	if s.LeaderEpoch < leaderEpoch {
		return Searched{}
	}
	return s
}

// Unsearched returns the offsets after a position in the ranges that are too long for ForeignGaps. start is the log
// start offset of the target.
func (p *CutPartition) Unsearched(start route.Offset, searched Searched) (rest []route.Range) {
	if !p.Exclusive() || p.Checkpoint.TargetOffset-start <= maxUnprovenOffsets {
		return nil
	}
	for _, r := range p.ForeignRanges(start) {
		if r.Unproven && r.To-r.From > maxUnprovenOffsets && searched.To < r.To {
			rest = append(rest, route.Range{From: max(r.From, searched.To), To: r.To})
		}
	}
	return rest
}

// UnreportedForeign returns a function that selects the batches of other producers that ForeignGaps can miss: those that
// have replaced copies, and those in long ranges. start is the log start offset of the target.
func (p *CutPartition) UnreportedForeign(start route.Offset) func(batch.Batch) bool {
	long := p.Unsearched(start, Searched{})
	return func(b batch.Batch) bool {
		if p.Checkpoint.HasProducer(b.ProducerID(), b.ProducerEpoch()) {
			return false
		}
		overlaps := func(r route.Range) bool { return r.From < b.NextOffset() && b.BaseOffset() < r.To }
		return ReplacesCopies(&p.Checkpoint, b) || slices.ContainsFunc(long, overlaps)
	}
}

// FollowsCheckpoint reports whether a target batch has copies that the checkpoint has not passed. If the target has lost
// records, it can have stored such a batch before the checkpoint's target offset.
func (p *CutPartition) FollowsCheckpoint(b batch.Batch) bool {
	c := &p.Checkpoint
	sameEpoch := c.Idempotent() && b.ProducerID() == c.ProducerID && b.ProducerEpoch() == c.ProducerEpoch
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
	ended := map[route.Partition]int32{}
	for i, target := range targets {
		if earlier := from[parts[i].Checkpoint.Partition]; earlier.To > 0 && earlier.LeaderEpoch != listed.LeaderEpoch(target) {
			ended[target] = earlier.LeaderEpoch
		}
	}
	ends := c.epochEnds(ctx, logs, ended)
	deadline := time.Now().Add(searchStepTime)

	return EachPartition(parts, func(part *CutPartition) (SearchStep, error) {
		searched := from[part.Checkpoint.Partition]
		log, err := logs.Log(part.Target, c.ReadCommitted)
		if err != nil || part.Checkpoint.TargetTopicID.Differs(log.TopicID) {
			return SearchStep{}, err
		}
		if _, elected := ended[part.Target]; elected {
			if err = ends[part.Target].Err; err != nil {
				return SearchStep{}, fmt.Errorf("examine a leader election of %s on %s: %w", part.Target, c.Name, err)
			}
			searched.To = min(searched.To, max(0, ends[part.Target].End))
		}

		step := SearchStep{Searched: part.SearchEnd(listed)}
		step.Searched.To = min(step.Searched.To, log.End)
		bytes := searchStepBytes / len(parts)
		err = step.read(ctx, log, part, part.Unsearched(listed.Of(part.Target).Start, searched), func(b batch.Batch) bool {
			bytes -= len(b)
			return bytes > 0 && time.Now().Before(deadline)
		})
		return step, err
	})
}

// SearchEnd returns the position of a search that has covered all readable offsets before the checkpoint.
func (p *CutPartition) SearchEnd(listed *logscan.Snapshot) Searched {
	return Searched{
		To:          min(p.Checkpoint.TargetOffset, listed.Of(p.Target).LastStable),
		LeaderEpoch: listed.LeaderEpoch(p.Target),
	}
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
