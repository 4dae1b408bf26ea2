package mirror

import (
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// State is the state of a partition as operators see it.
type State string

// The states of a partition on a worker.
const (
	Starting  State = "starting"  // finding out which records the target has
	Padding   State = "padding"   // advancing the target's log end offset to the source offset; the partition has no lane yet
	Mirroring State = "mirroring" // copying records, or caught up
	Paused    State = "paused"    // paused by an operator
	Suspended State = "suspended" // paused until the worker has verified that it still owns the partition
	Draining  State = "draining"  // about to leave this worker
	Halted    State = "halted"    // stopped by an error that needs an operator; retried periodically
	Degraded  State = "degraded"  // retrying after errors from the source or the target
	Stopped   State = "stopped"   // the source topic was deleted, and route.on.deleted is stop
)

// Status is a snapshot of a partition. Unknown offsets are NoOffset.
type Status struct {
	Source, Target route.Partition
	SourceTopicID  route.TopicID // the topic to which the offsets refer; zero if unknown
	State          State
	Reason         string
	Extent         route.LogOffsets // the source's log offsets
	Position       route.Offset     // next source offset to fetch
	Acked          route.Offset     // all records before this source offset are on the target
	Committed      route.Offset     // source offset of the committed checkpoint
	TargetEnd      route.Offset     // target offset after this route's last record
	LagRecords     int64            // -1 until the source's end is known
	LagBytes       int64            // estimated from the mean record size; -1 until that is known
	LagSeconds     float64
	OldestQueued   time.Time     // timestamp of the first fetched record that is not acknowledged; zero if unknown
	Uncommitted    time.Duration // how long the checkpoint has had changes that are not committed
	BytesPerSecond float64
	Records, Bytes int64 // acknowledged since the lane started
	Raw            bool  // the last batch was forwarded raw
	LastError      string
	TargetSuspect  bool // the target appears to have lost acknowledged records
}

// Status returns a snapshot of the lane.
func (l *Lane) Status() Status {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	s := Status{
		Source: l.plan.Source, Target: l.plan.Target, SourceTopicID: c.SourceTopicID, Extent: l.reportedOffsetsLocked(), Position: l.in.position, Acked: c.SourceOffset,
		Committed: l.pos.committed, TargetEnd: c.TargetOffset, LagRecords: -1, LastError: l.pos.lastError,
		Records: l.meter.records, Bytes: l.meter.bytes, Raw: l.meter.lastRaw || l.meter.bytes == 0,
	}
	s.State, s.Reason = l.stateLocked()
	s.TargetSuspect = l.targetSuspectLocked()
	s.BytesPerSecond = l.meter.meanAt(now)
	if end := l.reportedEndLocked(); end >= 0 {
		s.LagRecords = max(int64(end-c.SourceOffset), 0)
	}
	if s.State == Mirroring && s.Reason == "" && s.LagRecords > 0 {
		s.Reason = l.throttleReasonLocked(now)
	}
	s.LagBytes, s.OldestQueued = lagBytes(s), l.oldestQueuedLocked()
	l.updateLagLocked(now)
	if s.LagRecords > 0 && !l.pos.behindSince.IsZero() {
		s.LagSeconds = now.Sub(l.pos.behindSince).Seconds()
	}
	if !l.pos.uncommittedSince.IsZero() && !c.AckedAt.IsZero() {
		s.Uncommitted = now.Sub(l.pos.uncommittedSince)
	}
	return s
}

// lagBytes estimates the lag in compressed bytes from the mean size of the records that the lane has copied. Brokers do
// not report this number.
func lagBytes(s Status) int64 {
	switch {
	case s.LagRecords == 0:
		return 0
	case s.LagRecords < 0 || s.Records == 0:
		return -1
	default:
		return int64(float64(s.LagRecords) * float64(s.Bytes) / float64(s.Records))
	}
}

// endLocked returns the source's end offset. That is the last stable offset, because later records may still be
// aborted, or the high watermark with ReadUncommitted.
func (l *Lane) endLocked() route.Offset {
	if l.in.extent.LastStable >= 0 && !l.stream.cfg.ReadUncommitted {
		return l.in.extent.LastStable
	}
	return l.in.extent.End
}

// updateLagLocked records the time at which the lane began to lag.
func (l *Lane) updateLagLocked(now time.Time) {
	switch behind := l.reportedEndLocked() > l.pos.checkpoint.SourceOffset; {
	case !behind:
		l.pos.behindSince = time.Time{}
	case l.pos.behindSince.IsZero():
		l.pos.behindSince = now
	}
}

// State returns the State and Reason fields of Status, without computing the rest.
func (l *Lane) State() (State, string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stateLocked()
}

// Failing reports whether the lane's last request to the target failed or timed out, or the metadata for replication
// loop detection cannot be read from the source. It returns false while the lane is skipping records that the target
// already has, reading the target's log, or checking a suspected data loss.
func (l *Lane) Failing() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.takeover.Err()
	return f != nil && (f.Class != route.Order || f.Code == codeNoTopic) && f.Code != takeover.CodeLogLong && l.takeover.State() != takeover.Reconciling || l.loopLookupTimedOutLocked()
}

func (l *Lane) loopLookupTimedOutLocked() bool {
	return !l.in.lookupSince.IsZero() && l.stream.now().Sub(l.in.lookupSince) > loopLookupTimeout
}

func (l *Lane) stateLocked() (State, string) {
	switch {
	case l.closing:
		return Draining, ""
	case l.suspended:
		return Suspended, errSuspended.Error()
	case l.paused:
		return Paused, "by an operator"
	case l.pos.stopped:
		return Stopped, ReasonDeleted
	case l.in.err != nil:
		return Halted, l.in.err.Error()
	case l.in.retried: // still halted until the source responds
		return Halted, l.pos.lastError
	}
	why := l.pos.lastError
	if l.loopLookupTimedOutLocked() && l.takeover.State() != takeover.Halted {
		return Degraded, "cannot read the loop markers on the source cluster; waiting, because the next records may have been copied by another route"
	}
	if !l.idempotent() && l.takeover.Producing() && l.lease.Stalled(l.stream.now()) {
		return Degraded, reasonLeaseStalled
	}
	if why == "" && l.takeover.AwaitsLateWrites(l.stream.now(), &l.pos.checkpoint) {
		why = reasonLateWrites
	}
	switch l.takeover.State() {
	case takeover.Replicating:
		return Mirroring, l.pos.note
	case takeover.Confirming:
		if l.caughtUpLocked() {
			return Mirroring, l.pos.note
		}
	case takeover.Halted:
		return Halted, why
	case takeover.Reconciling:
		if !l.takeover.CanResend() {
			return Starting, "unconfirmed: the target's last batch cannot be resent to verify the sequence number; waiting for the next source record"
		}
		if n := l.shortfallLocked(); n > 0 {
			return Starting, "the target has " + strconv.FormatInt(n, 10) + " records after the checkpoint that were not found on the source; retrying"
		}
	case takeover.Querying, takeover.Failing:
		if l.takeover.Routine() {
			return Mirroring, l.pos.note
		}
	}
	if l.meter.records > 0 || l.takeover.Failures() > 2 {
		return Degraded, why
	}
	return Starting, why
}

// loopLookupTimeout is how long a producer ID lookup for replication loop detection may take before the partition is
// reported as degraded.
const loopLookupTimeout = 10 * time.Second

// caughtUpLocked reports whether the target's last sequence is known, the source's end offset is known, and there is
// nothing to send. An empty queue alone is not enough, because a failing partition frees its batches between retries.
func (l *Lane) caughtUpLocked() bool {
	o := &l.out
	end := l.endLocked()
	return l.takeover.State() == takeover.Confirming && o.confirm >= o.queue.tail && end >= 0 && (l.takeover.Failures() == 0 || end <= l.pos.checkpoint.SourceOffset)
}

func itoa(n int32) string { return strconv.Itoa(int(n)) }

// Records returns the total number of acknowledged records, including those of removed lanes.
func (m *Mirror) Records() (n int64) {
	for _, s := range m.streams {
		n += s.records.Load()
	}
	return n
}
