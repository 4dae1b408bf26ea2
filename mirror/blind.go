package mirror

import "github.com/causeway-mirror/causeway/internal/route"

// A lane learns where its source ends from what it fetches. One that does not fetch would show the lag that it had then, just while that grows. So
// the end is listed for it. That is only shown: it is no answer to a fetch, so it must neither end a halt nor say that a new owner can read.

// Blind says that the lane's fetches don't tell where its source ends, so whoever can shall ask, and tell it by Listed. It is to be asked of those
// that are restless, paused or suspended.
func (l *Lane) Blind() bool {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.pos.stopped && (l.in.withheld || l.roomLocked(now) == 0 || l.in.retried || l.unconfirmedLocked())
}

// unconfirmedLocked says that no fetch has seen the listed end yet. Until then it is listed again: a log that was cut would leave a lag for ever.
func (l *Lane) unconfirmedLocked() bool { return l.pos.listed > l.endLocked() }

// Listed takes the answer to Blind: where the source's log ends by the route's isolation, and in the topic of which id.
func (l *Lane) Listed(id route.TopicID, end route.Offset) {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	if end < c.SourceOffset || !id.IsZero() && !c.SourceTopicID.IsZero() && id != c.SourceTopicID {
		end = route.NoOffset // it is outdated, or of another log than was read
	}
	l.pos.listed = end
	l.lagLocked(now)
	if !l.heldLocked() {
		l.stirLocked()
	}
}

// shownEndLocked is the end that lag is counted to.
func (l *Lane) shownEndLocked() route.Offset { return max(l.endLocked(), l.pos.listed) }

// shownExtentLocked is the source's log as it fits the lag.
func (l *Lane) shownExtentLocked() route.Extent {
	x := l.in.extent
	x.End = max(x.End, l.pos.listed)
	if !l.stream.cfg.ReadUncommitted {
		x.LastStable = max(x.LastStable, l.pos.listed)
	}
	return x
}
