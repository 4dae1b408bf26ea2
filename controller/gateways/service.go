package gateways

import (
	"context"
	"errors"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Service serves the gateways of a route to the API, whichever direction owns them. It is safe for concurrent use.
type Service struct {
	Route route.Route
	Store offsets.DocumentStore
	// Poll is the pause between two searches for the owner.
	Poll time.Duration
	// Leading waits for the Direction of the current term of leadership, or returns route.ErrNotLeader.
	Leading func(context.Context) (*Direction, error)
	// Current is like Leading, but returns nil instead of waiting or failing.
	Current func() *Direction
}

// OwnsGateways reports whether this process leads the direction, and the direction serves the route's gateways. It
// does no I/O.
func (s *Service) OwnsGateways() bool {
	direction := s.Current()
	return direction != nil && direction.owns()
}

// withOwner calls do with the direction that owns the gateways. It waits for a hand-over that is in progress.
func (s *Service) withOwner(ctx context.Context, do func(*Direction) error) error {
	own, err := s.Leading(ctx)
	if err != nil {
		return err
	}
	deadline := time.Now().Add(2 * clientswitch.PollTimeout)
	for time.Now().Before(deadline) && ctx.Err() == nil {
		opposite, _ := own.Cutovers.Opposite()
		for _, direction := range []*Direction{own, opposite} {
			if direction == nil || !direction.owns() {
				continue
			}
			if err = do(direction); !errors.Is(err, ErrNotOwned) {
				return err
			}
		}
		backoff.Sleep(ctx, s.Poll)
	}
	return ErrNotOwned
}

// ReportGateway registers a gateway if necessary, and returns its directive. It is a long poll.
func (s *Service) ReportGateway(ctx context.Context, actor string, report *clientswitch.Report) (*clientswitch.Directive, error) {
	var directive *clientswitch.Directive
	err := s.withOwner(ctx, func(owner *Direction) error {
		if err := owner.register(ctx, actor, report); err != nil {
			return err
		}
		directive = owner.Registry.Poll(ctx, report)
		return nil
	})
	return directive, err
}

// Gateways lists the registered gateways, sorted by ID.
func (s *Service) Gateways(ctx context.Context) (all []clientswitch.Gateway, err error) {
	err = s.withOwner(ctx, func(owner *Direction) error {
		all = owner.Registry.View().List(owner.Registry.name)
		return nil
	})
	return all, err
}

// RemoveGateway ends the registration of a gateway that is stopped.
func (s *Service) RemoveGateway(ctx context.Context, id string) error {
	return s.withOwner(ctx, func(owner *Direction) error { return owner.Registry.Remove(ctx, id) })
}

// StoredIDs returns the IDs of the gateways that the direction owns. It reads the store, so it works in any process.
func (s *Service) StoredIDs(ctx context.Context) ([]string, error) {
	registry := New(s.Store, s.Route, Deps{})
	if err := registry.Load(ctx); err != nil || !registry.View().Owned() {
		return nil, err
	}
	return registry.View().IDs(), nil
}
