package spill

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/mirror"
)

// Lane receives the fetched batches. *mirror.Lane implements it.
type Lane interface {
	Want() (at route.Position, generation uint32, maxBytes int32)
	Append(generation uint32, s *slab.Slab, batches []batch.Batch, next route.Position, x route.LogOffsets)
	Extent(x route.LogOffsets)
	Fail(generation uint32, f *route.PartitionError)
	Flow() mirror.Flow
	CommitThrough(ctx context.Context, at route.Offset) error
}

// RateLimiter applies the rate limits of a partition, with or without a lane. mirror.RateLimiter implements it.
type RateLimiter interface {
	Due() bool
	Charge(records, bytes int64)
}

// Partition passes the batches of one source partition from the fetcher to the lane, directly or through the disk. It
// implements fetcher.Lane, and is safe for concurrent use.
type Partition struct {
	outflow // guarded by stepMu
	inflow  // guarded by mu

	manager   *Manager
	partition route.Partition
	origin    string
	limiter   RateLimiter
	wake      func()     // notifies the fetcher that the result of Want has changed
	sched     schedState // guarded by manager.mu

	stepMu sync.Mutex // held during disk work and while the queue is opened or closed; locked before mu

	mu      sync.Mutex // guards the fields below; locked before the lane's mutex
	lane    Lane       // nil until Attach
	held    bool       // pauses fetching to disk; applies only while there is no lane
	lastErr spillError
	// spilling is true while fetched batches are written to disk and the lane receives its batches from disk.
	spilling       bool
	hole           route.Offset // end of the offset range that must be refetched because it is missing on disk; 0 if none
	holeGeneration uint32       // the lane's generation when hole was set; a rewind changes the generation, so hole is ignored
	extent         route.LogOffsets
	disk           Spilled // size and end offset of the spill files, updated by each call of step
	closed         bool
}

// Spilled describes the files of a partition.
type Spilled struct {
	Bytes int64        // total size of the files
	Next  route.Offset // offset after the last spilled record; 0 if there are no files
}

// Spilled returns a recent snapshot of the partition's files. It does no I/O.
func (l *Partition) Spilled() Spilled {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.disk
}

// outflow tracks the progress of reading spilled batches from disk and passing them to the lane.
type outflow struct {
	queue  *queue.Queue // nil if the queue is not open
	take   *queue.Take
	served uint32         // the lane's generation (which changes on each rewind) when take was started
	handed []route.Offset // end offset of each item that was read from the queue and is not acknowledged yet
	from   route.Offset   // offset at which to reopen the queue while there is no lane
}

// inflow tracks the batches that were fetched from the source but are not yet written to disk.
type inflow struct {
	generation uint32         // incremented to invalidate in-flight fetches whose batches would go to disk
	next       route.Position // next position to fetch: after all spilled batches, including those not written yet
	waiting    []put          // fetched but not written yet
	bytes      int64          // size of the batches in waiting
	withheld   bool           // Want told the fetcher not to fetch, so the fetcher must be woken later
	retryAt    time.Time      // no fetch starts before this time
	changedAt  route.Offset   // end of the spill when the lane was notified that the source log changed; 0 = never
}

// put holds the data of one fetch response.
type put struct {
	slab    *slab.Slab // buffer of the batches, with one reference held; nil if there are no batches
	batches []batch.Batch
	first   route.Offset
	next    route.Position
	gap     bool // the source has deleted these offsets
}

// Each fetch is tagged with a generation number. Its lowest bits say whether the batches go to the lane or to disk.
const (
	forLane = 0 // the batches go directly to the lane, because the partition is not spilling
	forDisk = 1
	forHole = 2 // the batches go directly to the lane, because their offsets are missing on disk
	kinds   = 2 // number of bits that hold one of the values above
)

// maxUnwritten limits the bytes of one partition that are fetched but not yet written to disk.
const maxUnwritten = 4 << 20

// NewPartition creates the spill state of a source partition. origin identifies the source log; spill files from a
// different log are moved to the set-aside directory. wake is called when the result of Want has changed, and must not
// block. NewPartition returns queue.ErrBusy if the source partition already has a Partition that is not closed.
func (s *Manager) NewPartition(p route.Partition, origin string, pace RateLimiter, wake func()) (*Partition, error) {
	l := &Partition{manager: s, partition: p, origin: origin, limiter: pace, wake: wake}
	l.extent = route.LogOffsets{Start: route.NoOffset, LastStable: route.NoOffset, End: route.NoOffset}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.partitions[p] != nil {
		return nil, fmt.Errorf("spill of %s: %w", p, queue.ErrBusy)
	}
	s.partitions[p] = l
	return l, nil
}

// Origin returns the origin that was passed to NewPartition.
func (l *Partition) Origin() string { return l.origin }

// StartSpilling starts fetching to disk from a committed offset, before the partition has a lane.
func (l *Partition) StartSpilling(at route.Position) error {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	l.from = at.Offset
	return l.spill(at)
}

// Hold stops or resumes fetching to disk while the partition has no lane. Use it when the partition is paused or
// halted, except when the cause is an unavailable target. Hold has no effect once a lane is attached. From then on, the
// lane's Flow method decides whether fetching pauses.
func (l *Partition) Hold(on bool) {
	l.mu.Lock()
	changed := l.held != on
	l.held = on
	l.mu.Unlock()
	if changed {
		l.Wake()
	}
}

// Open prepares the partition for a lane that starts at the given checkpoint. The lane will first receive any spilled
// batches from that offset on. Nothing is delivered before Attach.
func (l *Partition) Open(at route.Position) {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	l.from = at.Offset
	if l.queue != nil && l.queue.Stats().Committed != at.Offset {
		_ = l.closeQueue() // reopened below, at the lane's offset
	}
	if l.queue != nil {
		return
	}
	held, err := l.manager.store.Holds(l.partition)
	if err == nil && (held || l.diskOnly()) {
		err = l.spill(at)
	}
	if err != nil { // keep retrying the disk, because it may have the only copy of some records
		l.mu.Lock()
		l.spilling, l.next = true, at
		l.mu.Unlock()
		l.failed(err)
	} else if !held && !l.diskOnly() {
		l.mu.Lock()
		l.spilling, l.next = false, route.Position{}
		l.mu.Unlock()
	}
}

// Attach connects a lane, after Open was called with the lane's checkpoint. The lane may receive batches immediately,
// so it must already be registered with the producer. Attach does no I/O.
func (l *Partition) Attach(lane Lane) {
	l.mu.Lock()
	if !l.closed {
		l.lane = lane
		if l.extent.End >= 0 {
			lane.Extent(l.extent) // an incremental fetch session does not repeat unchanged offsets (KIP-227)
		}
	}
	l.mu.Unlock()
	l.Wake()
}

// diskOnly reports whether all batches go through the disk, even while the target is healthy.
func (l *Partition) diskOnly() bool { return l.manager.cfg.Spill.Limits.MemoryCapacity == 0 }

// spill opens the queue at a position and sends all further fetches to it. The caller holds stepMu.
func (l *Partition) spill(at route.Position) error {
	l.mu.Lock()
	closed := l.closed
	l.mu.Unlock()
	if closed {
		return queue.ErrClosed
	}
	if l.queue == nil {
		q, err := l.manager.store.Queue(l.partition, l.origin, at.Offset)
		if err != nil {
			return err
		}
		l.queue = q
	}
	if next := l.queue.Stats().Next; next != at.Offset {
		at = route.Position{Offset: next, LeaderEpoch: l.lastEpoch()}
	}
	l.mu.Lock()
	l.dropLocked() // discard batches that are waiting to be written; they may not start at the new position
	l.spilling, l.next, l.hole = true, at, 0
	l.generation++
	l.mu.Unlock()
	l.wake()
	l.manager.enqueue(l)
	return nil
}

// lastEpoch returns the source's leader epoch of the last spilled item, or -1 if it is unknown.
func (l *Partition) lastEpoch() int32 {
	last, err := l.queue.Last()
	if err != nil {
		return -1
	}
	epoch := epochOf(last.Data)
	if last.Hold != nil {
		last.Hold.Release()
	}
	return epoch
}

// gapBytes is the size of a queue item that marks a range of offsets as deleted by the source.
const gapBytes = 1

// emptyBytes is the size of a queue item that marks a range of offsets as having no records to forward. Such an item
// contains only the leader epoch of its last offset. An item with a batch is always larger.
const emptyBytes = 4

func epochOf(data []byte) int32 {
	switch len(data) {
	case gapBytes:
		return -1
	case emptyBytes:
		return int32(binary.BigEndian.Uint32(data))
	}
	return batch.Batch(data).LeaderEpoch()
}

// Wake notifies the fetcher and schedules the partition's disk work. The lane calls Wake when it needs a different
// offset or a different number of bytes. Wake does not block or call the lane.
func (l *Partition) Wake() {
	l.wake()
	l.manager.enqueue(l)
}

// commitTimeout limits a checkpoint commit, because the I/O worker serves no other partition in the meantime.
const commitTimeout = 5 * time.Second

// commitCheckpoint commits the lane's checkpoint. Without a lane there is nothing to commit, because spilling started
// at a committed offset.
func (l *Partition) commitCheckpoint(ctx context.Context, at route.Offset) error {
	l.mu.Lock()
	lane := l.lane
	l.mu.Unlock()
	if lane == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	return lane.CommitThrough(ctx, at)
}

// Want implements fetcher.Lane. The lowest bits of the returned generation say whether the fetched batches go to the
// lane or to disk.
func (l *Partition) Want() (at route.Position, generation uint32, maxBytes int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.withheld = false
	if l.lane != nil && (!l.spilling || l.hole > 0) {
		at, generation, maxBytes := l.lane.Want()
		switch {
		case l.spilling && at.Offset < l.hole && generation == l.holeGeneration && maxBytes > 0:
			return at, generation<<kinds | forHole, maxBytes
		case l.spilling:
		case at.Offset >= l.next.Offset:
			return at, generation<<kinds | forLane, maxBytes
		default: // the lane has rewound to an offset that is on disk
			l.spillAgainLocked()
		}
	}
	capacity := max(0, maxUnwritten-l.bytes)
	if !l.spilling || l.closed || time.Now().Before(l.retryAt) {
		capacity = 0
	}
	if l.heldLocked() || capacity > 0 && !l.limiter.Due() {
		capacity = 0
	}
	if capacity < maxUnwritten/4 { // wait until more bytes can be requested, because small fetches are expensive
		capacity = 0
	}
	l.withheld = capacity == 0
	return l.next, l.generation<<kinds | forDisk, int32(capacity)
}

// heldLocked reports whether fetching to disk must pause.
//
// Also pause fetching if a source error has halted the partition and all spilled batches have been read. The partition
// can recover only if a fetch response arrives after its next retry. But a fetch session sends only one response for an
// idle partition (KIP-227). If fetching continued, that response would arrive before the retry, and the partition would
// stay halted.
func (l *Partition) heldLocked() bool {
	if l.lane == nil {
		return l.held
	}
	f := l.lane.Flow()
	if f.Held || !f.Faulted {
		return f.Held
	}
	at, _, _ := l.lane.Want()
	return at.Offset == l.next.Offset
}

// spillAgainLocked returns to spilling, because the disk still has the offsets that the lane requests.
func (l *Partition) spillAgainLocked() {
	l.spilling = true
	l.generation++
	l.manager.enqueue(l)
}

// Append implements fetcher.Lane. It drops batches that were fetched before the partition rewound, or before it started
// or stopped spilling.
func (l *Partition) Append(generation uint32, s *slab.Slab, batches []batch.Batch, next route.Position, x route.LogOffsets) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.extent = x
	kind, generation := generation&(1<<kinds-1), generation>>kinds
	switch {
	case kind == forDisk:
		if l.spilling && generation == l.generation&(1<<(32-kinds)-1) && !l.closed {
			l.bufferLocked(s, batches, next)
		}
		if l.lane != nil {
			l.lane.Extent(x)
		}
	case l.lane == nil:
	case kind == forLane && !l.spilling:
		l.lane.Append(generation, s, batches, next, x)
	case kind == forHole && l.inHoleLocked(generation):
		batches, next = before(l.hole, batches, next)
		l.lane.Append(generation, s, batches, next, x)
		l.manager.enqueue(l)
	}
}

// inHoleLocked reports whether a fetch was sent to fill the current gap in the spill files. The generation number
// identifies the fetch.
func (l *Partition) inHoleLocked(generation uint32) bool {
	return l.hole > 0 && generation == l.holeGeneration&(1<<(32-kinds)-1)
}

// before removes the batches that start at or after the given end offset, and adjusts the next fetch position
// accordingly.
func before(end route.Offset, batches []batch.Batch, next route.Position) ([]batch.Batch, route.Position) {
	for i, b := range batches {
		if b.BaseOffset() < end {
			continue
		}
		batches, next = batches[:i], route.Position{Offset: end, LeaderEpoch: -1}
		break
	}
	if n := len(batches); next.Offset > end {
		next = route.Position{Offset: end, LeaderEpoch: -1}
		if n > 0 && batches[n-1].NextOffset() > end {
			next.Offset = batches[n-1].NextOffset()
		}
	}
	return batches, next
}

// bufferLocked queues batches to be written to disk.
func (l *Partition) bufferLocked(s *slab.Slab, batches []batch.Batch, next route.Position) {
	p := put{first: l.next.Offset, next: next}
	records, bytes := int64(0), l.bytes
	for _, b := range batches {
		if b.NextOffset() <= l.next.Offset {
			continue // a fetch response can start before the requested offset
		}
		p.batches = append(p.batches, b)
		records, l.bytes = records+int64(b.Records()), l.bytes+int64(len(b))
		l.next = route.Position{Offset: b.NextOffset(), LeaderEpoch: b.LeaderEpoch()}
	}
	if len(p.batches) > 0 {
		p.slab = s
		s.Retain(1)
	}
	l.limiter.Charge(records, l.bytes-bytes)
	if next.Offset > l.next.Offset {
		l.next = next
	}
	if l.next.Offset > p.first {
		l.waiting = append(l.waiting, p)
		l.manager.enqueue(l)
	}
}

// Extent implements fetcher.Lane.
func (l *Partition) Extent(x route.LogOffsets) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.extent = x
	if l.lane != nil {
		l.lane.Extent(x)
	}
}

// Fail implements fetcher.Lane. It handles a failed fetch. While the lane is still reading earlier batches from disk,
// the fetch is retried. The lane receives the error only when it reaches the offset that failed. If the source has
// deleted the requested offsets, the gap is recorded on disk, and fetching continues after the gap.
func (l *Partition) Fail(generation uint32, f *route.PartitionError) {
	l.mu.Lock()
	defer l.mu.Unlock()
	kind, generation := generation&(1<<kinds-1), generation>>kinds
	gap := f.Code == mirror.CodeOutOfRange && f.LogOffsets.Start > l.next.Offset
	changed := f.Class == route.SourceChanged && !gap
	switch {
	case kind == forDisk && gap:
		end := route.Position{Offset: f.LogOffsets.Start, LeaderEpoch: -1}
		l.waiting = append(l.waiting, put{first: l.next.Offset, next: end, gap: true})
		l.next, l.withheld = end, true
		l.generation++
		l.manager.enqueue(l)
	case kind == forDisk:
		// With a MemoryCapacity of 0, every fetch goes to disk. The lane would never see a fetch error unless it is
		// reported here.
		if l.diskOnly() && l.lane != nil && !l.unsentLocked() {
			if at, current, _ := l.lane.Want(); at.Offset == l.next.Offset {
				l.failLaneLocked(current, f, changed)
				return // the lane schedules the retry
			}
		}
		l.postponeLocked(f)
	case l.lane == nil:
	case kind == forLane && changed && l.unsentLocked():
		l.postponeLocked(f)
	case kind == forHole && !l.inHoleLocked(generation): // an outdated fetch; the requested offsets are on disk
		l.wake()
	case kind == forHole && f.LogOffsets.Start > l.hole:
		g := *f
		g.LogOffsets.Start = l.hole // report only the gap in the spill files as deleted; later offsets are still on disk
		l.lane.Fail(generation, &g)
	default:
		l.failLaneLocked(generation, f, kind == forLane && changed)
	}
}

// failLaneLocked passes an error to the lane. changed is true if the source log no longer matches the spilled batches.
func (l *Partition) failLaneLocked(generation uint32, f *route.PartitionError, changed bool) {
	if changed {
		l.changedAt = l.next.Offset
	}
	l.lane.Fail(generation, f)
}

// unsentLocked reports whether the disk has records that are not on the target yet. Until those records are sent, the
// lane must not learn that the source log was truncated or recreated. Otherwise the lane would restart on the new log,
// and the spilled records would be lost.
func (l *Partition) unsentLocked() bool { return l.lane.Flow().Found < l.next.Offset }

// postponeLocked retries a failed fetch after Config.Retry.
func (l *Partition) postponeLocked(f *route.PartitionError) {
	l.retryAt, l.withheld = time.Now().Add(l.manager.cfg.Retry), true
	l.manager.deps.Log.Warn("failed to fetch the source records that follow the spilled records; retrying", "topic", l.partition.Topic,
		"partition", l.partition.Partition, "offset", int64(l.next.Offset), "error", f)
}

// Close closes the partition. The fetcher must have stopped using it. The spill files are deleted if a committed
// checkpoint covers them. They are moved to the set-aside directory if the source log has changed. Otherwise they are
// kept.
func (l *Partition) Close() error {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	l.mu.Lock()
	lane, changedAt := l.lane, l.changedAt
	l.closed, l.lane = true, nil
	l.mu.Unlock()
	var err error
	l.drop()
	l.closeTake()
	switch q := l.queue; {
	case q != nil && lane != nil && lane.Flow().Stored >= q.Stats().Next:
		l.queue, err = nil, q.Discard()
	case q != nil && changedAt > 0 && changedAt == q.Stats().Next: // after a restart, the partition must read the new source log, not these spill files
		l.queue, err = nil, q.SetAside("the source log has changed, and the target already has the spilled records")
	default:
		err = l.closeQueue()
	}
	s := l.manager
	s.mu.Lock()
	if s.partitions[l.partition] == l {
		delete(s.partitions, l.partition)
	}
	s.mu.Unlock()
	return err
}

// drop frees the batches that are not written yet. They are fetched again.
func (l *Partition) drop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropLocked()
}

func (l *Partition) dropLocked() {
	for _, p := range l.waiting {
		if p.slab != nil {
			p.slab.Release()
		}
	}
	l.waiting, l.bytes = nil, 0
}
