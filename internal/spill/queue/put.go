package queue

import (
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Put is a transaction that adds items. It is not safe for concurrent use.
type Put struct {
	q     *Queue
	items []Item
	ended bool
}

// Put starts a transaction that adds items. Any number of these transactions may be open, and their items are stored in
// the order of the commits.
func (q *Queue) Put() *Put { return &Put{q: q} }

// Add adds an item. The transaction takes over one reference to i.Hold from the caller.
func (p *Put) Add(i Item) { p.items = append(p.items, i) }

// Commit stores all items or none. The items go to disk if they do not fit into memory, or if the queue is already
// overflowing. Commit never waits for space, because its goroutine also serves other partitions.
//
// It returns ErrFull, ErrTooLarge, ErrNotContiguous, ErrClosed, ErrEnded or an I/O error. After an error the
// transaction is unchanged, and can be retried or rolled back.
func (p *Put) Commit() error {
	if p.ended {
		return ErrEnded
	}
	if err := p.q.commitPut(p.items); err != nil {
		return err
	}
	p.ended = true
	p.items = nil
	return nil
}

// Rollback releases the items. It does nothing if the transaction has ended.
func (p *Put) Rollback() {
	if p.ended {
		return
	}
	for _, i := range p.items {
		i.release()
	}
	p.ended = true
	p.items = nil
	p.q.store.metrics.putRollbacks.Inc()
}

func (q *Queue) commitPut(items []Item) error {
	q.putting.Lock()
	defer q.putting.Unlock()
	q.mu.Lock()
	next := q.next
	q.mu.Unlock()

	for _, i := range items {
		if i.First != next || i.Next <= i.First {
			return fmt.Errorf("%w: got offsets %d to %d, but the first offset must be %d",
				ErrNotContiguous, i.First, i.Next-1, next)
		}
		next = i.Next
	}

	if len(items) == 0 {
		return nil
	}
	if !q.toMemory(items) {
		if err := q.toDisk(items); err != nil {
			return err
		}
	}

	q.mu.Lock()
	q.next = next
	q.mu.Unlock()
	q.store.metrics.putItems.Add(float64(len(items)))
	return nil
}

// toMemory stores the items in memory if they fit. If it returns false, they must go to disk.
func (q *Queue) toMemory(items []Item) (stored bool) {
	if full := q.store.deps.MemoryFull; full != nil && full() {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	slots := q.slots
	for _, i := range items {
		slots += q.limits.slots(len(i.Data))
	}
	if q.closed || q.overflowing || !q.limits.fits(len(q.memory)+len(items), slots) {
		return false // toDisk reports a closed queue
	}
	q.memory = append(q.memory, items...)
	q.slots = slots
	q.order.fresh += len(items)
	q.largestMemory = max(q.largestMemory, len(q.memory))
	return true
}

// toDisk writes the items to disk, after first writing all items that are only in memory.
func (q *Queue) toDisk(items []Item) error {
	if err := q.writeFresh(); err != nil {
		return err
	}
	if err := q.append(items); err != nil {
		return err
	}
	q.mu.Lock()
	q.order.disk += len(items)
	q.mu.Unlock()
	for _, i := range items {
		i.release()
	}
	return nil
}

// maxChunkBytes is the approximate size of each write when items are moved from memory to disk.
const maxChunkBytes = 1 << 20

// writeFresh writes to disk the items that are only in memory. The written items normally stay in memory as a cache.
// They are not cached if an older item is only on disk.
func (q *Queue) writeFresh() error {
	for {
		q.mu.Lock()
		chunk := chunkOf(q.memory[len(q.memory)-q.order.fresh:])
		for _, i := range chunk {
			i.retain()
		}
		q.mu.Unlock()
		if len(chunk) == 0 {
			return nil
		}
		err := q.append(chunk)
		q.mu.Lock()
		if err == nil {
			q.writtenLocked(chunk)
		}
		q.mu.Unlock()
		for _, i := range chunk {
			i.release()
		}
		if err != nil {
			return err
		}
	}
}

// chunkOf returns a copy of the first items, up to about maxChunkBytes.
func chunkOf(items []Item) []Item {
	n, bytes := 0, 0
	for n < len(items) && (n == 0 || bytes+len(items[n].Data) <= maxChunkBytes) {
		bytes += len(items[n].Data)
		n++
	}
	return slices.Clone(items[:n])
}

// writtenLocked updates the counters in Queue.order after a chunk of items was written from memory to disk.
func (q *Queue) writtenLocked(chunk []Item) {
	n := 0
	for _, i := range chunk {
		if i.Next > q.committed { // skip items that were removed from the queue during the write
			n++
		}
	}
	at := len(q.memory) - q.order.fresh
	q.order.fresh -= n
	if q.order.disk == 0 {
		q.order.cached += n
		return
	}
	q.order.disk += n
	q.dropLocked(at, n)
}

// append writes the items to disk as one transaction, and marks the queue as overflowing if it is not already.
func (q *Queue) append(items []Item) error {
	first := items[0].First
	q.mu.Lock()
	closed := q.closed
	full := int64(q.order.cached+q.order.disk+len(items)) > q.limits.OverflowCapacity
	q.mu.Unlock()

	switch {
	case closed:
		return ErrClosed
	case full:
		return fmt.Errorf("%w: the overflow_capacity limit was reached", ErrFull)
	}

	if _, next := q.log.extent(); next != first {
		// Some items were removed from the queue without ever being written to disk. Appending to the existing segment
		// files would therefore leave a missing range, which would look like corruption. Instead, delete the old
		// files and start a new file. The committed checkpoint has passed them; see Take.Commit.
		if err := q.log.trim(first); err != nil {
			return fmt.Errorf("trim the spill files of %s: %w", q.partition, err)
		}
	}
	if err := q.log.append(items, q.store.cfg.SegmentBytes); err != nil {
		return fmt.Errorf("spill %s: %w", q.partition, err)
	}

	q.mu.Lock()
	started := !q.started
	q.overflowing = true
	q.started = true
	q.mu.Unlock()
	if started {
		q.notify(Started, first, route.NoOffset, "", "")
	}
	return nil
}
