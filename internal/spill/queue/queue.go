package queue

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Queue holds the items of one partition in order. A Put transaction adds items, and a Take transaction reads and
// removes them. Queue is safe for concurrent use.
type Queue struct {
	store     *Store
	partition route.Partition
	log       *log
	limits    Limits

	putting sync.Mutex // serializes calls of Put.Commit; locked before mu

	mu     sync.Mutex
	order  order
	memory []Item // the items that are in memory, oldest first
	slots  int64  // size of the items in memory, in units of AvgItemSize

	overflowing   bool // new items go directly to disk
	started       bool // true between the Started notice and the matching Drained notice
	closed        bool
	committed     route.Offset          // offset after the last item that Take.Commit removed
	next          route.Offset          // offset after the last item
	take          *Take                 // the open read transaction, or nil
	lost          map[route.Offset]bool // corrupt ranges that were already counted, by first offset
	largestMemory int                   // the highest len(memory) so far
}

// order describes where the items are stored. The queue consists of three consecutive groups of items, and order holds
// the size of each group, oldest first. Cached items are in memory and on disk, disk items are only on disk, and fresh
// items are only in memory. Three groups are enough, because the queue writes all fresh items to disk when it starts to
// overflow.
type order struct {
	cached, disk, fresh int
}

func (o order) all() int { return o.cached + o.disk + o.fresh }

// locate returns whether item i is in memory, and if so its index in Queue.memory.
func (o order) locate(i int) (index int, inMemory bool) {
	switch {
	case i < o.cached:
		return i, true
	case i < o.cached+o.disk:
		return 0, false
	default:
		return i - o.disk, true
	}
}

// pop removes the oldest item and reports whether it was in memory.
func (o *order) pop() (inMemory bool) {
	switch {
	case o.cached > 0:
		o.cached--
		return true
	case o.disk > 0:
		o.disk--
		return false
	default:
		o.fresh--
		return true
	}
}

// Stats is a snapshot of a queue.
type Stats struct {
	Items         int          // items in the queue, including those that were read but not yet removed
	Memory        int          // items in memory
	Overflow      int          // items on disk; some may also be in memory
	Fresh         int          // items only in memory
	DiskBytes     int64        // size of the queue's files
	Overflowing   bool         // new items go directly to disk
	Committed     route.Offset // offset after the last item that Take.Commit removed
	Next          route.Offset // offset after the last item
	Safe          route.Offset // end offset of the data that is synced to disk; route.NoOffset if nothing is synced
	LargestMemory int          // peak number of items in memory
}

// Stats returns a snapshot of the queue.
func (q *Queue) Stats() Stats {
	_, bytes, safe := q.log.stats()
	q.mu.Lock()
	defer q.mu.Unlock()
	return Stats{
		Items:         q.order.all(),
		Memory:        len(q.memory),
		Overflow:      q.order.cached + q.order.disk,
		Fresh:         q.order.fresh,
		DiskBytes:     bytes,
		Overflowing:   q.overflowing,
		Committed:     q.committed,
		Next:          q.next,
		Safe:          safe,
		LargestMemory: q.largestMemory,
	}
}

// Last returns the newest item, with a reference that the caller must release. It returns ErrEmpty if that item is
// corrupt, or is neither in memory nor on disk.
func (q *Queue) Last() (Item, error) {
	q.mu.Lock()
	if q.order.fresh > 0 {
		defer q.mu.Unlock()
		item := q.memory[len(q.memory)-1]
		item.retain()
		return item, nil
	}

	end := q.next
	q.mu.Unlock()
	_, next := q.log.extent()
	if next != end {
		return Item{}, ErrEmpty
	}

	item, err := q.readFromDisk(next - 1)
	if c := (*Corruption)(nil); errors.As(err, &c) || errors.Is(err, io.EOF) {
		return Item{}, ErrEmpty
	}
	return item, err
}

// readFromDisk reads the item at an offset with a temporary reader.
func (q *Queue) readFromDisk(at route.Offset) (Item, error) {
	r := reader{log: q.log, alloc: q.store.deps.Alloc}
	defer r.close()
	if err := r.seek(at); err != nil {
		return Item{}, err
	}
	return r.read()
}

// Trim deletes the files that contain only offsets before the given offset. The offset must be a committed checkpoint,
// so that the partition does not need the deleted files after a crash.
func (q *Queue) Trim(at route.Offset) error {
	q.mu.Lock()
	at = min(at, q.committed)
	q.mu.Unlock()
	if err := q.log.trim(at); err != nil {
		return fmt.Errorf("trim the spill files of %s: %w", q.partition, err)
	}
	return nil
}

// Close rolls back the open read transaction, frees the queue's memory, and syncs its files. The files stay
// on disk.
func (q *Queue) Close() error {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return nil
	}

	q.closed = true
	t := q.take
	q.mu.Unlock()
	if t != nil {
		t.Rollback()
	}

	q.putting.Lock()
	defer q.putting.Unlock()
	q.mu.Lock()
	for _, i := range q.memory {
		i.release()
	}

	q.memory = nil
	q.slots = 0
	q.order = order{disk: q.order.cached + q.order.disk}
	q.mu.Unlock()
	err := q.log.sync()
	q.log.close()
	q.store.remove(q)
	return err
}

// maybeEndOverflowLocked stops writing new items to disk if no item is only on disk and enough memory is free. If
// writing stopped earlier, new items would wait in memory while the older items are read from disk. A crash would lose
// the new items, and the source might have deleted them by then.
func (q *Queue) maybeEndOverflowLocked() {
	if q.overflowing && q.order.disk == 0 && q.limits.enoughFree(len(q.memory), q.slots) {
		q.overflowing = false
	}
}

// drainedLocked reports whether the last item on disk has been removed from the queue. It returns true only once for
// each period of writing to disk.
func (q *Queue) drainedLocked() bool {
	if !q.started || q.overflowing || q.order.cached+q.order.disk > 0 {
		return false
	}
	q.started = false
	return true
}

// dropLocked releases and removes n items of memory, starting at index i.
func (q *Queue) dropLocked(i, n int) {
	for _, item := range q.memory[i : i+n] {
		q.slots -= q.limits.slots(len(item.Data))
		item.release()
	}
	if i == 0 {
		clear(q.memory[:n])
		q.memory = q.memory[n:]
		return
	}
	q.memory = append(q.memory[:i], q.memory[i+n:]...)
	clear(q.memory[len(q.memory) : len(q.memory)+n])
}

func (q *Queue) notify(kind Kind, first, next route.Offset, path, reason string) {
	q.store.deps.Notify(Notice{Kind: kind, Partition: q.partition, First: first, Next: next, Path: path, Reason: reason})
}
