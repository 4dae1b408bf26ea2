package controller

import (
	"context"

	"github.com/causeway-mirror/causeway/controller/progress"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// publishProgress commits the route's progress to route.progress_group while this controller is the leader, until ctx
// ends. It has its own admin client, so that a slow group coordinator delays nothing else.
func publishProgress(ctx context.Context, p *process.Route, s *settings, r routeProgress) {
	admin := cluster.NewAdmin(s.source.cluster.WithRole(cluster.RoleSource), r.log)
	defer func() { _ = admin.Close() }() // Close never fails
	publisher := progress.NewPublisher(s.progressGroup, admin, p.Events)
	backoff.Every(ctx, s.measureInterval(), func() {
		if state, ok := r.published(ctx, s.route); ok {
			publisher.Publish(ctx, state)
		}
	})
}

// published returns the state for the progress group. It returns false on a standby, and while the route is starting.
// Before the first topic discovery, the offsets of all topics would be deleted as no longer mirrored.
func (r routeProgress) published(ctx context.Context, name route.Route) (progress.State, bool) {
	t, err := r.view.controller.Term()
	if err != nil {
		return progress.State{}, false
	}
	if discovered, _ := t.DiscoveryStatus(); !discovered {
		return progress.State{}, false
	}
	stored, err := r.checkpoints.Route(ctx)
	if err != nil || stored.TargetCluster == "" {
		r.log.Debug("the target's cluster ID is not known yet; the progress is not committed", "error", err)
		return progress.State{}, false
	}
	state := progress.State{Tag: progress.Tag(name, stored.TargetCluster), Offsets: map[route.Partition]route.Offset{}}
	for _, p := range r.of(ctx, t) {
		state.Offsets[p.Partition] = p.Acked
	}
	return state, true
}
