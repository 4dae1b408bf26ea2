package controller

import (
	"context"
	"errors"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/control"
)

// openFederated builds the process, with the manager's API in front of its routes.
func openFederated(ctx context.Context, s *settings, log hclog.Logger) (*deployment, error) {
	led := &ledRoutes{}
	err := s.federated.Open(ctx, s.file, led, log)
	if err != nil {
		return nil, err
	}
	if led.deployment, err = open(ctx, s, api.Deps{Fallback: s.federated.Handler(), Leadership: led}, log); err != nil {
		return nil, errors.Join(err, s.federated.Close())
	}
	led.deployment.OnClose(s.federated.Close)
	led.deployment.Go(s.federated.Run)
	return led.deployment, nil
}

// ledRoutes implements federation.Routes, and api.Leadership for the whole deployment.
type ledRoutes struct{ deployment *deployment }

// Entries implements federation.Routes.
func (l *ledRoutes) Entries() []control.RouteEntry { return l.deployment.Host.Entries() }

// Problem implements federation.Routes.
func (l *ledRoutes) Problem() error { return l.deployment.Host.Problem() }

// Add implements federation.Routes.
func (l *ledRoutes) Add(ctx context.Context, spec control.RouteSpec) error {
	return l.deployment.Host.Add(ctx, spec)
}

// Remove implements federation.Routes.
func (l *ledRoutes) Remove(ctx context.Context, name string) error {
	return l.deployment.Host.Remove(ctx, name)
}

// Leads implements federation.Routes.
func (l *ledRoutes) Leads() bool { return l.deployment.election.Leads() }

// Term implements federation.Routes.
func (l *ledRoutes) Term(name string) (*controller.Term, error) {
	if c, running := RoutesOf(l.deployment.Host).Controller(name); running {
		return c.Term()
	}
	return nil, control.ErrNotLeader
}

// Admin implements api.Leadership. Admin commands belong to routes, so it only reports whether this process leads.
func (l *ledRoutes) Admin() (api.Admin, bool) { return nil, l.Leads() }

// Leader implements api.Leadership.
func (l *ledRoutes) Leader(ctx context.Context) (id, address string) {
	leader, _ := l.deployment.election.Leader(ctx) // after an error, the address is empty
	return leader.ID, leader.Address
}
