package federation

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

// requestTimeout limits one operation on ZooKeeper or Kafka, including the wait for a connection.
const requestTimeout = 20 * time.Second

// Deployment is the name of a federated deployment of uReplicator.
type Deployment string

// Cluster returns the Helix cluster of the Causeway deployment that replaces d.
func (d Deployment) Cluster() helix.Cluster { return helix.Cluster("causeway-" + d) }

// managerPrefix starts the name of the Helix cluster in which uReplicator's manager assigns routes to controllers.
const managerPrefix = "manager-controller-"

// The Helix clusters of uReplicator.
func (d Deployment) controllers() helix.Cluster { return helix.Cluster(managerPrefix + d) }
func (d Deployment) workers() helix.Cluster     { return helix.Cluster("manager-worker-" + d) }
func routeCluster(p rest.Pipeline, id string) helix.Cluster {
	return helix.Cluster("controller-worker-" + routeName(p) + "-" + id)
}

// routeName returns the name of the route that carries a pipeline.
func routeName(p rest.Pipeline) string { return p.Source + "-" + p.Target }

// offsetsGroup returns the group under which uReplicator commits the offsets of a pipeline.
func offsetsGroup(p rest.Pipeline) string { return "ureplicator-" + routeName(p) }

// isPipeline reports whether the configuration of one route describes a pipeline. A route that was added with
// `causeway routes add` is not a pipeline, and uReplicator's topic settings do not apply to it.
func isPipeline(f *config.Route) bool {
	return f.Group() == offsetsGroup(rest.Pipeline{Source: f.Source.Name, Target: f.Target.Name})
}

// connect returns a session with the ZooKeeper of the Helix clusters. It does not wait for the connection.
func connect(ctx context.Context, f *config.File, log hclog.Logger) (*helix.Session, error) {
	security, err := zookeeper.ResolveSecurity(f.Coordination.ZooKeeperSecurity, "coordination",
		f.Coordination.ZooKeeper, f.Coordination)
	if err != nil {
		return nil, err
	}
	s, err := zkconn.Connect(ctx, zkconn.Config{Address: f.Coordination.ZooKeeper, Security: security, Renew: true}, log)
	return &helix.Session{Session: s}, err
}

// await waits until the session is established, and until the server has all writes of other clients.
func await(ctx context.Context, s *helix.Session, log hclog.Logger) error {
	if err := s.Wait(ctx, func(err error) { log.Warn("waiting for ZooKeeper", "error", err) }); err != nil {
		return err
	}
	return s.Sync(ctx, "/")
}

// LiveError means that processes of uReplicator are still running. They would copy the same records as Causeway.
type LiveError struct {
	Deployment Deployment
	Nodes      []string // the ephemeral znodes of the processes
}

func (e *LiveError) Error() string {
	return fmt.Sprintf("uReplicator is running in deployment %q, "+
		"and Causeway cannot run beside it in federated mode: stop all of its managers, "+
		"controllers and workers; a killed process counts as running until its ZooKeeper session expires; "+
		"znodes of running processes: %s",
		e.Deployment, strings.Join(e.Nodes, ", "))
}

// record reads a Helix record. A missing znode gives an empty record.
func record(ctx context.Context, s *helix.Session, parts ...string) (*helix.Record, error) {
	r, _, err := s.GetRecord(ctx, path.Join(parts...), nil)
	if errors.Is(err, zkconn.ErrNotFound) {
		return helix.NewRecord(""), nil
	}
	return r, err
}

// Process is what federated mode adds to the start-up of a process. *Worker and *Manager implement it.
type Process interface {
	// Open is the first step of the start-up. It waits for ZooKeeper until ctx ends, and fails if uReplicator is still
	// running. It may add clusters to f. routes is not used before Run or the first request. After an error, the
	// caller need not call Close.
	Open(ctx context.Context, f *config.File, routes Routes, log hclog.Logger) error
	// AdaptRoute completes the configuration of one route before the route is built.
	AdaptRoute(f *config.Route) error
	// Handler returns the API of uReplicator's manager, which serves the whole deployment. It is nil for a worker.
	Handler() http.Handler
	// Run does the background work. It returns at the latest when ctx ends.
	Run(ctx context.Context)
	// Close closes what Open has opened.
	Close() error
}

// Worker is the Process of a worker.
type Worker struct {
	Deployment Deployment
	// Targets holds each cluster with the producer properties. The configuration holds it with the consumer properties.
	Targets  map[string]cluster.Config
	Settings config.RouteSettings // apply to every pipeline
}

// Open implements Process.
func (w *Worker) Open(ctx context.Context, f *config.File, _ Routes, log hclog.Logger) error {
	s, err := connect(ctx, f, log)
	if err != nil {
		return err
	}
	defer s.Close()
	if err := await(ctx, s, log); err != nil {
		return err
	}
	return tree{s, w.Deployment}.requireStopped(ctx)
}

// AdaptRoute implements Process.
func (w *Worker) AdaptRoute(f *config.Route) error {
	f.Target = w.Targets[f.Target.Name]
	if isPipeline(f) {
		f.RouteSettings = w.Settings
	}
	return RequireZooKeeper(&f.Offsets, f.Source.Name)
}

// Handler implements Process.
func (*Worker) Handler() http.Handler { return nil }

// Run implements Process.
func (*Worker) Run(context.Context) {}

// Close implements Process.
func (*Worker) Close() error { return nil }
