package mirror

import (
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// Status returns the facts and the conditions of the lane. The recovery point is the age of the first queued record.
func (l *Lane) Status() status.Partition {
	now := l.stream.now()
	l.mu.LockKeepingRevision()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	x := l.in.reportedOffsets()
	report := status.UnknownPartition(l.plan.Source)
	report.TargetTopic = l.plan.Target.Topic
	report.TargetPartition = l.plan.Target.Partition
	report.SourceTopicID = c.SourceTopicID
	report.SourceStart = x.Start
	report.SourceLastStable = x.LastStable
	report.SourceEnd = x.End
	report.Position = l.in.position
	report.Acked = c.SourceOffset
	report.Committed = l.pos.committed
	report.TargetEnd = c.TargetOffset
	report.UnexpectedEnd = l.pos.offsets.unexpectedEnd
	report.BytesPerSecond = l.meter.meanAt(now)
	report.LastError = l.lastErrorLocked()
	omitsRecords := c.Continuity.Start.Source > 0 || c.Continuity.SourceFilter != ""
	if omitsRecords || !c.Continuity.Complete() {
		report.Continuity = new(c.Continuity)
	}
	l.setLagLocked(&report, now)
	if l.meter.bytes > 0 {
		report.RecordsPerSecond = report.BytesPerSecond / l.meter.bytesPerRecord()
		if !l.meter.lastRaw {
			report.Path = "rewrite"
		}
	}
	l.noteProgressLocked()
	l.addStopsLocked(&report)
	if len(report.Conditions) == 0 && l.stopReasons == 0 { // only the caller of Pause or Suspend knows why the lane is stopped
		l.addProgressLocked(&report, now)
	}
	if report.Copying && report.LagRecords > 0 {
		if reason := l.limiters.throttleReason(now); reason != "" {
			report.Add(status.RateLimited, reason)
		}
	}
	if o := &l.out; l.align != nil && o.inFlight.len() == 0 && !l.stoppedLocked() {
		if delay := l.align.Delay(l.wantedLocked(o.nextWithRecords(o.sent))); delay != "" {
			report.Add(status.OffsetsAligning, delay)
		}
	}
	if l.report.note != "" {
		report.Add(status.RecordsSkipped, l.report.note)
	}
	if oldest := l.oldestQueuedLocked(); !oldest.IsZero() {
		report.RecoveryPointSeconds = max(now.Sub(oldest), time.Millisecond).Seconds()
	}
	return report
}

// Revision returns a number that grows whenever something other than time may have changed the result of Status. It takes
// no lock.
func (l *Lane) Revision() uint64 { return l.mu.Revision() }

// Settled reports whether the lane is idle and has no timer. If Status then shows a lane that has caught up, its result stays
// valid until the Revision changes.
func (l *Lane) Settled() bool {
	l.mu.LockKeepingRevision()
	defer l.mu.Unlock()
	awaitsLease := !l.out.idempotent() && l.out.lease.Blocked()
	timerRuns := !l.report.interrupted.IsZero() || awaitsLease
	return !l.active && !timerRuns
}

// setLagLocked sets the lag, if the source's end offset is known. Brokers do not report the lag in bytes, so it is
// estimated from the mean size of the records that the lane has copied.
func (l *Lane) setLagLocked(s *status.Partition, now time.Time) {
	end := l.in.reportedEnd()
	l.pos.updateLag(now, end)
	if end < 0 {
		return
	}
	s.LagRecords = max(int64(end-s.Acked), 0)
	if s.LagRecords == 0 || l.meter.records > 0 {
		s.LagBytes = int64(float64(s.LagRecords) * l.meter.bytesPerRecord())
	}
	if s.LagRecords > 0 && !l.pos.behindSince.IsZero() {
		s.LagSeconds = now.Sub(l.pos.behindSince).Seconds()
	}
}

// addStopsLocked adds the conditions of a lane that has halted or stopped.
func (l *Lane) addStopsLocked(s *status.Partition) {
	r := &l.report
	if r.has(condDeleted) {
		s.Add(status.SourceTopicDeleted, ReasonDeleted)
	}
	for _, h := range [...]*halt{&r.sourceHalt, &r.targetHalt} {
		if h.code != "" {
			s.Add(h.code, h.message)
		}
	}
	if l.closingLocked() {
		s.Add(status.PartitionDraining, "")
	}
}

// addProgressLocked sets Copying, or adds the condition that states why a running lane is not copying.
//
// Every failed batch is followed by a takeover, which after a leader change needs a second or two. A lane that has been
// copying therefore still counts as copying for Config.FailingAfter.
func (l *Lane) addProgressLocked(report *status.Partition, now time.Time) {
	reported := &l.report
	o := &l.out
	brief := reported.interrupted.IsZero() || now.Sub(reported.interrupted) < l.stream.cfg.FailingAfter
	switch {
	case o.targetSuspect():
		report.Add(status.TargetMayLackRecords, reported.lastError)
	case !o.idempotent() && o.takeover.Producing() && o.lease.Stalled(now):
		report.Add(status.StateUnavailable, reasonLeaseStalled)
	case reported.started && brief && o.state() != takeover.Halted:
		report.Copying = true
	case o.failing() && !brief:
		report.Add(status.TargetFailing, reported.lastError)
	default:
		report.Add(status.PartitionNotStarted, l.takeoverReasonLocked(now))
	}
}

// takeoverReasonLocked returns what a takeover is waiting for, or "" if it is only waiting for responses.
func (l *Lane) takeoverReasonLocked(now time.Time) string {
	m := &l.out.takeover
	switch missing := l.shortfallLocked(); {
	case m.State() == takeover.Reconciling && !m.CanResend():
		return "unconfirmed: the target's last batch cannot be resent to verify the sequence number; " +
			"waiting for the next source record"
	case missing > 0:
		return "the target has " + strconv.FormatInt(missing, 10) +
			" records after the checkpoint that were not found on the source; retrying"
	case l.report.lastError == "" && m.AwaitsLateWrites(now, &l.pos.checkpoint):
		return reasonLateWrites
	}
	return l.report.lastError
}

// noteProgressLocked ends the halts and the interruption that the lane has overcome.
//
// A retry alone ends nothing, or the status would flap at each retry. For example, the source responds with a corrupt
// batch before the lane finds the error, and the target responds to a query before it rejects the same batch again.
func (l *Lane) noteProgressLocked() {
	r := &l.report
	if h := &r.sourceHalt; l.in.state == fetchHealthy && (h.code != status.BatchCorrupt || l.in.handled > h.at) {
		*h = halt{}
	}
	nothingToRetry := r.targetHalt.code == "" || l.in.end() <= l.pos.checkpoint.SourceOffset
	if l.out.state() == takeover.Replicating || nothingToRetry && l.caughtUpLocked() {
		r.started = true
		r.interrupted = time.Time{}
		r.targetHalt = halt{}
	}
}

// uncommittedFor returns how long the checkpoint has had changes that are not committed.
func (l *Lane) uncommittedFor() time.Duration {
	now := l.stream.now()
	l.mu.LockKeepingRevision()
	defer l.mu.Unlock()
	if l.pos.uncommittedSince.IsZero() || l.pos.checkpoint.AckedAt.IsZero() {
		return 0
	}
	return now.Sub(l.pos.uncommittedSince)
}

// caughtUpLocked reports whether the target's last sequence is known, the source's end offset is known, and there is
// nothing to send. An empty queue alone is not enough, because a failing partition frees its batches between retries.
func (l *Lane) caughtUpLocked() bool {
	o := &l.out
	end := l.in.end()
	return l.out.state() == takeover.Confirming && o.confirm >= o.queue.tail && end >= 0 &&
		(l.out.takeover.Failures() == 0 || end <= l.pos.checkpoint.SourceOffset)
}

// oldestQueuedLocked returns the timestamp of the oldest fetched record that the target has not acknowledged. It
// returns the zero time if there is no such record or the record has no timestamp. The timestamp is read on demand, so
// it adds no work for each batch.
func (l *Lane) oldestQueuedLocked() time.Time {
	if oldest, ok := l.out.oldest(); ok {
		return oldest
	}
	return l.in.oldest()
}

// firstTime returns the timestamp of the entry's first record. A timestamp in the future is replaced by the time of the
// fetch response.
func (e *entry) firstTime() time.Time {
	if t := e.batch.FirstTime(); !t.After(e.fetched) {
		return t
	}
	return e.fetched
}

// Flow describes the progress and backpressure of a lane. Package spill uses it to decide when to spill to disk.
type Flow struct {
	// Acked is the checkpoint. The target has acknowledged all earlier records.
	Acked route.Position
	// Found is a source offset. According to the target broker, all records before this offset have already been
	// copied. Found is normally equal to the checkpoint (Acked). It can be higher after a restart or a failure, while
	// the worker reads the already copied records from the source again.
	Found route.Offset
	// Stored is the source offset of the committed checkpoint, from which a restart would resume.
	Stored      route.Offset
	StoredEpoch int32 // the leader epoch of the committed checkpoint
	// Held is true if the lane is paused or closing. A suspended lane counts as stalled instead, because the coordinator
	// is often lost together with the target.
	Held bool
	// Faulted is true if a source error keeps the lane from fetching until its next retry.
	Faulted bool
	// Stalled is the time at which fetching stopped because the target is slow or failing. It is zero if the partition
	// is being fetched, or if fetching has stopped for another reason.
	Stalled time.Time
	Free    int // unused percentage of the lane's memory limit
}

// StoredPosition returns the position of the committed checkpoint.
func (f Flow) StoredPosition() route.Position {
	return route.Position{Offset: f.Stored, LeaderEpoch: f.StoredEpoch}
}

// idleResetAfter is how long a partition must be idle before its stalled status is cleared. The status is cleared even
// if the last request to the target failed.
const idleResetAfter = time.Second

// Flow returns the partition's current progress and backpressure. Call it periodically, because the start of a stall is
// detected only during these calls.
func (l *Lane) Flow() Flow {
	now := l.stream.now()
	l.mu.LockKeepingRevision() // Status does not use the times that are set here
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	limit := l.meter.limit(now, l.stream.cfg.LaneBytes)
	flow := Flow{
		Acked:       route.Position{Offset: c.SourceOffset, LeaderEpoch: c.LeaderEpoch},
		Stored:      l.pos.committed,
		StoredEpoch: l.pos.committedEpoch,
		Held:        l.closingLocked() || l.stopReasons&stopPaused != 0,
		Faulted:     l.in.state == fetchFailed,
		Found:       c.SourceOffset,
		Free:        int(max(0, 100-100*l.mem.held/limit)),
	}
	if l.out.allStored() {
		flow.Found = l.in.handled
	}
	capacity := l.capacityLocked(now)
	if capacity == 0 || l.mem.held > 0 {
		l.in.idleSince = time.Time{}
	} else if l.in.idleSince.IsZero() {
		l.in.idleSince = now
	}
	due, _ := l.limiters.allow(now, l.meter.bytesPerRecord())
	switch {
	case flow.Held, !due, l.in.blocked(), l.out.state() == takeover.Halted:
		l.in.stalledSince = time.Time{} // fetching has stopped for a reason other than the target
	case capacity > 0 && (l.out.takeover.Failures() == 0 || !l.in.idleSince.IsZero() && now.Sub(l.in.idleSince) > idleResetAfter):
		l.in.stalledSince = time.Time{}
	case capacity == 0 && l.in.stalledSince.IsZero():
		l.in.stalledSince = now
	}
	flow.Stalled = l.in.stalledSince
	return flow
}

// SourceOffsets returns only the source log offsets of the status.
func (l *Lane) SourceOffsets() route.LogOffsets {
	l.mu.LockKeepingRevision()
	defer l.mu.Unlock()
	return l.in.reportedOffsets()
}

// lastErrorLocked returns the lane's latest error, or else the reason why its second copy cannot end. That reason is not a
// condition, because copying continues and a restart of a source broker can cause it.
func (l *Lane) lastErrorLocked() string {
	if l.report.lastError != "" || l.report.recopyError == nil || !l.recopyExhaustedLocked() {
		return l.report.lastError
	}
	return "translated offsets stay earlier until the source's log end offset is confirmed: " + l.report.recopyError.Error()
}
