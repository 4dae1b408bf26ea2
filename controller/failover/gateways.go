package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file connects the registry of gateways with the API and the status.

// ownsGateways reports whether this direction has the current directive. A forward direction has it by default, which is wrong
// if its state was lost while the reverse direction had it.
func (t *term) ownsGateways() bool {
	v := t.gateways.View()
	if _, exists := t.deps.Opposite.Manager(); !v.Owned() || !exists || v.Adopted != "" {
		return v.Owned()
	}
	if reverse := t.oppositeTerm(); reverse != nil {
		return !reverse.gateways.View().Owned()
	}
	return v.Revision > 0 || len(v.Instances) > 0 || len(t.state.Load().plans) > 0
}

// OwnsGateways reports whether this process leads the direction, and the direction serves the route's gateways. It does no I/O.
func (m *Manager) OwnsGateways() bool {
	t := m.loadedTerm()
	return t != nil && t.ownsGateways()
}

// withGateways calls do with the direction that owns the gateways. It waits for a hand-over that is in progress.
func (m *Manager) withGateways(ctx context.Context, do func(*term) error) error {
	t, err := m.leading(ctx)
	if err != nil {
		return err
	}
	for deadline := time.Now().Add(2 * clientswitch.PollTimeout); time.Now().Before(deadline) && ctx.Err() == nil; backoff.Sleep(ctx, m.cfg.Poll) {
		for _, owner := range []*term{t, t.oppositeTerm()} {
			if owner != nil && owner.ownsGateways() {
				if err = do(owner); !errors.Is(err, gateways.ErrNotOwned) {
					return err
				}
			}
		}
	}
	return gateways.ErrNotOwned
}

// ReportGateway registers a gateway if necessary, and returns its directive. It is a long poll.
func (m *Manager) ReportGateway(ctx context.Context, report *clientswitch.Report) (d *clientswitch.Directive, err error) {
	err = m.withGateways(ctx, func(t *term) (err error) {
		if err = t.register(ctx, report); err == nil {
			d = t.gateways.Poll(ctx, report)
		}
		return err
	})
	return d, err
}

func (t *term) register(ctx context.Context, report *clientswitch.Report) error {
	if len(t.gateways.View().Instances) == 0 && !report.Leaving { // a plan that starts without gateways has no steps for them
		if err := t.starting.Lock(ctx); err != nil {
			return err
		}
		defer t.starting.Unlock()
		for _, p := range t.state.Load().running() {
			if !p.movesClients() && (p.Kind.promotes() && !t.gateways.View().Moved() || p.Kind == Undo) {
				return fmt.Errorf("cutover %s has started without gateways; wait for it, or run `causeway cutovers cancel %[1]s`", p.ID)
			}
		}
	}
	if report.Applied == nil && !report.Leaving {
		marked, err := t.deps.Mirror.OnlyMarked(ctx)
		if err == nil && len(marked) > 0 {
			err = errors.New("the active cluster is unknown, because the state of a promotion was lost; `causeway status` shows the remedy")
		}
		if err = errors.Join(err, t.readClusterIDs(ctx)); err != nil {
			return err
		}
	}
	return t.gateways.Register(ctx, report)
}

func (t *term) readClusterIDs(ctx context.Context) error {
	stored, err := t.deps.Store.Route(ctx)
	if err == nil {
		t.gateways.SetClusterIDs(&stored)
	}
	return err
}

// Gateways lists the registered gateways, sorted by ID.
func (m *Manager) Gateways(ctx context.Context) (all []clientswitch.Gateway, err error) {
	err = m.withGateways(ctx, func(t *term) error { all = t.gateways.View().List(route.NameOf(t.deps.Route.Key())); return nil })
	return all, err
}

// listGateways returns the gateways that this direction owns.
func (t *term) listGateways() []clientswitch.Gateway {
	if v := t.gateways.View(); v.Owned() {
		return v.List(route.NameOf(t.deps.Route.Key()))
	}
	return nil
}

// RemoveGateway ends the registration of a gateway that is stopped.
func (m *Manager) RemoveGateway(ctx context.Context, id string) error {
	return m.withGateways(ctx, func(t *term) error { return t.gateways.Remove(ctx, id) })
}

// StoredGateways returns the IDs of the gateways that the direction owns. It reads the store, so it works in any process.
func (m *Manager) StoredGateways(ctx context.Context) ([]string, error) {
	registry := gateways.New(m.deps.Store, m.deps.Route)
	if err := registry.Load(ctx); err != nil || !registry.View().Owned() {
		return nil, err
	}
	return registry.View().IDs(), nil
}

// gatewayProblems returns a condition for each gateway that cannot take part in a switch.
func gatewayProblems(listed []clientswitch.Gateway) (all []status.Condition) {
	for i := range listed {
		g, code := &listed[i], status.GatewayMisconfigured
		if g.State == gateways.Unresponsive {
			code = status.GatewayUnresponsive
		}
		if len(g.Problems) > 0 {
			all = append(all, code.Of(status.ScopeResource, g.ID, strings.Join(slices.Compact(g.Problems), "; ")))
		}
	}
	return all
}

func (t *term) gatewayConditions() []status.Condition {
	all := gatewayProblems(t.listGateways())
	if hold := t.gateways.View().Hold; hold != nil {
		all = append(all, status.ClientsHeld.OfRoute(fmt.Sprintf("cutover %s, phase %s", hold.Plan, hold.Phase)))
	}
	return all
}

// limitHolds aborts each hold that is overdue, until ctx ends. It does not depend on the plan, whose attempt may hang.
func (t *term) limitHolds(ctx context.Context) {
	for logged := ""; backoff.Sleep(ctx, t.cfg.Poll); {
		v := t.gateways.Await(ctx, time.Hour, func(v *gateways.View) bool { return v.Hold != nil })
		abort := v.Overdue()
		if abort == nil {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
		if err := t.gateways.Abort(limited, v.Generation, *abort); err != nil && abort.Plan != logged {
			logged = abort.Plan
			t.deps.Log.Warn("failed to end the hold of the gateways, so their clients still wait; retrying", "plan", abort.Plan, "error", err)
		}
		cancel()
		t.interrupt(abort.Plan)
	}
}
