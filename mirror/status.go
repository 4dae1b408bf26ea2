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
		Source: l.plan.Source, Target: l.plan.Target, SourceTopicID: c.SourceTopicID, Extent: l.in.reportedOffsets(), Position: l.in.position, Acked: c.SourceOffset,
		Committed: l.pos.committed, TargetEnd: c.TargetOffset, LagRecords: -1, LastError: l.report.lastError,
		Records: l.meter.records, Bytes: l.meter.bytes, Raw: l.meter.lastRaw || l.meter.bytes == 0,
	}
	s.State, s.Reason = l.stateLocked()
	s.TargetSuspect = l.out.targetSuspect()
	s.BytesPerSecond = l.meter.meanAt(now)
	if end := l.in.reportedEnd(); end >= 0 {
		s.LagRecords = max(int64(end-c.SourceOffset), 0)
	}
	if s.State == Mirroring && s.Reason == "" && s.LagRecords > 0 {
		s.Reason = l.limiters.throttleReason(now)
	}
	s.LagBytes, s.OldestQueued = lagBytes(s), l.oldestQueuedLocked()
	l.pos.updateLag(now, l.in.reportedEnd())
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
	return l.out.failing() || l.in.lookupTimedOut(l.stream.now())
}

func (l *Lane) stateLocked() (State, string) {
	switch {
	case l.closingLocked():
		return Draining, ""
	case l.holds&holdSuspended != 0:
		return Suspended, errSuspended.Error()
	case l.holds&holdPaused != 0:
		return Paused, "by an operator"
	case l.report.has(condDeleted):
		return Stopped, ReasonDeleted
	case l.in.state == fetchFailed:
		return Halted, l.in.err.Error()
	case l.in.state == fetchRetrying: // still halted until the source responds
		return Halted, l.report.lastError
	}
	why := l.report.lastError
	if l.in.lookupTimedOut(l.stream.now()) && l.out.state() != takeover.Halted {
		return Degraded, "cannot read the loop markers on the source cluster; waiting, because the next records may have been copied by another route"
	}
	if !l.out.idempotent() && l.out.takeover.Producing() && l.out.lease.Stalled(l.stream.now()) {
		return Degraded, reasonLeaseStalled
	}
	if why == "" && l.out.takeover.AwaitsLateWrites(l.stream.now(), &l.pos.checkpoint) {
		why = reasonLateWrites
	}
	switch l.out.state() {
	case takeover.Replicating:
		return Mirroring, l.report.note
	case takeover.Confirming:
		if l.caughtUpLocked() {
			return Mirroring, l.report.note
		}
	case takeover.Halted:
		return Halted, why
	case takeover.Reconciling:
		if !l.out.takeover.CanResend() {
			return Starting, "unconfirmed: the target's last batch cannot be resent to verify the sequence number; waiting for the next source record"
		}
		if n := l.shortfallLocked(); n > 0 {
			return Starting, "the target has " + strconv.FormatInt(n, 10) + " records after the checkpoint that were not found on the source; retrying"
		}
	case takeover.Querying, takeover.Failing:
		if l.out.takeover.Routine() {
			return Mirroring, l.report.note
		}
	}
	if l.meter.records > 0 || l.out.takeover.Failures() > 2 {
		return Degraded, why
	}
	return Starting, why
}

// caughtUpLocked reports whether the target's last sequence is known, the source's end offset is known, and there is
// nothing to send. An empty queue alone is not enough, because a failing partition frees its batches between retries.
func (l *Lane) caughtUpLocked() bool {
	o := &l.out
	end := l.in.end()
	return l.out.state() == takeover.Confirming && o.confirm >= o.queue.tail && end >= 0 && (l.out.takeover.Failures() == 0 || end <= l.pos.checkpoint.SourceOffset)
}

func itoa(n int32) string { return strconv.Itoa(int(n)) }

// Records returns the total number of acknowledged records, including those of removed lanes.
func (m *Mirror) Records() (n int64) {
	for _, s := range m.streams {
		n += s.records.Load()
	}
	return n
}

// oldestQueuedLocked returns the timestamp of the first queued record, which is the oldest fetched record that the
// target has not acknowledged. It returns the zero time if there is no such record or the record has no timestamp. The
// timestamp is read only for a status request, so it adds no work for each batch.
func (l *Lane) oldestQueuedLocked() time.Time {
	q := &l.out.queue
	for i := q.head; i < q.tail; i++ {
		if e := q.at(i); len(e.batch) > 0 {
			return e.firstTime()
		}
	}
	for i := range l.in.entries {
		if e := &l.in.entries[i]; len(e.batch) > 0 {
			return e.firstTime()
		}
	}
	return time.Time{}
}

// firstTime returns the timestamp of the entry's first record. A timestamp in the future is replaced by the time of the
// fetch response.
func (e *entry) firstTime() time.Time {
	if t := e.batch.FirstTime(); !t.After(e.fetched) {
		return t
	}
	return e.fetched
}

// Alignment states whether the records of a partition have the same offsets on the source and on the target.
type Alignment string

// The alignments, as the API and the metrics show them.
const (
	Identical Alignment = "identical" // every copied record has its source offset, and the next record will too
	Different Alignment = "different" // the next record gets another offset on the target
	Unproven  Alignment = "unknown"   // the offset map has no exact entry for some records, or the offsets differed earlier
)

// Alignment returns the lane's alignment, and the source offset and the target offset of its checkpoint.
func (l *Lane) Alignment() (a Alignment, source, target route.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	switch source, target = c.SourceOffset, c.TargetOffset; {
	case source >= 0 && target >= 0 && source != target:
		return Different, source, target
	case c.WithMap(&l.pos.offsets.placed).Identical():
		return Identical, source, target
	}
	return Unproven, source, target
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
	Stored route.Offset
	// Held is true if the lane is paused, suspended or closing.
	Held bool
	// Faulted is true if a source error keeps the lane from fetching until its next retry.
	Faulted bool
	// Stalled is the time at which fetching stopped because the target is slow or failing. It is zero if the partition
	// is being fetched, or if fetching has stopped for another reason.
	Stalled time.Time
	Free    int // unused percentage of the lane's memory limit
}

// idleResetAfter is how long a partition must be idle before its stalled status is cleared. The status is cleared even
// if the last request to the target failed.
const idleResetAfter = time.Second

// Flow returns the partition's current progress and backpressure. Call it periodically, because the start of a stall is
// detected only during these calls.
func (l *Lane) Flow() Flow {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	limit := l.meter.limit(now, l.stream.cfg.LaneBytes)
	f := Flow{
		Acked: route.Position{Offset: c.SourceOffset, LeaderEpoch: c.LeaderEpoch}, Stored: l.pos.committed, Held: l.stoppedLocked(),
		Faulted: l.in.state == fetchFailed, Found: c.SourceOffset, Free: int(max(0, 100-100*l.mem.held/limit)),
	}
	if l.out.allStored() {
		f.Found = l.in.handled
	}
	capacity := l.capacityLocked(now)
	if capacity == 0 || l.mem.held > 0 {
		l.in.idleSince = time.Time{}
	} else if l.in.idleSince.IsZero() {
		l.in.idleSince = now
	}
	due, _ := l.limiters.allow(now, l.meter.bytesPerRecord())
	switch {
	case f.Held, !due, l.in.blocked(), l.out.state() == takeover.Halted:
		l.in.stalledSince = time.Time{} // fetching has stopped for a reason other than the target
	case capacity > 0 && (l.out.takeover.Failures() == 0 || !l.in.idleSince.IsZero() && now.Sub(l.in.idleSince) > idleResetAfter):
		l.in.stalledSince = time.Time{}
	case capacity == 0 && l.in.stalledSince.IsZero():
		l.in.stalledSince = now
	}
	f.Stalled = l.in.stalledSince
	return f
}
