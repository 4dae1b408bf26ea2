package mirror

import (
	"errors"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/revision"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// Plan describes the source and target of a lane. It does not change during the lane's lifetime.
type Plan struct {
	Source, Target route.Partition
	// Records is called for each record to filter or transform it. If it is nil, batches can be forwarded raw.
	Records func(*batch.Record) (batch.Verdict, error)
	// MaxBatchBytes is the target's max.message.bytes; larger batches are split. 0 = unknown.
	MaxBatchBytes int
	// KeepAppendTime is true if the target uses CreateTime. The broker timestamp of a LogAppendTime source batch is
	// then written into its records. Otherwise the target would show the original producer's timestamps.
	KeepAppendTime bool
	// Codecs are the compression codecs that the target accepts.
	Codecs Codecs
	// IDExpiration is the target's producer.id.expiration.ms. After half of that time without a write, the lane queries
	// the target before it sends. 0 = unknown.
	IDExpiration time.Duration
	// RecheckAfter is the idle time after which the lane checks that the target has not lost records, before it sends
	// the next batch. 0 = never.
	RecheckAfter time.Duration
	// FetchResumed returns the end of the latest interruption of all fetches. A lane that was idle then checks the target
	// before it sends the next batch. The function must not block, and may be nil.
	FetchResumed func() time.Time
	// SourceMarks returns the data that is stored in the checkpoint to detect later that the source topic was
	// recreated. It must not block. If it is nil, the checkpoint keeps its current SourceMarks.
	SourceMarks func() route.LogMarks
	// Merged is true if the route may copy other source partitions to the same target partition.
	Merged bool
	// Align makes the lane fill holes with abort markers, so that records keep their offsets. It needs a producer
	// ID.
	Align bool
	// Returned reports whether Records drops a record because it came from the target. It is nil without `loops: drop`.
	// If it is set, other producers are expected on the target.
	Returned func(*batch.Record) bool
	// On holds the error policies, which the lanes of a route share. nil means the zero value.
	On *Policies
	// Skipped is set if the partition was restarted in a new producer epoch in order to skip records (RecordSkipped or
	// RecordsDeleted). It describes that epoch bump, for the status reason and the metrics.
	Skipped *EpochBump
	// Merge is the maximum size in bytes of a merged batch. 0 disables merging.
	Merge int
	// Replicated is true if the target partition has more than one replica. The wait for replication then limits how
	// many batches can be produced per second.
	Replicated bool
}

// Wakers are the callbacks with which a lane notifies its fetcher and its producer. They must not block or call the
// lane.
type Wakers struct {
	Source func() // the result of Want has changed
	Sink   func() // the result of Next or NextQuery has changed
}

// Lane copies one partition. A batch passes through four stages: fetched, prepared for sending, sent and acknowledged.
//
//	fetcher                stream              producer              producer
//	Append ─► fetchSide ─► handle ─► sendSide ─► Take ─► target ─► HandleResponse ─► progress
//
// Each of those parts has its own state and invariants, and the two sides do not know each other. Lane holds the lock,
// makes the decisions that need several parts, and wakes the fetcher, the stream and the producer.
//
// Lane is safe for concurrent use. The callbacks that it makes while it holds its mutex, such as Wakers, must not block
// or call the lane.
type Lane struct {
	plan     Plan
	stream   *Stream
	wake     Wakers
	rewrites rewriteStats // used only by the stream's goroutine

	mu       revision.Mutex // guards everything below; the parts have no locks of their own
	in       fetchSide
	out      sendSide
	pos      progress
	mem      laneMemory
	report   reporter
	check    offsetChecker
	meter    meter
	merging  merging
	align    *aligner
	counts   *counts
	limiters limiters // the rate limits that apply to the lane

	phase       phase
	drained     chan struct{} // created when the lane leaves phaseRunning, and closed in phaseDrained
	stopReasons stopReason
	// queriedInDrain is true once the closed lane has received the result of a query.
	queriedInDrain bool
	// active is true while the lane is in its stream's set of lanes that need periodic work, such as commits.
	active bool
}

// phase is the stage of a lane's life. A lane fetches only in phaseRunning, and never returns to it.
//
//	Running ── close ──► Draining ── no request is left ──► Drained
//	                        │                                  ▲
//	                        └── discard ──► Abandoned ─────────┘
type phase int8

const (
	phaseRunning  phase = iota
	phaseDraining       // the lane waits for the batches in flight, and retries those with an unknown outcome
	// phaseAbandoned means that the lane was removed before it had drained. A connection may still be reading the batches
	// in flight, so their memory is freed only after the last response.
	phaseAbandoned
	phaseDrained // no batch is in flight
)

// stopReason is the set of reasons for which a running lane must not fetch, send or query. The lane still processes the
// responses to its batches in flight. The reasons are independent, and the lane resumes when none is left.
type stopReason uint8

const (
	stopPaused    stopReason = 1 << iota // an operator has paused the partition
	stopSuspended                        // it is unknown whether this worker still owns the partition
)

// newLane creates a lane that starts at the given checkpoint. The checkpoint, with its producer ID and epoch, must be
// stored before the first batch is sent. Otherwise, after a crash, the next worker would not know the producer ID and
// could not find the records that were already copied.
func newLane(stream *Stream, plan Plan, at offsets.Checkpoint, wake Wakers) *Lane {
	if plan.On == nil {
		plan.On = &Policies{}
	}
	lane := &Lane{
		plan:    plan,
		stream:  stream,
		wake:    wake,
		active:  true,
		pos:     newProgress(stream, plan.Source, at),
		mem:     laneMemory{rewritten: stream.budget()},
		report:  reporter{source: plan.Source, log: stream.deps.Events, note: plan.Skipped.note(), interrupted: stream.now()},
		merging: merging{maxBytes: plan.Merge, backlogs: stream.backlogs},
	}
	lane.in = newFetchSide(&lane.mem, &at, stream.cfg.ReadUncommitted)
	lane.out = newSendSide(&lane.mem, stream, &plan, &at)
	// Another source partition may have written to the target partition since the checkpoint.
	lane.check = offsetChecker{
		plan:       &lane.plan,
		checkpoint: &lane.pos.checkpoint,
		mapped:     &lane.pos.offsets,
		report:     &lane.report,
		shifted:    true,
	}
	if plan.Align {
		lane.align = newAligner(stream, &plan, &at)
	}
	return lane
}

// Source returns the partition that the lane reads from.
func (l *Lane) Source() route.Partition { return l.plan.Source }

// closingLocked reports whether the lane has been closed.
func (l *Lane) closingLocked() bool { return l.phase != phaseRunning }

// stoppedLocked reports whether the lane must not fetch, send or query, because it is closed, paused or suspended.
func (l *Lane) stoppedLocked() bool { return l.phase != phaseRunning || l.stopReasons != 0 }

// resetLocked discards all queued batches and fetches again from the checkpoint. No batch may be in flight.
//
// A reset is always safe, because the sequences follow from the checkpoint and the source log. The lane gives each
// record the same sequence again, unless the source is compacted (see exclusive.go).
func (l *Lane) resetLocked() {
	c := &l.pos.checkpoint
	l.out.reset(c.Sequence)
	l.in.reset(c)
	l.pos.offsets.seek(c.SourceOffset)
	l.wake.Source()
}

// close stops the lane's fetches and starts the drain. The returned channel is closed when no batch is in flight or to resend.
func (l *Lane) close() <-chan struct{} {
	l.lock()
	defer l.mu.Unlock()
	if l.phase == phaseRunning {
		l.phase = phaseDraining
		l.drained = make(chan struct{})
		l.pos.dirty = true // the final commit stores the Clean flag
		l.checkDrainedLocked()
	}
	return l.drained
}

// retriesInDrainLocked reports whether a closed lane may still send requests, because the outcome of an earlier request is
// unknown. If they succeed, the checkpoint covers that request. Otherwise the next owner must compare its records with the
// source, where compaction may have removed them by then.
func (l *Lane) retriesInDrainLocked() bool {
	maySend := l.phase == phaseDraining && l.stopReasons == 0 && !l.pos.bumpRequested() && !l.needsExclusiveEpochLocked()
	return maySend && l.out.outcomeUnknown(l.pos.checkpoint.Sequence)
}

// queriesInDrainLocked reports whether a closed lane waits for a query, which must precede the resend. A drain waits for
// one query at most. It does not wait for a backoff, or for a target that has already failed a retry.
func (l *Lane) queriesInDrainLocked() bool {
	m := &l.out.takeover
	if !l.retriesInDrainLocked() || l.queriedInDrain || m.State() != takeover.Querying {
		return false
	}
	return m.Failures() <= 1 && m.QueryDue(l.stream.now(), &l.pos.checkpoint)
}

// mayQueryLocked reports whether the lane's phase and holds allow a query.
func (l *Lane) mayQueryLocked() bool { return !l.stoppedLocked() || l.queriesInDrainLocked() }

// resendsInDrainLocked reports whether a closed lane must send its next batch. That batch is new only if it confirms a query
// that has found all earlier batches on the target. A closed lane sends no markers, so it stops at a hole that is not filled.
func (l *Lane) resendsInDrainLocked() bool {
	if !l.retriesInDrainLocked() {
		return false
	}
	out := &l.out
	index, ok := out.next()
	if !ok || l.align != nil && !l.align.Filled(l.wantedLocked(index)) {
		return false
	}
	return out.state() == takeover.Confirming || offsets.Ahead(out.queue.at(index).end(), out.ambiguousEnd) >= 0
}

// drainError returns an error if a closed lane may leave records after its checkpoint.
func (l *Lane) drainError() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.phase != phaseDrained:
		return errDrainTimeout
	case l.out.outcomeUnknown(l.pos.checkpoint.Sequence):
		return errOutcomeUnknown
	}
	return nil
}

var (
	errDrainTimeout   = errors.New("drain: timed out waiting for the responses to batches in flight")
	errOutcomeUnknown = errors.New("drain: a Produce request has failed, and the target may have stored its batches")
)

// checkDrainedLocked enters phaseDrained if the lane is closed and has no batch in flight or to resend.
func (l *Lane) checkDrainedLocked() {
	if l.phase != phaseDraining && l.phase != phaseAbandoned {
		return
	}
	if l.out.busy() || l.queriesInDrainLocked() || l.resendsInDrainLocked() {
		return
	}
	if l.phase == phaseAbandoned {
		l.resetLocked()
	}
	l.phase = phaseDrained
	close(l.drained)
}

// discard closes the lane and frees its memory. If batches are in flight, the memory is freed after the last response.
func (l *Lane) discard() {
	l.close()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.merging.setBacklog(false)
	l.pos.releaseMap()
	if l.phase != phaseDrained {
		l.phase = phaseAbandoned
		l.checkDrainedLocked()
		return
	}
	l.resetLocked()
}

// errHeld is the error for batches that are still in flight when a paused or suspended partition resumes. It makes the
// lane query the target's last sequence again before it sends.
var errHeld = errors.New("the partition was paused or suspended, and another worker may have produced in the meantime")

// Suspend stops the lane's fetches, sends and queries until Resume. Responses to batches in flight are still processed.
// It is idempotent.
func (l *Lane) Suspend() { l.setStopReason(stopSuspended, true) }

// Resume undoes Suspend.
func (l *Lane) Resume() { l.setStopReason(stopSuspended, false) }

// Pause stops the lane's fetches, sends and queries at an operator's request, or resumes them if on is false. Responses
// to batches in flight are still processed. It is idempotent.
func (l *Lane) Pause(on bool) { l.setStopReason(stopPaused, on) }

// SetShared sets whether the configuration declares other writers of the target topic. The lane does not report their
// records.
func (l *Lane) SetShared(shared bool) {
	l.lock()
	defer l.mu.Unlock()
	l.check.shared = shared
}

// setStopReason adds or removes a stop reason.
//
// When the last stop reason is removed, the lane runs a takeover before it sends. Another worker may have produced in the
// meantime, and the target may have expired the producer ID. The broker would then accept a batch with an outdated
// sequence (KIP-360), and store its records twice.
func (l *Lane) setStopReason(h stopReason, on bool) {
	l.lock()
	defer l.mu.Unlock()
	if on == (l.stopReasons&h != 0) {
		return
	}

	l.stopReasons ^= h
	l.checkDrainedLocked() // a stop reason ends the retries of a drain
	if on && h == stopPaused {
		l.freeIfPausedLocked()
	}
	if l.stopReasons != 0 {
		return
	}

	switch l.out.state() {
	case takeover.Replicating, takeover.Confirming, takeover.Reconciling:
		if l.out.busy() { // a takeover cannot begin before the responses have arrived, which is what the state Failing is for
			l.failedLocked(&route.PartitionError{Class: route.Moved, Code: "HELD", Err: errHeld})
		} else {
			l.restartTakeoverLocked()
		}
	case takeover.Querying, takeover.Failing, takeover.Halted:
		// In these states the target is queried before the next batch anyway.
	}
	l.in.withheld = false
	l.wake.Source()
	l.wake.Sink()
}

// freeIfPausedLocked frees the batches of a paused lane once none is in flight, because a pause can last for days. The
// lane fetches them again when it resumes. The batches before a deleted range stay, because the source has deleted
// their records.
func (l *Lane) freeIfPausedLocked() {
	if l.stopReasons&stopPaused != 0 && l.mem.held > 0 && !l.out.busy() && l.in.deletedTo == 0 {
		l.merging.setBacklog(false)
		l.resetLocked()
	}
}

// haltLocked stops sending until Retry is called. It frees the queued batches, which are fetched again later.
func (l *Lane) haltLocked(err *route.PartitionError) {
	l.out.takeover.Halt(l.stream.now())
	l.report.targetHalt = halt{code: haltCode(err), message: err.Error()}
	l.report.halted(l.pos.checkpoint.SourceOffset, err)
	l.merging.setBacklog(false)
	l.resetLocked()
}

// clearErrorLocked emits the partition_recovered event for a halted partition. It does so only if the partition is
// replicating again or has nothing to send.
func (l *Lane) clearErrorLocked() {
	l.noteProgressLocked()
	if l.report.has(condHalted) && (l.out.state() == takeover.Replicating || l.caughtUpLocked()) {
		l.reportRecoveryLocked()
	}
}

// reportRecoveryLocked emits the partition_recovered event if the partition was halted. After a source error, it does
// nothing until a fetch has succeeded.
func (l *Lane) reportRecoveryLocked() {
	if l.in.state == fetchHealthy {
		l.report.recovered()
	}
}

// Retry retries a halted lane immediately, at an operator's request.
func (l *Lane) Retry() { l.retry(true) }

// retryOnTimer retries a halted lane, unless the retry is certain to fail. For example, a batch above the known size
// limit is not sent again. The connector checks separately whether the limit has changed.
func (l *Lane) retryOnTimer() { l.retry(false) }

func (l *Lane) retry(byOperator bool) {
	l.lock()
	defer l.mu.Unlock()
	if l.closingLocked() {
		return
	}
	// The error of a recreated topic must stay until the connector has seen it and replaces the lane.
	if !l.in.topicRecreated() && l.in.retry() {
		l.wake.Source()
	}
	// A lane that has requested a new producer epoch stays halted until the connector replaces it.
	if l.out.state() == takeover.Halted && !l.pos.bumpRequested() && (byOperator || !l.out.needsOperator()) {
		l.out.takeover.Retry()
		l.wake.Sink()
	}
}

// Halted reports whether the lane has reported a halt and has not yet reported a recovery.
func (l *Lane) Halted() bool {
	l.mu.LockKeepingRevision()
	defer l.mu.Unlock()
	return l.report.has(condHalted)
}

// PendingEpochBump returns why the lane cannot continue from its checkpoint and must be restarted in a new producer
// epoch. The Cause is zero if no restart is needed.
func (l *Lane) PendingEpochBump() EpochBump {
	l.mu.LockKeepingRevision()
	defer l.mu.Unlock()
	if l.in.topicRecreated() {
		return EpochBump{Cause: Recreated}
	}
	if l.pos.bump == nil {
		return EpochBump{}
	}
	return *l.pos.bump
}

// A worker may have ten thousand partitions, most of them idle for hours. Polling each of them several times per second
// would use more CPU than the rest of the worker. Periodic work, such as commits, retries and listing end offsets, is
// therefore done only for the lanes in the active set. A lane is added to that set whenever its state may change, and
// is removed when it has no pending work.

// lock locks the lane and adds it to the active set. Use it instead of l.mu.Lock for any change that may need periodic
// work afterwards, such as a commit or a retry.
func (l *Lane) lock() {
	l.mu.Lock()
	l.activateLocked()
}

func (l *Lane) activateLocked() {
	if !l.active {
		l.active = l.stream.addActive(l)
	}
}

// idleLocked reports whether the lane has no pending work, so that it can leave the active set.
func (l *Lane) idleLocked() bool {
	switch {
	case l.closingLocked(), l.pos.dirty, l.pos.reload, l.pos.bumpRequested(), l.merging.backlog, l.check.unresolved() != nil:
		return false
	case l.stopReasons == 0 && (l.in.withheld || l.in.listedEndUnconfirmed()), l.recopyExhaustedLocked():
		// The source's end offset must be listed.
		return false
	case l.in.heldBack(): // the transaction may stall
		return false
	}
	return l.in.idle() && l.out.idle()
}
