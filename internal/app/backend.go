package app

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller/fleet"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/kv/statelog"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/worker"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

// minStateTimeout is the lowest timeout of a round trip to the state topic.
const minStateTimeout = 10 * time.Second

// Backend is the connection of a process to the coordination state and the checkpoints of its deployment. There are two
// implementations: OpenState, and ZooKeeper in package ureplicator. No method waits for Kafka or ZooKeeper.
type Backend interface {
	// Catalog stores the routes that were added at run time. It is nil if the process cannot have such routes.
	Catalog() coordination.Catalog
	// OpenRoute returns the part of the backend that belongs to the route of f.
	OpenRoute(ctx context.Context, f *config.File, reg prometheus.Registerer, log hclog.Logger) (*RouteBackend, error)
	// Run does the backend's own work until ctx ends. If it returns earlier, the process stops.
	Run(ctx context.Context) error
	// Reconfigure receives each configuration that a reload has accepted.
	Reconfigure(f *config.File)
	// RoutesOfOthers returns the names of the routes in the files of the other processes, as far as they are known.
	RoutesOfOthers() []string
	// Close leaves the deployment. Close the routes first.
	Close() error
}

// RouteBackend is one route's part of a Backend.
type RouteBackend struct {
	Store       Store                    // nil only in a controller with config.Compat.NoCheckpoints
	Member      coordination.Member      // may be nil in a process without a worker
	Coordinator coordination.Coordinator // may be nil in a process without a controller
	Close       func() error

	// The remaining fields are optional. fleet.Deps describes the first two.
	Health          fleet.Backend
	IgnoredPatterns func() []string
	Monitor         func(context.Context)         // a background job of the route
	HoldUntil       func(elected <-chan struct{}) // see coordination.RouteClient.HoldUntil
}

// Store keeps the checkpoints and the events of a route.
type Store interface {
	worker.Store
	fleet.Store
	events.Feed
}

// state is the Backend whose state is in a key-value store: a Kafka topic or a local directory. Only openStore depends
// on which of them it is.
type state struct {
	*coordination.Node

	store   kv.Store
	catalog coordination.Catalog
}

// OpenState opens the state that a validated configuration names. It does not wait for Kafka. node holds the identity
// and the roles of the process. The caller must call Close.
func OpenState(ctx context.Context, f *config.File, node coordination.NodeConfig, log hclog.Logger) (Backend, error) {
	log = log.Named("coordination")
	store, group, err := openStore(ctx, f, log)
	if err != nil {
		return nil, err
	}
	if node.Worker && f.Worker.Spill.MaxBytes > 0 && stateOnTarget(f) {
		log.Warn("the state topic is on the target, so a process that starts during a target outage cannot spill; see docs/guarantees.md")
	}
	node.Host, node.ForgetAfter = config.HostName("", ""), coordination.DefaultNodeConfig().ForgetAfter
	s := &state{Node: coordination.NewNode(ctx, node, store, group, log), store: store, catalog: coordination.NewCatalog(store)}
	s.Reconfigure(f)
	return s, nil
}

func openStore(ctx context.Context, f *config.File, log hclog.Logger) (kv.Store, coordination.Group, error) {
	if f.OnDisk() {
		store, err := bolt.Open(f.Offsets.Dir)
		if err != nil {
			return nil, nil, fmt.Errorf("offsets.dir (--state) %q: %w", f.Offsets.Dir, err)
		}
		return store, &coordination.LocalGroup{}, nil
	}
	topic, group := statelog.DefaultConfig(), coordination.DefaultKafkaGroup()
	topic.Cluster, topic.Topic, topic.ReplicationFactor = f.StateCluster(), f.StateName(), f.Coordination.Kafka.ReplicationFactor
	group.Cluster, group.Name, group.SessionTimeout = topic.Cluster, f.StateName(), f.Coordination.SessionTimeout.Duration()
	topic.Timeout = max(group.SessionTimeout, minStateTimeout)
	store, err := statelog.Open(ctx, topic, log)
	return store, group, err
}

// Close leaves the group and closes the store. Close the routes first.
func (s *state) Close() error {
	s.Node.Close()
	return s.store.Close()
}

func stateOnTarget(f *config.File) bool {
	name := f.StateCluster().Name
	return f.OnKafka() && slices.ContainsFunc(f.RouteSpecs(), func(r control.RouteSpec) bool { return r.Target == name })
}

// Reconfigure implements Backend.
func (s *state) Reconfigure(f *config.File) { s.Announce(f.RouteSpecs()) }

// Catalog implements Backend.
func (s *state) Catalog() coordination.Catalog { return s.catalog }

// OpenRoute implements Backend. The key of the route's state is its name, so a renamed cluster keeps its checkpoints.
func (s *state) OpenRoute(_ context.Context, f *config.File, _ prometheus.Registerer, _ hclog.Logger) (*RouteBackend, error) {
	name := f.RouteName().Key()
	client := s.Route(name)
	return &RouteBackend{
		Store: kvstore.New(s.store, name), Member: client.Member(), Coordinator: client, Close: func() error { client.Close(); return nil },
		Health: s.Node, IgnoredPatterns: func() []string { return s.IgnoredPatternsOf(name) }, HoldUntil: client.HoldUntil,
	}, nil
}

// Run implements Backend. It fails if the state file can no longer be written.
func (s *state) Run(ctx context.Context) error {
	if err := s.Monitor(ctx); err != nil {
		return fmt.Errorf("%w: %w", program.ErrInternal, err)
	}
	return nil
}
