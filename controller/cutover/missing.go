package cutover

import (
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// The values of Partition.NotCounted, apart from those of check.NotCovered.
const (
	expired       = "any old records that have expired in the copy"
	differentKeys = "keys that may differ"
	cleanedKeys   = "any differences that compaction has hidden"
	unattributed  = "any duplicates or records of other producers in the copy"
	outlived      = "any old records that only the copy retains"
	uncompared    = "the last records of idle partitions that could not be compared"
	withoutCopy   = "topics without a copy" // only in Totals.NotCounted
)

// NotCovered returns the values of NotCounted that name records which the target lacks. The others are differences that
// nothing has shown, or that lose no record.
func (t *Totals) NotCovered() []string {
	losesNothing := []string{cleanedKeys, unattributed, outlived}
	return slices.DeleteFunc(slices.Clone(t.NotCounted), func(text string) bool { return slices.Contains(losesNothing, text) })
}

// withDifferences adds what the target lacks before the cutover offsets to partitions, in place. observed may be nil.
func withDifferences(parts []Partition, observed *observe.Observation) []Partition {
	if observed == nil {
		return parts
	}
	for i := range parts {
		part := &parts[i]
		part.InGaps, _ = check.OffsetsInGaps(observed, part.source(), part.SourceOffset)
		part.NotCounted = append(check.NotCovered(observed, part.source()), part.NotCounted...)
		if part.Missing >= 0 {
			part.Missing += part.InGaps
			part.NotCounted = append(notCounted(observed, part.source()), part.NotCounted...)
		}
		slices.Sort(part.NotCounted)
	}
	return parts
}

// notCounted returns the part of Partition.NotCounted that needs the source.
func notCounted(observed *observe.Observation, p route.Partition) (all []string) {
	checkpoint := observed.CheckpointOf(p)
	deleted, _ := observed.DeletedOnTarget(p)
	_, mayDiffer := observed.Keys[p]
	_, started := observed.Started(p)
	targetStart := observed.Target.Of(observed.TargetOf(p)).Start
	start := checkpoint.StartPosition()
	// Checkpoint.ForeignRanges omits these target offsets, because they may hold the copies of an earlier mirror.
	hadRecords := start.Source > 0 && start.Target > targetStart
	// Without an exact entry in the offset map, DeletedOnTarget can miss a deletion.
	oldest := checkpoint.Translate(observed.Source.Of(p).Start)
	mayBeDeleted := oldest.Precision == offsets.Earlier && oldest.Offset < targetStart
	deletedOnSource := observed.Source.Of(p).Start > start.Source && oldest.Offset > max(targetStart, start.Target)
	// No metadata shows whether a past election on the source was unclean, or whether delete.retention.ms was lower for a while.
	elected := observed.Source.LeaderEpoch(p) > 0
	mayBeCleaned := observed.Compacted[p.Topic] && (elected || checkpoint.Continuity.CompactedMs > 0)
	for text, applies := range map[string]bool{
		unattributed:  started && hadRecords,
		expired:       len(deleted.Without(observed.Gaps[p.Topic])) > 0 || mayBeDeleted,
		outlived:      started && deletedOnSource,
		differentKeys: mayDiffer,
		cleanedKeys:   mayBeCleaned && !mayDiffer,
	} {
		if applies {
			all = append(all, text)
		}
	}
	return all
}

// noteFinding adds a difference to NotCounted that no partition shows.
func (t *Totals) noteFinding(code status.Code) {
	if (code == status.TopicNotMirrored || code == status.TopicOnBothClusters) && !slices.Contains(t.NotCounted, withoutCopy) {
		t.NotCounted = append(slices.Clip(t.NotCounted), withoutCopy)
	}
}
