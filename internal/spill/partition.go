package spill

import (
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
	spilling          bool
	missingTo         route.Offset // end of the offset range that must be refetched because it is missing on disk; 0 if none
	missingGeneration uint32       // the lane's generation when missingTo was set; a rewind changes the generation, so missingTo is ignored
	logOffsets        route.LogOffsets
	attachedAt        route.Offset // the end of the spilled offsets when the lane was attached
	disk              Spilled      // size and end offset of the spill files, updated by each call of step
	closed            bool
}

// Spilled describes the files of a partition.
type Spilled struct {
	Bytes int64        // total size of the files
	Next  route.Offset // offset after the last spilled record; 0 if there are no files
}

// Spilled returns a recent snapshot of the partition's files. It does no I/O.
func (p *Partition) Spilled() Spilled {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.disk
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
	acked      route.Position // the lane's checkpoint when spilling last started; see bufferLocked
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
	deleted bool // the source has deleted these offsets
	// compacted is true if the log cleaner has removed records from the fetched range.
	compacted bool
}

// Each fetch is tagged with a generation number. Its lowest bits say whether the batches go to the lane or to disk.
const (
	forLane    = 0 // the batches go directly to the lane, because the partition is not spilling
	forDisk    = 1
	forMissing = 2 // the batches go directly to the lane, because their offsets are missing on disk
	kinds      = 2 // number of bits that hold one of the values above
)

// maxUnwritten limits the bytes of one partition that are fetched but not yet written to disk.
const maxUnwritten = 4 << 20

// NewPartition creates the spill state of a source partition. origin identifies the source log; spill files from a
// different log are moved to the set-aside directory. wake is called when the result of Want has changed, and must not
// block. NewPartition returns queue.ErrBusy if the source partition already has a Partition that is not closed.
func (m *Manager) NewPartition(source route.Partition, origin string, limiter RateLimiter, wake func()) (*Partition, error) {
	p := &Partition{manager: m, partition: source, origin: origin, limiter: limiter, wake: wake}
	p.logOffsets = route.LogOffsets{Start: route.NoOffset, LastStable: route.NoOffset, End: route.NoOffset}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.partitions[source] != nil {
		return nil, fmt.Errorf("spill of %s: %w", source, queue.ErrBusy)
	}
	m.partitions[source] = p
	return p, nil
}

// Origin returns the origin that was passed to NewPartition.
func (p *Partition) Origin() string { return p.origin }

// lockFiles acquires stepMu for a goroutine that is not an I/O worker. Thousands of partitions can start or stop at
// once, so it also limits how many of them have files open.
func (p *Partition) lockFiles() (unlock func()) {
	p.manager.fileSlots <- struct{}{}
	p.stepMu.Lock()
	return func() {
		p.stepMu.Unlock()
		<-p.manager.fileSlots
	}
}

// StartSpilling starts fetching to disk before the partition has a lane. The position is the committed checkpoint or an
// earlier one. Existing files are continued, because they may have started at a later checkpoint.
func (p *Partition) StartSpilling(at route.Position) error {
	defer p.lockFiles()()
	first, err := p.manager.store.First(p.partition)
	if err != nil {
		return err
	}
	if first > at.Offset {
		at = route.Position{Offset: first, LeaderEpoch: -1}
	}
	p.from = at.Offset
	return p.spill(at)
}

// Hold stops or resumes fetching to disk while the partition has no lane. Use it when the partition is paused or
// halted, except when the cause is an unavailable target. Hold has no effect once a lane is attached. From then on, the
// lane's Flow method decides whether fetching pauses.
func (p *Partition) Hold(on bool) {
	p.mu.Lock()
	changed := p.held != on
	p.held = on
	p.mu.Unlock()
	if changed {
		p.Wake()
	}
}

// Open prepares the partition for a lane that starts at the given checkpoint. The lane will first receive any spilled
// batches from that offset on. Nothing is delivered before Attach.
func (p *Partition) Open(at route.Position) {
	defer p.lockFiles()()
	p.from = at.Offset
	if p.queue != nil && p.queue.Stats().Committed != at.Offset {
		_ = p.closeQueue() // reopened below, at the lane's offset
	}
	if p.queue != nil {
		return
	}

	first, err := p.manager.store.First(p.partition)
	held := first != route.NoOffset
	if err == nil && (held || p.diskOnly()) {
		err = p.spill(at)
	}
	if err != nil { // keep retrying the disk, because it may have the only copy of some records
		p.mu.Lock()
		p.spilling = true
		p.next = at
		p.mu.Unlock()
		p.failed(err)
	} else if !held && !p.diskOnly() {
		p.mu.Lock()
		p.spilling = false
		p.next = route.Position{}
		p.mu.Unlock()
	}
}

// Attach connects a lane, after Open was called with the lane's checkpoint. The lane may receive batches immediately,
// so it must already be registered with the producer. Attach does no I/O.
func (p *Partition) Attach(lane Lane) {
	p.mu.Lock()
	if !p.closed {
		p.lane = lane
		p.attachedAt = p.next.Offset
		if p.logOffsets.End >= 0 {
			lane.Extent(p.logOffsets) // an incremental fetch session does not repeat unchanged offsets (KIP-227)
		}
	}
	p.mu.Unlock()
	p.Wake()
}

// diskOnly reports whether all batches go through the disk, even while the target is healthy.
func (p *Partition) diskOnly() bool { return p.manager.cfg.Spill.Limits.MemoryCapacity == 0 }

// spill opens the queue at a position and sends all further fetches to it. The caller holds stepMu.
func (p *Partition) spill(at route.Position) error {
	p.mu.Lock()
	closed := p.closed
	p.mu.Unlock()
	if closed {
		return queue.ErrClosed
	}
	if p.queue == nil {
		q, err := p.manager.store.Queue(p.partition, p.origin, at.Offset)
		if err != nil {
			return err
		}
		p.queue = q
	}
	if next := p.queue.Stats().Next; next != at.Offset {
		at = route.Position{Offset: next, LeaderEpoch: p.lastEpoch()}
	}

	p.mu.Lock()
	p.dropLocked() // discard batches that are waiting to be written; they may not start at the new position
	p.spilling = true
	p.next = at
	p.missingTo = 0
	p.generation++
	p.mu.Unlock()
	p.wake()
	p.manager.enqueue(p)
	return nil
}

// lastEpoch returns the source's leader epoch of the last spilled item, or -1 if it is unknown.
func (p *Partition) lastEpoch() int32 {
	last, err := p.queue.Last()
	if err != nil {
		return -1
	}
	epoch := epochOf(last.Data)
	if last.Hold != nil {
		last.Hold.Release()
	}
	return epoch
}

// deletedRangeBytes is the size of a queue item that marks a range of offsets as deleted by the source.
const deletedRangeBytes = 1

// emptyBytes is the size of a queue item that marks a range of offsets as having no records to forward. Such an item
// contains only the leader epoch of its last offset, or compactedEpoch. An item with a batch is always larger.
const emptyBytes = 4

// compactedEpoch marks an empty item whose records the log cleaner may have removed. All other holes between batches are
// transaction markers or aborted records.
const compactedEpoch = -1

func emptyItem(first route.Offset, next route.Position) queue.Item {
	return queue.Item{First: first, Next: next.Offset, Data: binary.BigEndian.AppendUint32(nil, uint32(next.LeaderEpoch))}
}

func epochOf(data []byte) int32 {
	switch len(data) {
	case deletedRangeBytes:
		return -1
	case emptyBytes:
		return int32(binary.BigEndian.Uint32(data))
	}
	return batch.Batch(data).LeaderEpoch()
}

// Wake notifies the fetcher and schedules the partition's disk work. The lane calls Wake when it needs a different
// offset or a different number of bytes. Wake does not block or call the lane.
func (p *Partition) Wake() {
	p.wake()
	p.manager.enqueue(p)
}

// Want implements fetcher.Lane. The lowest bits of the returned generation say whether the fetched batches go to the
// lane or to disk.
func (p *Partition) Want() (at route.Position, generation uint32, maxBytes int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.withheld = false
	if p.lane != nil && (!p.spilling || p.missingTo > 0) {
		at, generation, maxBytes := p.lane.Want()
		switch {
		case p.spilling && at.Offset < p.missingTo && generation == p.missingGeneration && maxBytes > 0:
			return at, generation<<kinds | forMissing, maxBytes
		case p.spilling:
		case at.Offset >= p.next.Offset:
			return at, generation<<kinds | forLane, maxBytes
		default: // the lane has rewound to an offset that is on disk
			p.spillAgainLocked()
		}
	}
	capacity := max(0, maxUnwritten-p.bytes)
	if !p.spilling || p.closed || time.Now().Before(p.retryAt) {
		capacity = 0
	}
	if p.heldLocked() || capacity > 0 && !p.limiter.Due() {
		capacity = 0
	}
	if capacity < maxUnwritten/4 { // wait until more bytes can be requested, because small fetches are expensive
		capacity = 0
	}
	p.withheld = capacity == 0
	return p.next, p.generation<<kinds | forDisk, int32(capacity)
}

// heldLocked reports whether fetching to disk must pause.
//
// Also pause fetching if a source error has halted the partition and all spilled batches have been read. The partition
// can recover only if a fetch response arrives after its next retry. But a fetch session sends only one response for an
// idle partition (KIP-227). If fetching continued, that response would arrive before the retry, and the partition would
// stay halted.
func (p *Partition) heldLocked() bool {
	if p.lane == nil {
		return p.held
	}
	f := p.lane.Flow()
	if f.Held || !f.Faulted {
		return f.Held
	}
	at, _, _ := p.lane.Want()
	return at.Offset == p.next.Offset
}

// spillAgainLocked returns to spilling, because the disk still has the offsets that the lane requests.
func (p *Partition) spillAgainLocked() {
	p.spilling = true
	p.generation++
	p.manager.enqueue(p)
}

// Append implements fetcher.Lane. It drops batches that were fetched before the partition rewound, or before it started
// or stopped spilling.
func (p *Partition) Append(
	generation uint32, buffer *slab.Slab, batches []batch.Batch, next route.Position, extent route.LogOffsets,
) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.logOffsets = extent
	p.logOffsets.Compacted = false // it describes only this response
	kind := generation & (1<<kinds - 1)
	generation >>= kinds
	switch {
	case kind == forDisk:
		if p.spilling && generation == p.generation&(1<<(32-kinds)-1) && !p.closed {
			p.bufferLocked(buffer, batches, next, extent.Compacted)
		}
		if p.lane != nil {
			p.lane.Extent(extent)
		}
	case p.lane == nil:
	case kind == forLane && !p.spilling:
		p.lane.Append(generation, buffer, batches, next, extent)
	case kind == forMissing && p.inMissingRangeLocked(generation):
		batches, next = before(p.missingTo, batches, next)
		p.lane.Append(generation, buffer, batches, next, extent)
		p.manager.enqueue(p)
	}
}

// inMissingRangeLocked reports whether a fetch was sent to fill the current missing range of the spill files. The
// generation number identifies the fetch.
func (p *Partition) inMissingRangeLocked(generation uint32) bool {
	return p.missingTo > 0 && generation == p.missingGeneration&(1<<(32-kinds)-1)
}

// before removes the batches that start at or after the given end offset, and adjusts the next fetch position
// accordingly.
func before(end route.Offset, batches []batch.Batch, next route.Position) ([]batch.Batch, route.Position) {
	for i, b := range batches {
		if b.BaseOffset() < end {
			continue
		}
		batches = batches[:i]
		next = route.Position{Offset: end, LeaderEpoch: -1}
		break
	}
	n := len(batches)
	if next.Offset > end {
		next = route.Position{Offset: end, LeaderEpoch: -1}
		if n > 0 && batches[n-1].NextOffset() > end {
			next.Offset = batches[n-1].NextOffset()
		}
	}
	return batches, next
}

// bufferLocked queues batches to be written to disk.
//
// Spilling starts at the committed checkpoint, so it first fetches records that the target already has. The next fetch
// after those records uses the lane's leader epoch. The broker then reports a log that has diverged from the copied
// records (KIP-320), as it would without spilling.
func (p *Partition) bufferLocked(buffer *slab.Slab, batches []batch.Batch, next route.Position, compacted bool) {
	if p.next.Offset < p.acked.Offset && next.Offset >= p.acked.Offset {
		batches, next = before(p.acked.Offset, batches, next)
		next.LeaderEpoch = p.acked.LeaderEpoch
	}

	fetched := put{first: p.next.Offset, next: next, compacted: compacted}
	var records int64
	bytes := p.bytes
	for _, b := range batches {
		if b.NextOffset() <= p.next.Offset {
			continue // a fetch response can start before the requested offset
		}
		fetched.batches = append(fetched.batches, b)
		records += int64(b.Records())
		p.bytes += int64(len(b))
		p.next = route.Position{Offset: b.NextOffset(), LeaderEpoch: b.LeaderEpoch()}
	}

	if len(fetched.batches) > 0 {
		fetched.slab = buffer
		buffer.Retain(1)
	}
	p.limiter.Charge(records, p.bytes-bytes)
	if next.Offset >= p.next.Offset {
		p.next = next
	}
	if p.next.Offset > fetched.first {
		p.waiting = append(p.waiting, fetched)
		p.manager.enqueue(p)
	}
}

// Extent implements fetcher.Lane.
func (p *Partition) Extent(x route.LogOffsets) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.logOffsets = x
	if p.lane != nil {
		p.lane.Extent(x)
	}
}

// Fail implements fetcher.Lane. It handles a failed fetch. While the lane is still reading earlier batches from disk,
// the fetch is retried. The lane receives the error only when it reaches the offset that failed. If the source has
// deleted the requested offsets, the deleted range is recorded on disk, and fetching continues after it.
func (p *Partition) Fail(generation uint32, failure *route.PartitionError) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kind := generation & (1<<kinds - 1)
	generation >>= kinds
	deleted := failure.Code == mirror.CodeOutOfRange && failure.LogOffsets.Start > p.next.Offset
	changed := failure.Class == route.SourceChanged && !deleted
	switch {
	case kind == forDisk && deleted:
		end := route.Position{Offset: failure.LogOffsets.Start, LeaderEpoch: -1}
		p.waiting = append(p.waiting, put{first: p.next.Offset, next: end, deleted: true})
		p.next = end
		p.withheld = true
		p.generation++
		p.manager.enqueue(p)
	case kind == forDisk:
		// With a MemoryCapacity of 0, every fetch goes to disk. The lane would never see a fetch error unless it is
		// reported here.
		if p.diskOnly() && p.lane != nil && !p.unsentLocked() {
			if at, current, _ := p.lane.Want(); at.Offset == p.next.Offset {
				p.failLaneLocked(current, failure, changed)
				return // the lane schedules the retry
			}
		}
		p.postponeLocked(failure)
	case p.lane == nil:
	case kind == forLane && changed && p.unsentLocked():
		p.postponeLocked(failure)
	case kind == forMissing && !p.inMissingRangeLocked(generation): // an outdated fetch; the requested offsets are on disk
		p.wake()
	case kind == forMissing && failure.LogOffsets.Start > p.missingTo:
		g := *failure
		// Report only the missing range of the spill files as deleted; later offsets are still on disk.
		g.LogOffsets.Start = p.missingTo
		p.lane.Fail(generation, &g)
	default:
		p.failLaneLocked(generation, failure, kind == forLane && changed)
	}
}

// failLaneLocked passes an error to the lane. changed is true if the source log no longer matches the spilled batches.
func (p *Partition) failLaneLocked(generation uint32, f *route.PartitionError, changed bool) {
	if changed {
		p.changedAt = p.next.Offset
	}
	p.lane.Fail(generation, f)
}

// unsentLocked reports whether the disk has records that are not on the target yet. Until those records are sent, the
// lane must not learn that the source log was truncated or recreated. Otherwise the lane would restart on the new log,
// and the spilled records would be lost.
func (p *Partition) unsentLocked() bool { return p.lane.Flow().Found < p.next.Offset }

// postponeLocked retries a failed fetch after Config.Retry.
func (p *Partition) postponeLocked(f *route.PartitionError) {
	p.retryAt = time.Now().Add(p.manager.cfg.Retry)
	p.withheld = true
	p.manager.deps.Log.Warn("failed to fetch the source records that follow the spilled records; retrying",
		"topic", p.partition.Topic, "partition", p.partition.Partition, "offset", int64(p.next.Offset), "error", f)
}

// Close closes the partition. The fetcher must have stopped using it. The spill files are deleted if a committed
// checkpoint covers them. They are moved to the set-aside directory if the source log has changed. Otherwise they are
// kept.
func (p *Partition) Close() error {
	defer p.lockFiles()()
	p.mu.Lock()
	lane := p.lane
	changedAt := p.changedAt
	p.closed = true
	p.lane = nil
	p.mu.Unlock()

	var err error
	p.drop()
	p.closeTake()
	switch q := p.queue; {
	case q != nil && lane != nil && lane.Flow().Stored >= q.Stats().Next:
		p.queue = nil
		err = q.Discard()
	case q != nil && changedAt > 0 && changedAt == q.Stats().Next:
		// After a restart, the partition must read the new source log, not these spill files.
		p.queue = nil
		err = q.SetAside("the source log has changed, and the target already has the spilled records")
	default:
		err = p.closeQueue()
	}

	m := p.manager
	m.mu.Lock()
	if m.partitions[p.partition] == p {
		delete(m.partitions, p.partition)
	}
	m.mu.Unlock()
	return err
}

// drop frees the batches that are not written yet. They are fetched again.
func (p *Partition) drop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropLocked()
}

func (p *Partition) dropLocked() {
	for _, fetched := range p.waiting {
		if fetched.slab != nil {
			fetched.slab.Release()
		}
	}
	p.waiting = nil
	p.bytes = 0
}
