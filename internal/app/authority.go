package app

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// forbidden returns an error for each topic that the route of f must not copy. targets maps source topics to target
// topics.
func (d *directory) forbidden(ctx context.Context, f *config.Route, targets map[string]string) (map[string]error, error) {
	filter, _ := f.Filter() // the file was validated
	found := map[string]error{}
	for topic, target := range targets {
		if err := filter.Permit(topic, target); err != nil {
			found[topic] = err
		}
	}
	if id := f.RouteName().ID(); id.Direction == route.Reverse {
		for _, topic := range d.Reverse(id.Name).Pending {
			if _, starting := targets[topic]; starting {
				found[topic] = fmt.Errorf("topic %s is %w: it was retired", topic, route.ErrNotAllowed)
			}
		}
	}
	if !f.NeedsPromotion() {
		return found, nil
	}
	name := f.RouteName().ID().Name
	forward, running := d.Route(route.ID{Name: name})
	if !running {
		return nil, fmt.Errorf("cannot read the promoted topics of route %s, because its forward direction is not running; "+
			"correct that route, or add its clusters in the opposite order to runtime_routes.allow", name)
	}
	promoted, err := topicstate.Promoted(ctx, forward.backend.Store, forward.initial.RouteName(), slices.Collect(maps.Values(targets)))
	if err != nil {
		return nil, fmt.Errorf("route %s: %w", name, err)
	}
	for topic, target := range targets {
		if !promoted.Covers(target) && found[topic] == nil {
			found[topic] = fmt.Errorf("topic %s is %w: runtime_routes.allow does not cover it, and route %s has not promoted it",
				topic, route.ErrNotAllowed, name)
		}
	}
	return found, nil
}

// admit returns the check that a worker runs before it starts topics. The assignment is stored state, so the worker
// does not rely on the leader to have applied the file. A forbidden topic does not reach the route check, which would
// record it.
func (d *directory) admit(r *Route) connector.AdmitFunc {
	return func(ctx context.Context, sourceID, targetID string, targets map[string]string) (map[string]error, error) {
		forbidden, err := d.forbidden(ctx, r.file.Load(), targets)
		if err != nil {
			return nil, err
		}
		targets = maps.Clone(targets)
		for topic, reason := range forbidden {
			forbidden[topic] = status.TopicNotAllowed.Halt(reason)
			delete(targets, topic)
		}
		rejected, err := r.check.Admit(ctx, sourceID, targetID, targets)
		maps.Copy(forbidden, rejected)
		return forbidden, err
	}
}
