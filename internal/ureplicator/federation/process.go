package federation

import (
	"context"
	"net/http"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// Process is what federated mode adds to the start-up of a process. *Worker and *Manager implement it.
type Process interface {
	// Open is the first step of the start-up. It waits for ZooKeeper until ctx ends, and fails if uReplicator is still
	// running. It may add clusters to f. routes is not used before Run or the first request. After an error, the
	// caller need not call Close.
	Open(ctx context.Context, f *config.File, routes Routes, log hclog.Logger) error
	// AdaptRoute completes the configuration of one route before the route is built.
	AdaptRoute(f *config.File) error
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
func (w *Worker) AdaptRoute(f *config.File) error {
	f.Route.Target = w.Targets[f.Route.Target.Name]
	if isPipeline(f) {
		f.Route.RouteSettings = w.Settings
	}
	return RequireZooKeeper(f, f.Route.Source.Name)
}

// Handler implements Process.
func (*Worker) Handler() http.Handler { return nil }

// Run implements Process.
func (*Worker) Run(context.Context) {}

// Close implements Process.
func (*Worker) Close() error { return nil }
