package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Bounds of the backoff between two resets of a partition that a worker reports as ERROR.
const (
	minResetBackoff = time.Second
	maxResetBackoff = time.Minute
)

// repairer resets the partitions that are in the ERROR state.
type repairer struct {
	log     hclog.Logger
	cluster coordination.Cluster
}

// run resets the partitions that live workers report as ERROR, with exponential backoff, until ctx ends.
// Partitions normally leave the ERROR state without help, so the reset is a fallback. It has its own goroutine
// because each reset reads the worker's whole Helix message queue, and a failover must not wait for that.
func (r *repairer) run(ctx context.Context) {
	for tries := (repairs{}); ctx.Err() == nil; {
		changed := r.cluster.Changed()
		backoff.SleepOrWake(ctx, r.repair(ctx, r.cluster.State(), tries), changed)
	}
}

// repair resets the partitions in the ERROR state whose backoff has passed, and returns the time until the next check.
func (r *repairer) repair(ctx context.Context, state *coordination.State, tries repairs) time.Duration {
	failed := map[route.Partition]string{}
	for topic := range state.Topics {
		for p, workers := range state.Views[topic] {
			for worker, partitionState := range workers {
				if partitionState == coordination.Failed && state.Workers[worker].Live {
					failed[route.Partition{Topic: topic, Partition: p}] = worker
				}
			}
		}
	}

	due, wait := tries.due(failed, time.Now())
	type request struct{ worker, topic string }
	requests := map[request][]int32{}
	for _, p := range due {
		at := request{failed[p], p.Topic}
		requests[at] = append(requests[at], p.Partition)
	}
	for at, partitions := range requests {
		if ctx.Err() != nil {
			return wait
		}
		slices.Sort(partitions)
		r.reset(ctx, at.worker, at.topic, partitions)
	}
	return wait
}

// reset resets partitions of one topic in a single request. If the request is rejected because some of them have
// already left the ERROR state, it resets them one at a time.
func (r *repairer) reset(ctx context.Context, worker, topic string, partitions []int32) {
	err := r.cluster.Reset(ctx, worker, topic, partitions...)
	switch {
	case err == nil:
		r.log.Warn("partitions in the ERROR state were reset",
			"topic", topic, "partitions", partitions, "worker", worker)
	case errors.Is(err, coordination.ErrNotFailed) && len(partitions) > 1:
		for _, p := range partitions {
			r.reset(ctx, worker, topic, []int32{p})
		}
	case ctx.Err() == nil:
		r.log.Warn("failed to reset partitions in the ERROR state",
			"topic", topic, "partitions", partitions, "worker", worker, "error", err)
	}
}

// repairs counts the resets of each partition that is in the ERROR state.
type repairs map[route.Partition]*reset

type reset struct {
	worker string
	times  int
	next   time.Time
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
