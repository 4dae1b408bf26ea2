package mirror

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// entry is one batch of a lane, or a range of source offsets with no records to forward (records == 0).
type entry struct {
	batch   batch.Batch
	slab    *slab.Slab   // the batch's buffer, of which the entry holds one reference; nil if rewritten or empty
	charged int64        // bytes of a rewritten batch, charged to the budget
	first   route.Offset // source offset of the first record
	next    route.Offset // source offset after the entry
	seq     int32        // base sequence; set when the stream prepares the entry
	records int32
	epoch   int32 // the source's leader epoch of the entry's last record; -1 if unknown
	// sourceRecords and runs give the source offsets of the records for the offset map (see batch.Piece.Runs). They do
	// not change when a takeover rebuilds the batch.
	sourceRecords int32
	runs          []batch.Run
	raw           bool
	merged        bool      // the batch was built from several source batches
	single        bool      // the batch has one record, and first is its exact source offset
	fetched       time.Time // when the fetch response arrived
	sent          time.Time // when the producer last took the batch
}

// end returns the sequence after the entry's last record.
func (e *entry) end() int32 { return offsets.Plus(e.seq, e.records) }

// sequenced returns the entry's batch with its range of sequence numbers.
func (e *entry) sequenced() takeover.Batch {
	return takeover.Batch{Data: e.batch, First: e.seq, End: e.end()}
}

// shorten makes the entry stand for its first n records. Its batch does not change, and must not be sent any more.
func (e *entry) shorten(n int32) {
	runs := e.runs
	if runs == nil {
		runs = []batch.Run{{First: e.first, Records: int64(e.sourceRecords)}}
	}
	e.runs = nil
	remaining := int64(n)
	for _, run := range runs {
		if remaining == 0 {
			break
		}
		run.Records = min(run.Records, remaining)
		remaining -= run.Records
		e.runs = append(e.runs, run)
		e.next = run.Next()
	}
	e.records = n
	e.sourceRecords = n
	if e.merged { // the records can have several leader epochs
		e.epoch = -1
	}
}

// release frees the entry's memory and removes its batch.
func release(e *entry, budget *slab.Budget) {
	if e.slab != nil {
		e.slab.Release()
	}
	if e.charged > 0 {
		budget.Return(e.charged)
	}
	e.batch = nil
	e.slab = nil
	e.charged = 0
}

// laneMemory counts the memory of one lane's batches. The fetch side and the send side share it.
type laneMemory struct {
	held      int64        // bytes of all batches that were fetched and are not freed yet
	rewritten *slab.Budget // the budget to which re-encoded batches are charged
}

// release frees the memory of an entry.
func (m *laneMemory) release(e *entry) {
	m.held -= int64(len(e.batch))
	release(e, m.rewritten)
}

func (m *laneMemory) releaseAll(es []entry) {
	for i := range es {
		m.release(&es[i])
	}
}

// detach copies entries out of their shared fetch buffers. One fetch response of many megabytes can hold a little data
// for each of a hundred lanes, and a single waiting lane would keep the whole response in memory. None of the entries
// may be in flight.
func detach(es []entry) {
	for len(es) > 0 {
		from := es[0].slab
		n := 1
		size := len(es[0].batch)
		for ; n < len(es) && es[n].slab == from; n++ {
			size += len(es[n].batch)
		}
		if from != nil && 2*size <= len(from.Bytes()) { // otherwise copying would free too little
			move(es[:n], from)
		}
		es = es[n:]
	}
}

// move copies the batches of entries that share one buffer into a new buffer, and releases their references to the old
// buffer.
func move(es []entry, from *slab.Slab) {
	parts := make([]batch.Batch, len(es))
	for i := range es {
		parts[i] = es[i].batch
	}
	own := slab.Copy(from, parts)
	own.Retain(len(es) - 1)
	for i := range es {
		es[i].batch = parts[i]
		es[i].slab = own
		from.Release()
	}
}

// ring is a FIFO queue whose items keep their index. Indexes only grow, and the valid ones are head ≤ i < tail.
type ring[T any] struct {
	items      []T // the length is zero or a power of two
	head, tail uint64
}

func (r *ring[T]) len() int { return int(r.tail - r.head) }

// at returns an item. The result for an index before head has no meaning, but is safe to read, also after free.
func (r *ring[T]) at(i uint64) *T {
	if r.items == nil {
		r.grow()
	}
	return &r.items[i&uint64(len(r.items)-1)]
}

func (r *ring[T]) push(item T) {
	if r.len() == len(r.items) {
		r.grow()
	}
	r.tail++
	*r.at(r.tail - 1) = item
}

// pop removes and returns the oldest item. The caller must release the item's resources.
func (r *ring[T]) pop() T {
	var none T
	item := *r.at(r.head)
	*r.at(r.head) = none
	r.head++
	return item
}

// free releases the memory of an empty ring.
func (r *ring[T]) free() { r.items = nil }

func (r *ring[T]) grow() {
	bigger := make([]T, max(2, 2*len(r.items)))
	for i := r.head; i < r.tail; i++ {
		bigger[i&uint64(len(bigger)-1)] = *r.at(i)
	}
	r.items = bigger
}
