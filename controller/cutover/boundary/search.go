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
	if !p.OnlyWriter() || p.Checkpoint.TargetOffset-start <= maxUnprovenOffsets {
		return nil
	}
	for _, r := range p.ForeignRanges(start) {
		size := r.To - r.From
		long := r.Unproven && size > maxUnprovenOffsets || atLeastOnce(&p.Checkpoint) && size > maxCopiesRead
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
	return func(b batch.Batch) bool {
		if p.Checkpoint.HasProducer(b.ProducerID(), b.ProducerEpoch()) {
			return false
		}
		overlaps := func(r route.Range) bool { return r.From < b.NextOffset() && b.BaseOffset() < r.To }
		return b.NextOffset() > ownFrom || slices.ContainsFunc(long, overlaps)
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
	return c.search(ctx, parts, listed, from, func(part *CutPartition, searched Searched) searchScope {
		return searchScope{
			ranges: part.Unsearched(listed.Of(part.Target).Start, searched),
			end:    part.SearchEnd(listed).To,
			isCopy: part.Checkpoint.HasProducer,
		}
	})
}

// SharedScope describes a search of shared target partitions.
type SharedScope struct {
	Within    map[route.Partition]route.Range // the target offsets, by source partition
	Producers []int64                         // the producer IDs of the copies
}

// SearchShared is like ContinueSearch for shared target partitions.
func (c *Cluster) SearchShared(
	ctx context.Context, parts []CutPartition, listed *logscan.Snapshot, from map[route.Partition]Searched, scope SharedScope,
) (map[route.Partition]SearchStep, map[route.Partition]error) {
	return c.search(ctx, parts, listed, from, func(part *CutPartition, searched Searched) searchScope {
		rest := scope.Within[part.Checkpoint.Partition]
		rest.From = max(rest.From, searched.To)
		return searchScope{
			ranges: []route.Range{rest},
			end:    rest.To,
			isCopy: func(id int64, _ int16) bool { return slices.Contains(scope.Producers, id) },
		}
	})
}

// IdentifiedFrom returns the target offset from which the checkpoint's producer ID identifies the partition's records.
// Earlier records can come from an earlier producer ID, from an earlier mirror, or from before a failback or an undo.
func (p *CutPartition) IdentifiedFrom() route.Offset {
	c := &p.Checkpoint
	from := p.Returned.Start(c.TargetTopicID, p.Target.Partition)
	if c.OriginalOf(c.ProducerStart.Offset) > 0 || c.StartPosition().Source > 0 {
		return max(from, c.ProducerStart.Offset)
	}
	return from
}

// searchScope is what remains of the search of a partition.
type searchScope struct {
	ranges []route.Range
	end    route.Offset
	isCopy func(producerID int64, producerEpoch int16) bool
}

func (c *Cluster) search(
	ctx context.Context, parts []CutPartition, listed *logscan.Snapshot, from map[route.Partition]Searched,
	scopeAfter func(*CutPartition, Searched) searchScope,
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

		scope := scopeAfter(part, searched)
		step := SearchStep{Searched: Searched{To: min(scope.end, log.End)}}
		bytes := searchStepBytes / len(parts)
		err = step.read(ctx, log, part, scope, func(b batch.Batch) bool {
			bytes -= len(b)
			return bytes > 0 && time.Now().Before(deadline)
		})
		if readDenied(err) && atLeastOnce(&part.Checkpoint) { // the offsets alone can be duplicates
			return step, nil
		}
		return step, err
	})
}

// SearchEnd returns the position of a search that has covered all readable offsets before the checkpoint.
func (p *CutPartition) SearchEnd(listed *logscan.Snapshot) Searched {
	return Searched{To: min(p.Checkpoint.TargetOffset, listed.Of(p.Target).LastStable)}
}

// read adds the gaps in the ranges before s.Searched. If it stops early, it lowers that position.
func (s *SearchStep) read(
	ctx context.Context, log logscan.Log, part *CutPartition, scope searchScope, withinLimit func(batch.Batch) bool,
) error {
	var others route.Ranges
	for _, r := range scope.ranges {
		err := log.Each(ctx, r.From, min(r.To, s.Searched.To), func(b batch.Batch) (bool, error) {
			end := min(r.To, b.NextOffset())
			if !scope.isCopy(b.ProducerID(), b.ProducerEpoch()) {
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
