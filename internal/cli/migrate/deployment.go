package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/app"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

// searchTimeout limits the search for the state topic on one cluster.
const searchTimeout = 20 * time.Second

// deployment is the connection to one store.
type deployment struct {
	id       string // of this process
	location string
	target   string // selects the store in state
	log      hclog.Logger
	state    app.Backend           // nil on ZooKeeper
	zk       *zookeeper.Deployment // nil on the other backends
	catalog  coordination.Catalog
	close    func() error
}

// requireStore returns ErrNoState if the state file or the state topic is missing, because connect would create it.
func requireStore(ctx context.Context, f *config.File, target string, log hclog.Logger) error {
	if f.Coordination.OnDisk() && !bolt.Exists(f.Offsets.Dir) {
		return ErrNoState
	}
	if !f.Coordination.OnKafka() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	_, err := app.FindStateTopic(ctx, f.StateClusterOf(target), f.Coordination.StateName(), log)
	// A source normally denies access to the topic, and the mirror then has no state there.
	onlySource := f.Coordination.StateLocation(target) == target && !slices.Contains(fileTargets(f), target)
	if errors.Is(err, app.ErrNoState) && (onlySource || !errors.Is(err, kerr.TopicAuthorizationFailed)) {
		return ErrNoState
	}
	return err
}

// connect connects to the store of the routes into a target. The caller must close the result.
func connect(ctx context.Context, file *config.File, target string, log hclog.Logger) (*deployment, error) {
	opened := &deployment{
		id:       "state-migrate-" + time.Now().Format("150405.000000"),
		location: location(file, target),
		target:   target,
		log:      log,
	}
	if file.Coordination.OnZooKeeper() {
		zk, err := zookeeper.NewDeployment(file, zookeeper.Process{ID: opened.id, Controller: true}, log)
		if err != nil {
			return nil, err
		}
		if err = zk.Reach(ctx); err != nil {
			return nil, errors.Join(err, zk.Close())
		}
		opened.zk = zk
		opened.catalog = zk.Catalog
		opened.close = zk.Close
		return opened, nil
	}
	backend, err := app.OpenState(ctx, file, coordination.NodeConfig{ID: opened.id, Candidate: true}, log)
	if errors.Is(err, bolt.ErrLocked) {
		err = fmt.Errorf("%w: %w", ErrRunning, err)
	}
	if err != nil {
		return nil, err
	}
	opened.state = backend
	opened.catalog = backend.Catalogs()[file.Coordination.StateLocation(target)]
	opened.close = backend.Close
	return opened, nil
}

// storedRoutes lists the routes that have checkpoints. It returns nothing on ZooKeeper.
func (d *deployment) storedRoutes(ctx context.Context) ([]string, error) {
	if lister, ok := d.catalog.(app.RouteLister); ok {
		return lister.RoutesWithCheckpoints(ctx)
	}
	return nil, nil
}

// open connects to the side of the route that cfg describes. The caller must close the result.
func (d *deployment) open(ctx context.Context, cfg *config.Route) (*side, error) {
	opened := &side{id: d.id, file: cfg, location: d.location}
	if d.state != nil {
		here := *cfg // on the other side, this store may hold the routes into other targets too
		here.Target.Name = d.target
		stored, err := d.state.OpenRoute(ctx, &here, prometheus.NewRegistry(), d.log)
		if err != nil {
			return nil, err
		}
		opened.store = stored.Store
		opened.coordinator = stored.Coordinator
		opened.problem = stored.Health.Problem
		opened.close = stored.Close
		opened.shared = stored.Shared
		opened.openFormat = stored.OpenFormat
		return opened, nil
	}
	stored, err := d.zk.Route(ctx, cfg, prometheus.NewRegistry(), d.log)
	if err != nil {
		return nil, err
	}
	opened.store = stored.Store
	opened.coordinator = stored.Alone
	opened.problem = func() error { return nil }
	opened.close = stored.Close
	opened.shared = stored.Shared
	opened.openFormat = stored.OpenFormat
	return opened, nil
}

func (d *deployment) asLeader(
	ctx context.Context, f *config.Route, do func(context.Context, *side, coordination.Cluster) error,
) error {
	s, err := d.open(ctx, f)
	if err != nil {
		return err
	}
	err = s.openFormat(ctx)
	if err == nil {
		err = s.lead(ctx, func(ctx context.Context, c coordination.Cluster) error { return do(ctx, s, c) })
	}
	return errors.Join(err, s.close())
}
