package app

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// followsTopic lists what a route owns for a topic, and what therefore passes to the topic's next route. A worker copies
// these rows and the checkpoints before it starts the topic. The leader copies the pause and the rate limits when it adds
// the topic (controller/predecessor.go).
//
// The rest needs no copy. Sync records and lineage records are found by their topics, whatever route has written them.
// The next route repeats the search for foreign records, the comparison of the keys, and the read of the source's ACLs.
func followsTopic() []ownership.Follow {
	return []ownership.Follow{
		offsets.FollowGaps,
		topicconfig.FollowRecords,  // whether the mirror has created the target topic, and the withheld configs
		topicconfig.FollowHoldings, // the configs that the mirror has set, and the held changes
		topics.FollowOwnConfigs,    // the configs that a padding has replaced
		metasync.FollowACLs,        // the ACLs that the mirror has created; it needs the result of FollowRecords
	}
}

// deselected implements ownership.Table.Deselected.
func (p *Process) deselected(name string) func(topic string) bool {
	if file := p.routes.file(); file.HasRoute(name) {
		cfg, _ := file.ForRoute(&route.Spec{Name: name}) // the file was validated
		return agreement.Deselected(cfg)
	}
	return func(string) bool { return false }
}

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
		Deselected:  p.deselected,
		Follows:     followsTopic(),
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
	conflicts, _ := p.findConflicts(ctx, spec)
	if len(conflicts) > 0 {
		first := slices.Min(slices.Collect(maps.Keys(conflicts)))
		return fmt.Errorf("%w: %s", route.ErrInvalid, conflicts[first].Error())
	}
	return nil
}

func (p *Process) findConflicts(ctx context.Context, spec *route.Spec) (map[string]error, error) {
	if len(spec.Topics) == 0 {
		return map[string]error{}, nil
	}
	trial, err := p.openTrial(spec)
	if err != nil {
		return nil, err
	}
	defer trial.close()

	sourceID, sourceErr := trial.source.Control.ClusterID(ctx)
	targetID, targetErr := trial.target.Control.ClusterID(ctx)
	if err = errors.Join(sourceErr, targetErr); err != nil {
		return nil, err
	}
	return trial.conflicts(ctx, sourceID, targetID, nil)
}

// trial has the clients of a direction that need not run, for the checks before it starts.
type trial struct {
	process        *Process
	cfg            *config.Route
	source, target *clients.Set
}

// openTrial does no network I/O. The caller must close the result.
func (p *Process) openTrial(spec *route.Spec) (*trial, error) {
	cfg, err := p.routes.file().ForRoute(spec)
	if err != nil {
		return nil, err
	}
	if cfg.Compat.ClustersOnly || !cfg.Source.Known() || !cfg.Target.Known() {
		return nil, fmt.Errorf("%w: the process does not have the whole configuration of the route", route.ErrUnsupported)
	}

	t := &trial{process: p, cfg: cfg}
	var sourceErr, targetErr error
	t.source, sourceErr = p.connect(cluster.RoleSource, cfg.Source, p.log)
	t.target, targetErr = p.connect(cluster.RoleTarget, cfg.Target, p.log)
	if err = errors.Join(sourceErr, targetErr); err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

func (t *trial) close() {
	t.source.Close() // Close accepts nil
	t.target.Close()
}

// conflicts returns ownership.Table.Conflicts. If targets is nil, it covers the topics that the direction selects.
func (t *trial) conflicts(
	ctx context.Context, sourceID, targetID string, targets map[string]string,
) (map[string]error, error) {
	backend, err := t.process.backend.OpenRoute(ctx, t.cfg, prometheus.NewRegistry(), t.process.log)
	if err != nil {
		return nil, err
	}
	defer func() { _ = backend.Close() }() // nothing was written
	scope := func(context.Context) (ownership.Scope, error) {
		return ownership.Scope{Source: sourceID, Target: targetID}, nil
	}
	owners := t.process.owners(&Route{initial: t.cfg, backend: backend, source: t.source, target: t.target}, scope)

	if targets == nil {
		mapping, err := t.cfg.Handler()
		if err != nil {
			return nil, err
		}
		if targets, err = owners.Targets(ctx, agreement.RouteCheck(t.cfg, mapping).TargetTopic); err != nil {
			return nil, err
		}
	}
	return owners.Conflicts(ctx, targets)
}
