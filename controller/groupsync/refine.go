package groupsync

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// refinement identifies a source offset that the offset map cannot translate exactly. The other fields change when the
// records are copied again, which makes an earlier result invalid.
type refinement struct {
	source        sourceOffset
	targetTopicID route.TopicID
	producerID    int64
	producerEpoch int16
}

// refined is the state of a refinement.
type refined struct {
	offset route.Offset
	found  bool
	due    time.Time // when to read the logs, if found is false
	errors int       // the number of reads that have failed
	futile bool      // waiting for the offset is not worthwhile
}

// refineRetry is the time until the logs are read again for an offset that was not found.
const refineRetry = 10 * time.Minute

// refineAttempts limits the early retries after errors. The pause before them doubles, from 2 seconds.
const refineAttempts = 5

// refiner finds exact offsets by reading the logs, without delaying the rounds. It reads for one offset at a time, and
// for at most half of the time. It holds only the offsets that the latest round asked for.
type refiner struct {
	mirror  Mirror
	timeout time.Duration
	wake    chan struct{}

	mu       sync.Mutex
	wanted   map[refinement]refined
	sourceUp bool
}

func newRefiner(mirror Mirror, timeout time.Duration) *refiner {
	return &refiner{mirror: mirror, timeout: timeout, wake: make(chan struct{}, 1), wanted: map[refinement]refined{}}
}

// result returns the state of a refinement. It is the zero value if the refinement has not been requested yet.
func (f *refiner) result(key refinement) refined {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.wanted[key]
}

// request replaces the offsets to refine. The logs are read only while sourceUp is true.
func (f *refiner) request(keys map[refinement]bool, sourceUp bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sourceUp = sourceUp
	maps.DeleteFunc(f.wanted, func(key refinement, _ refined) bool { return !keys[key] })
	now := time.Now()
	for key := range keys {
		if _, known := f.wanted[key]; !known {
			f.wanted[key] = refined{due: now}
		}
	}
	backoff.Wake(f.wake)
}

// next returns the offset that has waited longest. Idle groups therefore come before groups that move in every round.
func (f *refiner) next() (oldest refinement, found bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	due := time.Now()
	for key, state := range f.wanted {
		if !state.found && !state.due.After(due) {
			oldest = key
			due = state.due
			found = true
		}
	}
	return oldest, found && f.sourceUp
}

// run refines offsets until ctx ends.
func (f *refiner) run(ctx context.Context) {
	for ctx.Err() == nil {
		key, found := f.next()
		if !found {
			select {
			case <-f.wake:
			case <-ctx.Done():
			}
			continue
		}
		start := time.Now()
		f.refine(ctx, key)
		backoff.Sleep(ctx, time.Since(start))
	}
}

func (f *refiner) refine(ctx context.Context, key refinement) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	offset, err := f.mirror.Refine(ctx, key.source.partition, key.source.offset)
	f.mu.Lock()
	defer f.mu.Unlock()
	state, wanted := f.wanted[key]
	if !wanted {
		return
	}

	state.offset = offset
	state.found = err == nil && offset >= 0
	if err != nil && ctx.Err() == nil && state.errors < refineAttempts {
		state.errors++
		state.due = time.Now().Add(time.Second << state.errors)
	} else {
		state.futile = !state.found
		state.due = time.Now().Add(refineRetry)
	}
	f.wanted[key] = state
}
