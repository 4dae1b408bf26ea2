package mirror

import (
	"errors"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// The output of a rewrite can be hundreds of times larger than its input: the target may need another codec, a transform may add headers, and a
// split batch loses the repetitions between its records. The fetcher has reserved memory for the input only. A lane therefore stops rewriting,
// in the middle of a batch if necessary, while too much output waits for the target. It continues at a later tick of its stream.

const (
	laneOutputDivisor = 4 // one lane's ready batches may use this fraction of the buffer budget
	overdraftDivisor  = 8 // rewritten batches may exceed the buffer budget by this fraction
)

// outputBudget counts the rewritten batches of all lanes. They are also charged to the buffer budget, so that the fetchers wait for them.
type outputBudget struct {
	buffers, rewritten *slab.Budget
	streams            int64
}

func newOutputBudget(buffers *slab.Budget, streams int) outputBudget {
	return outputBudget{buffers: buffers, rewritten: buffers.Part(buffers.Max() / overdraftDivisor), streams: int64(streams)}
}

// allowance returns how many bytes the next rewrite may produce for a lane whose ready batches use laneBytes. Zero means that the lane must wait.
//
// A lane waits only for ready batches, which the target acknowledges without further memory. It never waits for fetched input, because only
// rewriting frees that input.
func (o outputBudget) allowance(laneBytes int64) int {
	overdraft := o.rewritten.Max()
	if laneBytes >= o.buffers.Max()/laneOutputDivisor || o.rewritten.Used() > overdraft && o.buffers.Used() > o.buffers.Max()+overdraft {
		return 0
	}
	return int(max(overdraft/o.streams, 1)) // all streams may have passed the check at the same time
}

// errPostponed ends a run of the stream's loop before the lane's input is used up.
var errPostponed = errors.New("rewrite postponed until the target has acknowledged earlier output")

// postponeLocked returns entries that were not handled to the front of the fetch queue.
func (l *Lane) postponeLocked(rest []entry) {
	if len(rest) == 0 {
		return
	}
	detach(rest)
	l.in.entries = slices.Insert(l.in.entries, 0, rest...)
	l.activateLocked()
	l.stream.postponed.Store(true)
}

// resumeRewrite hands postponed entries to the stream's loop again.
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
