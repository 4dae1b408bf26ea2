package backend

import (
	"cmp"
	"context"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/routes"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	engine "github.com/causeway-mirror/causeway/internal/worker"
)

// Deployment is a process with its routes, on the backend that the configuration selects.
type Deployment struct {
	*process.Process

	Host  *routes.Host
	State *State // nil on ZooKeeper
	// Resources are the memory and spill limits that the workers of all routes share. It is nil without workers.
	Resources *engine.Resources
}

// Roles are the roles of a process in its deployment.
type Roles struct{ Worker, Controller bool }

// Config describes the routes of a process.
type Config struct {
	routes.Config // Open sets Catalog, OfOthers and CheckCount

	Roles Roles
	// Fixed means that the process has no catalog, because it is configured with uReplicator's options for one route.
	Fixed bool
	API   api.Deps // the process-wide dependencies of the API server
}

// Connect connects the process to its backend, and returns the deployment's catalog. It succeeds even if the backend is
// down. The caller must have called Listen if the process serves HTTP.
func (d *Deployment) Connect(ctx context.Context, f *config.File, roles Roles) (_ coordination.Catalog, err error) {
	if f.OnZooKeeper() {
		return zooKeeperCatalog(d.Process, f)
	}
	node := coordination.NodeConfig{ID: d.ID(), Address: d.Address(), Worker: roles.Worker, Candidate: roles.Controller}
	if d.State, err = OpenState(ctx, f, node, d.Log); err != nil {
		return nil, err
	}
	d.OnClose(d.State.Close)
	return d.State.Catalog, nil
}

// StateRoute returns a route's part of the state, which closes together with the route.
func (d *Deployment) StateRoute(p *process.Route) *StateRoute {
	r := d.State.Route(p.Name().Key())
	p.OnClose(func() error { r.Close(); return nil })
	return r
}

// Open connects the process to its backend, and builds the routes of the configuration file. The function cfg.Build may
// use d.
func (d *Deployment) Open(ctx context.Context, cfg Config) error {
	var err error
	if !cfg.Fixed {
		if cfg.Catalog, err = d.Connect(ctx, cfg.File, cfg.Roles); err != nil {
			return err
		}
	}
	if d.State != nil {
		cfg.OfOthers = d.State.RoutesOfOthers
	}
	if cfg.Roles.Worker {
		d.Resources, cfg.CheckCount = engine.NewResources(cfg.File), cfg.File.CheckMemory
	}
	d.Host = routes.New(d.Process, cfg.Config)
	if d.State != nil {
		d.Host.OnReload(d.State.SetPatterns)
	}
	cfg.API.Routes = d.Host
	if err = d.Serve(cfg.API); err != nil {
		return err
	}
	return d.Host.Open(ctx)
}

// Run runs the routes until ctx ends, then hands over the partitions and closes everything. An error wraps
// program.ErrInternal if it is an internal error of the process.
func (d *Deployment) Run(ctx context.Context) error {
	return d.Process.Run(ctx, func(ctx context.Context) error {
		if d.State == nil {
			return d.Host.Run(ctx)
		}
		defer d.State.Node.Close() // the next leader need not wait for the process to exit
		ctx, cancel := context.WithCancel(ctx)
		failure := make(chan error, 1)
		go func() { failure <- d.State.Monitor(ctx); cancel() }() // this function waits for the goroutine
		err := d.Host.Run(ctx)
		cancel()
		return cmp.Or(err, <-failure)
	})
}

// NewDeployment returns a process that has no backend yet. It does no I/O.
func NewDeployment(cfg process.Config, f *config.File, log hclog.Logger) *Deployment {
	cfg.Route, cfg.Server = routes.Label(f), f.Server
	return &Deployment{Process: process.New(cfg, log)}
}
