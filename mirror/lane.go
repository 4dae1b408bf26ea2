package mirror

import (
	"errors"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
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
	// SourceMarks returns the data that is stored in the checkpoint to detect later that the source topic was
	// recreated. It must not block. If it is nil, the checkpoint keeps its current SourceMarks.
	SourceMarks func() route.LogMarks
	// Shared is true if other source partitions may be copied to the same target partition.
	Shared bool
	// LoopFilter identifies the batches that the reverse route has written to the source. The lane skips those batches.
	// LoopFilter is nil if there is no reverse route. If it is set, other producers are expected on the target.
	LoopFilter LoopFilter
	// On holds the error policies.
	On Policies
	// Skipped is set if the partition was restarted in a new producer epoch in order to skip records (RecordSkipped or
	// RecordsDeleted). It describes that epoch bump, for the status reason and the metrics.
	Skipped EpochBump
	// Merge is the maximum size in bytes of a merged batch. 0 disables merging.
	Merge int
	// Replicated is true if the target partition has more than one replica. The wait for replication then limits how
	// many batches can be produced per second.
	Replicated bool
}

// LoopFilter identifies batches that another route has copied, by their producer IDs. Its methods must not block.
type LoopFilter interface {
	// Copies reports whether the producer ID belongs to a route whose records must not be copied back. known is false
	// if the ID must be looked up first.
	Copies(id int64) (copies, known bool)
	// Ask starts a lookup of the producer IDs. done is called when the lookup has finished, but never from within Ask.
	Ask(ids []int64, done func())
}

// Wakers are the callbacks with which a lane notifies its fetcher and its producer. They must not block or call the
// lane.
type Wakers struct {
	Source func() // the result of Want has changed
	Sink   func() // the result of Next or NextQuery has changed
}

// Lane buffers the batches of one partition between the source and the target. A batch passes through four stages:
// fetched, prepared for sending, sent and acknowledged. Batches that are not prepared yet are in the fetch queue.
// Prepared batches stay in the send queue until they are acknowledged.
//
// Lane is safe for concurrent use. The callbacks that it makes while it holds its mutex, such as Wakers, must not block
// or call the lane.
type Lane struct {
	plan     Plan
	stream   *Stream
	wake     Wakers
	rewrites rewriteStats // used only by the stream's goroutine

	mu  sync.Mutex // guards everything below
	in  fetchQueue
	out sendQueue
	pos progress
	// takeover decides when the lane may send.
	takeover takeover.Machine
	lease    *takeover.Lease // nil unless delivery is at least once; the pointer never changes
	meter    meter
	merging  merging
	counts   *counts
	limiters []*limiter // the rate limits that apply to the lane
	queued   bool       // the lane is waiting in its stream's work queue
	// active is true while the lane is in its stream's set of lanes that need periodic work, such as commits.
	active bool
	paused bool
	// suspended is true while it is unknown whether this worker still owns the partition.
	suspended bool
	// closing is set when the lane must stop sending. drained is closed when no batch is in flight any more.
	closing bool
	drained chan struct{}
	removed bool // the partition was removed; its memory is freed when no Produce request is in flight
}

// progress holds a partition's checkpoint, whether that checkpoint is committed, and which events have been emitted.
type progress struct {
	checkpoint       offsets.Checkpoint
	offsets          mapTracker // the offset map, which takeCheckpoint adds to the checkpoint
	dirty            bool
	committed        route.Offset
	uncommittedSince time.Time    // when the checkpoint first differed from the committed one; zero if they are equal
	behindSince      time.Time    // when the partition began to lag behind the source's end offset
	listed           route.Offset // the source's end offset from SetListedEnd; NoOffset if unknown
	halted           bool         // partition_halted was emitted, and partition_recovered has not been emitted since
	shifted          bool         // the checkpoint's target offset may be stale, so it cannot be used to detect other producers
	stopped          bool         // topic_deleted was emitted, and no fetch has succeeded since
	foreign          bool         // foreign_writer was emitted
	changed          bool         // target_changed was emitted, and nothing has been acknowledged since
	// reload is set if a response from the target or the checkpoint store suggests that another worker has stored a
	// newer checkpoint.
	reload bool
	// warned is true once the duplicates_possible event has been emitted for target records that were deleted after the
	// checkpoint.
	warned    bool
	lastError string
	bump      EpochBump // why the lane cannot continue from its checkpoint
	note      string    // status reason of a healthy partition, such as a skipped range
}

// newLane creates a lane that starts at the given checkpoint. The checkpoint, with its producer ID and epoch, must be
// stored before the first batch is sent. Otherwise, after a crash, the next worker would not know the producer ID and
// could not find the records that were already copied.
func newLane(s *Stream, plan Plan, at offsets.Checkpoint, wake Wakers) *Lane {
	l := &Lane{plan: plan, stream: s, wake: wake, active: true, merging: merging{maxBytes: plan.Merge}}
	l.pos.checkpoint, l.pos.committed = at, at.SourceOffset
	l.pos.offsets.adopt(&l.pos.checkpoint)
	l.in.epochs = leaderEpochs{{at.LeaderEpoch, route.NoOffset}}
	l.pos.shifted = true // another source partition may have written to the target partition since the checkpoint
	l.seekToCheckpointLocked()
	l.in.extent, l.pos.listed = unknownExtent(), route.NoOffset
	l.out.ready = at.Sequence
	if !at.Idempotent() {
		l.lease = &takeover.Lease{}
		plan.IDExpiration = 0
		l.plan = plan
	}
	l.takeover = newTakeover(s, &plan, &at)
	return l
}

// Source returns the partition that the lane reads from.
func (l *Lane) Source() route.Partition { return l.plan.Source }

func (l *Lane) emit(e events.Event) { l.stream.deps.Events.Emit(e) }

// releaseLocked frees the memory of an entry.
func (l *Lane) releaseLocked(e *entry) {
	l.in.held -= int64(len(e.batch))
	release(e, l.stream.budget())
}

// seekToCheckpointLocked sets the fetch position to the checkpoint.
func (l *Lane) seekToCheckpointLocked() {
	c := &l.pos.checkpoint
	l.in.position, l.in.epoch = c.SourceOffset, c.LeaderEpoch
	l.in.handled, l.in.handledEpoch = c.SourceOffset, c.LeaderEpoch
	l.pos.offsets.seek(c.SourceOffset)
	if l.in.rejected.endsBefore(c.SourceOffset) { // the source has deleted the rejected record in the meantime
		l.in.rejected = rejectedRange{}
	}
}

// checkpointMovedLocked marks the checkpoint for the next commit and calls Deps.Moved.
func (l *Lane) checkpointMovedLocked() {
	l.pos.dirty = true
	if l.pos.uncommittedSince.IsZero() {
		l.pos.uncommittedSince = l.stream.now()
	}
	l.stream.deps.Moved(l.plan.Source)
}

// resetLocked discards all queued batches and fetches again from the checkpoint. No batch may be in flight.
func (l *Lane) resetLocked() {
	if l.out.inFlight.len() > 0 {
		panic("BUG: lane reset with batches in flight")
	}
	for i := range l.in.entries {
		l.releaseLocked(&l.in.entries[i])
	}
	l.in.entries = l.in.entries[:0]
	q := &l.out.queue
	for q.len() > 0 {
		l.popLocked()
	}
	l.in.generation++
	l.in.gap = 0
	l.seekToCheckpointLocked()
	l.out.ready, l.out.sent, l.out.confirm = l.pos.checkpoint.Sequence, q.head, q.head
	l.out.incomplete = false
	l.wake.Source()
}

// close stops the lane's fetches and sends. The returned channel is closed when no batch is in flight any more.
func (l *Lane) close() <-chan struct{} {
	l.lock()
	defer l.mu.Unlock()
	if !l.closing {
		l.closing, l.drained = true, make(chan struct{})
		l.pos.dirty = true // the final commit stores the Clean flag
		l.checkDrainedLocked()
	}
	return l.drained
}

// checkDrainedLocked closes the channel l.drained when a stopping partition has no batch in flight.
func (l *Lane) checkDrainedLocked() {
	if l.closing && l.out.inFlight.len() == 0 {
		select {
		case <-l.drained:
		default:
			close(l.drained)
		}
	}
}

// discard frees the memory of a closed lane. If batches are in flight, a connection may still be reading them, so the
// memory is freed after the last response.
func (l *Lane) discard() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setBacklogLocked(false)
	l.releaseMapLocked()
	if l.out.inFlight.len() > 0 {
		l.removed = true
		return
	}
	l.resetLocked()
}

// takeCheckpoint returns the checkpoint if it has changed since the last call. If the checkpoint is unchanged and the
// partition is idle, takeCheckpoint also stops the periodic polling of the partition.
func (l *Lane) takeCheckpoint() (offsets.Checkpoint, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.pos.dirty {
		l.deactivateLocked()
		return offsets.Checkpoint{}, false
	}
	l.pos.dirty = false
	l.thinMapLocked(1)
	c := l.pos.checkpoint.WithMap(&l.pos.offsets.placed)
	if !l.idempotent() {
		l.lease.BeginCommit(l.stream.now())
	}
	c.Writer = l.stream.deps.Worker
	if l.plan.SourceMarks != nil {
		c.SourceMarks = l.plan.SourceMarks()
	}
	c.Clean = l.closing && l.cleanLocked()
	return c, true
}

// cleanLocked reports whether the target has none of this route's records after the checkpoint.
func (l *Lane) cleanLocked() bool {
	return l.inSyncLocked() && l.out.inFlight.len() == 0 && l.out.sent == l.out.queue.head
}

// InSyncWithTarget reports whether the lane knows the target's last sequence number. In that case, every record that
// the target has after the checkpoint was sent by this lane.
func (l *Lane) InSyncWithTarget() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inSyncLocked()
}

func (l *Lane) inSyncLocked() bool {
	m := &l.takeover
	return m.State() == takeover.Replicating || m.State() == takeover.Confirming && m.StoredFrom(l.pos.checkpoint.Sequence) == 0
}

// handleCommitResult processes the result of committing checkpoint c. overtaken is true if the checkpoint store
// rejected c because it conflicts with the stored checkpoint.
func (l *Lane) handleCommitResult(c offsets.Checkpoint, overtaken bool, err error) {
	l.lock()
	defer l.mu.Unlock()
	if err != nil {
		l.pos.dirty = true
		return
	}
	if !l.idempotent() {
		l.leaseCommittedLocked(overtaken)
	}
	if overtaken { // the stored checkpoint was written by another worker, or was deleted
		l.pos.reload = true
	} else {
		l.pos.committed, l.pos.uncommittedSince = max(l.pos.committed, c.SourceOffset), time.Time{}
		if l.pos.dirty { // the checkpoint moved during the commit
			l.pos.uncommittedSince = l.stream.now()
		}
	}
	if l.in.awaitCommit > 0 && c.SourceOffset >= l.in.awaitCommit {
		l.in.awaitCommit = 0
		l.wake.Source()
	}
}

// errSuspended is the status reason of a suspended lane.
var errSuspended = errors.New("no contact with the coordinator; the partition may have been assigned to another worker")

// errHeld is the error for batches that are still in flight when a paused or suspended partition resumes. It makes the
// lane query the target's last sequence again before it sends.
var errHeld = errors.New("the partition was paused or suspended, and another worker may have produced in the meantime")

// Suspend stops the lane's fetches, sends and queries until Resume. Responses to batches in flight are still processed.
// It is idempotent.
func (l *Lane) Suspend() {
	l.lock()
	defer l.mu.Unlock()
	l.suspended = true
}

// Resume undoes Suspend. Another worker may have produced in the meantime, so the target is queried for its last
// sequence number before the next batch is sent.
func (l *Lane) Resume() {
	l.lock()
	defer l.mu.Unlock()
	if l.suspended {
		l.suspended = false
		l.resumeLocked()
	}
}

// Pause stops the lane's fetches, sends and queries at an operator's request, or resumes them if on is false. Responses
// to batches in flight are still processed. It is idempotent.
func (l *Lane) Pause(on bool) {
	l.lock()
	defer l.mu.Unlock()
	if l.paused == on {
		return
	}
	l.paused = on
	if on {
		l.freeIfPausedLocked()
	} else {
		l.resumeLocked() // the target may have expired the producer ID in the meantime
	}
}

// freeIfPausedLocked frees the batches of a paused lane once none is in flight, because a pause can last for days. The
// lane fetches them again when it resumes.
func (l *Lane) freeIfPausedLocked() {
	if l.paused && l.in.held > 0 && l.out.inFlight.len() == 0 && l.in.gap == 0 {
		l.setBacklogLocked(false)
		l.resetLocked()
	}
}

// resumeLocked resumes the partition, starting with a query for the target's last sequence number. It does nothing if
// the partition is still paused or suspended.
func (l *Lane) resumeLocked() {
	if l.heldLocked() {
		return
	}
	switch l.takeover.State() {
	case takeover.Replicating, takeover.Confirming, takeover.Reconciling:
		if l.out.inFlight.len() > 0 {
			l.failedLocked(&route.PartitionError{Class: route.Moved, Code: "HELD", Err: errHeld})
		} else {
			l.restartTakeoverLocked()
		}
	case takeover.Querying, takeover.Failing, takeover.Halted: // in these states the target is queried before the next batch anyway
	}
	l.in.withheld = false
	l.wake.Source()
	l.wake.Sink()
}

// heldLocked reports whether the lane is paused or suspended.
func (l *Lane) heldLocked() bool { return l.paused || l.suspended }

// codeOtherTopic is Kafka's error code for a topic ID that differs from the requested one: the topic was recreated.
const codeOtherTopic = "INCONSISTENT_TOPIC_ID"

// PendingEpochBump returns why the lane cannot continue from its checkpoint and must be restarted in a new producer
// epoch. The Cause is zero if no restart is needed.
func (l *Lane) PendingEpochBump() EpochBump {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.in.err != nil && l.in.err.Code == codeOtherTopic {
		return EpochBump{Cause: Recreated}
	}
	return l.pos.bump
}

// RejectedForSize reports whether the target has rejected a batch as too large. If the target's size limit has changed
// since, the partition must be restarted. RejectedForSize also returns two sizes in bytes. The first (limit) is the
// size at which batches are split, or 0 if they are not split. The second (size) is the size of the rejected batch, or
// 0 if that batch is within the limit.
func (l *Lane) RejectedForSize() (limit, size int, rejected bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.plan.MaxBatchBytes, l.out.excess, l.rejectedForSizeLocked()
}

func (l *Lane) rejectedForSizeLocked() bool {
	f := l.takeover.Err()
	return f != nil && (f.Code == codeTooLarge || f.Code == codeBeyondSegment)
}

// Halted reports whether the lane has reported a halt and has not yet reported a recovery.
func (l *Lane) Halted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pos.halted
}

// TakeReloadRequest reports whether the checkpoint must be reloaded from the store. A reload is requested when a
// response from the target or the store suggests that another worker has started a newer producer epoch. The call
// clears the request, and also returns this worker's checkpoint. The partition keeps retrying in the meantime, because
// the target's response may be out of date.
func (l *Lane) TakeReloadRequest() (c offsets.Checkpoint, reload bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	reload, l.pos.reload = l.pos.reload, false
	return l.pos.checkpoint, reload
}

// Forget unregisters a lane that could not be drained. Responses to its batches may still arrive, but they are not
// committed. The partition's next owner finds those records when it queries the target.
func (m *Mirror) Forget(l *Lane) {
	s := l.stream
	s.mu.Lock()
	if s.lanes[l.plan.Source] == l {
		delete(s.lanes, l.plan.Source)
	}
	delete(s.active, l)
	s.mu.Unlock()
	m.metrics.forget(l.plan.Source.Topic, m.Lanes)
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

// deactivateLocked removes the lane from the active set if it has no pending work.
func (l *Lane) deactivateLocked() {
	if l.active && l.idleLocked() {
		l.active = false
		l.stream.removeActive(l)
	}
}

func (l *Lane) idleLocked() bool {
	in, o := &l.in, &l.out
	switch {
	case l.closing, l.pos.dirty, l.pos.reload, l.merging.backlog:
		return false
	case in.err != nil, in.retried, len(in.entries) > 0, in.gap > 0, in.awaitCommit > 0, in.withheld && !l.heldLocked():
		return false
	case l.pos.bump.Cause != 0, in.rejected.err != nil, l.listedEndUnconfirmedLocked() && !l.heldLocked():
		return false
	case o.queue.len() > 0, o.inFlight.len() > 0, l.rejectedForSizeLocked():
		return false
	}
	return l.takeover.Producing()
}

// ActiveLanes returns the lanes that may have pending work, in no particular order. Callers need to check only these
// lanes with PendingEpochBump, RejectedForSize, TakeReloadRequest and SourceExhausted.
func (m *Mirror) ActiveLanes() []*Lane {
	var all []*Lane
	for _, s := range m.streams {
		all = append(all, s.listActive()...)
	}
	return all
}

// addActive adds a lane to the active set. It returns false if the lane has been removed from the stream.
func (s *Stream) addActive(l *Lane) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lanes[l.plan.Source] != l {
		return false
	}
	s.active[l] = struct{}{}
	return true
}

func (s *Stream) removeActive(l *Lane) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.active, l)
}

func (s *Stream) listActive() []*Lane {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*Lane, 0, len(s.active))
	for l := range s.active {
		all = append(all, l)
	}
	return all
}
