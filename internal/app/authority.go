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
	id := f.RouteName().ID()
	if id.Direction == route.Forward {
		return found, nil
	}

	forward, running := d.Route(id.Opposite())
	if !running && !f.NeedsPromotion() {
		return found, nil
	}
	if !running {
		return nil, fmt.Errorf("cannot read the promoted topics of route %s, because its forward direction is not running; "+
			"correct that route, or add its clusters in the opposite order to runtime_routes.allow", id.Name)
	}
	states, err := topicstate.Read(ctx, forward.backend.Store, slices.Collect(maps.Values(targets)))
	if err != nil {
		return nil, fmt.Errorf("route %s: %w", id.Name, err)
	}

	for topic, target := range targets {
		switch state := states[target]; {
		case found[topic] != nil:
		case state.Phase == topicstate.Retired:
			found[topic] = fmt.Errorf("topic %s is %w: it was retired", topic, route.ErrNotAllowed)
		case state.Active != topicstate.Target && f.NeedsPromotion():
			found[topic] = fmt.Errorf("topic %s is %w: runtime_routes.allow does not cover it, and route %s has not promoted it",
				topic, route.ErrNotAllowed, id.Name)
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
