package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/app"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
	"github.com/causeway-mirror/causeway/offsets"
)

// leaderPollInterval is how often a side is checked for another leader.
const leaderPollInterval = 50 * time.Millisecond

// searchTimeout limits the search for the state topic on one cluster.
const searchTimeout = 20 * time.Second

// ErrRunning means that a process of the mirror is still running.
var ErrRunning = errors.New("the mirror is running; stop all of its processes, and wait for the session timeout of any that were killed")

type store interface {
	offsets.Store
	Inventory(ctx context.Context) (offsets.Inventory, error)
}

// side is the coordination state and the checkpoint store of one route in one backend.
type side struct {
	id          string // of this process
	file        *config.Route
	location    string // for messages
	store       store
	coordinator coordination.Coordinator
	shared      ownership.Store
	problem     func() error // why the backend is unusable at the moment
	close       func() error
}

// location identifies the store that holds the checkpoints of the routes into a target, and describes it.
func location(f *config.File, target string) string {
	switch {
	case f.Coordination.OnKafka():
		return fmt.Sprintf("topic %s on %s", f.Coordination.StateName(), slices.Sorted(slices.Values(f.StateClusterOf(target).Bootstrap)))
	case f.Coordination.OnDisk():
		dir, _ := filepath.Abs(f.Offsets.Dir) // empty after an error
		return "directory " + cmp.Or(dir, f.Offsets.Dir)
	}
	main := f.SectionRoute()
	return fmt.Sprintf("group %s in ZooKeeper %s", main.Group(), main.OffsetsZooKeeper())
}

func fileTargets(f *config.File) (names []string) {
	for _, spec := range f.RouteSpecs() {
		names = append(names, spec.Target)
	}
	return names
}

// locations describes the stores of the routes of a file.
func locations(f *config.File) string {
	targets := fileTargets(f)
	all := []string{}
	if len(targets) == 0 {
		targets = f.Authority().Targets()
	}
	for _, target := range targets {
		all = append(all, location(f, target))
	}
	if f.Coordination.OnKafka() && f.Coordination.Kafka.Cluster == "" && len(f.Clusters) > 0 {
		all = append(all, "the targets of run-time routes")
	}
	return human.And(slices.Compact(slices.Sorted(slices.Values(all))))
}

// holdsState reports whether a configuration may have state at a location.
func holdsState(f *config.File, at string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(f.NamedClusters())), func(target string) bool { return location(f, target) == at })
}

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
	err := app.FindStateTopic(ctx, f.StateClusterOf(target), f.Coordination.StateName(), log)
	// A source normally denies access to the topic, and the mirror then has no state there.
	onlySource := f.Coordination.StateLocation(target) == target && !slices.Contains(fileTargets(f), target)
	if errors.Is(err, app.ErrNoState) && (onlySource || !errors.Is(err, kerr.TopicAuthorizationFailed)) {
		return ErrNoState
	}
	return err
}

// connect connects to the store of the routes into a target. The caller must close the result.
func connect(ctx context.Context, f *config.File, target string, log hclog.Logger) (*deployment, error) {
	d := &deployment{
		id:       "state-migrate-" + time.Now().Format("150405.000000"),
		location: location(f, target),
		target:   target,
		log:      log,
	}
	if f.Coordination.OnZooKeeper() {
		zk, err := zookeeper.NewDeployment(f, zookeeper.Process{ID: d.id, Controller: true}, log)
		if err != nil {
			return nil, err
		}
		d.zk = zk
		d.catalog = zk.Catalog
		d.close = zk.Close
		return d, nil
	}
	state, err := app.OpenState(ctx, f, coordination.NodeConfig{ID: d.id, Candidate: true}, log)
	if errors.Is(err, bolt.ErrLocked) {
		err = fmt.Errorf("%w: %w", ErrRunning, err)
	}
	if err != nil {
		return nil, err
	}
	d.state = state
	d.catalog = state.Catalogs()[f.Coordination.StateLocation(target)]
	d.close = state.Close
	return d, nil
}

// storedRoutes lists the routes that have checkpoints. It returns nothing on ZooKeeper.
func (d *deployment) storedRoutes(ctx context.Context) ([]string, error) {
	if lister, ok := d.catalog.(app.RouteLister); ok {
		return lister.RoutesWithCheckpoints(ctx)
	}
	return nil, nil
}

// open connects to the side of the route that f describes. The caller must close the result.
func (d *deployment) open(ctx context.Context, f *config.Route) (*side, error) {
	s := &side{id: d.id, file: f, location: d.location}
	if d.state != nil {
		here := *f // on the other side, this store may hold the routes into other targets too
		here.Target.Name = d.target
		stored, err := d.state.OpenRoute(ctx, &here, prometheus.NewRegistry(), d.log)
		if err != nil {
			return nil, err
		}
		s.store = stored.Store
		s.coordinator = stored.Coordinator
		s.problem = stored.Health.Problem
		s.close = stored.Close
		s.shared = stored.Shared
		return s, nil
	}
	stored, err := d.zk.Route(ctx, f, prometheus.NewRegistry(), d.log)
	if err != nil {
		return nil, err
	}
	s.store = stored.Store
	s.coordinator = stored.Alone
	s.problem = func() error { return nil }
	s.close = stored.Close
	s.shared = stored.Shared
	return s, nil
}

// owners returns the owner records of the route that a route record describes.
func (s *side) owners(record *coordination.Route) *ownership.Table {
	scope := ownership.Scope{Source: record.SourceID, Target: record.TargetID}
	return &ownership.Table{
		Route: s.file.RouteName().Key(),
		Store: s.shared,
		Scope: func(context.Context) (ownership.Scope, error) { return scope, nil },
	}
}

// lead calls do once, as the leader of the side. It returns ErrRunning if the side has another leader or a live worker.
func (s *side) lead(ctx context.Context, do func(context.Context, coordination.Cluster) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var running, unreachable, result error
	var watching sync.WaitGroup
	watching.Go(func() {
		for backoff.Sleep(ctx, leaderPollInterval) {
			leader, err := s.coordinator.Leader(ctx)
			if leader.ID != "" && leader.ID != s.id {
				running = fmt.Errorf("%s: %s is the leader: %w", s.location, leader.ID, ErrRunning)
				cancel()
			} else if ctx.Err() == nil {
				unreachable = cmp.Or(s.problem(), err)
			}
		}
	})
	led := false
	err := s.coordinator.Campaign(ctx, func(term context.Context, c coordination.Cluster) error {
		defer cancel()
		led = true
		if result = s.requireNoWorkers(c); result == nil {
			result = do(term, c)
		}
		return nil
	})
	cancel()
	watching.Wait()
	switch {
	case running != nil:
		return running
	case led:
		return result
	}
	return fmt.Errorf("%s: cannot become the leader: %w", s.location, cmp.Or(unreachable, err, context.Cause(ctx)))
}

func (s *side) requireNoWorkers(c coordination.Cluster) error {
	for _, w := range c.State().Workers {
		if w.Live {
			return fmt.Errorf("%s: worker %s is live: %w", s.location, w.ID, ErrRunning)
		}
	}
	return nil
}
