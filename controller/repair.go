package controller

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Bounds of the backoff between two resets of a partition that a worker reports as ERROR.
const (
	minResetBackoff = time.Second
	maxResetBackoff = time.Minute
)

// repairs counts the resets of each partition that is in the ERROR state.
type repairs struct {
	mu    sync.Mutex
	tries map[route.Partition]*reset
}

type reset struct {
	worker string
	times  int
	next   time.Time
}

func newRepairs() *repairs { return &repairs{tries: map[route.Partition]*reset{}} }

// repairAll resets the partitions that live workers report as ERROR, with exponential backoff, until ctx ends.
// Partitions normally leave the ERROR state without help, so the reset is a fallback. repairAll has its own goroutine
// because each reset reads the worker's whole Helix message queue, and a failover must not wait for that.
func (t *Term) repairAll(ctx context.Context) {
	for ctx.Err() == nil {
		changed := t.cluster.Changed()
		backoff.SleepOrWake(ctx, t.repair(ctx, t.cluster.State()), changed)
	}
}

// repair resets the partitions in the ERROR state whose backoff has passed, and returns the time until the next check.
func (t *Term) repair(ctx context.Context, s *coordination.State) time.Duration {
	failed := map[route.Partition]string{}
	for topic := range s.Topics {
		for p, worker := range inState(s.Views[topic], topic, coordination.Failed) {
			if s.Workers[worker].Live {
				failed[p] = worker
			}
		}
	}
	due, wait := t.repairs.due(failed, time.Now())
	type share struct{ worker, topic string }
	shares := map[share][]int32{}
	for _, p := range due {
		at := share{failed[p], p.Topic}
		shares[at] = append(shares[at], p.Partition)
	}
	for at, partitions := range shares {
		if ctx.Err() != nil {
			return wait
		}
		slices.Sort(partitions)
		t.reset(ctx, at.worker, at.topic, partitions)
	}
	return wait
}

// reset resets partitions of one topic in a single request. If the request is rejected because some of them have
// already left the ERROR state, it resets them one at a time.
func (t *Term) reset(ctx context.Context, worker, topic string, partitions []int32) {
	err := t.cluster.Reset(ctx, worker, topic, partitions...)
	switch {
	case err == nil:
		t.deps.Log.Warn("partitions in the ERROR state were reset", "topic", topic, "partitions", partitions, "worker", worker)
	case errors.Is(err, coordination.ErrNotFailed) && len(partitions) > 1:
		for _, p := range partitions {
			t.reset(ctx, worker, topic, []int32{p})
		}
	case ctx.Err() == nil:
		t.deps.Log.Warn("failed to reset partitions in the ERROR state", "topic", topic, "partitions", partitions, "worker", worker, "error", err)
	}
}

// due returns the partitions to reset now, and the time until the next reset.
func (r *repairs) due(failed map[route.Partition]string, now time.Time) ([]route.Partition, time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, try := range r.tries {
		// A partition leaves the ERROR state briefly after each reset. Keep its backoff until it has stayed healthy for
		// a while.
		if _, ok := failed[p]; !ok && now.Sub(try.next) > maxResetBackoff {
			delete(r.tries, p)
		}
	}
	wait := time.Hour
	var out []route.Partition
	for p, worker := range failed {
		try := r.tries[p]
		if try == nil || try.worker != worker {
			try = &reset{worker: worker, next: now.Add(minResetBackoff)}
			r.tries[p] = try
		}
		if !now.Before(try.next) {
			out = append(out, p)
			try.times++
			try.next = now.Add(min(maxResetBackoff, minResetBackoff<<min(try.times, 10)))
		}
		wait = min(wait, try.next.Sub(now))
	}
	return out, wait
}

// inState returns the partitions that are in the given state in an external view, each with the worker that reports the
// state.
func inState(view coordination.Assignment, topic, state string) map[route.Partition]string {
	out := map[route.Partition]string{}
	for p, workers := range view {
		for id, is := range workers {
			if is == state {
				out[route.Partition{Topic: topic, Partition: p}] = id
			}
		}
	}
	return out
}
