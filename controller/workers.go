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

// Drain takes everything from a worker and gives it nothing more (on), or lets it take its share again. It begins at once. *NotFoundError.
func (t *Term) Drain(ctx context.Context, worker string, on bool) error {
	if _, known := t.State().Workers[worker]; !known { // a name that none can have, too
		return &control.NotFoundError{What: "worker", Name: worker}
	}
	if err := t.cluster.Drain(ctx, worker, on); err != nil {
		return err
	}
	t.wake()
	return nil
}

// Balancing says whether partitions may move.
func (t *Term) Balancing() bool { return t.cluster.State().MovesAllowed() }

// SetBalancing turns the moving of partitions on or off; what nobody mirrored meanwhile is placed when it is on again.
func (t *Term) SetBalancing(ctx context.Context, on bool) error {
	if err := t.cluster.SetBalancing(ctx, on); err != nil {
		return err
	}
	if on {
		t.schedule.request(t.began) // the past: look at once
		t.wake()
	}
	return nil
}

// SilentFor returns, in whole seconds, for how long a silent worker has not responded. It returns 0 for the first ten
// seconds, because one late response is not worth reporting.
func SilentFor(lastResponse time.Time) time.Duration {
	if d := time.Since(lastResponse); d >= 10*time.Second {
		return d.Truncate(time.Second)
	}
	return 0
}

// Load is a worker with what it owns.
type Load struct {
	coordination.Worker

	Partitions []route.Partition // taken off ones too, in order
	Standby    bool              // it is held back
	Silent     time.Duration     // for how long a live worker has not responded; see SilentFor
	Rate       Rate              // the sum of the measured partitions; zero while the worker is silent
}

// Loads gives every worker that ever joined, in order, with what the ideal states give it.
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

// Began is when the term began.
func (t *Term) Began() time.Time { return t.began }
