package mirror

import (
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file connects a lane to its takeover.Machine: it passes query results in and applies the decisions.

func newTakeover(s *Stream, plan *Plan, at *offsets.Checkpoint) takeover.Machine {
	return takeover.New(takeover.Config{
		Target: plan.Target, CreateTime: plan.KeepAppendTime, IDExpiration: plan.IDExpiration,
		RecheckAfter: plan.RecheckAfter, HoldFor: s.cfg.HoldFor, RetryInterval: s.cfg.RetryInterval,
		DataLossGracePeriod: s.cfg.DataLossGracePeriod, LateWriteWindow: s.cfg.LateWriteWindow, Jitter: s.deps.Jitter,
	}, s.now(), at)
}

func (l *Lane) viewLocked() takeover.View {
	return takeover.View{
		Checkpoint: l.pos.checkpoint, Head: l.out.headSequence(), Next: l.out.ready, Incomplete: l.out.incomplete,
		Large: l.in.held > minFetch,
	}
}

// NextQuery returns the query for the target's last sequence that the producer must send now. If the lane is backing
// off, it returns no query and the time at which to call again.
func (l *Lane) NextQuery() (q offsets.Query, due time.Time) {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.heldLocked() || l.closing {
		return q, due
	}
	return l.takeover.NextQuery(now, &l.pos.checkpoint)
}

// HandleQueryResult processes the result of a query. If the query failed, err is set and the lane retries with backoff.
func (l *Lane) HandleQueryResult(result offsets.QueryResult, err *route.PartitionError) {
	l.lock()
	defer l.mu.Unlock()
	now := l.stream.now()
	d, ok := l.takeover.HandleResult(now, l.viewLocked(), result, err)
	if !ok {
		return
	}
	l.applyLocked(d)
	if err == nil {
		l.trimLocked()
		l.skipGapLocked()
		l.skipRejectedLocked()
		l.clearErrorLocked()
	}
	l.wake.Sink()
	l.wakeFetcherLocked(now)
}

func (l *Lane) applyLocked(d takeover.Decision) {
	o, c := &l.out, &l.pos.checkpoint
	if d.Refetch || d.Action == takeover.Query && o.incomplete {
		l.resetLocked()
	}
	if d.Reason != "" {
		l.pos.lastError = d.Reason
	}
	l.pos.reload = l.pos.reload || d.ReloadCheckpoint
	if d.DuplicatesPossible && !l.pos.warned {
		l.pos.warned = true
		l.emit(events.Of(l.plan.Source, events.DuplicatesPossible, events.Warning,
			"the producer ID has expired on the target, and the target has deleted the records after the checkpoint; batches that were in flight may be stored twice").
			Range(c.SourceOffset, c.SourceOffset))
	}
	switch d.Action {
	case takeover.Wait:
	case takeover.Query:
		l.wake.Sink()
	case takeover.Reconcile:
		l.reconcileLocked()
	case takeover.Confirm:
		o.confirm, o.sent = o.queue.head, o.queue.head
		l.wake.Sink()
	case takeover.NewEpoch:
		l.requestEpochLocked()
	case takeover.TargetLost:
		l.targetLostLocked(d)
	case takeover.Halt:
		l.haltLocked(d.Err)
	}
}

// haltLocked stops sending until Retry is called. It frees the queued batches, which are fetched again later.
func (l *Lane) haltLocked(err *route.PartitionError) {
	l.takeover.Halt(l.stream.now())
	l.reportHaltLocked(err)
	l.setBacklogLocked(false)
	l.resetLocked()
}

const messageTargetLost = "the target has lost records that it had acknowledged"

// targetLostLocked reports data loss on the target once, not at each retry, and applies the route.on.target_lost
// policy. The policy does not apply if another worker has fenced this producer epoch, because a new epoch would then
// fence that worker.
func (l *Lane) targetLostLocked(d takeover.Decision) {
	message, err := messageTargetLost, d.Err
	if d.Err.Code == takeover.CodeFenced {
		message = "another worker started a newer producer epoch on the target, and that epoch is not in the checkpoint store"
	} else {
		err = l.applyTargetLostPolicyLocked(*d.Err, d.Reason)
	}
	if at := l.pos.checkpoint.SourceOffset; !l.pos.changed {
		l.pos.changed = true
		l.emit(events.Of(l.plan.Source, events.TargetChanged, events.Error, message).Range(at, at).Because(d.Reason))
	}
	l.haltLocked(err)
}

// applyTargetLostPolicyLocked applies the route.on.target_lost policy, and returns the error to report.
func (l *Lane) applyTargetLostPolicyLocked(err route.PartitionError, reason string) *route.PartitionError {
	if l.plan.On.TargetLost == Continue {
		l.bumpEpochLocked(EpochBump{Cause: Lost, Reason: reason})
	} else {
		err.Err = fmt.Errorf("%w; %s", err.Err, route.CopyAgainHint(l.plan.Source.Topic))
	}
	return &err
}

// requestEpochLocked requests a new producer epoch because the broker has forgotten the producer ID.
func (l *Lane) requestEpochLocked() {
	c := &l.pos.checkpoint
	a := EpochBump{Cause: ProducerIDForgotten, At: c.SourceOffset, Reason: "the target broker has forgotten the producer ID"}
	if l.takeover.StoredFrom(c.Sequence) != 0 {
		// The target's last record is in the middle of a source batch, so the checkpoint could not be advanced to that
		// record. The records after the checkpoint are sent again, and the connector emits a duplicates_possible event.
		a.Cause = Uncounted
	}
	l.bumpEpochLocked(a)
}

// restartTakeoverLocked makes the partition query the target's last sequence number again before it sends. No batch may
// be in flight.
func (l *Lane) restartTakeoverLocked() {
	l.takeover.Restart(l.stream.now())
	l.rewindLocked(l.out.incomplete)
}

// RecheckTarget queries the target to check whether it has lost records. If it has, the route.on.target_lost policy
// applies. The call is ignored if the partition is already verifying its position on the target, or if a batch is in
// flight.
//
// A Produce request identifies its topic by name, and a broker that does not know a producer ID accepts any sequence
// from it. A recreated target topic therefore causes no error, and an idle lane cannot detect it by itself.
func (l *Lane) RecheckTarget() {
	l.lock()
	defer l.mu.Unlock()
	if l.takeover.Producing() && l.out.inFlight.len() == 0 && !l.closing {
		l.restartTakeoverLocked()
		l.wake.Sink()
	}
}

// codeTargetChanged is the error code for a batch that the target stored at an unexpectedly low offset: lower than the
// target offset in the checkpoint.
const codeTargetChanged = "TARGET_CHANGED"

// targetChangedLocked reports data loss on the target and applies the route.on.target_lost policy. It is called when
// the target has stored a new batch at a lower offset than the target offset in the checkpoint.
func (l *Lane) targetChangedLocked(base route.Offset) *route.PartitionError {
	c := &l.pos.checkpoint
	err := fmt.Errorf( //nolint:err113 // only displayed
		"the target may have lost records: it stored a new batch at offset %d, although it had already acknowledged all records before offset %d", base, c.TargetOffset)
	l.emit(events.Of(l.plan.Source, events.TargetChanged, events.Error, messageTargetLost).
		Range(c.SourceOffset, c.SourceOffset).Because(err.Error()))
	return l.applyTargetLostPolicyLocked(route.PartitionError{Class: route.Rejected, Code: codeTargetChanged, Err: err}, err.Error())
}

// targetSuspectLocked reports whether repeated queries have shown that the target partition is missing, was recreated,
// or has lost records.
func (l *Lane) targetSuspectLocked() bool {
	state, err := l.takeover.State(), l.takeover.Err()
	if state != takeover.Querying && state != takeover.Halted || err == nil {
		return false
	}
	switch err.Code {
	case takeover.CodeTargetLost, takeover.CodeTopicID, takeover.CodeUnknownTopic:
		return l.takeover.Failures() > 2
	}
	return err.Code == codeTargetChanged
}
