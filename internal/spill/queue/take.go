package queue

import (
	"errors"
	"io"
	"sync"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Take is a transaction that removes items. It is not safe for concurrent use, except that Commit may be called while
// Next is reading from disk.
type Take struct {
	q      *Queue
	moving sync.Mutex // held while the read position changes; locked before q.mu
	reader reader     // guarded by moving

	// Guarded by q.mu.
	held  []Item       // items that were read and not committed; each holds a reference to its buffer
	at    route.Offset // first offset of the next item
	ended bool
}

// Take starts a transaction at the oldest item. It returns ErrBusy if another take is open, or ErrClosed.
func (q *Queue) Take() (*Take, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
		return nil, ErrClosed
	case q.take != nil:
		return nil, ErrBusy
	}
	q.take = &Take{q: q, at: q.committed, reader: reader{log: q.log, alloc: q.store.deps.Alloc}}
	return q.take, nil
}

// Next returns the next item, and does not wait for one. The caller may read the item's data until the item is
// committed, rolled back or dropped.
//
// It returns ErrEmpty, ErrClosed, ErrEnded, a *Corruption or an I/O error. After a *Corruption, the next call continues
// after the corrupt range.
func (t *Take) Next() (Item, error) {
	t.moving.Lock()
	defer t.moving.Unlock()
	queue := t.q
	queue.mu.Lock()
	number := len(t.held)
	switch {
	case t.ended && queue.closed:
		queue.mu.Unlock()
		return Item{}, ErrClosed
	case t.ended:
		queue.mu.Unlock()
		return Item{}, ErrEnded
	case number >= queue.order.all():
		queue.mu.Unlock()
		return Item{}, ErrEmpty
	}

	if i, inMemory := queue.order.locate(number); inMemory {
		item := queue.memory[i]
		item.retain()
		t.takenLocked(item)
		queue.mu.Unlock()
		return item, nil
	}
	at := t.at
	queue.mu.Unlock()
	return t.nextOnDisk(at)
}

func (t *Take) takenLocked(item Item) {
	t.held = append(t.held, item)
	t.at = item.Next
}

// nextOnDisk reads the item at an offset from disk, without holding q.mu. Only Commit can run concurrently, and Commit
// does not change which item is next.
func (t *Take) nextOnDisk(at route.Offset) (Item, error) {
	item, err := t.readAt(at)
	if c, ok := errors.AsType[*Corruption](err); ok {
		t.skipCorrupt(c)
		return Item{}, c
	}
	if errors.Is(err, io.EOF) { // only a corrupt range was left
		return Item{}, ErrEmpty
	}
	if err != nil {
		return Item{}, err
	}

	t.q.mu.Lock()
	t.takenLocked(item)
	t.q.mu.Unlock()
	return item, nil
}

// readAt reads the item at an offset. It seeks only if the reader is at another offset.
func (t *Take) readAt(at route.Offset) (Item, error) {
	if t.reader.offset() != at {
		if err := t.reader.seek(at); err != nil {
			return Item{}, err
		}
	}
	return t.reader.read()
}

// skipCorrupt moves past a corrupt range, and reports it the first time.
func (t *Take) skipCorrupt(c *Corruption) {
	q := t.q
	q.mu.Lock()
	t.at = c.Next
	known := q.lost[c.First]
	if !known {
		q.lost[c.First] = true
		q.order.disk -= int(c.items)
	}
	q.mu.Unlock()
	if !known {
		q.store.metrics.lost.Add(float64(c.items))
		q.notify(Corrupt, c.First, c.Next, c.Path, c.Reason)
	}
}

// Drop frees the memory of the uncommitted items that were read from disk. Those items stay part of the transaction. To
// read them again, roll back.
func (t *Take) Drop() {
	t.q.mu.Lock()
	defer t.q.mu.Unlock()
	for i := len(t.held) - 1; i >= t.q.order.cached; i-- {
		if t.held[i].Hold == nil && t.held[i].Data == nil {
			break // the memory of this item and of all earlier items was already freed
		}
		if _, inMemory := t.q.order.locate(i); !inMemory {
			t.held[i].release()
			t.held[i].Data = nil
			t.held[i].Hold = nil
		}
	}
}

// HasBuffered reports whether the last frame read from disk has items that Next has not returned yet. Drop cannot free
// the frame's buffer until Next has returned all of them.
func (t *Take) HasBuffered() bool {
	t.moving.Lock()
	defer t.moving.Unlock()
	return len(t.reader.items) > 0
}

// Commit removes the first count taken items from the queue and frees their memory. The transaction stays open. It returns
// ErrEnded if the transaction has ended, and panics if fewer than count items are taken.
//
// Remove an item that is only in memory (Stats.Fresh) only after a committed checkpoint has passed it. Later files start
// after that item, and must continue from the checkpoint.
func (t *Take) Commit(count int) error {
	queue := t.q
	queue.mu.Lock()
	if t.ended {
		queue.mu.Unlock()
		return ErrEnded
	}
	if count < 0 || count > len(t.held) {
		queue.mu.Unlock()
		panic("BUG: more items committed than were taken")
	}
	for _, item := range t.held[:count] {
		if queue.order.pop() {
			queue.dropLocked(0, 1)
		}
		item.release()
		queue.committed = item.Next
	}

	clear(t.held[:count])
	t.held = t.held[count:]
	queue.maybeEndOverflowLocked()
	committed := queue.committed
	drained := queue.drainedLocked()
	queue.mu.Unlock()

	queue.store.metrics.takenItems.Add(float64(count))
	if drained {
		queue.notify(Drained, route.NoOffset, committed, "", "")
	}
	return nil
}

// Rollback ends the transaction. The next Take transaction returns the uncommitted items again, in the same order.
// Rollback does nothing if the transaction has ended.
func (t *Take) Rollback() {
	t.moving.Lock()
	defer t.moving.Unlock()
	t.q.mu.Lock()
	defer t.q.mu.Unlock()
	if t.ended {
		return
	}
	t.reader.close()
	for _, item := range t.held {
		item.release()
	}
	t.held = nil
	t.ended = true
	t.q.take = nil
	t.q.store.metrics.takeRollbacks.Inc()
}
