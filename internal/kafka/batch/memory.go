package batch

import (
	"fmt"
	"sync"
	"sync/atomic"
)

// A compressed batch of a few kilobytes can decompress to gigabytes, and any producer of a source topic can write one.
// All decoding in the process therefore shares one memory budget, which is derived from the memory limit of the
// process:
//
//   - Each, Rewriter.Rewrite and Rewriter.Scan use one of a fixed number of workspaces, which are reusable sets of
//     buffers. A caller waits until a workspace is free.
//   - No buffer of a workspace is larger than limits.buffer. A batch that does not fit is decoded as a stream, one record at a time.
//   - A workspace that needs a larger buffer, for one large record or a large zstd window, first takes the large-buffer lock. It frees the
//     large buffers before it releases the lock.
//   - A batch that does not fit even into the large buffers fails with a *TooLargeError.
//
// Waiting for decoding memory cannot deadlock. A caller always acquires its set of buffers first and the large-buffer
// lock second, and the holder of that lock never waits. For this to hold, callbacks must not block and must not decode
// another batch.

const (
	defaultMemoryLimit = 256 << 20

	bufferDivisor = 128     // limits.buffer is the memory limit divided by this
	maxBuffer     = 4 << 20 // upper bound for limits.buffer; a higher memory limit allows more concurrent decoding instead
	// workspaceDivisor determines the number of workspaces (reusable sets of decoding buffers). That number is the
	// memory limit divided by (workspaceDivisor * limits.buffer). A workspace has about six buffers and the state of
	// its codecs.
	workspaceDivisor = 32
	recordDivisor    = 16 // limits.record is the memory limit divided by this
	// decodedFactor bounds the decompressed size of a batch, as a multiple of the memory limit. Streaming decompression
	// does not need that much memory, but it takes time, during which other partitions wait.
	decodedFactor = 4
)

// limits holds the size limits for decoding, in bytes.
type limits struct {
	memory  int // the memory limit of the process
	buffer  int // the largest buffer that can be allocated without taking the large-buffer lock
	record  int // the largest decompressed record, and the largest zstd window
	decoded int // the largest decompressed batch
}

// budget is the memory for decoding.
type budget struct {
	limits
	slots chan struct{} // semaphore with one element for each set of decoding buffers in use
	large chan struct{} // the large-buffer lock; a channel serves waiters in order

	mu   sync.Mutex
	idle []*workspace // a stack, so that the most recently used buffers are reused before new ones are allocated
}

var (
	defaultBudget    = newBudget(defaultMemoryLimit) //nolint:gochecknoglobals // the memory limit belongs to the process
	configuredBudget atomic.Pointer[budget]          //nolint:gochecknoglobals // the memory limit belongs to the process
)

// SetMemoryLimit sizes the memory budget for decoding from the memory limit of the process (worker.memory), in bytes. A
// program calls it once at startup, like debug.SetMemoryLimit. The default is 256 MiB.
func SetMemoryLimit(bytes int64) { configuredBudget.Store(newBudget(int(bytes))) }

func processBudget() *budget {
	if b := configuredBudget.Load(); b != nil {
		return b
	}
	return defaultBudget
}

func newBudget(memory int) *budget {
	l := limits{
		memory:  memory,
		buffer:  min(memory/bufferDivisor, maxBuffer),
		record:  memory / recordDivisor,
		decoded: memory * decodedFactor,
	}
	return &budget{
		limits: l,
		slots:  make(chan struct{}, memory/(l.buffer*workspaceDivisor)),
		large:  make(chan struct{}, 1),
	}
}

// acquire waits for a free set of decoding buffers. The caller must release it.
func (b *budget) acquire(maxDecoded int) *workspace {
	b.slots <- struct{}{}
	b.mu.Lock()
	defer b.mu.Unlock()
	var w *workspace
	if n := len(b.idle); n > 0 {
		w = b.idle[n-1]
		b.idle = b.idle[:n-1]
	} else {
		w = &workspace{reader: Reader{budget: b}}
	}
	w.reader.MaxDecoded = maxDecoded
	return w
}

// release makes the decoding buffers available to other callers.
func (w *workspace) release() {
	r := &w.reader
	b := w.reader.budget
	r.forget()
	w.raw = w.raw[:0]
	w.marks = w.marks[:0]
	if r.large {
		*w = workspace{reader: Reader{budget: b}}
		<-b.large
	}
	b.mu.Lock()
	b.idle = append(b.idle, w)
	b.mu.Unlock()
	<-b.slots
}

// reserve must be called before a buffer of size bytes is allocated. It may wait for the large-buffer lock.
func (r *Reader) reserve(size int) {
	if b := r.budget; b != nil && size > b.buffer && !r.large {
		b.large <- struct{}{}
		r.large = true
	}
}

// reserveUpTo is like reserve, for an untrusted size that was read from the batch. It fails if the size exceeds the
// limit.
func (r *Reader) reserveUpTo(what string, size, limit int) error {
	if size > limit {
		return r.tooLarge(what, size, limit)
	}
	r.reserve(size)
	return nil
}

// tooLarge stops reading the batch and returns a *TooLargeError.
func (r *Reader) tooLarge(what string, size, limit int) error {
	err := &TooLargeError{
		Offset: int64(r.batch.BaseOffset()),
		What:   what,
		Size:   size,
		Limit:  limit,
		Memory: r.limits.memory,
	}
	r.batch = nil
	return err
}

// TooLargeError reports a batch that cannot be decoded within the memory limit. The batch may be valid.
type TooLargeError struct {
	Offset int64  // base offset of the batch
	What   string // the part that is too large, such as "a decompressed record"
	Size   int    // minimum number of bytes that this part needs
	Limit  int    // maximum number of bytes for this part; proportional to Memory
	Memory int    // memory limit of the process, in bytes
}

// Error names the required size and the setting to raise, worker.memory.
func (e *TooLargeError) Error() string {
	const mib = 1 << 20
	needed := int64(float64(e.Size)/float64(e.Limit)*float64(e.Memory))/mib + 1
	return fmt.Sprintf("cannot decode the batch at offset %d within the memory limit: %s needs at least %d bytes, "+
		"and worker.memory (--memory) of %dMiB "+
		"allows only %d bytes; raise worker.memory to at least %dMiB", e.Offset, e.What, e.Size,
		e.Memory/mib, e.Limit, needed)
}
