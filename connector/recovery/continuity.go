package recovery

import (
	"cmp"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// firstContinuity returns the continuity of a partition's first checkpoint.
func (a *attempt) firstContinuity(part *newPartition) route.Continuity {
	// With modulo and in a two-way mirror, the target is expected to have other records. MergesTarget is not enough,
	// because it is also true for a mapping whose target topic only might have another source.
	modulo := a.pair.Alignment.Counts.Merges(part.Source.Partition)
	first := route.Continuity{
		BeganMs:      time.Now().UnixMilli(),
		Equal:        part.targetEnd == 0 || modulo || a.cfg.DropLoops,
		From:         route.OffsetPair{Source: part.start, Target: part.targetEnd},
		Partitions:   int32(len(a.pair.Source.Partitions)),
		SourceFilter: a.pair.Mapping.Fingerprint,
	}
	if part.skips {
		first.Start.Source = part.start
	}
	return first
}

// nextContinuity returns the continuity of d.next in a new producer epoch. A new copy begins unless the partition resumes
// at the same offsets of the same logs, with the same filter.
func (d *decision) nextContinuity() route.Continuity {
	sameSource := !d.sourceReplaced && !d.at.SourceTopicID.Differs(d.next.SourceTopicID)
	sameTarget := !d.at.TargetTopicID.Differs(d.next.TargetTopicID) && d.at.TargetPartition() == d.next.TargetPartition()
	sameOffsets := d.at.SourceOffset == d.next.SourceOffset && d.at.TargetOffset == d.next.TargetOffset
	// After a divergence at the checkpoint, the target may have later records that the source has lost.
	cause := d.part.restart().Cause
	diverged := cause == mirror.Diverged || cause == mirror.CopyAgain || d.sourceLost > 0

	next := d.at.Continuity
	next.Partitions = cmp.Or(next.Partitions, int32(len(d.pair.Source.Partitions))) // a lost or foreign checkpoint has none
	next.SourceFilter = cmp.Or(next.SourceFilter, d.pair.Mapping.Fingerprint)
	sameFilter := true
	if next.SourceFilter != d.pair.Mapping.Fingerprint { // the target may lack keys that the present filter keeps
		next.SourceFilter = route.SeveralFilters
		sameFilter = sameMode(d.at, d.next)
	}
	if sameSource && sameTarget && sameOffsets && sameFilter && !diverged {
		return next
	}

	next = next.Interrupted(time.Now())
	next.Start.Source = min(next.Start.Source, d.next.SourceOffset)
	if !sameSource {
		next.Start = route.OffsetPair{}
	}
	if !sameTarget {
		next.Start.Target = 0
	}
	empty := d.next.TargetOffset == 0
	if empty && d.at.Foreign { // the offset that the other program has stored is the start position
		next.Start.Source = d.next.SourceOffset
	}
	// Only a new target topic is certain to be empty, because records may have been in flight. The source records that
	// it does not get are known gaps.
	next.Equal = empty && !sameTarget
	return next
}
