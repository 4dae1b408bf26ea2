package app

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/worker"
)

// Obstacles implements controlplane.Routes. It asks what a worker asks before it starts a topic, and changes nothing. The
// direction need not exist yet.
func (e *routeEditor) Obstacles(
	ctx context.Context, spec route.Spec, targets map[string]string, start lineage.Start,
) (map[string]error, error) {
	trial, err := e.process.openTrial(&spec)
	if err != nil {
		return nil, err
	}
	defer trial.close()

	source, err := trial.source.Control.MetadataWithOperations(ctx, slices.Collect(maps.Keys(targets))...)
	if err != nil {
		return nil, err
	}
	target, err := trial.target.Control.MetadataWithOperations(ctx, slices.Collect(maps.Values(targets))...)
	if err != nil {
		return nil, err
	}

	found := map[string]error{}
	looping, loopErr := trial.loops(ctx, source, target.ClusterID, targets, start)
	for topic, loop := range looping {
		found[topic] = status.ReplicationLoop.Halt(loop)
	}

	var ownerErr error
	// Opening the state of the first route into a cluster would create the state topic.
	if len(e.catalogs) > 0 && e.directory.CatalogProblem(spec.Target) == nil {
		var conflicts map[string]error
		conflicts, ownerErr = trial.conflicts(ctx, source.ClusterID, target.ClusterID, targets)
		maps.Copy(found, conflicts)
	}

	for topic, name := range targets {
		if err := target.CheckTarget(); err != nil {
			found[topic] = status.ConfigurationInvalid.Halt(err)
		} else if err := denial(trial.source, source, topic, kmsg.ACLOperationRead, "Read"); err != nil {
			found[topic] = err
		} else if err := denial(trial.target, target, name, kmsg.ACLOperationWrite, "Write"); err != nil {
			found[topic] = err
		}
	}
	return found, errors.Join(loopErr, ownerErr)
}

// loops returns the topics that a worker would refuse as a replication loop.
func (t *trial) loops(
	ctx context.Context, source *wire.Metadata, targetID string, targets map[string]string, start lineage.Start,
) (map[string]*lineage.LoopError, error) {
	cfg := lineage.Config{
		Route:     t.cfg.RouteName().String(),
		Selection: new(worker.Selection(t.cfg)),
		Drop:      t.cfg.Loops == config.LoopsDrop,
	}
	watch := lineage.NewWatch(cfg, t.source.Groups, t.target.Groups, hclog.NewNullLogger(), nil)
	watch.SetSource(source.Identity())
	return watch.Preview(ctx, lineage.Identity{Source: source.ClusterID, Target: targetID, Producer: -1}, targets, start)
}

// denial returns an error if a cluster is known to deny an operation on a topic.
func denial(on *clients.Set, meta *wire.Metadata, topic string, op kmsg.ACLOperation, opName string) error {
	described := meta.Topics[topic]
	hidden := errclass.Of(described.Err) == errclass.Authorization
	exists := described.Err == nil && len(described.Partitions) > 0
	if hidden || exists && described.Operations.Denies(op) {
		return status.ACLMissing.Halt(errors.New(on.Config.Identity().Denial(cluster.TopicACL(opName, topic))))
	}
	return nil
}
