package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/fleet"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/app/routes"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
)

// RoutesOf returns the Routes of a process.
func RoutesOf(h *routes.Host) fleet.Routes { return hostedRoutes{h} }

type hostedRoutes struct{ *routes.Host }

// Controller implements Routes.
func (h hostedRoutes) Controller(name string) (*fleet.Controller, bool) {
	c, ok := h.Component(name).(*fleet.Controller)
	return c, ok
}

// Instance returns the instance that checks the route, and then runs the controller together with the route's worker.
// worker is nil if the process has no worker.
func (c *Controller) Instance(check routecheck.Checker, worker func(context.Context) error) routes.Instance {
	return routes.Instance{Component: c.Controller, Run: func(ctx context.Context, drained func()) error {
		return routecheck.Run(ctx, &check, func(ctx context.Context) error {
			return c.RunWith(ctx, func(ctx context.Context) error {
				defer drained()
				if worker != nil {
					return worker(ctx)
				}
				<-ctx.Done()
				return nil
			})
		})
	}}
}

const (
	// pollInterval is the interval at which the stored events are polled.
	pollInterval = 5 * time.Second
)

// Deps are the parts of a controller that depend on the coordination backend. The caller closes them.
type Deps = fleet.Deps

// Pool balances the routes of a process over the same workers.
type Pool = controller.Pool

// Controller is the controller of a route in a process.
type Controller struct{ *fleet.Controller }

// New adds a controller to a process. The caller must have set p.Handler and validated f.
func New(p *process.Route, f *config.File, deps Deps) (_ *Controller, err error) {
	deps.Log, deps.Registry, deps.Events, deps.ID, deps.Handler, deps.Transport = p.Log, p.Registry, p.Events, p.ID(), p.Handler, p.Workers()
	p.OnClose(func() error { deps.Source.Close(); deps.Target.Close(); return nil })
	if f.Route.Source.Known() {
		if deps.Source, err = clients.New(cluster.RoleSource, f.Route.Source, p.Log); err != nil {
			return nil, err
		}
	}
	if f.Route.Target.Known() {
		if deps.Target, err = clients.New(cluster.RoleTarget, f.Route.Target, p.Log); err != nil {
			return nil, err
		}
	}
	c, err := fleet.New(f, deps)
	if err != nil {
		return nil, err
	}
	p.OnReload(c.Reconfigure)
	p.Go(c.Monitor)
	return &Controller{c}, nil
}

// RunWith takes part in leader election while the given worker runs. The controller gives up leadership only after the
// worker has stopped, so that the API shows the partitions while they drain. Unreachable services are retried, so any
// error of the controller other than coordination.ErrRefused is an internal error.
func (c *Controller) RunWith(ctx context.Context, worker func(context.Context) error) error {
	leading, resign := context.WithCancel(context.WithoutCancel(ctx))
	defer resign()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, c.SetDraining)
	var leadErr error
	var leader sync.WaitGroup
	leader.Go(func() {
		if leadErr = c.Controller.Run(leading); leadErr != nil && !errors.Is(leadErr, coordination.ErrRefused) {
			leadErr = fmt.Errorf("%w: %w", program.ErrInternal, leadErr)
		}
		cancel()
	})
	err := worker(ctx)
	resign()
	leader.Wait()
	if errors.Is(err, coordination.ErrRefused) {
		return err // the controller was refused for the same reason
	}
	return errors.Join(err, leadErr)
}
