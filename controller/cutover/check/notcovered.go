package check

import (
	"math"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// The values of NotCovered.
const (
	AcceptedGaps    = "accepted gaps"
	FilteredRecords = status.FilteredRecords
	BeforeStart     = status.BeforeStart
)

// NotCovered names the records of a partition that the target lacks because the operator has decided so. A recovery point
// does not cover them. It needs no response from the source.
func NotCovered(observed *observe.Observation, p route.Partition) (all []string) {
	if _, accepted := OffsetsInGaps(observed, p, math.MaxInt64); accepted {
		all = append(all, AcceptedGaps)
	}
	checkpoint := observed.CheckpointOf(p)
	if checkpoint.Rewrites() || checkpoint.Continuity.SourceFilter != "" {
		all = append(all, FilteredRecords)
	}
	logStart := max(observed.Source.Of(p).Start, observed.Reported(p).SourceStart)
	if logStart >= 0 && checkpoint.StartPosition().Source > logStart {
		all = append(all, BeforeStart)
	}
	return all
}

// OffsetsInGaps counts the offsets before end that are in known gaps, and that the source has not deleted. It omits the
// accepted gaps that Gaps does not list, and reports whether there is one.
func OffsetsInGaps(observed *observe.Observation, p route.Partition, end route.Offset) (count int64, accepted bool) {
	for _, gap := range observed.Gaps[p.Topic] {
		size := int64(min(gap.To, end) - max(gap.From, observed.Source.Of(p).Start))
		switch {
		case gap.OnTarget || gap.Partition != p.Partition || gap.Kind == offsets.GapTruncated:
		case size <= 0 || gap.TopicID.Differs(observed.CheckpointOf(p).SourceTopicID):
		case gap.Accepted.IsZero() || gap.Kind == offsets.GapDeleted:
			count += size
		default:
			accepted = true
		}
	}
	return count, accepted
}
