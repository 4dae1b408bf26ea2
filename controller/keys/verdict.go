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

// exposure is everything that may have made the keys of a partition differ.
type exposure struct {
	route.Continuity

	gapOffsets int64 // the total length of the known gaps since the copy began
}

func exposureOf(checkpoint *offsets.Checkpoint, gaps []offsets.Gap) exposure {
	exposed := exposure{Continuity: checkpoint.Continuity}
	for _, gap := range gaps {
		sameLog := gap.Partition == checkpoint.Partition.Partition && !gap.TopicID.Differs(checkpoint.SourceTopicID)
		began := exposed.From.Source
		if gap.OnTarget {
			sameLog = gap.Partition == checkpoint.TargetPartition() && !gap.TopicID.Differs(checkpoint.TargetTopicID)
			began = exposed.From.Target
		}
		if end := max(gap.To, gap.From+1); sameLog && end > began { // the end of a stranded tail can be unknown
			exposed.gapOffsets += int64(end - gap.From)
		}
	}
	return exposed
}

// none reports whether the keys are equal whatever the configs of the topic are.
func (e exposure) none() bool { return e.Complete() && e.gapOffsets == 0 }

// harmless is like none, but also accepts the compacted ranges of a first copy that was fast enough. A tombstone stays
// for delete.retention.ms after the log cleaner has removed the key's values (KIP-534). A reader that has seen such a
// value therefore also sees the tombstone, if it needs less than that time for the whole log.
func (e exposure) harmless(tombstoneRetention time.Duration) bool {
	inFirstCopy := e.CaughtUpMs == 0 || e.CompactedMs <= e.CaughtUpMs
	inTime := e.CompactedMs-e.BeganMs < tombstoneRetention.Milliseconds()
	return e.none() || e.Equal && e.gapOffsets == 0 && inFirstCopy && inTime
}

// result is the stored knowledge about the keys of a partition. Its first three fields are the exposure that it covers.
type result struct {
	BeganMs     int64 `json:"began_ms"`
	CompactedMs int64 `json:"compacted_ms,omitzero"`
	GapOffsets  int64 `json:"gap_offsets,omitzero"`
	difference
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

func resultFor(e exposure, found difference) result {
	return result{BeganMs: e.BeganMs, CompactedMs: e.CompactedMs, GapOffsets: e.gapOffsets, difference: found}
}

func (r result) covers(e exposure) bool {
	return r.BeganMs == e.BeganMs && e.CompactedMs <= r.CompactedMs && e.gapOffsets <= r.GapOffsets
}

// cause explains why a result does not cover an exposure.
func (r result) cause(e exposure) string {
	if r.BeganMs != e.BeganMs {
		r = result{}
	}
	switch {
	case e.gapOffsets > r.GapOffsets:
		return "it has a known gap"
	case !e.Equal && r.BeganMs == 0:
		return "mirroring began or resumed on a target that already had records"
	}
	return "the log cleaner may have removed tombstones before they were mirrored"
}
