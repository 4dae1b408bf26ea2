package cutover

import (
	"context"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/history"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/route"
)

// standbyRetirement stops the reverse direction for the topics that the forward direction has retired.
//
// The state of the reverse direction is on the cluster that is given up, and that cluster may be switched off. The
// forward direction therefore stores a route.Retirement on its own target, which every process applies by itself. If the
// old cluster returns, the leader updates the state on it.
type standbyRetirement struct{ env *environment }

// begin stops the mirroring of some target topics, whose retirement is stored. It is idempotent.
func (s standbyRetirement) begin(ctx context.Context, targets []string) error {
	next := s.env.Topology.Reverse().Retirement
	next.Whole = s.whole()
	// If the reverse direction cannot stop the topics, the workers must refuse them.
	if len(targets) > 0 && s.stop(ctx, targets) != nil {
		next.Pending = slices.Compact(slices.Sorted(slices.Values(slices.Concat(next.Pending, targets))))
	}
	return s.store(ctx, next)
}

// whole reports whether the route has no more use for its source.
func (s standbyRetirement) whole() bool {
	both := s.env.directions()
	ended := both.own.Patterns == history.PatternsPromoted && len(both.own.Promoted) > 0
	return ended && both.retiredWith(func(string) bool { return false })
}

// store first takes the gateways back, because they would get no directive from a direction that has stopped.
func (s standbyRetirement) store(ctx context.Context, next route.Retirement) error {
	if next.Whole {
		if err := s.env.registry.Reclaim(ctx); err != nil {
			return err
		}
	}
	return s.env.Topology.SetRetirement(ctx, next)
}

// stop removes target topics from the reverse direction.
func (s standbyRetirement) stop(ctx context.Context, targets []string) error {
	reverse, _ := s.env.opposite()
	if reverse == nil {
		return route.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, s.env.cfg.ReadTimeout)
	defer cancel()

	whole := s.whole()
	if err := reverse.retire(ctx, targets, whole); err != nil || !whole {
		return err
	}
	return reverse.gatewaySide().Registry.HandOver(ctx, s.env.registry, func(*gateways.View) bool { return true })
}

// stopPending removes the topics from the reverse direction that were retired while it had no leader.
func (s standbyRetirement) stopPending(ctx context.Context) error {
	next := s.env.Topology.Reverse().Retirement
	if len(next.Pending) == 0 || s.env.Route.Direction == route.Reverse {
		return nil
	}
	if err := s.stop(ctx, next.Pending); err != nil {
		return err
	}
	next.Pending = nil
	return s.store(ctx, next)
}

// resumed returns the promotions of the retired topics that an operator has added to the reverse direction again, or that
// had moved back before, without their retirement.
func (s standbyRetirement) resumed() map[string]*history.Promotion {
	both := s.env.directions()
	records := map[string]*history.Promotion{}
	for name, record := range both.own.Promoted {
		if record.StandbyRetired() && (both.mirrorsBack(record.Target) || both.promotedBack(record.Target, record.At)) {
			records[name] = record.Clone()
			records[name].Retired = time.Time{}
		}
	}
	return records
}

// outdated reports whether tidy has work that it can do now. tidy delays the start of cutovers, so it must not wait for a
// cluster that is switched off.
func (s standbyRetirement) outdated(ctx context.Context) bool {
	stored := s.env.Topology.Reverse()
	both := s.env.directions()
	if both.own.mirroredKnown && stored.Whole != s.whole() {
		return true
	}
	needsSource := stored.Whole && stored.Stored || both.opposite != nil && len(stored.Pending)+len(s.resumed()) > 0
	if !needsSource {
		return false
	}
	_, err := s.env.Source.Client.Brokers(ctx)
	return err == nil
}

// tidy makes the catalogs and the reverse direction agree with the promotions. No plan may be running.
func (s standbyRetirement) tidy(ctx context.Context) error {
	switch stored := s.env.Topology.Reverse(); {
	case stored.Whole != s.whole():
		return s.begin(ctx, nil)
	case stored.Whole:
		return s.env.Topology.RemoveReverse(ctx)
	case len(stored.Pending) > 0:
		return s.stopPending(ctx)
	}
	return s.env.promotions.Put(ctx, history.Change{Promoted: s.resumed()})
}
