package controller

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Drain immediately starts moving all partitions off a worker and assigns it no new partitions. If on is false, the
// worker takes partitions again. Drain returns *control.NotFoundError for an unknown worker.
func (t *Term) Drain(ctx context.Context, worker string, on bool) error {
	if _, known := t.State().Workers[worker]; !known { // this also rejects invalid names
		return &control.NotFoundError{What: "worker", Name: worker}
	}
	if err := t.cluster.Drain(ctx, worker, on); err != nil {
		return err
	}
	t.wake()
	return nil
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

// SilentFor returns, in whole seconds, how long a worker has been unresponsive. It returns 0 for the first ten seconds,
// because one late response is not worth reporting.
func SilentFor(lastResponse time.Time) time.Duration {
	if d := time.Since(lastResponse); d >= 10*time.Second {
		return d.Truncate(time.Second)
	}
	return 0
}

// Load is a worker with its partitions and their throughput.
type Load struct {
	coordination.Worker

	Partitions []route.Partition // sorted; includes blacklisted partitions
	Standby    bool              // the worker is kept without partitions as a spare
	Silent     time.Duration     // for how long a live worker has not responded; see SilentFor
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
	active := 0
	for id := range owned {
		if s.Workers[id].Usable() {
			active++
		}
	}
	var out []Load
	silent := t.silent()
	for _, id := range slices.Sorted(maps.Keys(s.Workers)) {
		w := s.Workers[id]
		l := Load{Worker: w, Partitions: owned[id]}
		if options.MaxActive > 0 && len(owned[id]) == 0 && w.Usable() {
			if l.Standby = active >= options.MaxActive; !l.Standby {
				active++
			}
		}
		if at, is := silent[id]; is && w.Live {
			l.Silent = SilentFor(at)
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
