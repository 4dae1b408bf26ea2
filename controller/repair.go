package controller

import (
	"context"
	"errors"
	"slices"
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
type repairs map[route.Partition]*reset

type reset struct {
	worker string
	times  int
	next   time.Time
}

// repairAll resets the partitions that live workers report as ERROR, with exponential backoff, until ctx ends.
// Partitions normally leave the ERROR state without help, so the reset is a fallback. repairAll has its own goroutine
// because each reset reads the worker's whole Helix message queue, and a failover must not wait for that.
func (t *Term) repairAll(ctx context.Context) {
	for tries := (repairs{}); ctx.Err() == nil; {
		changed := t.cluster.Changed()
		backoff.SleepOrWake(ctx, t.repair(ctx, t.cluster.State(), tries), changed)
	}
}

// repair resets the partitions in the ERROR state whose backoff has passed, and returns the time until the next check.
func (t *Term) repair(ctx context.Context, s *coordination.State, tries repairs) time.Duration {
	failed := map[route.Partition]string{}
	for topic := range s.Topics {
		for p, workers := range s.Views[topic] {
			for worker, state := range workers {
				if state == coordination.Failed && s.Workers[worker].Live {
					failed[route.Partition{Topic: topic, Partition: p}] = worker
				}
			}
		}
	}
	due, wait := tries.due(failed, time.Now())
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
func (r repairs) due(failed map[route.Partition]string, now time.Time) ([]route.Partition, time.Duration) {
	for p, try := range r {
		// A partition leaves the ERROR state briefly after each reset. Keep its backoff until it has stayed healthy for
		// a while.
		if _, ok := failed[p]; !ok && now.Sub(try.next) > maxResetBackoff {
			delete(r, p)
		}
	}
	wait := time.Hour
	var out []route.Partition
	for p, worker := range failed {
		try := r[p]
		if try == nil || try.worker != worker {
			try = &reset{worker: worker, next: now.Add(minResetBackoff)}
			r[p] = try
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
