package cutover

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/standby"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file has the checks of a request as a whole: procedure.Preflight and procedure.CheckRoutes.

// limitChecker reports the limits of the readiness that concern a plan.
type limitChecker struct {
	readTimeout time.Duration
	inventory   Inventory
	ignored     func() []status.Ignore
	observer    *observe.Observer
	comparer    *standby.Comparer
}

// limits returns the limits of the readiness that concern the observed topics. It reads the status again,
// because group sync and the inventory may have run since the observation.
func (c *limitChecker) limits(try *attempt, observed *observe.Observation) finding.Set {
	observed = c.observer.WithLastStatus(observed)
	return check.Limits(observed, observed.Status.Limits, try.data.WholeRoute)
}

// delayedDifferences lists the differences in the delayed topics, which the checks of the steps omit. The operator
// confirms the plan for these topics too, and a failover moves them without another prompt when the delay ends. The
// plan does not keep the warnings, because the steps then check the topics.
func (c *limitChecker) delayedDifferences(try *attempt) finding.Set {
	if len(try.delayed()) == 0 {
		return nil
	}
	moving := map[string]bool{}
	for name := range try.undelayed().Topics {
		moving[name] = true
	}
	delayed := try.observed.Without(moving)
	return append(check.Equivalent(delayed), c.comparer.Earlier(delayed)...).In(status.CaseTopicDelayed)
}

// checkPromoteLimits makes a promote stop for whatever makes its topics not ready.
func (c *limitChecker) checkPromoteLimits(_ context.Context, try *attempt) error {
	try.background.Wait() // for a refresh of the inventory
	try.add(c.delayedDifferences(try))
	try.add(c.limits(try, try.observed))
	try.note(c.applicationLimits(try))
	return nil
}

// recheckLimits repeats checkPromoteLimits as the last check of a step, so that the plan waits for a transient condition.
func (c *limitChecker) recheckLimits(_ context.Context, try *attempt) error {
	if try.started() {
		try.add(c.limits(try, try.undelayed()))
	}
	return nil
}

// checkFailoverLimits lists the limits of the readiness. A failover cannot change what the source has, and must not
// wait.
func (c *limitChecker) checkFailoverLimits(_ context.Context, try *attempt) error {
	// The command does not trust the status about an outage, and finds out by storing its plan.
	try.add(check.Outages(c.observer.WithLastStatus(try.observed)))
	try.add(c.delayedDifferences(try))
	try.note(c.limits(try, try.observed))
	try.note(c.applicationLimits(try))
	return nil
}

// applicationLimits returns the limits that depend on the selection of the topics. Only an operator can end them.
func (c *limitChecker) applicationLimits(try *attempt) finding.Set {
	return check.Limits(try.observed, check.Applications(try.observed, c.ignored()), try.data.WholeRoute)
}

// refreshInventory reads the inventory while the dry run continues. The status reports a result that is too old.
func (c *limitChecker) refreshInventory(ctx context.Context, try *attempt) {
	if c.inventory == nil {
		return
	}
	try.background.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, c.readTimeout)
		defer cancel()
		_ = c.inventory.Refresh(ctx)
	})
}

// routeChecker checks a plan against the configuration and the other routes.
type routeChecker struct {
	readTimeout time.Duration
	source      *boundary.Cluster
	target      *boundary.Cluster
	configs     ConfigSyncer
	topology    Topology

	stateOnTarget string // see Config
	ignored       func() []status.Ignore
}

// checkOtherGateways lists the clients that use the plan's topics through the gateways of another route, and that
// therefore stay on the old cluster. A forced move does not wait for new surveys, because the other
// route must fail over too.
func (c *routeChecker) checkOtherGateways(ctx context.Context, try *attempt) error {
	move := try.procedure.Move
	observed := try.undelayed()
	old := observed.Route.SourceCluster
	if move.Back {
		old = observed.Route.TargetCluster
	}

	unknown := finding.Of(status.GatewayClientsUnknown).In(status.CaseOtherRoute)
	for _, service := range c.topology.Others().Gateways {
		other := service.Current()
		reason := finding.Of(status.TopicUsedByOtherGateway).AboutRoute(service.Route.ID())
		if other == nil && !move.Forced {
			try.notes.Add(unknown, "the state of route "+reason.Name+" has not been read")
		}
		if other == nil || !other.Registry.View().ForwardsTo(old) {
			continue
		}

		view := other.Registry.View()
		if !move.Forced {
			other.Registry.RequestSurvey()
			view = try.data.timeoutPolicy().AwaitSurvey(ctx, other.Registry)
			for _, id := range view.MayLackClients() {
				try.notes.Add(unknown, "gateway "+id+" of route "+reason.Name)
			}
		}
		try.note(gateways.Users(reason, view, observed, move))
	}
	return nil
}

// checkWayBack warns if a later failback would be refused.
func (c *routeChecker) checkWayBack(_ context.Context, try *attempt) {
	if err := c.topology.Allows(try.topics()); err != nil {
		try.notes.Add(finding.Of(status.FailbackImpossible).In(status.CasePreview), err.Error())
	}
}

// checkOtherFailovers is like checkWayBack, but also lists the other routes that have lost the same source.
func (c *routeChecker) checkOtherFailovers(ctx context.Context, try *attempt) {
	c.checkWayBack(ctx, try)
	if try.observed != nil && try.observed.SourceResponds() {
		return
	}
	for _, other := range c.topology.Others().SameSource {
		reason := finding.Of(status.OtherRouteNotMoved).AboutRoute(other.ID())
		reason.To = other.Target
		try.notes.Add(reason, "")
	}
}

// checkOpposite checks that the opposite direction may mirror the topics, that its workers would start them, and that it
// can fill holes with markers if the route preserves offsets.
func (c *routeChecker) checkOpposite(ctx context.Context, try *attempt) {
	if c.stateOnTarget != "" && !status.Ignored(c.ignored(), status.StateOnSource.OfRoute("")) {
		try.notes.Add(finding.Of(status.StateOnTarget), c.stateOnTarget)
	}
	if check.Unreachable(try.found) { // the plan is refused, and the following requests would fail for the same cause
		return
	}
	if err := c.topology.Check(ctx, try.topics()); err != nil {
		try.found.Add(finding.Of(status.FailbackImpossible), err.Error())
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.readTimeout)
	defer cancel()

	// The error is ignored, because a worker also starts a topic if it cannot read the lineage records.
	obstacles, _ := c.topology.Obstacles(ctx, try.topics())
	for _, topic := range slices.Sorted(maps.Keys(obstacles)) {
		try.found.AddTopic(finding.Of(status.FailbackImpossible), topic, obstacles[topic].Error())
	}

	if !c.target.Filled {
		return
	}
	if err := c.source.Client.CheckMarkers(ctx); wire.MarkersRefused(err) {
		try.notes.Add(finding.Of(status.MarkersRejected), err.Error())
	}
}

// checkOwnDirection checks that the workers would start the topics of an undo.
func (c *routeChecker) checkOwnDirection(ctx context.Context, try *attempt) {
	ctx, cancel := context.WithTimeout(ctx, c.readTimeout)
	defer cancel()
	obstacles, _ := c.topology.OwnObstacles(ctx, try.topics()) // see checkOpposite
	for _, topic := range slices.Sorted(maps.Keys(obstacles)) {
		code, _ := status.HaltCode(obstacles[topic])
		try.found.AddTopic(finding.Of(code), topic, obstacles[topic].Error())
	}
}
