package controller

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Drain immediately starts moving the partitions of all routes in the pool off a worker, and assigns it no new
// partitions. If on is false, the worker takes partitions again. Drain returns *route.NotFoundError for an unknown
// worker. After any other error, some routes may have stored the change, and the call can be repeated.
func (t *Term) Drain(ctx context.Context, worker string, on bool) error {
	known := false
	var errs []error
	for _, term := range append(t.deps.Pool.others(t), t) {
		if _, ok := term.State().Workers[worker]; !ok { // this also rejects invalid names
			continue
		}
		known = true
		errs = append(errs, term.cluster.Drain(ctx, worker, on))
		term.wake()
	}
	if !known {
		return &route.NotFoundError{What: "worker", Name: worker}
	}
	return errors.Join(errs...)
}

// Balancing reports whether partitions may move.
func (t *Term) Balancing() bool { return t.cluster.State().MovesAllowed() }

// SetBalancing enables or disables partition moves. Enabling them also assigns the partitions that lost their owner in
// the meantime.
func (t *Term) SetBalancing(ctx context.Context, on bool) error {
	if err := t.cluster.SetBalancing(ctx, on); err != nil {
		return err
	}
	if on {
		t.schedule.request(t.start) // a time in the past, so the rebalance is due immediately
		t.wake()
	}
	return nil
}

// minSilence is how long a worker may be unresponsive before it is reported. One late response is not worth reporting.
const minSilence = 10 * time.Second

// Load is a worker with its partitions and their throughput.
type Load struct {
	coordination.Worker

	Partitions []route.Partition // sorted; includes blacklisted partitions
	Spare      bool              // the worker is kept without partitions until another worker is lost
	Silent     time.Duration     // for how long a live worker has not responded; 0 below minSilence
	Rate       Rate              // total rate of the worker's measured partitions; zero while the worker does not respond
}

// Loads returns every worker that has ever joined, sorted by ID, with the partitions that the ideal states assign to
// it.
func (t *Term) Loads() []Load {
	s := t.cluster.State()
	owned := map[string][]route.Partition{}
	for _, p := range s.Partitions() {
		if owner := s.Topics[p.Topic].Owner(p.Partition); owner != "" {
			owned[owner] = append(owned[owner], p)
		}
	}
	_, options := t.workers(s, true)
	occupied := map[string]bool{}
	draining := t.deps.Pool.draining()
	active := 0
	if options.MaxActive > 0 {
		occupied = t.deps.Pool.owners(t)
	}
	for id := range owned {
		occupied[id] = true
	}
	for id := range occupied {
		if s.Workers[id].Usable() {
			active++
		}
	}
	var out []Load
	silent := t.silent()
	for _, id := range slices.Sorted(maps.Keys(s.Workers)) {
		w := s.Workers[id]
		w.Draining = w.Draining || draining[id]
		l := Load{Worker: w, Partitions: owned[id]}
		if options.MaxActive > 0 && !occupied[id] && w.Usable() {
			l.Spare = active >= options.MaxActive
			if !l.Spare {
				active++
			}
		}
		if at, is := silent[id]; is && w.Live && time.Since(at) >= minSilence {
			l.Silent = time.Since(at).Truncate(time.Second)
		}
		for _, p := range l.Partitions {
			if rate, ok := t.Rate(p); ok && l.Silent == 0 {
				l.Rate = Rate{Bytes: l.Rate.Bytes + rate.Bytes, Messages: l.Rate.Messages + rate.Messages}
			}
		}
		out = append(out, l)
	}
	return out
}

// StartTime returns the time at which this controller became the leader.
func (t *Term) StartTime() time.Time { return t.start }

// LiveWorkers returns the IDs of the live workers, in no particular order.
func (t *Term) LiveWorkers() (ids []string) {
	for id, w := range t.State().Workers {
		if w.Live {
			ids = append(ids, id)
		}
	}
	return ids
}
