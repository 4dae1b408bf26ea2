package spill

import (
	"context"
	"errors"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
)

// step does the pending disk work of a partition: it starts or stops spilling, writes fetched batches, passes spilled
// batches to the lane, and deletes files that are no longer needed.
func (p *Partition) step(ctx context.Context) {
	p.stepMu.Lock()
	defer p.stepMu.Unlock()
	p.mu.Lock()
	lane := p.lane
	spilling := p.spilling
	closed := p.closed
	p.mu.Unlock()

	if closed {
		return
	}
	err := p.transfer(ctx, lane, spilling)
	switch {
	case err == nil:
		p.clearOldError()
	case ctx.Err() == nil:
		p.failed(err)
	}

	disk := Spilled{}
	if p.queue != nil {
		now := p.queue.Stats()
		disk = Spilled{Bytes: now.DiskBytes, Next: now.Next}
	}
	p.mu.Lock()
	p.disk = disk
	wake := p.withheld && p.bytes <= maxUnwritten/2 && !time.Now().Before(p.retryAt)
	p.mu.Unlock()
	if wake {
		p.wake()
	}
}

// transfer does the I/O of a step, and stops at the first error. The lane is nil until it is attached.
func (p *Partition) transfer(ctx context.Context, lane Lane, spilling bool) error {
	if spilling {
		if err := p.write(); err != nil {
			return err
		}
	}
	if lane == nil {
		return nil
	}

	var err error
	if spilling {
		err = p.serve(ctx, lane)
	} else {
		err = p.direct(lane)
	}
	if err != nil || p.queue == nil {
		return err
	}
	return p.queue.Trim(lane.Flow().Stored)
}

// spillError is the latest error that keeps a partition from spilling.
type spillError struct {
	code   status.Code // status.SpillFailed or status.SpillFull; "" if there is no error
	reason string
	at     time.Time
}

// recoveredAfter is the number of retry intervals without an error after which the disk counts as healthy. One success
// is not enough, because a disk can open files and then fail every write.
const recoveredAfter = 10

// failed handles a disk error. It closes the queue, which is reopened later, because the contents of its files are
// unknown after an error. Batches that were not written are fetched again. The SpillFailed event is not repeated until
// the disk has recovered.
func (p *Partition) failed(err error) {
	_ = p.closeQueue()
	now := time.Now()
	p.mu.Lock()
	firstError := p.lastErr.code != status.SpillFailed
	p.lastErr = spillError{code: status.SpillFailed, reason: err.Error(), at: now}
	p.retryAt = now.Add(p.manager.cfg.Retry)
	p.mu.Unlock()
	if firstError {
		e := events.Of(p.partition, events.SpillFailed, events.Warning, "cannot spill the partition to disk; retrying")
		p.manager.deps.Events.Emit(e.Because(err.Error()))
	}
}

// clearOldError forgets an error that has not recurred for a while.
func (p *Partition) clearOldError() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lastErr.code != "" && time.Since(p.lastErr.at) > recoveredAfter*p.manager.cfg.Retry {
		p.lastErr = spillError{}
	}
}

// LastError returns why the partition cannot spill. Both results are empty if it can.
func (p *Partition) LastError() (code status.Code, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastErr.code, p.lastErr.reason
}

// closeQueue closes the queue and keeps its files.
func (p *Partition) closeQueue() error {
	p.drop()
	p.closeTake()
	if p.queue == nil {
		return nil
	}
	err := p.queue.Close()
	p.queue = nil
	return err
}

func (p *Partition) closeTake() {
	if p.take != nil {
		p.take.Rollback()
		p.take = nil
		p.handed = nil
	}
}

// direct does the disk work of a partition that is not spilling. It deletes spill files that are no longer needed, and
// starts spilling if the target has made no progress for OverflowTimeout.
func (p *Partition) direct(lane Lane) error {
	flow := lane.Flow()
	if p.take != nil {
		if err := p.commitAcked(flow); err != nil {
			return err
		}
	}
	q := p.queue
	gone := q != nil && flow.Stored >= q.Stats().Next
	if gone {
		p.closeTake()
		p.queue = nil
		if err := q.Discard(); err != nil {
			return err
		}
		p.mu.Lock()
		p.next = route.Position{} // nothing is on disk any more
		p.mu.Unlock()
	}
	limits := p.manager.cfg.Spill.Limits
	if flow.Stalled.IsZero() || time.Since(flow.Stalled) < limits.OverflowTimeout {
		return nil
	}
	return p.spillFor(flow)
}

// spillFor starts spilling at the committed checkpoint of a lane, although the target may have acknowledged later
// records. A restart resumes from that checkpoint, and must count the later records to find the first one that the target
// lacks. No newer checkpoint can be committed first, because the state is usually on the target.
func (p *Partition) spillFor(flow mirror.Flow) error {
	p.mu.Lock()
	p.acked = flow.Acked
	p.mu.Unlock()
	return p.spill(flow.StoredPosition())
}

// maxPutBytes is the target size of one write transaction. A lane may receive this much more than it requested.
const maxPutBytes = 256 << 10

// write writes the fetched batches to disk.
func (p *Partition) write() error {
	if p.queue == nil {
		return p.reopen()
	}
	p.mu.Lock()
	puts := p.waiting
	p.waiting = nil
	p.mu.Unlock()

	// Nothing is written after an error, but every buffer must still be released.
	var err error
	for i := range puts {
		if err == nil {
			err = p.put(&puts[i])
		}
		if puts[i].slab != nil {
			puts[i].slab.Release()
		}
	}

	p.mu.Lock()
	for i := range puts {
		for _, b := range puts[i].batches {
			p.bytes -= int64(len(b))
		}
	}
	p.mu.Unlock()

	if err == nil {
		if len(puts) > 0 {
			p.manager.setFull(false, "")
		}
		return nil
	}

	p.refetch()
	if errors.Is(err, queue.ErrFull) {
		p.mu.Lock()
		p.lastErr = spillError{code: status.SpillFull, reason: err.Error(), at: time.Now()}
		p.mu.Unlock()
		p.manager.setFull(true, err.Error())
		return nil
	}
	return err
}

// refetch is called when batches could not be written to disk. It schedules a new fetch of those batches after the
// delay Config.Retry.
func (p *Partition) refetch() {
	at := route.Position{Offset: p.queue.Stats().Next, LeaderEpoch: p.lastEpoch()}
	p.mu.Lock()
	p.dropLocked() // also discard the later batches, because they follow the batches that could not be written
	p.next = at
	p.generation++
	p.retryAt = time.Now().Add(p.manager.cfg.Retry)
	p.withheld = true
	p.mu.Unlock()
}

// reopen opens the queue after a failure.
func (p *Partition) reopen() error {
	p.mu.Lock()
	lane := p.lane
	waiting := time.Now().Before(p.retryAt)
	p.mu.Unlock()
	if waiting {
		return nil
	}
	if lane != nil {
		return p.spillFor(lane.Flow())
	}
	return p.spill(route.Position{Offset: p.from, LeaderEpoch: -1})
}

// put writes one fetch response, in transactions of about maxPutBytes.
func (p *Partition) put(fetched *put) error {
	if p.manager.cfg.Spill.MemoryFirst && fetched.slab != nil {
		// Without a copy, the queue would keep the whole fetch response in memory.
		own := slab.Copy(fetched.slab, fetched.batches)
		own.ChargeCapacity()
		fetched.slab.Release()
		fetched.slab = own
	}
	at := fetched.first
	size := 0
	txn := p.queue.Put()
	flush := func() error {
		if err := txn.Commit(); err != nil {
			txn.Rollback()
			return err
		}
		txn = p.queue.Put()
		size = 0
		return nil
	}

	for _, b := range fetched.batches {
		if size > 0 && size+len(b) > maxPutBytes {
			if err := flush(); err != nil {
				return err
			}
		}
		if fetched.compacted && b.BaseOffset() > at && !b.HidesOffsets() {
			txn.Add(emptyItem(at, route.Position{Offset: b.BaseOffset(), LeaderEpoch: compactedEpoch}))
			at = b.BaseOffset()
		}
		fetched.slab.Retain(1)
		txn.Add(queue.Item{First: at, Next: b.NextOffset(), Data: b, Hold: fetched.slab})
		at = b.NextOffset()
		size += len(b)
	}

	if fetched.deleted {
		txn.Add(queue.Item{First: at, Next: fetched.next.Offset, Data: make([]byte, deletedRangeBytes)})
	} else if fetched.next.Offset > at {
		end := fetched.next
		if fetched.compacted {
			end.LeaderEpoch = compactedEpoch
		}
		txn.Add(emptyItem(at, end))
	}
	return flush()
}

// maxFeedBytes limits how many bytes are read from disk for a lane at once.
const maxFeedBytes = 1 << 20

// serve passes batches from disk to the lane until the lane is full or the disk has no more.
func (p *Partition) serve(ctx context.Context, lane Lane) error {
	for p.queue != nil {
		at, generation, capacity := lane.Want()
		if p.take == nil || p.served != generation {
			if err := p.retake(generation); err != nil {
				return err
			}
		}
		flow := lane.Flow()
		if err := p.commitAcked(flow); err != nil {
			return err
		}
		p.mu.Lock()
		if at.Offset >= p.missingTo {
			p.missingTo = 0
		}
		missing := p.missingTo > 0
		p.mu.Unlock()
		if missing || capacity == 0 {
			return nil
		}
		admitted := p.manager.admit(ctx, int64(min(capacity, maxFeedBytes)))
		if admitted == 0 {
			return nil
		}
		more, err := p.feed(lane, at.Offset, generation, int(admitted))
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// retake restarts reading at the first unacknowledged item.
func (p *Partition) retake(generation uint32) error {
	p.closeTake()
	p.mu.Lock()
	p.missingTo = 0
	p.mu.Unlock()
	take, err := p.queue.Take()
	if err != nil {
		return err
	}
	p.take = take
	p.served = generation
	return nil
}

// commitAcked removes the items that the target has acknowledged from the queue. Items that are only in memory stay until
// the checkpoint is committed, because the files must start with them if the queue overflows before that.
func (p *Partition) commitAcked(flow mirror.Flow) error {
	acked := flow.Acked.Offset
	if p.queue.Stats().Fresh > 0 {
		acked = flow.Stored
	}
	n := 0
	for n < len(p.handed) && p.handed[n] <= acked {
		n++
	}
	if n == 0 {
		return nil
	}
	p.handed = append(p.handed[:0], p.handed[n:]...)
	return p.take.Commit(n)
}

// feed reads batches from disk and passes them to the lane. The argument capacity is the approximate number of bytes to
// read. The argument at is the next offset that the lane needs. feed reports whether the disk may have more batches.
//
// A frame is a group of batches that is read from disk as a whole, and feed always passes on the whole frame. If each
// partition kept a partly delivered frame in memory, those frames could use up the memory budget, and no partition
// could read its next frame.
func (p *Partition) feed(lane Lane, at route.Offset, generation uint32, capacity int) (more bool, err error) {
	var (
		drained = drainedBatches{part: p, lane: lane, generation: generation, from: at}
		size    int
	)
	defer p.take.Drop() // the lane has its own references to the batches
	for size < capacity || p.take.HasBuffered() {
		item, err := p.take.Next()
		var corruption *queue.Corruption
		switch {
		case errors.Is(err, queue.ErrEmpty) && drained.next.Offset == 0:
			// Corrupt items at the end are reported only on the first read, so check for missing offsets.
			p.markMissing(p.queue.Stats().Next, at)
			p.caughtUp(lane)
			return false, nil
		case errors.Is(err, queue.ErrEmpty):
			drained.deliver()
			return true, nil
		case errors.As(err, &corruption):
			drained.deliver()
			p.markMissing(corruption.Next, max(at, drained.next.Offset))
			return true, nil
		case err != nil:
			return false, err
		}
		p.handed = append(p.handed, item.Next)
		switch {
		case item.Next <= at: // the lane has already fetched this item from the source
			p.take.Drop()
		case len(item.Data) == deletedRangeBytes:
			drained.deliver()
			p.markMissing(item.Next, max(at, drained.next.Offset))
			return true, nil
		case len(item.Data) == emptyBytes:
			drained.next = route.Position{Offset: item.Next, LeaderEpoch: epochOf(item.Data)}
			drained.compacted = drained.compacted || drained.next.LeaderEpoch == compactedEpoch
			size += len(item.Data)
		default:
			drained.add(item)
			size += len(item.Data)
		}
	}
	drained.deliver()
	return true, nil
}

// drainedBatches are batches that were read from disk into one buffer, and are passed to the lane in one call.
type drainedBatches struct {
	part       *Partition
	lane       Lane
	generation uint32

	in      *slab.Slab
	batches []batch.Batch
	from    route.Offset   // the position of the lane before the batches
	next    route.Position // position after the latest item; zero if there was none
	records int64
	bytes   int64

	compacted bool // the log cleaner may have removed records between from and next
}

func (d *drainedBatches) add(item queue.Item) {
	held, _ := item.Hold.(*slab.Slab) // Alloc always returns a slab
	if d.in != nil && held != d.in {
		d.deliver()
	}
	b := batch.Batch(item.Data)
	d.in = held
	d.batches = append(d.batches, b)
	d.records += int64(b.Records())
	d.bytes += int64(len(b))
	d.compacted = d.compacted || b.LacksOffsetsFrom(b.BaseOffset())
	d.next = route.Position{Offset: item.Next, LeaderEpoch: b.LeaderEpoch()}
}

func (d *drainedBatches) deliver() {
	if d.next.Offset == 0 {
		return
	}
	// Refund these records to the rate limiter. They were counted when they were fetched, and the lane will count them
	// again.
	d.part.limiter.Charge(-d.records, -d.bytes)
	if d.part.manager.cfg.Spill.MemoryFirst && d.in != nil {
		// The lane modifies batch headers in place, so it needs a copy. The queue may still deliver the original
		// batches again or write them to disk.
		d.in = slab.Copy(d.in, d.batches)
		defer d.in.Release()
	}
	d.lane.Append(d.generation, d.in, d.batches, d.next, d.part.sourceOffsets(d.from, d.compacted))
	d.from = d.next.Offset
	d.in = nil
	d.batches = d.batches[:0]
	d.records = 0
	d.bytes = 0
	d.compacted = false
}

// sourceOffsets returns the latest known log offsets of the source, for spilled batches that start at an offset.
//
// The lane learns of a compacted range when that range is fetched. The files matter only for a range that was spilled
// before the lane existed.
func (p *Partition) sourceOffsets(from route.Offset, compacted bool) route.LogOffsets {
	p.mu.Lock()
	defer p.mu.Unlock()
	latest := p.logOffsets
	latest.Compacted = compacted && from < p.attachedAt
	return latest
}

// markMissing makes the lane fetch the offset range [at, next) from the source instead of the disk. The records in that
// range are corrupt on disk, or the source deleted them before they were spilled.
func (p *Partition) markMissing(next, at route.Offset) {
	if next <= at {
		return
	}
	p.mu.Lock()
	p.missingTo = next
	p.missingGeneration = p.served
	p.mu.Unlock()
	p.wake()
}

// caughtUp stops spilling if the lane has received all spilled batches and the target is accepting records.
func (p *Partition) caughtUp(lane Lane) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := lane.Flow()
	at, generation, capacity := lane.Want()
	enough := f.Free >= p.manager.cfg.Spill.Limits.OverflowDeactivationThreshold
	laneBusy := !f.Stalled.IsZero() || !enough || capacity == 0
	if p.diskOnly() || len(p.waiting) > 0 || laneBusy || generation != p.served || at.Offset < p.next.Offset {
		return
	}
	p.spilling = false
	p.wake()
}
