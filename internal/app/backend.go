package app

import (
	"context"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller/monitor"
	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/worker"
)

// Backend is the connection of a process to the coordination state and the checkpoints of its deployment. There are two
// implementations: OpenState, and ZooKeeper in package ureplicator. No method waits for Kafka or ZooKeeper.
type Backend interface {
	// Catalogs returns the catalogs of the routes that were added at run time, by config.Coordination.StateLocation.
	// There is none if the process cannot have such routes.
	Catalogs() map[string]coordination.Catalog
	// OpenRoute returns the part of the backend that belongs to the route of f.
	OpenRoute(ctx context.Context, f *config.Route, reg prometheus.Registerer, log hclog.Logger) (*RouteBackend, error)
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
	Shared      ownership.Store
	// OpenFormat checks the format of the state, and converts an older one; see convert.Place.Open.
	OpenFormat func(context.Context) error
	Close      func() error

	// The remaining fields are optional. controlplane.Deps describes the first two.
	Health      monitor.Backend
	Differences func() map[string][]string
	State       func() *coordination.State    // the latest snapshot, also in a process that is not the leader
	Admit       func(context.Context) error   // fails if the process must not use the state; returns nil if ctx ends first
	Monitor     func(context.Context)         // a background job of the route
	HoldUntil   func(elected <-chan struct{}) // see coordination.RouteClient.HoldUntil
	// FollowRename is coordination.RouteClient.FollowRename.
	FollowRename func(context.Context, coordination.Successor) (former string, err error)
	Lost         <-chan struct{} // closed if the cluster that holds the state was replaced
}

// Store keeps the checkpoints and the events of a route.
type Store interface {
	worker.Store
	controlplane.Store
	events.Feed
}
