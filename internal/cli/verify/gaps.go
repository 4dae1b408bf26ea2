package verify

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// gap is a range of one log whose records the other cluster lacks, or may lack if the gap is inexact.
type gap struct {
	from, to int64
	inexact  bool
}

// cutoverOffset is where the records of applications begin in a promoted partition.
type cutoverOffset struct {
	promoted bool
	offset   int64
}

func (c cutoverOffset) passedBy(offset int64) bool { return c.promoted && offset >= c.offset }

// gapsOf returns the known gaps of a partition of this cluster, sorted by offset, and adds them to the result. A gap
// whose end is unknown ends at end. Gaps of a deleted topic with the same name are ignored.
func (s *side) gapsOf(known []gaps.Gap, p route.Partition, end int64, found *Result) (knownGaps []gap) {
	id := s.ids[p.Topic]
	for _, g := range known {
		// The topic ID identifies the cluster even if the flags give it another name than the mirror does.
		here := g.Cluster == s.cluster && !g.TopicID.Differs(id) || !id.IsZero() && g.TopicID == id
		if !here || g.ClusterTopic != p.Topic || g.Partition != p.Partition {
			continue
		}
		// The result must not depend on whether the mirror has noticed the deletion yet.
		if g.Code == status.TargetDeletedRecords && g.Accepted.IsZero() {
			continue
		}
		found.Gaps = append(found.Gaps, g)
		to := int64(g.To)
		if g.To == route.NoOffset {
			to = end
		}
		knownGaps = append(knownGaps, gap{int64(g.From), to, g.Inexact})
	}
	slices.SortFunc(knownGaps, func(a, b gap) int { return cmp.Compare(a.from, b.from) })
	return knownGaps
}

func (v *verification) promotionOf(sourceTopic string) Promotion {
	if p, found := v.Promotions[sourceTopic]; found {
		return p
	}
	return Promotion{Reversed: v.Reversed}
}

// applyHistory adds the known gaps and the cutover offset to a pair.
func (v *verification) applyHistory(source, target *side, partitions *pair, found *Result) {
	partitions.sourceGaps = source.gapsOf(v.Gaps, partitions.source, partitions.sourceEnd, found)
	partitions.targetGaps = target.gapsOf(v.Gaps, partitions.target, partitions.targetEnd, found)
	standby := partitions.target
	from := partitions.targetFrom
	end := &partitions.targetEnd
	cutover := &partitions.targetCutover
	latest := v.promotionOf(partitions.source.Topic)
	if latest.Reversed {
		standby = partitions.source
		from = partitions.sourceFrom
		end = &partitions.sourceEnd
		cutover = &partitions.sourceCutover
	}

	switch ends := latest.Offsets; {
	case ends == nil:
		partitions.sourceLags = latest.Reversed
	case partitions.retention.compacted:
		// Compaction deletes mirrored records that applications have replaced, so such a log cannot be cut.
		*cutover = cutoverOffset{promoted: true, offset: int64(ends[standby.Partition])}
	default:
		*end = min(*end, max(from, int64(ends[standby.Partition])))
	}
}

// inGap reports whether an offset is in a known gap, and whether that gap is inexact. The offsets of successive calls
// must not decrease.
func (r *partitionReader) inGap(offset int64) (in, inexact bool) {
	for len(r.gaps) > 0 && r.gaps[0].to <= offset {
		r.gaps = r.gaps[1:]
	}
	if len(r.gaps) == 0 || offset < r.gaps[0].from {
		return false, false
	}
	return true, r.gaps[0].inexact
}

// peekShared is like peek, but passes the records of exact gaps. optional is true for a record of an inexact gap.
func (r *partitionReader) peekShared(ctx context.Context, end int64) (rec *kgo.Record, optional bool, err error) {
	for {
		if rec, err = r.peek(ctx, end); err != nil {
			return nil, false, err
		}
		if in, inexact := r.inGap(rec.Offset); !in || inexact {
			return rec, inexact, nil
		}
		r.skip()
	}
}
