package route

import "time"

// Continuity describes the uninterrupted copy that has led to a checkpoint. It is stored with the checkpoint, so no
// crash can separate the two. The leader derives from it whether the keys of a compacted partition may differ
// (docs/adr/047-keys-of-compacted-topics.md). Times are in Unix milliseconds. The zero value proves nothing.
type Continuity struct {
	// BeganMs identifies the copy. A new copy begins whenever the checkpoint moves without copying, as in a reset.
	BeganMs int64 `json:"began_ms"`
	// Equal is true if no key differed at that time, for example because the target was empty.
	Equal bool `json:"equal,omitzero"`
	// From is where the copy began. Equal already accounts for the known gaps before these offsets.
	From OffsetPair `json:"from,omitzero"`
	// Start is the configured start position. The other cluster is not meant to have the records before it.
	Start OffsetPair `json:"start,omitzero"`
	// Partitions is the partition count of the source topic when the direction began to copy this partition, or 0 if it is
	// unknown. Any further partition was added to a mirrored topic, so the target is meant to have all of its records.
	Partitions int32 `json:"partitions,omitzero"`
	// CaughtUpMs is when the worker first fetched up to the end of the source. It is 0 during the first copy.
	CaughtUpMs int64 `json:"caught_up_ms,omitzero"`
	// CompactedMs is when the worker last fetched a range from which the log cleaner had removed records. If it is 0, the
	// worker has seen every offset, and has therefore missed no tombstone.
	CompactedMs int64 `json:"compacted_ms,omitzero"`
	// SourceFilter is the fingerprint of the filter that may have dropped records of the source, or SeveralFilters.
	// TargetFilter is the same for the opposite direction. Like Start, they outlast an interruption.
	SourceFilter string `json:"source_filter,omitzero"`
	TargetFilter string `json:"target_filter,omitzero"`
}

// SeveralFilters replaces the fingerprint of a filter that was changed or removed.
const SeveralFilters = "several"

// OffsetPair has an offset of a source partition and an offset of its target partition.
type OffsetPair struct {
	Source Offset `json:"source,omitzero"`
	Target Offset `json:"target,omitzero"`
}

// Complete reports whether the copy began without a difference, and has seen every offset since.
func (c Continuity) Complete() bool { return c.Equal && c.CompactedMs == 0 }

// Interrupted returns the continuity of a new copy that begins at an unknown state of the target.
func (c Continuity) Interrupted(now time.Time) Continuity {
	return Continuity{
		BeganMs:      max(now.UnixMilli(), c.BeganMs+1),
		Start:        c.Start,
		Partitions:   c.Partitions,
		SourceFilter: c.SourceFilter,
		TargetFilter: c.TargetFilter,
	}
}

// Reversed returns the continuity with which the opposite direction begins at a pair of its own offsets.
func (c Continuity) Reversed(from OffsetPair, equal bool) Continuity {
	began := c.BeganMs + 1
	return Continuity{
		BeganMs:      began,
		Equal:        equal,
		From:         from,
		Start:        OffsetPair{Source: c.Start.Target, Target: c.Start.Source},
		SourceFilter: c.TargetFilter,
		TargetFilter: c.SourceFilter,
		CaughtUpMs:   began, // the target already has keys, so this is no first copy
	}
}

// Compacted returns the continuity after a fetch of a compacted range. CompactedMs grows even if the clock does not.
func (c Continuity) Compacted(now time.Time) Continuity {
	c.CompactedMs = max(now.UnixMilli(), c.BeganMs, c.CompactedMs+1, c.CaughtUpMs+1)
	return c
}

// CaughtUp returns the continuity after a fetch that has reached the end of the source.
func (c Continuity) CaughtUp(now time.Time) Continuity {
	if c.Equal && c.CaughtUpMs == 0 {
		c.CaughtUpMs = max(now.UnixMilli(), c.CompactedMs)
	}
	return c
}

// Merge combines two views of a partition, such as those of two owners.
func (c Continuity) Merge(other Continuity) Continuity {
	if other.BeganMs > c.BeganMs {
		return other
	}
	if other.BeganMs == c.BeganMs {
		c.CompactedMs = max(c.CompactedMs, other.CompactedMs)
		if c.CaughtUpMs == 0 {
			c.CaughtUpMs = other.CaughtUpMs
		}
	}
	return c
}
