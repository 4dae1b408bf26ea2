package cutover

import (
	"context"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
)

// standbyRetirement stops the reverse direction for the topics that the forward direction has retired.
//
// The state of the reverse direction is on the cluster that is given up, and that cluster may be switched off. The
// forward direction therefore stores a route.Retirement on its own target, which every process applies by itself. If the
// old cluster returns, the leader updates the state on it.
//
// That state may show that a topic had moved back to the old cluster. The promotion of the reverse direction then applies,
// and the retirement of the topic is revoked. This is the same for a retirement of some topics and of the whole route.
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
	ended := both.own.Patterns == topicstate.PatternsPromoted && len(both.own.Promoted) > 0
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
	if err := reverse.retire(ctx, s.withoutMovedBack(targets, reverse.snapshot().State), whole); err != nil || !whole {
		return err
	}
	return reverse.gatewaySide().Registry.HandOver(ctx, s.env.registry, func(*gateways.View) bool { return true })
}

// withoutMovedBack returns the target topics to which the retirement applies. back is the state of the reverse direction.
// The gaps of the other topics must not be accepted, because the operator has not seen them.
func (s standbyRetirement) withoutMovedBack(targets []string, back *topicstate.State) []string {
	moved := map[string]bool{}
	for _, record := range s.env.promotions.State().Promoted {
		moved[record.Target] = back.Supersedes(record)
	}
	return slices.DeleteFunc(slices.Clone(targets), func(target string) bool { return moved[target] })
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
func (s standbyRetirement) resumed(back *topicstate.State) map[string]*topicstate.Promotion {
	both := s.env.directions()
	pending := s.env.Topology.Reverse().Pending
	records := map[string]*topicstate.Promotion{}
	for name, record := range both.own.Promoted {
		addedAgain := both.mirrorsBack(record.Target) && !slices.Contains(pending, record.Target)
		if record.StandbyRetired() && (addedAgain || back.Supersedes(record)) {
			records[name] = record.Clone()
			records[name].Retired = time.Time{}
		}
	}
	return records
}

// revoke ends the retirement of the resumed topics.
func (s standbyRetirement) revoke(ctx context.Context, back *topicstate.State) error {
	change := topicstate.Change{Promoted: s.resumed(back)}
	own := s.env.promotions.State()
	endedDiscovery := own.Patterns == topicstate.PatternsPromoted && len(own.Unsettled()) == 0
	reverseInUse := len(change.Promoted)+len(back.Unsettled()) > 0
	if endedDiscovery && reverseInUse && back.Patterns != topicstate.PatternsOpposite {
		change.Patterns = topicstate.PatternsOpposite // as before the retirement of the whole route
	}
	return s.env.promotions.Put(ctx, change)
}

// outdated reports whether tidy has work that it can do now. tidy delays the start of cutovers, so it must not wait for a
// cluster that is switched off.
func (s standbyRetirement) outdated(ctx context.Context) bool {
	stored := s.env.Topology.Reverse()
	both := s.env.directions()
	if both.own.mirroredKnown && stored.Whole != s.whole() {
		return true
	}
	needsSource := stored.Whole && stored.Stored
	if reverse, _ := s.env.opposite(); reverse != nil && !needsSource {
		reclaimed := s.env.registry.View().ReclaimedFrom(reverse.gatewaySide().Registry.View())
		needsSource = reclaimed || len(stored.Pending)+len(s.resumed(reverse.snapshot().State)) > 0
	}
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
		return s.removeOrRestart(ctx)
	}

	reverse, _ := s.env.opposite()
	if reverse == nil {
		return route.ErrNotLeader
	}
	if err := s.env.registry.UndoReclaim(ctx, reverse.gatewaySide().Registry); err != nil {
		return err
	}
	if err := s.revoke(ctx, reverse.snapshot().State); err != nil {
		return err
	}
	return s.stopPending(ctx)
}

// removeOrRestart removes the stopped reverse direction, unless its state revokes the retirement of the whole route. It
// reads that state without starting the direction, which would copy new topics to a cluster that was given up.
func (s standbyRetirement) removeOrRestart(ctx context.Context) error {
	back, err := s.env.Topology.ReadReverse(ctx)
	if err != nil {
		return err
	}
	if err := s.revoke(ctx, back); err != nil {
		return err
	}
	if s.whole() {
		return s.env.Topology.RemoveReverse(ctx)
	}
	return s.store(ctx, route.Retirement{Pending: s.withoutMovedBack(s.env.Topology.Reverse().Pending, back)})
}
