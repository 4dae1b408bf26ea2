package mirror

import (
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
