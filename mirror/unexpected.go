package mirror

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A batch can get a higher target offset than expected although no record precedes it. For example, a former source aborts
// the transactions of its old clients minutes after a failback. A lane does no I/O, so the connector reads those offsets.

// codeForeign is Causeway's error code for a target partition to which another producer writes.
const codeForeign = "FOREIGN_WRITER"

// Unexpected is a range of target offsets of which the lane has not written all.
type Unexpected struct {
	route.Range

	Target route.Partition
	Own    route.ProducerEpoch // of the lane's batches

	lane *Lane
}

// unexpectedRange is a range that the connector has not read yet. It is empty if there is none.
type unexpectedRange struct {
	route.Range

	source route.Offset // the checkpoint at the start of the range
}

// extend adds the offsets between a checkpoint and the base offset of the next batch.
func (r *unexpectedRange) extend(c *offsets.Checkpoint, base route.Offset) {
	if r.From >= r.To {
		r.From = c.TargetOffset
		r.source = c.SourceOffset
	}
	r.To = base
}

// Unexpected returns a range that the caller must read, and then resolve.
func (l *Lane) Unexpected() (Unexpected, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pending := l.check.unresolved()
	if pending == nil {
		return Unexpected{}, false
	}
	own := route.ProducerEpoch{ProducerID: l.pos.checkpoint.ProducerID, Epoch: l.pos.checkpoint.ProducerEpoch}
	return Unexpected{Range: pending.Range, Target: l.plan.Target, Own: own, lane: l}, true
}

// Resolve processes what the range holds besides the lane's batches. hasRecords is false if that is only transaction
// markers and aborted records.
func (u Unexpected) Resolve(hasRecords bool) {
	lane := u.lane
	lane.lock()
	defer lane.mu.Unlock()
	pending := lane.check.unresolved()
	switch {
	case pending == nil:
		return
	case !hasRecords:
		if lane.pos.offsets.dismissCopies(u.From) {
			lane.pos.moved()
		}
	case pending == &lane.check.beforeEpoch:
		lane.report.duplicatesPossible(pending.source, pending.source,
			"unexpected records were found on the target before the first batch of a new producer epoch; "+
				"if another worker copied them, some records are stored twice", "")
	case !u.applyForeignWriterPolicyLocked(pending):
		return
	}
	pending.From = u.To // the range may have grown during the read
}

// applyForeignWriterPolicyLocked emits the foreign_writer event once per lane, and applies route.on.foreign_writer. It
// returns false if the halt must wait for the end of a takeover.
func (u Unexpected) applyForeignWriterPolicyLocked(found *unexpectedRange) bool {
	lane := u.lane
	failure := &route.PartitionError{Class: route.Rejected, Code: codeForeign, Err: fmt.Errorf( //nolint:err113 // only displayed
		"target offsets %d to %d have other records, so another producer is writing to %s",
		found.From, found.To-1, lane.plan.Target,
	)}
	if lane.report.begin(condForeign) {
		lane.report.log.Emit(events.Of(lane.report.source, events.ForeignWriter, events.Warning,
			"another producer is writing to the target partition").Range(found.source, found.source).Because(failure.Error()))
	}
	if lane.plan.On.ForeignWriter != Halt {
		return true
	}
	if !lane.out.takeover.Producing() || lane.closingLocked() {
		return false
	}

	*found = unexpectedRange{} // the halt also covers the offsets that were not read
	lane.failedLocked(failure)
	lane.respondedLocked(lane.stream.now())
	return true
}
