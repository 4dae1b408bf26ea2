package mirror

import (
	"cmp"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// condition is a set of problems that a lane has reported. A lane meets the same problem again at each retry, and the
// set prevents a new event each time.
type condition uint8

// The conditions. Each comment names the event that begins the condition, and what ends the condition.
const (
	condHalted     condition = 1 << iota // partition_halted; ends with partition_recovered
	condDeleted                          // topic_deleted with the policy Stop; ends when the source responds differently
	condForeign                          // foreign_writer; never ends
	condTargetLost                       // target_changed; ends with the next acknowledgement
	condDuplicates                       // duplicates_possible for deleted target records; ends with the next acknowledgement
)

// reporter emits the events of a lane, and keeps the texts that the lane's status shows.
type reporter struct {
	source route.Partition
	log    *events.Log

	conditions  condition
	deleted     span // the range of deleted source offsets in the latest source_truncated event
	purged      bool // the deleted range at the fetch position was purged, so it is no loss
	lastError   string
	recopyError error  // see Lane.SetRecopyError
	note        string // describes the records that the lane has skipped

	// The fetch side and the send side halt and recover independently. Lane.noteProgressLocked ends both halts.
	sourceHalt, targetHalt halt
	started                bool      // a takeover has been completed
	interrupted            time.Time // since when the lane has been trying to complete a takeover; zero afterwards
}

// halt is the reason why one side of a lane has stopped. The zero value means that the side has not halted.
type halt struct {
	code    status.Code
	message string
	at      route.Offset // the fetch position at which the fetch side has halted
}

// haltCode returns the code of the condition for an error that halts a lane.
func haltCode(f *route.PartitionError) status.Code {
	// Both clusters return the same errors for a missing or recreated topic. Only the class shows the cluster.
	fallback := map[route.ErrorClass]status.Code{
		route.SourceChanged: status.SourceTopicRecreated,
		route.Order:         status.TargetLostRecords,
		route.Corrupt:       status.BatchCorrupt,
	}
	return status.CodeOfError(f.Code, cmp.Or(fallback[f.Class], status.PartitionHalted))
}

// interrupt records that a takeover begins, unless an earlier one has not been completed.
func (r *reporter) interrupt(now time.Time) {
	if r.interrupted.IsZero() {
		r.interrupted = now
	}
}

// span is the half-open range of source offsets [from, to).
type span struct{ from, to route.Offset }

func (r *reporter) has(c condition) bool { return r.conditions&c != 0 }

// begin adds a condition, and reports whether the condition is new.
func (r *reporter) begin(c condition) bool {
	isNew := !r.has(c)
	r.conditions |= c
	return isNew
}

// end removes a condition, and reports whether the lane had it.
func (r *reporter) end(c condition) bool {
	had := r.has(c)
	r.conditions &^= c
	return had
}

// halted stores the error and emits the partition_halted event, unless the partition is already halted. at is the source
// offset of the checkpoint.
func (r *reporter) halted(at route.Offset, f *route.PartitionError) {
	r.lastError = f.Error()
	if r.begin(condHalted) {
		r.log.Emit(events.Of(r.source, events.PartitionHalted, events.Error, "partition halted").
			Range(at, at).Because(f.Error()))
	}
}

// recovered clears the error, and emits the partition_recovered event if the partition was halted.
func (r *reporter) recovered() {
	if r.end(condHalted) {
		r.log.Emit(events.Of(r.source, events.PartitionRecovered, events.Info, "partition recovered"))
	}
	r.lastError = ""
}

// ReasonDeleted is the status reason of a partition whose source topic was deleted.
const ReasonDeleted = "the source topic or partition no longer exists"

// topicDeleted emits the topic_deleted event once. With the policy Stop, it also begins the condition.
func (r *reporter) topicDeleted(policy Policy, f *route.PartitionError) {
	if policy == Stop {
		r.sourceHalt = (halt{})
		if r.begin(condDeleted) {
			r.log.Emit(events.Of(r.source, events.TopicDeleted, events.Warning, ReasonDeleted).Because(f.Error()))
		}
	} else if !r.has(condHalted) {
		r.log.Emit(events.Of(r.source, events.TopicDeleted, events.Error, ReasonDeleted).Because(f.Error()))
	}
}

// uncopiedAtDeletion adds the known gap and emits the event for the offsets of a deleted topic that were not fetched. The
// topic may have grown since the lane last saw its end offset.
func (r *reporter) uncopiedAtDeletion(topic route.TopicID, uncopied span) {
	if uncopied.from < 0 || uncopied.from >= uncopied.to {
		return
	}
	r.log.AddGap(r.source, offsets.Gap{Kind: offsets.GapTruncated, TopicID: topic, From: uncopied.from, To: uncopied.to})
	message := "the source topic was deleted before " + human.Plural(int64(uncopied.to-uncopied.from), "offset") + " could be copied"
	r.log.Emit(events.Of(r.source, events.TopicDeleted, events.Warning, message).Range(uncopied.from, uncopied.to-1))
}

// diverged emits the source_diverged event for an offset, unless the partition is already halted.
func (r *reporter) diverged(at route.Offset, f *route.PartitionError) {
	if !r.has(condHalted) {
		r.log.Emit(events.Of(r.source, events.SourceDiverged, events.Error,
			"the source log has diverged: it no longer has records that were already read").
			Range(at, at).Because(f.Error()))
	}
}

// truncated emits the source_truncated event for a range of deleted source offsets.
func (r *reporter) truncated(deleted span) {
	r.deleted = deleted
	r.log.Emit(events.Of(r.source, events.SourceTruncated, events.Error,
		"the source deleted records before they were copied").Range(deleted.from, deleted.to-1))
}

// deletedRangeSkipped adds the known gap and emits the events for skipping a range of deleted source records. The
// argument stored is the number of records that were already copied to the target, counted from the start of the range.
// Those records take at least as many offsets, so the known gap starts after them.
//
// Call deletedRangeSkipped only when the target has all records before the deleted range. Two workers can report different
// ranges with the same end offset, and the latest event is then the valid one. For example, worker A may have fetched
// some records just before the source deleted them, so it reports a smaller range. If worker B skips the whole range
// before A has produced those records, they are lost too.
func (r *reporter) deletedRangeSkipped(topic route.TopicID, deleted span, stored int64) {
	if !r.purged {
		r.log.AddGap(r.source, offsets.Gap{
			Kind:    offsets.GapTruncated,
			TopicID: topic,
			From:    deleted.from + route.Offset(stored),
			To:      deleted.to,
			Inexact: stored > 0,
		})
		r.log.Emit(events.Of(r.source, events.RangeSkipped, events.Error,
			"skipped deleted records and resumed at the source's log start offset").
			Range(deleted.from, deleted.to-1).Because(string(events.SourceTruncated)))
	}
	if stored > 0 {
		r.duplicatesPossible(deleted.from, deleted.to-1,
			"the source deleted records that were in flight; if the deleted range had holes in its offsets, "+
				"the target may store some later records twice", "")
	}
}

// duplicatesPossible emits the duplicates_possible event for the source offsets from first to last.
func (r *reporter) duplicatesPossible(first, last route.Offset, message, reason string) {
	r.log.Emit(events.Of(r.source, events.DuplicatesPossible, events.Warning, message).Range(first, last).Because(reason))
}

// targetChanged emits the target_changed event for the source offsets from first to last.
func (r *reporter) targetChanged(first, last route.Offset, message, reason string) {
	r.log.Emit(events.Of(r.source, events.TargetChanged, events.Error, message).Range(first, last).Because(reason))
}

// offsetChecker compares the target offset in each Produce response with the offset that the checkpoint predicts. A
// broker returns no error for a missing batch, a duplicate in another producer epoch, or another producer's records, so
// an unexpected offset is the only sign of them. Call the checks before the checkpoint moves past the batch.
type offsetChecker struct {
	plan       *Plan
	checkpoint *offsets.Checkpoint
	mapped     *mapTracker
	report     *reporter
	shared     bool // see Lane.SetShared
	// shifted is true while the checkpoint's target offset may be stale, so that a higher offset does not prove that
	// there is another producer. The next acknowledgement clears it.
	shifted bool
	// These ranges wait for Unexpected.Resolve. One precedes the first batch of the producer epoch.
	beforeEpoch, withinEpoch unexpectedRange
}

// expected returns the target offset at which a batch should be stored. It assumes that the target has stored every
// record sent since the checkpoint, and that no other producer has written to the partition. base is the real offset.
func (k *offsetChecker) expected(e *entry, base route.Offset) route.Offset {
	c := k.checkpoint
	return c.TargetOffset + route.Offset(offsets.Ahead(c.Sequence, e.seq)) + k.mapped.markers.Count(c.TargetOffset, base)
}

// lostOffsets returns how many of the offsets before a stored batch the target has lost, or 0. The records that a takeover
// has skipped count too: if they do not fit between the checkpoint and base, a truncated log has stored them.
//
// The check also applies to an epoch that is not opened. The target had no batch of that epoch when the checkpoint was
// created, so none can precede the checkpoint's target offset. That is also true after a restore (ADR 19).
func (k *offsetChecker) lostOffsets(e *entry, base route.Offset) route.Offset {
	if base < 0 || k.checkpoint.TargetOffset < 0 || base >= k.expected(e, base) {
		return 0
	}
	markersBefore := k.mapped.markers.Count(0, min(base, k.checkpoint.TargetOffset))
	return k.expected(e, base) - base + markersBefore
}

// unresolved returns the oldest range that waits for Unexpected.Resolve, or nil.
func (k *offsetChecker) unresolved() *unexpectedRange {
	for _, r := range []*unexpectedRange{&k.beforeEpoch, &k.withinEpoch} {
		if r.From < r.To {
			return r
		}
	}
	return nil
}

// othersExpected reports whether the lane is not meant to be the only producer of the target partition.
func (k *offsetChecker) othersExpected() bool {
	return k.shared || k.plan.Merged || k.plan.Returned != nil
}

// foreignWriter suspects another producer on the target partition if a batch was stored at a higher offset than expected.
// It does not check the first batch of a producer epoch, because this route may have written the extra records itself in
// an earlier epoch.
func (k *offsetChecker) foreignWriter(e *entry, base route.Offset) {
	c := k.checkpoint
	if base <= k.expected(e, base) || k.othersExpected() || k.shifted || !c.Opened || c.TargetOffset < 0 {
		return
	}
	if !k.report.has(condForeign) || k.plan.On.ForeignWriter == Halt {
		k.withinEpoch.extend(c, base)
	}
}

// epochStart suspects duplicates after an epoch bump if the first batch of the new
// producer epoch got a higher target offset than expected. The records in between come from another producer, or from a
// worker that still used the old epoch: the broker fences the old epoch only once it has stored a batch of the new one.
//
// The check for duplicates runs in two cases. In the first case, the producer epoch was bumped to skip deleted source
// records; the checkpoint then has no leader epoch. In the second case, the previous producer epoch still had
// unacknowledged records, or the checkpoint was moved; the checkpoint's AckedAt is then zero.
func (k *offsetChecker) epochStart(e *entry, base route.Offset) {
	c := k.checkpoint
	if c.Opened || k.othersExpected() || c.ProducerEpoch == 0 || c.LeaderEpoch >= 0 && !c.AckedAt.IsZero() || c.TargetOffset < 0 {
		return
	}
	if base > k.expected(e, base) {
		k.beforeEpoch.extend(c, base)
	}
}

// resentWithoutID warns about duplicates with at-least-once delivery. After a start or a failed batch, extra records on
// the target are probably the first copies of the records that the lane has just sent again.
func (k *offsetChecker) resentWithoutID(base route.Offset) {
	c := k.checkpoint
	if extra := base - c.TargetOffset; extra > 0 && c.TargetOffset >= 0 && k.shifted && !k.othersExpected() {
		k.report.duplicatesPossible(c.SourceOffset, c.SourceOffset,
			"records were sent again with at-least-once delivery, and the target has probably stored them twice",
			fmt.Sprintf("the target has %d unacknowledged records from target offset %d on", extra, c.TargetOffset))
	}
}
