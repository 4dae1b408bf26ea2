package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/app/backend"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/coordination/local"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/offsets/bolt"
)

// leaderPollInterval is how often a side is checked for another leader.
const leaderPollInterval = 50 * time.Millisecond

// ErrRunning means that a process of the mirror is still running.
var ErrRunning = errors.New("the mirror is running; stop all of its processes, and wait for the session timeout of any that were killed")

type store interface {
	offsets.Store
	Inventory(ctx context.Context) (offsets.Inventory, error)
}

// side is the coordination state and the checkpoint store of one route in one backend.
type side struct {
	*process.Route

	file        *config.File
	location    string // for messages
	store       store
	coordinator coordination.Coordinator
	problem     func() error // why the backend is unusable at the moment
}

// location describes where a configuration stores its checkpoints.
func location(f *config.File) string {
	switch f.Offsets.Store {
	case config.StoreKafka:
		return fmt.Sprintf("topic %s on %s", f.StateName(), f.StateCluster().Bootstrap)
	case config.StoreFile:
		dir, _ := filepath.Abs(f.Offsets.Dir) // empty after an error
		return "directory " + cmp.Or(dir, f.Offsets.Dir)
	}
	return fmt.Sprintf("group %s in ZooKeeper %s", f.Group(), f.OffsetsZooKeeper())
}

// deployment is the backend of one configuration file.
type deployment struct {
	*backend.Deployment

	file    *config.File
	catalog coordination.Catalog
}

// connect connects to a backend. The caller must call Close, even after an error.
func connect(ctx context.Context, f *config.File, log hclog.Logger) (*deployment, error) {
	id := "state-migrate-" + time.Now().Format("150405.000000")
	d := &deployment{Deployment: backend.NewDeployment(process.Config{ID: id}, f, log), file: f}
	var err error
	d.catalog, err = d.Connect(ctx, f, backend.Roles{Controller: true, Standalone: !f.Clustered()})
	return d, err
}

// open connects to the side of the route that f describes. The caller must call Close, even after an error.
func (d *deployment) open(ctx context.Context, f *config.File) (*side, error) {
	id, log := d.ID(), d.Log
	s := &side{Route: d.NewRoute(f), file: f, location: location(d.file), problem: func() error { return nil }}
	if d.Kafka != nil {
		kafka := d.Kafka.Route(s.Route)
		s.store, s.coordinator, s.problem = kafka.Store, kafka.Coordinator, kafka.Problem
		return s, nil
	}
	trees, err := f.ZooKeeperTrees()
	if err == nil {
		err = s.openStore(ctx, trees)
	}
	if err != nil {
		return s, err
	}
	if !f.Clustered() {
		files, err := local.Open(f.Offsets.Dir)
		if err == nil {
			s.coordinator = files.Coordinator(id, "")
		}
		return s, err
	}
	cfg := helix.DefaultControllerConfig()
	cfg.Name, cfg.ZooKeeper, cfg.Cluster = id, f.Coordination.ZooKeeper, helix.Cluster(f.Coordination.Cluster)
	cfg.SessionTimeout, cfg.Security = f.Coordination.SessionTimeout.Duration(), trees.Coordination.Security
	coordinator := zookeeper.NewCoordinator(cfg, "", log, s.Registry)
	s.OnClose(func() error { coordinator.Close(); return nil })
	s.coordinator = coordinator
	return s, nil
}

func (s *side) openStore(ctx context.Context, trees config.ZooKeeperTrees) (err error) {
	if s.file.Offsets.Store == config.StoreFile {
		if s.store, err = bolt.Open(s.file.Offsets.Dir); errors.Is(err, bolt.ErrLocked) {
			return fmt.Errorf("%w: %w", ErrRunning, err)
		}
	} else {
		cfg := zkoffsets.DefaultConfig()
		cfg.Address, cfg.Group, cfg.Security = s.file.OffsetsZooKeeper(), s.file.Group(), trees.Offsets.Security
		s.store, err = zkoffsets.Open(ctx, cfg, s.Log)
	}
	if err == nil {
		s.OnClose(s.store.Close)
	}
	return err
}

// lead calls do once, as the leader of the side. It returns ErrRunning if the side has another leader or a live worker.
func (s *side) lead(ctx context.Context, do func(context.Context, coordination.Cluster) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var running, unreachable, result error
	var watching sync.WaitGroup
	watching.Go(func() {
		for backoff.Sleep(ctx, leaderPollInterval) {
			leader, err := s.coordinator.Leader(ctx)
			if leader.ID != "" && leader.ID != s.ID() {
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
