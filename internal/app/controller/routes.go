package controller

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/app/routes"
	"github.com/causeway-mirror/causeway/internal/control"
)

// Routes gives the controller of one route access to the other routes of its deployment. *routes.Host documents the
// methods.
type Routes interface {
	Entries() []control.RouteEntry
	Check(ctx context.Context, spec control.RouteSpec) error
	Add(ctx context.Context, spec control.RouteSpec) error
	Update(ctx context.Context, name string, change func(*control.RouteSpec)) error
	Remove(ctx context.Context, name string) error
	// Controller returns the controller of a route that runs in this process. One process leads all routes, but the term
	// of each route starts separately.
	Controller(name string) (*Controller, bool)
}

// RoutesOf returns the Routes of a process.
func RoutesOf(h *routes.Host) Routes { return hostedRoutes{h} }

type hostedRoutes struct{ *routes.Host }

// Controller implements Routes.
func (h hostedRoutes) Controller(name string) (*Controller, bool) {
	c, ok := h.Component(name).(*Controller)
	return c, ok
}

// Instance returns the instance that checks the route, and then runs the controller together with the route's worker.
// worker is nil if the process has no worker.
func (c *Controller) Instance(check routecheck.Checker, worker func(context.Context) error) routes.Instance {
	return routes.Instance{Component: c, Run: func(ctx context.Context, drained func()) error {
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
