package ureplicator

import (
	"context"
	"errors"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

// backend implements app.Backend on ZooKeeper. Each route is a Helix cluster with its own sessions.
type backend struct{ *zookeeper.Deployment }

// open is an app.Program.OpenBackend.
func (b *backend) open(
	_ context.Context, f *config.File, self coordination.NodeConfig, log hclog.Logger,
) (_ app.Backend, err error) {
	process := zookeeper.Process{
		ID:         self.ID,
		Address:    self.Address,
		Session:    self.Process.Session(),
		Controller: self.Candidate,
	}
	b.Deployment, err = zookeeper.NewDeployment(f, process, log)
	return b, err
}

// Catalogs implements app.Backend.
func (b *backend) Catalogs() map[string]coordination.Catalog {
	if b.Catalog == nil {
		return nil
	}
	return map[string]coordination.Catalog{config.SharedLocation: b.Catalog}
}

// OpenRoute implements app.Backend.
func (b *backend) OpenRoute(
	ctx context.Context, f *config.Route, reg prometheus.Registerer, log hclog.Logger,
) (*app.RouteBackend, error) {
	r, err := b.Route(ctx, f, reg, log)
	if err != nil {
		return nil, err
	}
	opened := &app.RouteBackend{
		Member:      r.Member,
		Coordinator: r.Coordinator,
		Shared:      r.Shared,
		OpenFormat:  r.OpenFormat,
		Monitor:     r.Run,
		Close:       r.Close,
	}
	if r.Store != nil { // a nil pointer in an interface would not compare equal to nil
		opened.Store = r.Store
	}
	if r.Coordinator != nil {
		if opened.Health, err = b.Health(ctx, r); err != nil {
			return nil, errors.Join(err, r.Close())
		}
	}
	return opened, nil
}

// Run implements app.Backend. It never fails, because the sessions wait for ZooKeeper.
func (b *backend) Run(ctx context.Context) error {
	b.Deployment.Run(ctx)
	<-ctx.Done()
	return nil
}

// Reconfigure implements app.Backend. Processes on ZooKeeper do not compare their files.
func (*backend) Reconfigure(*config.File) {}

// RoutesOfOthers implements app.Backend.
func (*backend) RoutesOfOthers() []string { return nil }

// ledRoutes implements federation.Routes, and api.Leadership for the whole deployment.
type ledRoutes struct {
	*app.Routes // set before the process starts

	backend *backend
}

// Leads implements federation.Routes.
func (l *ledRoutes) Leads() bool { return l.backend.Leads() }

// Term implements federation.Routes.
func (l *ledRoutes) Term(name string) (*controller.Term, error) {
	if c, running := l.Controller(route.ID{Name: name}); running {
		return c.Term()
	}
	return nil, route.ErrNotLeader
}

// Admin implements api.Leadership. Admin commands belong to routes, so it only reports whether this process leads.
func (l *ledRoutes) Admin() (api.Admin, bool) { return nil, l.Leads() }

// Leader implements api.Leadership.
func (l *ledRoutes) Leader(ctx context.Context) coordination.Leader {
	leader, _ := l.backend.Leader(ctx) // after an error, the address is empty
	return leader
}
