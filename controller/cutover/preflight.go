package cutover

import (
	"context"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file has the checks of a request that no step repeats: procedure.Preflight and procedure.CheckRoutes.

// checkMissingTopics warns of the configured topics that are not mirrored.
func checkMissingTopics(_ context.Context, _ *environment, try *attempt) error {
	if missing, found := status.Find(try.observed.Status.Route.Conditions, status.TopicMissing); found {
		try.notes.AddCondition(finding.Warns.On(missing.Code), &missing)
	}
	return nil
}

// checkUncovered returns the check for the applications and the groups that the cutover does not cover completely.
func checkUncovered(effect finding.Effect) stepFunc {
	return func(_ context.Context, env *environment, try *attempt) error {
		try.note(check.Uncovered(check.Applications(try.observed, env.Ignored()), effect))
		if env.Inventory != nil {
			try.background.Wait() // for a refresh of the inventory
			try.note(check.Uncovered(env.Inventory.Uncovered(try.Names()), effect))
		}
		return nil
	}
}

// checkOtherGateways lists the clients that use the plan's topics through the gateways of another route, and that
// therefore stay on the old cluster. A forced move only warns, and does not wait for new surveys, because the other
// route must fail over too.
func checkOtherGateways(ctx context.Context, env *environment, try *attempt) error {
	move := try.procedure.Move
	observed := try.undelayed()
	old := observed.Route.SourceCluster
	if move.Back {
		old = observed.Route.TargetCluster
	}

	unknown := finding.Warns.On(status.GatewayClientsUnknown)
	for _, service := range env.Topology.Others().Gateways {
		other := service.Current()
		rule := finding.Warns.On(status.TopicUsedByOtherGateway).AboutRoute(service.Route.ID())
		if other == nil && !move.Forced {
			try.notes.Add(unknown, "the state of route "+rule.Name+" has not been read")
		}
		if other == nil || !other.Registry.View().ForwardsTo(old) {
			continue
		}

		view := other.Registry.View()
		if !move.Forced {
			other.Registry.RequestSurvey()
			view = other.Registry.AwaitSurvey(ctx)
			rule.Effect = finding.Refuses
			rule.Acceptable = true
			for _, id := range view.MayLackClients() {
				try.notes.Add(unknown, "gateway "+id+" of route "+rule.Name)
			}
		}
		try.note(gateways.Users(rule, view, observed, move))
	}
	return nil
}

// checkWayBack warns if a later failback would be refused.
func checkWayBack(_ context.Context, env *environment, try *attempt) {
	if err := env.Topology.Allows(try.topics()); err != nil {
		try.notes.Add(finding.Warns.On(status.FailbackImpossible), err.Error())
	}
}

// checkOtherFailovers is like checkWayBack, but also lists the other routes that have lost the same source.
func checkOtherFailovers(ctx context.Context, env *environment, try *attempt) {
	checkWayBack(ctx, env, try)
	if try.data.WithSource {
		return
	}
	for _, other := range env.Topology.Others().SameSource {
		rule := finding.Warns.On(status.OtherRouteNotMoved).AboutRoute(other.ID())
		rule.To = other.Target
		try.notes.Add(rule, "")
	}
}

// checkOpposite checks that the opposite direction may mirror the topics, and that it can fill holes with markers if
// the route preserves offsets. Other checks report an unreachable source.
func checkOpposite(ctx context.Context, env *environment, try *attempt) {
	if err := env.Topology.Check(ctx, try.topics()); err != nil {
		try.found.Add(finding.Fails.On(status.FailbackImpossible), err.Error())
	}
	if !env.Target.Filled {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, env.cfg.ReadTimeout)
	defer cancel()
	if err := env.Source.Client.CheckMarkers(ctx); wire.MarkersRefused(err) {
		try.notes.Add(finding.Warns.On(status.MarkersRejected), err.Error())
	}
}
