package app

import (
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
)

// owners returns the access of a route to the owner records.
func (p *Process) owners(r *Route, scope func(context.Context) (ownership.Scope, error)) *ownership.Table {
	return &ownership.Table{
		Route:       r.initial.RouteName().ID().StorageKey(),
		Store:       r.backend.Shared,
		Checkpoints: r.backend.Store,
		Scope:       scope,
		Source:      topicIDs(r.source),
		Target:      topicIDs(r.target),
		InFile:      func(name string) bool { return p.routes.file().HasRoute(name) },
	}
}

func topicIDs(of *clients.Set) ownership.Cluster {
	return func(ctx context.Context, topics []string) (map[string]route.TopicID, error) {
		if of == nil {
			return nil, errors.New("the cluster is not configured")
		}
		meta, err := of.Control.Metadata(ctx, topics...)
		if err != nil {
			return nil, err
		}
		ids := map[string]route.TopicID{}
		for name, topic := range meta.Topics {
			if len(topic.Partitions) > 0 {
				ids[name] = topic.ID
			}
		}
		return ids, nil
	}
}

// checkOwners rejects a new route that selects a topic of another route. It accepts the route if that cannot be found out
// quickly, because a route can be added during an outage. The workers check each topic again before they start it.
func (p *Process) checkOwners(ctx context.Context, spec *route.Spec) error {
	ctx, cancel := context.WithTimeout(ctx, coordination.ProbeTimeout)
	defer cancel()
	if reason, _ := p.findConflict(ctx, spec); reason != "" {
		return fmt.Errorf("%w: %s", route.ErrInvalid, reason)
	}
	return nil
}

func (p *Process) findConflict(ctx context.Context, spec *route.Spec) (string, error) {
	cfg, err := p.routes.file().ForRoute(spec)
	if err != nil || len(spec.Topics) == 0 || cfg.Compat.ClustersOnly {
		return "", err
	}
	mapping, mappingErr := cfg.Handler()
	source, sourceErr := p.connect(cluster.RoleSource, cfg.Source, p.log)
	target, targetErr := p.connect(cluster.RoleTarget, cfg.Target, p.log)
	defer func() {
		source.Close()
		target.Close()
	}() // Close accepts nil
	if err = errors.Join(mappingErr, sourceErr, targetErr); err != nil || source == nil || target == nil {
		return "", err
	}
	sourceID, sourceErr := source.Control.ClusterID(ctx)
	targetID, targetErr := target.Control.ClusterID(ctx)
	if err = errors.Join(sourceErr, targetErr); err != nil {
		return "", err
	}
	backend, err := p.backend.OpenRoute(ctx, cfg, prometheus.NewRegistry(), p.log)
	if err != nil {
		return "", err
	}
	defer func() { _ = backend.Close() }() // nothing was written
	scope := func(context.Context) (ownership.Scope, error) {
		return ownership.Scope{Source: sourceID, Target: targetID}, nil
	}
	owners := p.owners(&Route{initial: cfg, backend: backend, source: source, target: target}, scope)
	targets, err := owners.Targets(ctx, agreement.RouteCheck(cfg, mapping).TargetTopic)
	if err != nil {
		return "", err
	}
	return owners.Conflict(ctx, targets)
}
