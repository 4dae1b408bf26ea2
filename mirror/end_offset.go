package mirror

import "github.com/causeway-mirror/causeway/internal/route"

// A lane normally learns the source's end offset from its fetch responses. If the lane does not fetch, its reported lag
// would stay constant while the real lag grows. The connector therefore gets the end offset of such a partition with
// ListOffsets. That offset is used only to report lag. It does not prove that the partition can be fetched, so it does
// not clear the halted state, and does not show that a new owner of the partition is ready.

// NeedsEndOffset reports whether the source's end offset may be stale, because no fetch response is updating it. The
// caller should then get the offset with ListOffsets and pass it to SetListedEnd. Only lanes that are in the active
// set, paused or suspended need to be checked.
func (l *Lane) NeedsEndOffset() bool {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.pos.stopped && (l.in.withheld || l.capacityLocked(now) == 0 || l.in.retried || l.listedEndUnconfirmedLocked())
}

// listedEndUnconfirmedLocked reports whether ListOffsets returned a higher source end offset than the latest fetch
// response did. In that case the ListOffsets request is repeated periodically. Otherwise the stale end offset would be
// reported as lag forever after the source log was truncated.
func (l *Lane) listedEndUnconfirmedLocked() bool { return l.pos.listed > l.endLocked() }

// SetListedEnd stores the source's end offset from a ListOffsets response: the last stable offset, or the high
// watermark with read_uncommitted. id is the ID of the topic to which the offset belongs.
func (l *Lane) SetListedEnd(id route.TopicID, end route.Offset) {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	if end < c.SourceOffset || !id.IsZero() && !c.SourceTopicID.IsZero() && id != c.SourceTopicID {
		end = route.NoOffset // the offset is out of date, or belongs to a recreated topic
	}
	l.pos.listed = end
	l.updateLagLocked(now)
	if !l.heldLocked() {
		l.activateLocked()
	}
}

// reportedEndLocked returns the end offset from which lag is calculated.
func (l *Lane) reportedEndLocked() route.Offset { return max(l.endLocked(), l.pos.listed) }

// reportedOffsetsLocked returns the source's log offsets, adjusted to agree with the reported lag.
func (l *Lane) reportedOffsetsLocked() route.LogOffsets {
	x := l.in.extent
	x.End = max(x.End, l.pos.listed)
	if !l.stream.cfg.ReadUncommitted {
		x.LastStable = max(x.LastStable, l.pos.listed)
	}
	return x
}
