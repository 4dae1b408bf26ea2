package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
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
	v := t.gateways.View()
	if !report.Leaving && (report.Applied == nil || !v.Used() && !report.OnTarget) {
		if err := errors.Join(t.checkActiveKnown(ctx), t.readClusterIDs(ctx)); err != nil {
			return err
		}
	}
	err := t.gateways.Register(ctx, report)
	if !v.OnSource() && t.gateways.View().OnSource() {
		backoff.Wake(t.watch.firstGateway)
	}
	return err
}

// checkActiveKnown fails if the loop markers show a promotion that the state lacks. A gateway would then forward to the old
// source. A state that has never had a gateway may be that of a renamed route, so the markers of all routes count for it.
func (t *term) checkActiveKnown(ctx context.Context) error {
	if t.activeKnown.Load() { // the state cannot go back during a term
		return nil
	}
	marked, err := t.deps.Mirror.MarkedTopics(ctx, !t.gateways.View().Used())
	if err != nil {
		return fmt.Errorf("the active cluster is unknown, because the promotions cannot be read on %s: %w", t.deps.Route.Target, err)
	}
	s := t.state.Load()
	marked = slices.DeleteFunc(marked, func(name string) bool { return s.promoted[name] != nil })
	if len(marked) > 0 {
		return fmt.Errorf("the active cluster is unknown, because topic %s was promoted to %s, and the route's state lacks that promotion; "+
			"undo a rename of the mirror or the route, or restore a later backup with `causeway restore`; only if no client of a gateway "+
			"uses the topic, you can add it to route.topics.exclude, and the gateways then forward to %s",
			slices.Min(marked), t.deps.Route.Target, t.deps.Route.Source)
	}
	t.activeKnown.Store(true)
	return nil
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
	err = m.withGateways(ctx, func(t *term) error {
		all = t.gateways.View().List(t.deps.Route.ID().Name)
		return nil
	})
	return all, err
}

// listGateways returns the gateways that this direction owns.
func (t *term) listGateways() []clientswitch.Gateway {
	if v := t.gateways.View(); v.Owned() {
		return v.List(t.deps.Route.ID().Name)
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
		g := &listed[i]
		code := status.GatewayMisconfigured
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
	v := t.gateways.View()
	all := gatewayProblems(t.listGateways())
	if v.Hold != nil {
		all = append(all, status.ClientsHeld.OfRoute(fmt.Sprintf("cutover %s, phase %s", v.Hold.Plan, v.Hold.Phase)))
	}
	if v.DirectiveAge() >= gateways.ResponseTimeout {
		for _, id := range v.MayStillHold() {
			all = append(all, status.GatewayHolding.Of(status.ScopeResource, id, ""))
		}
	}
	if v.OnSource() {
		for _, reason := range *cmp.Or(t.watch.clientBlockers.Load(), &[]string{"the clients of the gateways have not been checked yet"}) {
			all = append(all, status.FailoverBlocked.OfRoute(reason))
		}
	}
	return all
}

// checkClientBlockers runs the checks of a failover for the clients of the gateways, and keeps the blockers for the status.
func (t *term) checkClientBlockers(ctx context.Context) {
	if t.watch.checkingClients.Lock(ctx) != nil {
		return
	}
	defer t.watch.checkingClients.Unlock()
	v := t.gateways.View()
	if !v.OnSource() {
		t.watch.clientBlockers.Store(nil)
		return
	} else if v.Hold != nil { // the reads would delay the switch
		return
	}
	a := &attempt{storedPlan: t.newPlan(&Request{Options: Options{Kind: Failover}})}
	mirrored, unknown := t.topics(ctx)
	for name, topic := range mirrored {
		a.include(name, topic)
	}
	v = t.gateways.AwaitSurvey(ctx)
	limited, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var reasons []string
	if o, err := t.observeLogs(limited, a.topics(), false); err != nil || unknown != nil {
		reasons = append(reasons, "the clients of the gateways cannot be checked: "+cmp.Or(unknown, err).Error())
	} else {
		a.checkMoves(t.clientFactsOf(v, o, Failover))
	}
	for _, f := range a.list(&a.Plan, refuses, fails) {
		outsideGroup := f.Code == status.OffsetsDiffer && f.Scope == status.ScopeTopic // ignoring the code is safe only for members
		if outsideGroup || !status.Ignored(t.deps.Ignored(), f.Condition) {
			reasons = append(reasons, fmt.Sprintf("%s: %s (%s)", f.Summary, f.Message, f.Code))
		}
	}
	if ctx.Err() == nil {
		t.watch.clientBlockers.Store(&reasons)
	}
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
