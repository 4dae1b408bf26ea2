package spill

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
)

// step does the pending disk work of a partition: it starts or stops spilling, writes fetched batches, passes spilled
// batches to the lane, and deletes files that are no longer needed.
func (l *Partition) step(ctx context.Context) {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	l.mu.Lock()
	lane, spilling, closed := l.lane, l.spilling, l.closed
	l.mu.Unlock()
	if closed {
		return
	}
	var err error
	switch {
	case spilling:
		if err = l.write(ctx); err == nil && lane != nil {
			err = l.serve(ctx, lane)
		}
	case lane != nil:
		err = l.direct(lane)
	}
	if err == nil && lane != nil && l.queue != nil {
		err = l.queue.Trim(lane.Flow().Stored)
	}
	switch {
	case err == nil:
		l.clearOldError()
	case ctx.Err() == nil:
		l.failed(err)
	}
	disk := Spilled{}
	if l.queue != nil {
		now := l.queue.Stats()
		disk = Spilled{Bytes: now.DiskBytes, Next: now.Next}
	}
	l.mu.Lock()
	l.disk = disk
	wake := l.withheld && l.bytes <= maxUnwritten/2 && !time.Now().Before(l.retryAt)
	l.mu.Unlock()
	if wake {
		l.wake()
	}
}

// spillError is the latest error that keeps a partition from spilling: a disk error or a failed checkpoint commit.
type spillError struct {
	reason string // "" if there is no error
	at     time.Time
}

// recoveredAfter is the number of retry intervals without an error after which the disk counts as healthy. One success
// is not enough, because a disk can open files and then fail every write.
const recoveredAfter = 10

// failed handles a disk error. It closes the queue, which is reopened later, because the contents of its files are
// unknown after an error. Batches that were not written are fetched again. The SpillFailed event is not repeated until
// the disk has recovered.
func (l *Partition) failed(err error) {
	_ = l.closeQueue()
	now := time.Now()
	l.mu.Lock()
	firstError := l.lastErr.reason == ""
	l.lastErr = spillError{reason: err.Error(), at: now}
	l.retryAt = now.Add(l.manager.cfg.Retry)
	l.mu.Unlock()
	if firstError {
		e := events.Of(l.partition, events.SpillFailed, events.Warning, "cannot spill the partition to disk; retrying")
		l.manager.deps.Events.Emit(e.Because(err.Error()))
	}
}

// clearOldError forgets an error that has not recurred for a while.
func (l *Partition) clearOldError() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lastErr.reason != "" && time.Since(l.lastErr.at) > recoveredAfter*l.manager.cfg.Retry {
		l.lastErr = spillError{}
	}
}

// LastError returns why the partition cannot spill, or "" if it can.
func (l *Partition) LastError() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastErr.reason
}

// closeQueue closes the queue and keeps its files.
func (l *Partition) closeQueue() error {
	l.drop()
	l.closeTake()
	if l.queue == nil {
		return nil
	}
	err := l.queue.Close()
	l.queue = nil
	return err
}

func (l *Partition) closeTake() {
	if l.take != nil {
		l.take.Rollback()
		l.take, l.handed = nil, nil
	}
}

// direct does the disk work of a partition that is not spilling. It deletes spill files that are no longer needed, and
// starts spilling if the target has made no progress for OverflowTimeout.
func (l *Partition) direct(lane Lane) error {
	f := lane.Flow()
	if l.take != nil {
		if err := l.commitAcked(f.Acked.Offset); err != nil {
			return err
		}
	}
	q := l.queue
	gone := q != nil && f.Stored >= q.Stats().Next
	if gone {
		l.closeTake()
		l.queue = nil
		if err := q.Discard(); err != nil {
			return err
		}
		l.mu.Lock()
		l.next = route.Position{} // nothing is on disk any more
		l.mu.Unlock()
	}
	limits := l.manager.cfg.Spill.Limits
	if f.Stalled.IsZero() || time.Since(f.Stalled) < limits.OverflowTimeout {
		return nil
	}
	if l.queue != nil && f.Acked.Offset >= l.queue.Stats().Next {
		return nil // the old spill files must be deleted first, and that needs a checkpoint commit
	}
	return l.spill(f.Acked)
}

// maxPutBytes is the target size of one write transaction. A lane may receive this much more than it requested.
const maxPutBytes = 256 << 10

// write writes the fetched batches to disk.
func (l *Partition) write(ctx context.Context) error {
	if l.queue == nil {
		return l.reopen()
	}
	l.mu.Lock()
	puts := l.waiting
	l.waiting = nil
	l.mu.Unlock()
	var err error
	for i := range puts {
		if err == nil {
			err = l.put(ctx, &puts[i])
		}
		if puts[i].slab != nil {
			puts[i].slab.Release()
		}
	}
	l.mu.Lock()
	for i := range puts {
		for _, b := range puts[i].batches {
			l.bytes -= int64(len(b))
		}
	}
	l.mu.Unlock()
	if err == nil {
		if len(puts) > 0 {
			l.manager.setFull(false, "")
		}
		return nil
	}
	l.refetch()
	if errors.Is(err, queue.ErrFull) {
		l.manager.setFull(true, err.Error())
		return nil
	}
	return err
}

// refetch is called when batches could not be written to disk. It schedules a new fetch of those batches after the
// delay Config.Retry.
func (l *Partition) refetch() {
	at := route.Position{Offset: l.queue.Stats().Next, LeaderEpoch: l.lastEpoch()}
	l.mu.Lock()
	l.dropLocked() // also discard the later batches, because they follow the batches that could not be written
	l.next = at
	l.generation++
	l.retryAt = time.Now().Add(l.manager.cfg.Retry)
	l.withheld = true
	l.mu.Unlock()
}

// reopen opens the queue after a failure.
func (l *Partition) reopen() error {
	l.mu.Lock()
	lane, waiting := l.lane, time.Now().Before(l.retryAt)
	l.mu.Unlock()
	if waiting {
		return nil
	}
	at := route.Position{Offset: l.from, LeaderEpoch: -1}
	if lane != nil {
		at = lane.Flow().Acked
	}
	return l.spill(at)
}

// put writes one fetch response, in transactions of about maxPutBytes.
func (l *Partition) put(ctx context.Context, p *put) error {
	if l.manager.cfg.Spill.MemoryFirst && p.slab != nil {
		own := slab.Copy(p.slab, p.batches) // without a copy, the queue would keep the whole fetch response in memory
		own.ChargeCapacity()
		p.slab.Release()
		p.slab = own
	}
	at, size := p.first, 0
	t := l.queue.Put()
	flush := func() error {
		if err := t.Commit(ctx); err != nil {
			t.Rollback()
			return err
		}
		t, size = l.queue.Put(), 0
		return nil
	}
	for _, b := range p.batches {
		if size > 0 && size+len(b) > maxPutBytes {
			if err := flush(); err != nil {
				return err
			}
		}
		p.slab.Retain(1)
		t.Add(queue.Item{First: at, Next: b.NextOffset(), Data: b, Hold: p.slab})
		at, size = b.NextOffset(), size+len(b)
	}
	if p.gap {
		t.Add(queue.Item{First: at, Next: p.next.Offset, Data: make([]byte, gapBytes)})
	} else if p.next.Offset > at {
		t.Add(queue.Item{First: at, Next: p.next.Offset, Data: binary.BigEndian.AppendUint32(nil, uint32(p.next.LeaderEpoch))})
	}
	return flush()
}

// maxFeedBytes limits how many bytes are read from disk for a lane at once.
const maxFeedBytes = 1 << 20

// serve passes batches from disk to the lane until the lane is full or the disk has no more.
func (l *Partition) serve(ctx context.Context, lane Lane) error {
	for l.queue != nil {
		at, generation, capacity := lane.Want()
		if l.take == nil || l.served != generation {
			if err := l.retake(generation); err != nil {
				return err
			}
		}
		flow := lane.Flow()
		if err := l.commitAcked(flow.Acked.Offset); err != nil {
			return err
		}
		l.mu.Lock()
		if at.Offset >= l.hole {
			l.hole = 0
		}
		hole := l.hole > 0
		l.mu.Unlock()
		if hole || capacity == 0 {
			return nil
		}
		admitted := l.manager.admit(ctx, int64(min(capacity, maxFeedBytes)))
		if admitted == 0 {
			return nil
		}
		more, err := l.feed(lane, at.Offset, generation, int(admitted))
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// retake restarts reading at the first unacknowledged item.
func (l *Partition) retake(generation uint32) error {
	l.closeTake()
	l.mu.Lock()
	l.hole = 0
	l.mu.Unlock()
	take, err := l.queue.Take()
	if err != nil {
		return err
	}
	l.take, l.served = take, generation
	return nil
}

// commitAcked removes the items that the target has acknowledged from the queue.
func (l *Partition) commitAcked(acked route.Offset) error {
	n := 0
	for n < len(l.handed) && l.handed[n] <= acked {
		n++
	}
	if n == 0 {
		return nil
	}
	l.handed = append(l.handed[:0], l.handed[n:]...)
	return l.take.Commit(n)
}

// feed reads batches from disk and passes them to the lane. The argument capacity is the approximate number of bytes to
// read. The argument at is the next offset that the lane needs. feed reports whether the disk may have more batches.
//
// A frame is a group of batches that is read from disk as a whole, and feed always passes on the whole frame. If each
// partition kept a partly delivered frame in memory, those frames could use up the memory budget, and no partition
// could read its next frame.
func (l *Partition) feed(lane Lane, at route.Offset, generation uint32, capacity int) (more bool, err error) {
	var (
		g    = drainedBatches{part: l, lane: lane, generation: generation}
		size int
	)
	defer l.take.Drop() // the lane has its own references to the batches
	for size < capacity || l.take.HasBuffered() {
		item, err := l.take.Next(0)
		var corruption *queue.Corruption
		switch {
		case errors.Is(err, queue.ErrEmpty) && g.next.Offset == 0:
			l.markHole(l.queue.Stats().Next, at) // corrupt items at the end are reported only on the first read, so check for missing offsets
			l.caughtUp(lane)
			return false, nil
		case errors.Is(err, queue.ErrEmpty):
			g.deliver()
			return true, nil
		case errors.As(err, &corruption):
			g.deliver()
			l.markHole(corruption.Next, max(at, g.next.Offset))
			return true, nil
		case err != nil:
			return false, err
		}
		l.handed = append(l.handed, item.Next)
		switch {
		case item.Next <= at: // the lane has already fetched this item from the source
			l.take.Drop()
		case len(item.Data) == gapBytes:
			g.deliver()
			l.markHole(item.Next, max(at, g.next.Offset))
			return true, nil
		case len(item.Data) == emptyBytes:
			g.next = route.Position{Offset: item.Next, LeaderEpoch: epochOf(item.Data)}
			g.deliver()
			return true, nil
		default:
			g.add(item)
			size += len(item.Data)
		}
	}
	g.deliver()
	return true, nil
}

// drainedBatches are batches that were read from disk into one buffer, and are passed to the lane in one call.
type drainedBatches struct {
	part       *Partition
	lane       Lane
	generation uint32

	in      *slab.Slab
	batches []batch.Batch
	next    route.Position // position after the latest item; zero if there was none
	records int64
	bytes   int64
}

func (g *drainedBatches) add(item queue.Item) {
	held, _ := item.Hold.(*slab.Slab) // Alloc always returns a slab
	if g.in != nil && held != g.in {
		g.deliver()
	}
	b := batch.Batch(item.Data)
	g.in, g.batches = held, append(g.batches, b)
	g.records, g.bytes = g.records+int64(b.Records()), g.bytes+int64(len(b))
	g.next = route.Position{Offset: item.Next, LeaderEpoch: b.LeaderEpoch()}
}

func (g *drainedBatches) deliver() {
	if g.next.Offset == 0 {
		return
	}
	// Refund these records to the rate limiter. They were counted when they were fetched, and the lane will count them
	// again.
	g.part.limiter.Charge(-g.records, -g.bytes)
	if g.part.manager.cfg.Spill.MemoryFirst && g.in != nil {
		// The lane modifies batch headers in place, so it needs a copy. The queue may still deliver the original
		// batches again or write them to disk.
		g.in = slab.Copy(g.in, g.batches)
		defer g.in.Release()
	}
	g.lane.Append(g.generation, g.in, g.batches, g.next, g.part.sourceOffsets())
	g.in, g.batches, g.records, g.bytes = nil, g.batches[:0], 0, 0
}

// sourceOffsets returns the latest known log offsets of the source.
func (l *Partition) sourceOffsets() route.LogOffsets {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.extent
}

// markHole makes the lane fetch the offset range [at, next) from the source instead of the disk. The records in that
// range are corrupt on disk, or the source deleted them before they were spilled.
func (l *Partition) markHole(next, at route.Offset) {
	if next <= at {
		return
	}
	l.mu.Lock()
	l.hole, l.holeGeneration = next, l.served
	l.mu.Unlock()
	l.wake()
}

// caughtUp stops spilling if the lane has received all spilled batches and the target is accepting records.
func (l *Partition) caughtUp(lane Lane) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := lane.Flow()
	at, generation, capacity := lane.Want()
	enough := f.Free >= l.manager.cfg.Spill.Limits.OverflowDeactivationThreshold
	if l.diskOnly() || len(l.waiting) > 0 || !f.Stalled.IsZero() || !enough || capacity == 0 || generation != l.served || at.Offset < l.next.Offset {
		return
	}
	l.spilling = false
	l.wake()
}
