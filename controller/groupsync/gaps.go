package groupsync

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// The offset map cannot show a known gap: after a failback, a stranded tail looks like a transaction marker. This file
// applies the list of known gaps. It relies on one property: group sync never moves an offset past a gap that the group
// has not read. A group's offset on the cluster that has a gap therefore shows how much of the gap it has read.

// unknownEnd is the end of a range that extends to a log end offset that is not known.
const unknownEnd route.Offset = math.MaxInt64

// offsetRange is a range of offsets, without to.
type offsetRange struct{ from, to route.Offset }

// ranges are sorted, and do not overlap.
type ranges []offsetRange

func (all ranges) without(removed offsetRange) (rest ranges) {
	for _, r := range all {
		rest = append(rest, offsetRange{r.from, min(r.to, removed.from)}, offsetRange{max(r.from, removed.to), r.to})
	}
	return slices.DeleteFunc(rest, func(r offsetRange) bool { return r.from >= r.to })
}

func (all ranges) with(added offsetRange) ranges {
	if added.from >= added.to {
		return all
	}
	all = append(all.without(added), added)
	slices.SortFunc(all, func(a, b offsetRange) int { return cmp.Compare(a.from, b.from) })
	return all
}

// within returns the first of the offsets between from and to, and their number, which may be Unknown.
func (all ranges) within(from, to route.Offset) (first route.Offset, n int64) {
	for _, r := range slices.Backward(all) {
		start := max(r.from, from)
		end := min(r.to, to)
		switch {
		case start >= end:
		case end == unknownEnd:
			first = start
			n = Unknown
		default:
			first = start
			n = sum(n, int64(end-start))
		}
	}
	return first, n
}

// knownGaps are the known gaps of a source partition and its target partition.
type knownGaps struct {
	onSource, onTarget ranges       // the gaps that are not accepted
	accepted           ranges       // the accepted gaps on the source
	notCopies          ranges       // the target offsets that hold no mirrored record, whether accepted or not
	sourceStart        route.Offset // the source has deleted the records before this offset
}

// findGaps is the only place that reads the list of known gaps.
func (r *round) findGaps(source route.Partition, partition *sourcePartition) (found knownGaps) {
	for _, gap := range r.cutovers.Gaps[source.Topic] {
		offsetsOf := offsetRange{gap.From, gap.To}
		accepted := !gap.Accepted.IsZero()
		if gap.To < 0 {
			offsetsOf.to = unknownEnd
		}
		switch {
		case gap.Kind == offsets.GapSurplus: // no group needs these records
		case gap.OnTarget && gap.Kind == offsets.GapForeign && !r.cutovers.FailedBack[source.Topic]:
			// The applications have never used this cluster, and its own producers must not keep their groups from
			// advancing.
		case gap.OnTarget && gap.Partition == partition.target.Partition && !gap.TopicID.Differs(r.target.topics[partition.target.Topic].ID):
			if !accepted {
				found.onTarget = found.onTarget.with(offsetsOf)
			}
			if !gap.Inexact && gap.To >= 0 {
				found.notCopies = found.notCopies.with(offsetsOf)
			}
		case gap.OnTarget || gap.Partition != source.Partition || gap.TopicID.Differs(partition.checkpoint.SourceTopicID):
		case gap.Kind == offsets.GapTruncated:
			found.sourceStart = max(found.sourceStart, gap.To)
		case accepted:
			found.accepted = found.accepted.with(offsetsOf)
		default:
			found.onSource = found.onSource.with(offsetsOf)
		}
	}
	return found
}

func reasonTargetGap(routeName string) string {
	return "the group starts at a known gap on the target that it has not read; " +
		"if no group needs the records in the gap, run " + route.CommandLine(routeName, "gaps accept")
}

// stopAtTargetGap lowers a translation to the first record of a gap on the target that the group has not read.
func (p *plan) stopAtTargetGap(t offsets.Translation, partition *sourcePartition, s *situation) offsets.Translation {
	read := max(partition.targetLog.Start, s.current)
	if s.force && s.written == nil && s.current > t.Offset { // the operator has declared that this offset is wrong
		read = partition.targetLog.Start
	}
	if first, n := partition.gaps.onTarget.within(read, t.Offset); n != 0 {
		return offsets.Translation{Offset: first, Precision: offsets.Earlier, Reason: reasonTargetGap(p.routeName())}
	}
	return t
}

// describeSourceGap returns the result for a group that has not read the gaps on the source from the offset first on.
func (p *plan) describeSourceGap(source route.Partition, first route.Offset) Result {
	return resultOf(RecordsNotMirrored,
		fmt.Sprintf("source partition %s has a known gap at offset %d that the group has not read; "+
			"let the group read it on the source, or run %s if no group needs those records",
			source, first, route.CommandLine(p.routeName(), "gaps accept")))
}
