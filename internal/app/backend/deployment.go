package backend

import (
	"context"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/routes"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/coordination/local"
	engine "github.com/causeway-mirror/causeway/internal/worker"
)

// Deployment is a process with its routes, on the backend that the configuration selects.
type Deployment struct {
	*process.Process

	Host  *routes.Host
	Kafka *Kafka // nil on the other backends
	// Resources are the memory and spill limits that the workers of all routes share. It is nil without workers.
	Resources *engine.Resources
}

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
	switch {
	case roles.Standalone:
		return &local.Catalog{Dir: f.Offsets.Dir}, nil
	case !f.OnKafka():
		return zooKeeperCatalog(d.Process, f)
	}
	if d.Kafka, err = openKafka(ctx, d.Process, f, roles); err != nil {
		return nil, err
	}
	return d.Kafka.catalog, nil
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
	if d.Kafka != nil {
		cfg.OfOthers = d.Kafka.node.RoutesOfOthers
	}
	if cfg.Roles.Worker || cfg.Roles.Standalone {
		d.Resources, cfg.CheckCount = engine.NewResources(cfg.File), cfg.File.CheckMemory
	}
	d.Host = routes.New(d.Process, cfg.Config)
	if d.Kafka != nil {
		d.Host.OnReload(d.Kafka.setPatterns)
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
		if d.Kafka != nil {
			defer d.Kafka.node.Close() // the next leader need not wait for the process to exit
		}
		return d.Host.Run(ctx)
	})
}

// NewDeployment returns a process that has no backend yet. It does no I/O.
func NewDeployment(cfg process.Config, f *config.File, log hclog.Logger) *Deployment {
	cfg.Route, cfg.Server = routes.Label(f), f.Server
	return &Deployment{Process: process.New(cfg, log)}
}
