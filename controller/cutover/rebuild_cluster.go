package cutover

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file lets a rebuild copy all topics to a cluster that has replaced the target, if the state has survived elsewhere.
// A failback does the same for the reverse direction, because the forward direction must accept that cluster too.

// observeAnyTarget is observeCommitted for the cluster at the target's address, whatever its ID. It sets attempt.newTarget.
func (r *copyReplacer) observeAnyTarget(ctx context.Context, try *attempt) (*observe.Observation, error) {
	observed, err := r.reader.observeCommitted(ctx, try)
	if err != nil || r.route.Direction == route.Reverse {
		return observed, err
	}
	if _, try.newTarget = errors.AsType[*wire.ClusterError](observed.Target.Err); try.newTarget {
		observed.Target = logscan.Describe(ctx, r.unboundTarget, observe.TargetsOf(observed.Topics), r.readTimeout)
		observed.Route.TargetCluster = observed.Target.ClusterID
	}
	return observed, nil
}

// checkNewTarget checks that no topic keeps the checkpoints of the old target, and that the rebuild deletes nothing on the
// new one. A wrong DNS record can lead to an unrelated cluster.
func checkNewTarget(try *attempt, mirrored map[string]observe.Topic) {
	observed := try.observed
	impossible := finding.Of(status.RebuildImpossible)
	replaced := "{target} was replaced by a cluster with the ID " + observed.Target.ClusterID
	for _, name := range slices.Sorted(maps.Keys(mirrored)) {
		switch {
		case !observed.Selects(name):
			try.found.AddTopic(impossible, name, replaced+", so the command must name this topic too")
		case !observed.Target.Empty(mirrored[name].Target):
			try.found.AddTopic(impossible, name, replaced+", on which the topic is not empty")
		}
	}
}

// bindNewTarget stops the topics, and binds the direction to the new target. The next attempt repeats the checks there.
func (r *copyReplacer) bindNewTarget(ctx context.Context, try *attempt) error {
	rebuilt := r.rebuilderOfCopies(try)
	if err := rebuilt.owner.stop(ctx, rebuilt.Rebuild); err != nil {
		return err
	}
	if err := r.assignment.Rebind(ctx); err != nil {
		return err
	}
	return plan.ProgressError("connecting to the cluster that has replaced " + try.data.Target)
}
