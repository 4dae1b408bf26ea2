package topology

import (
	"context"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/lineage"
)

// Obstacles implements cutover.Opposite.
func (o *Opposite) Obstacles(ctx context.Context, topics map[string]observe.Topic) (map[string]error, error) {
	spec, _, err := o.spec()
	if err != nil {
		return nil, err
	}
	back := make(map[string]string, len(topics))
	for name, topic := range topics {
		back[topic.Target] = name
	}

	found, err := o.routes.Catalog.Obstacles(ctx, spec, back, lineage.Returned)
	obstacles := map[string]error{}
	for target, reason := range found {
		obstacles[back[target]] = reason
	}
	return obstacles, err
}

// OwnObstacles implements cutover.Opposite.
func (o *Opposite) OwnObstacles(ctx context.Context, topics map[string]observe.Topic) (map[string]error, error) {
	own, _ := o.routes.entry(o.routes.Own.Name.ID())
	targets := make(map[string]string, len(topics))
	for name, topic := range topics {
		targets[name] = topic.Target
	}
	return o.routes.Catalog.Obstacles(ctx, own.Spec, targets, lineage.Resumed)
}
