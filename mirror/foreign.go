package mirror

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// codeForeign is our name for a target partition to which somebody else writes.
const codeForeign = "FOREIGN_WRITER"

// expectedLocked is the target offset of an entry if all of ours since the checkpoint stands before it, and nothing else.
func (l *Lane) expectedLocked(e *entry) route.Offset {
	c := &l.pos.checkpoint
	return c.TargetOffset + route.Offset(offsets.Ahead(c.Sequence, e.seq))
}

// foreignLocked notices by the target offset of entry i that something stands between what was acknowledged and it that is not ours, and tells it once
// a lane. Where the epoch is not opened yet it may be ours, of an earlier one.
func (l *Lane) foreignLocked(i uint64, base route.Offset) *route.Fault {
	o, c := &l.out, &l.pos.checkpoint
	if i < o.queue.head || l.plan.Shared || l.plan.Sieve != nil || l.pos.shifted || !c.Opened || c.TargetOffset < 0 {
		return nil
	}
	expected := l.expectedLocked(o.queue.at(i))
	if base <= expected {
		return nil
	}
	f := &route.Fault{Class: route.Refused, Code: codeForeign, Err: fmt.Errorf( //nolint:err113 // only ever shown
		"a batch was stored at target offset %d, where %d is next of what this route writes: somebody else writes to %s", base, expected, l.plan.Target)}
	if !l.pos.foreign {
		l.pos.foreign = true
		at := c.SourceOffset
		l.emit(events.Of(l.plan.Source, events.ForeignWriter, events.Warning, "somebody else writes to the target partition").Range(at, at).Because(f.Error()))
	}
	return f
}

const messageLacking = "the target lacks records although it has later ones"

// lackingLocked tells that an entry stands too early on the target for all before it to be there: a broker that forgets the id right behind a batch that
// it has refused takes the next one (docs/adr/010). Order can't be restored any more, so the lane goes on.
func (l *Lane) lackingLocked(e *entry, base route.Offset) {
	c := &l.pos.checkpoint
	if lack := l.expectedLocked(e) - base; lack > 0 && c.Opened && c.TargetOffset >= 0 && base >= 0 {
		l.emit(events.Of(l.plan.Source, events.TargetChanged, events.Error, messageLacking).Range(c.SourceOffset, e.next-1).
			Because(fmt.Sprintf("the copy of these offsets begins at target offset %d and has no room for %d of their records", c.TargetOffset, lack)))
	}
}
