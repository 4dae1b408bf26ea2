package keys

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Verdict describes a compacted partition whose keys are not known to be equal on both clusters.
type Verdict struct {
	// Differing is the number of differing keys that the latest comparison has found. If it is 0, the partition is suspect.
	Differing int64
	// Detail has that number, or the cause of the suspicion and the progress of the comparison. It never has a key.
	Detail string
}

// keyRisk is everything that may have made the keys of a partition differ.
type keyRisk struct {
	route.Continuity

	gapOffsets int64        // the total length of the known gaps since the copy began
	deletedTo  route.Offset // see evidence.DeletedTo
	unreadable bool         // the stored evidence could not be read, so deletedTo is unknown
}

func riskOf(checkpoint *offsets.Checkpoint, gaps []offsets.Gap) keyRisk {
	risk := keyRisk{Continuity: checkpoint.Continuity}
	for _, gap := range gaps {
		began := risk.From.Source
		if gap.OnTarget {
			began = risk.From.Target
		}
		end := max(gap.To, gap.From+1) // the end of a stranded tail can be unknown
		if inLogsOf(checkpoint, gap) && end > began {
			risk.gapOffsets += int64(end - gap.From)
		}
	}
	return risk
}

// inLogsOf reports whether a gap is in the source partition or in the target partition of a checkpoint.
func inLogsOf(checkpoint *offsets.Checkpoint, gap offsets.Gap) bool {
	topicID := checkpoint.SourceTopicID
	if gap.OnTarget {
		topicID = checkpoint.TargetTopicID
	}
	return gap.Partition == checkpoint.Partition.Partition && !gap.TopicID.Differs(topicID)
}

// none reports whether the keys are equal whatever the configs of the topic are.
func (risk keyRisk) none() bool {
	return risk.Complete() && !risk.mayLackRecords()
}

// mayLackRecords reports whether one cluster may lack records for another reason than compaction.
func (risk keyRisk) mayLackRecords() bool {
	return risk.gapOffsets != 0 || risk.deletedTo != 0 || risk.unreadable
}

// harmless is like none, but also accepts the compacted ranges of a first copy that was fast enough. A tombstone stays
// for delete.retention.ms after the log cleaner has removed the key's values (KIP-534). A reader that has seen such a
// value therefore also sees the tombstone, if it needs less than that time for the whole log.
func (risk keyRisk) harmless(tombstoneRetention time.Duration) bool {
	inFirstCopy := risk.CaughtUpMs == 0 || risk.CompactedMs <= risk.CaughtUpMs
	inTime := risk.CompactedMs-risk.BeganMs < tombstoneRetention.Milliseconds()
	return risk.none() || risk.Equal && !risk.mayLackRecords() && inFirstCopy && inTime
}

// result is the stored knowledge about the keys of a partition. Its first four fields are the risk that it covers.
type result struct {
	BeganMs     int64        `json:"began_ms"`
	CompactedMs int64        `json:"compacted_ms,omitzero"`
	GapOffsets  int64        `json:"gap_offsets,omitzero"`
	DeletedTo   route.Offset `json:"deleted_to,omitzero"`
	difference

	Evidence evidence `json:"evidence,omitzero"`
}

// evidence is what leaders have seen on the source during one copy. The next leader may be unable to read it there.
type evidence struct {
	BeganMs int64 `json:"began_ms"`
	// LowestRetentionMs is the lowest delete.retention.ms, but at least 1. It is 0 if none was stored.
	LowestRetentionMs int64 `json:"lowest_retention_ms,omitzero"`
	// DeletedTo is the latest log start offset that retention does not explain.
	DeletedTo route.Offset `json:"deleted_to,omitzero"`
}

// lowestRetention returns the lower of the stored delete.retention.ms and the current one.
func (e evidence) lowestRetention(current time.Duration) time.Duration {
	if e.LowestRetentionMs == 0 {
		return current
	}
	return min(current, time.Duration(e.LowestRetentionMs)*time.Millisecond)
}

// difference is the outcome of a comparison. The zero value means that the keys are equal.
type difference struct {
	Differing int64 `json:"differing,omitzero"`
	Partial   bool  `json:"partial,omitzero"` // the comparison has not counted all differing keys
}

func (d difference) String() string {
	if d.Partial {
		return "at least " + human.Plural(d.Differing, "key")
	}
	return human.Plural(d.Differing, "key")
}

// resultTable returns the table of a direction's results. Its keys are source partitions.
func resultTable(store offsets.DocumentStore) offsets.Table[result] {
	return offsets.Table[result]{Store: store, Name: "keys"}
}

func resultFor(risk keyRisk, found difference) result {
	return result{
		BeganMs:     risk.BeganMs,
		CompactedMs: risk.CompactedMs,
		GapOffsets:  risk.gapOffsets,
		DeletedTo:   risk.deletedTo,
		difference:  found,
	}
}

func (r result) covers(risk keyRisk) bool {
	return r.BeganMs == risk.BeganMs && risk.CompactedMs <= r.CompactedMs && risk.deletedTo <= r.DeletedTo && r.coversGaps(risk)
}

func (r result) coversGaps(risk keyRisk) bool {
	return risk.gapOffsets <= r.GapOffsets
}

// cause explains why a result does not cover a risk.
func (r result) cause(risk keyRisk) string {
	if r.BeganMs != risk.BeganMs {
		r = result{}
	}
	switch {
	case !r.coversGaps(risk):
		return "it has a known gap"
	case risk.deletedTo > r.DeletedTo:
		return "the source has deleted records that had not expired"
	case risk.unreadable && r.BeganMs == 0:
		return "the stored results of key comparisons cannot be read"
	case !risk.Equal && r.BeganMs == 0:
		return "mirroring began or resumed on a target that already had records"
	}
	return "the log cleaner may have removed tombstones before they were mirrored"
}
