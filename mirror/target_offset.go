package mirror

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// codeForeign is Causeway's error code for a target partition to which another producer writes.
const codeForeign = "FOREIGN_WRITER"

// expectedOffsetLocked returns the target offset at which a batch should be stored. It assumes that the target has
// stored every record sent since the checkpoint, and that no other producer has written to the partition.
func (l *Lane) expectedOffsetLocked(e *entry) route.Offset {
	c := &l.pos.checkpoint
	return c.TargetOffset + route.Offset(offsets.Ahead(c.Sequence, e.seq))
}

// checkForeignWriterLocked detects another producer on the target partition: the batch at queue index i was stored at a
// higher offset than expected. It emits the foreign_writer event once per lane. It does not check the first batch of a
// producer epoch, because this route may have written the extra records itself in an earlier epoch.
func (l *Lane) checkForeignWriterLocked(i uint64, base route.Offset) *route.PartitionError {
	o, c := &l.out, &l.pos.checkpoint
	if i < o.queue.head || l.plan.Shared || l.plan.LoopFilter != nil || l.pos.shifted || !c.Opened || c.TargetOffset < 0 {
		return nil
	}
	expected := l.expectedOffsetLocked(o.queue.at(i))
	if base <= expected {
		return nil
	}
	f := &route.PartitionError{Class: route.Rejected, Code: codeForeign, Err: fmt.Errorf( //nolint:err113 // only displayed
		"a batch was stored at target offset %d instead of %d, so another producer is writing to %s", base, expected, l.plan.Target)}
	if !l.pos.foreign {
		l.pos.foreign = true
		at := c.SourceOffset
		l.emit(events.Of(l.plan.Source, events.ForeignWriter, events.Warning, "another producer is writing to the target partition").Range(at, at).Because(f.Error()))
	}
	return f
}

const messageMissingRecords = "records are missing on the target, although later records were stored"

// checkMissingRecordsLocked emits an event if a batch was stored at a lower target offset than expected, which means
// that earlier records are missing. That happens when a broker rejects a batch, expires the producer ID, and then
// accepts the next batch in flight (ADR 10). The order cannot be restored any more, so the lane continues.
func (l *Lane) checkMissingRecordsLocked(e *entry, base route.Offset) {
	c := &l.pos.checkpoint
	if lack := l.expectedOffsetLocked(e) - base; lack > 0 && c.Opened && c.TargetOffset >= 0 && base >= 0 {
		l.emit(events.Of(l.plan.Source, events.TargetChanged, events.Error, messageMissingRecords).Range(c.SourceOffset, e.next-1).
			Because(fmt.Sprintf("records were copied to the target starting at target offset %d, but %d of these records are now missing on the target", c.TargetOffset, lack)))
	}
}
