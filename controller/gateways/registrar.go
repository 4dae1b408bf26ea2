package gateways

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// batchInterval is the minimum pause between two accesses to the store on behalf of reports.
const batchInterval = 50 * time.Millisecond

// errFirst means that no gateway is registered, so that the report needs Direction.registerFirst.
var errFirst = errors.New("the gateways have changed during the registration; retry")

// registrar processes reports. It stores the registrations of all waiting reports with one write. However many reports
// arrive, a cutover therefore waits for at most one of these writes, and a new gateway for two.
type registrar struct {
	registry *Registry

	turn    backoff.Mutex
	written time.Time // guarded by turn

	mu      sync.Mutex
	waiting []*pendingReport // guarded by mu
}

// pendingReport is a report that waits for the next update of the stored record.
type pendingReport struct {
	*contact

	mayBeFirst bool
	done       bool  // guarded by registrar.turn
	err        error // guarded by registrar.turn
}

// register stores a new instance, and removes an instance that is leaving. actor is the name of the report's token.
func (g *registrar) register(ctx context.Context, actor string, report *clientswitch.Report, mayBeFirst bool) error {
	r := g.registry
	c, err := newContact(actor, report)
	if err != nil {
		return err
	}
	c.proven = provesLoss(r.View(), r.name, report)
	if c.proven {
		if err = restore(ctx, r, c, report.Restore); err != nil {
			return err
		}
	}
	r.publish(func(v *View) { err = v.contacts.add(*c, v.Instances) })
	if err != nil {
		return err
	}

	// A report with a later directive than the view also needs the stored record, which another leader may have changed.
	v := r.View()
	stored, found := v.Instances[c.Instance]
	routine := c.Applied != nil && !c.Leaving
	if found && routine && stored == v.registration(c.Instance) && !v.ahead(report) {
		return nil
	}
	return g.store(ctx, &pendingReport{contact: c, mayBeFirst: mayBeFirst})
}

func (g *registrar) store(ctx context.Context, own *pendingReport) error {
	g.mu.Lock()
	g.waiting = append(g.waiting, own)
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.waiting = slices.DeleteFunc(g.waiting, func(other *pendingReport) bool { return other == own })
	}()

	if err := g.turn.Lock(ctx); err != nil {
		return err
	}
	defer g.turn.Unlock()
	if own.done {
		return own.err
	}
	if pause := batchInterval - time.Since(g.written); pause > 0 && !backoff.Sleep(ctx, pause) {
		return ctx.Err()
	}

	g.mu.Lock()
	batch := slices.DeleteFunc(slices.Clone(g.waiting), func(pending *pendingReport) bool { return pending.done })
	g.mu.Unlock()
	err := g.registry.update(ctx, func(v *View) error { return g.apply(v, batch) })
	g.written = time.Now()
	if err != nil {
		return err
	}
	g.registry.publish(func(v *View) {
		for _, pending := range batch {
			pending.done = true
			if v.contacts[pending.Instance] == nil && v.Instances[pending.Instance].ID != "" {
				v.contacts[pending.Instance] = pending.contact // a flood has displaced the contact
			}
		}
		v.contacts.limitLists(v.Instances)
	})
	return own.err
}

// apply changes the registrations, and sets the result of each report.
func (g *registrar) apply(v *View, batch []*pendingReport) error {
	if !v.Owned() {
		return ErrNotOwned
	}
	ahead := v.aheadOfState(true)
	for _, pending := range batch {
		c := cmp.Or(v.contacts[pending.Instance], pending.contact) // a later report may have arrived first
		_, registered := v.Instances[c.Instance]
		pending.err = nil
		switch {
		case c.Leaving:
			v.remove(c.Instance)
			delete(v.Missing, c.Instance)
		case v.ahead(&c.Report): // the gateway ignores the directive, and returns its own with the next report
		case len(ahead) > 0:
			pending.err = fmt.Errorf("gateway %s: %s", ahead[0], lostState)
		case registered:
		case len(v.Instances) == 0 && !pending.mayBeFirst:
			pending.err = errFirst
		case len(v.Instances) < maxInstances || v.evictShortLived():
			v.add(c)
		case c.Applied == nil: // a gateway that forwards anyway must still learn of a switch; CheckMissing warns of it
			pending.err = fmt.Errorf("the route has %d gateways; replace the gateways' token if it was stolen, and run %s",
				maxInstances, route.CommandLine(g.registry.name, "gateways remove '*'"))
		}
	}
	if !v.Used() { // an empty store must stay empty, so that a backup can still be restored
		return errUnchanged
	}
	return nil
}
