package cutover

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// uses returns what the processes must do with the two directions of a route. The own direction must be the forward one.
// It returns now, the published value, while a direction has not read its topics.
func (d directions) uses(now route.Uses) route.Uses {
	if !d.own.mirroredKnown {
		return now
	}
	if d.oppositeUnknown() || !d.oppositeExists {
		// A retirement must not need the cluster that it gives up, and the reverse direction has its state there.
		if d.own.hasRetiredStandby() && !d.needsReverse() {
			return route.Uses{Reverse: route.Stopped}
		}
		if d.oppositeExists && d.hasWork() {
			now.Forward = route.Listed
		}
		return now
	}

	forward := d.hasWork()
	reverse := d.swapped().hasWork()
	switch {
	case forward && reverse:
		return route.Uses{}
	case reverse:
		return route.Uses{Forward: route.Unlisted}
	case !d.needsReverse():
		return route.Uses{Reverse: route.Stopped}
	case forward:
		return route.Uses{Reverse: route.Unlisted}
	}
	return now // no direction has work, so the one that had the last topics stays listed and reports them
}

// hasWork reports whether the status of the route needs the own direction.
func (d directions) hasWork() bool {
	if !d.own.mirrorsNothing() || len(d.own.copyOnly) > 0 || len(d.own.Unsettled()) > 0 {
		return true
	}
	if slices.ContainsFunc(slices.Collect(maps.Keys(d.own.gaps)), d.own.hasGapToAccept) {
		return true
	}
	for name, record := range d.own.Promoted {
		if d.handingOver(name) || d.unfinished(name) || record.Rebuilding() && d.own.plans.Busy(name) {
			return true
		}
	}
	if d.opposite == nil {
		return false
	}
	back := d.swapped()
	return slices.ContainsFunc(slices.Collect(maps.Keys(d.opposite.Promoted)), back.handingOver)
}

// needsReverse reports whether the reverse direction must run, even if it mirrors no topic. The own direction must be the
// forward one. Its copy of a record says "mirrored" until the reverse direction has returned the topic, so the result is
// also valid without that direction.
func (d directions) needsReverse() bool {
	if slices.ContainsFunc(d.own.plans.Running(), reverses) || d.own.Has(topicstate.Target, topicstate.Mirrored) {
		return true
	}
	if d.opposite == nil {
		return false
	}
	back := d.swapped()
	for name, record := range d.opposite.Records { // the forward direction may have lost its copy
		state := back.stateOf(name)
		mayReturn := state.Is(topicstate.Source, topicstate.Deleted) && record.Deletion != nil && record.Deletion.Last
		if state.Is(topicstate.Source, topicstate.Mirrored) || state.Is(topicstate.Target, topicstate.Retired) || mayReturn {
			return true
		}
	}
	return len(d.opposite.plans.Running()) > 0 || back.expectsNewTopics()
}

// reverses reports whether a plan hands its topics to the opposite direction.
func reverses(stored *storedPlan) bool { return stored.Data.procedure().Reverses }

// listing publishes directions.uses in the catalogs. Every process needs the result for its API, also without a leader and
// while a cluster is lost. Only the listing of the forward direction is used. It is safe for concurrent use.
type listing struct {
	cfg        Config
	source     *boundary.Cluster
	topology   Topology
	own        *gateways.Direction
	opposite   func() (other direction, exists bool)
	directions func() directions

	// lock keeps an older result from replacing a newer one.
	lock backoff.Mutex
}

// publish lists the directions that have work to do. It never stops the reverse direction.
func (l *listing) publish(ctx context.Context) error {
	if err := l.lock.Lock(ctx); err != nil {
		return err
	}
	defer l.lock.Unlock()

	now := l.topology.Reverse().Uses
	next := l.directions().uses(now)
	if _, exists := l.opposite(); !exists || l.cfg.ReadOnly {
		return nil
	}
	if next.Reverse == route.Stopped {
		next.Reverse = route.Unlisted
	}
	return l.topology.SetUses(ctx, next)
}

// prepare starts the reverse direction; see Topology.Prepare.
func (l *listing) prepare(ctx context.Context, topics map[string]observe.Topic) error {
	if err := l.lock.Lock(ctx); err != nil {
		return err
	}
	defer l.lock.Unlock()
	return l.topology.Prepare(ctx, topics)
}

// settle is like publish, but also stops a reverse direction that is no longer needed, so that a round trip leaves the
// deployment as it was. finishing is the ID of the plan that calls it, or empty.
func (l *listing) settle(ctx context.Context, finishing string) error {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.ReadTimeout)
	defer cancel()
	stored := l.topology.Reverse()
	if l.cfg.ReadOnly || l.directions().uses(stored.Uses).Reverse != route.Stopped {
		return l.publish(ctx)
	}
	if stored.Uses.Reverse == route.Stopped && !stored.Stored {
		return nil
	}

	// The reverse direction has its state on the source, which may be switched off.
	reverse, _ := l.opposite()
	probe, cancelProbe := context.WithTimeout(ctx, l.cfg.ReadTimeout/5)
	defer cancelProbe()
	_, sourceErr := l.source.Client.Brokers(probe)
	if sourceErr != nil {
		reverse = nil
	}

	if err := l.lock.Lock(ctx); err != nil {
		return err
	}
	defer l.lock.Unlock()
	if err := l.stopReverse(ctx, reverse, finishing); err != nil || sourceErr != nil {
		return err
	}
	return l.topology.RemoveReverse(ctx)
}

var errCutoverRunning = errors.New("the reverse direction cannot stop while a cutover is running")

// stopReverse takes the gateways from the reverse direction, and stops it. reverse is nil if it cannot be reached.
func (l *listing) stopReverse(ctx context.Context, reverse direction, finishing string) error {
	// Neither direction owns the gateways between the two writes of a hand-over, so no plan may start. A request that is
	// starting one may be waiting for l.lock.
	limited, cancel := context.WithTimeout(ctx, l.cfg.ReadTimeout/5)
	defer cancel()
	if err := l.own.Starting.Lock(limited); err != nil {
		return err
	}
	defer l.own.Starting.Unlock()

	both := l.directions()
	isOther := func(running *storedPlan) bool { return running.ID != finishing }
	if slices.ContainsFunc(both.own.plans.Running(), isOther) || both.uses(l.topology.Reverse().Uses).Reverse != route.Stopped {
		return errCutoverRunning
	}

	if reverse != nil && !l.own.Registry.View().Owned() {
		err := reverse.gatewaySide().Registry.HandOver(ctx, l.own.Registry, func(*gateways.View) bool { return true })
		if err != nil {
			return err
		}
	}
	if err := l.own.Registry.Reclaim(ctx); err != nil {
		return err
	}
	return l.topology.SetUses(ctx, route.Uses{Reverse: route.Stopped})
}
