package mirror

import (
	"errors"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// A re-encoded batch can be hundreds of times larger than its input: the target may need another codec, a transform may
// add headers, and a split batch compresses less well. The fetcher has reserved memory for the input only. A lane
// therefore stops re-encoding, in the middle of a batch if necessary, while too much of its output is unacknowledged.
// The stream's periodic timer resumes the work later.

const (
	laneOutputDivisor = 4 // one partition's prepared batches may use 1/N of the memory budget
	overdraftDivisor  = 8 // re-encoded batches may exceed the memory budget by 1/N
)

// outputBudget tracks the memory of the re-encoded batches of all partitions. That memory is also charged to the
// route's memory budget, so fetching pauses while those batches fill it.
type outputBudget struct {
	buffers, rewritten *slab.Budget
	streams            int64
}

func newOutputBudget(buffers *slab.Budget, streams int) outputBudget {
	return outputBudget{buffers: buffers, rewritten: buffers.Part(), streams: int64(streams)}
}

// allowance returns how many bytes of output may be re-encoded next for a partition whose prepared batches use
// laneBytes. Zero means that the partition must wait.
//
// To avoid a deadlock, a partition waits only for the memory of prepared batches, which is freed when the target
// acknowledges them. It never waits for the memory of fetched input, because only re-encoding frees that input.
func (o outputBudget) allowance(laneBytes int64) int {
	size := o.buffers.Max()
	overdraft := size / overdraftDivisor
	if laneBytes >= size/laneOutputDivisor || o.rewritten.Used() > overdraft && o.buffers.Used() > size+overdraft {
		return 0
	}
	// Each stream gets an equal share of the memory, because all streams may be re-encoding at the same time.
	return int(max(overdraft/o.streams, 1))
}

// errPostponed means that re-encoding stopped for lack of memory before all fetched batches were processed.
var errPostponed = errors.New("waiting for the target to acknowledge earlier rewritten batches before rewriting more")

// postponeLocked puts batches that could not be prepared yet back at the front of the fetch queue.
func (l *Lane) postponeLocked(rest []entry) {
	if len(rest) == 0 {
		return
	}
	detach(rest)
	l.in.entries = slices.Insert(l.in.entries, 0, rest...)
	l.activateLocked()
	l.stream.postponed.Store(true)
	l.stream.startTicking()
}

// resumeRewrite schedules the batches whose re-encoding was postponed for lack of memory.
func (l *Lane) resumeRewrite() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closing {
		l.scheduleLocked()
	}
}

// decodeError returns the error with which the lane halts at a batch that cannot be decoded.
func decodeError(err error) *route.PartitionError {
	if tooLarge := new(batch.TooLargeError); errors.As(err, &tooLarge) {
		return &route.PartitionError{Class: route.Corrupt, Code: "MEMORY_LIMIT", Err: err}
	}
	return &route.PartitionError{Class: route.Corrupt, Code: "CORRUPT_MESSAGE", Err: err}
}
