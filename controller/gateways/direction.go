package gateways

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Cutovers is what the registration of gateways needs to know about the cutovers of a direction.
type Cutovers interface {
	// Opposite returns the gateways of the opposite direction, which are nil unless this process leads it, and whether
	// that direction exists.
	Opposite() (other *Direction, exists bool)
	// HasPlans reports whether the direction has stored any plan.
	HasPlans() bool
	// WithoutGateways returns the ID of a running plan that would have moved the clients, or would have been refused, if a
	// gateway had been registered at its start. It returns "" if there is no such plan.
	WithoutGateways() string
	// LostPromotions returns the topics that are promoted according to the lineage records of this route, or of all
	// routes, but not according to the stored state.
	LostPromotions(ctx context.Context, allRoutes bool) ([]string, error)
}

// Direction admits gateways to the Registry of one direction, during one term of leadership.
type Direction struct {
	Registry *Registry
	Route    route.Route
	Store    offsets.RouteStore
	Cutovers Cutovers
	// Starting is held while a cutover starts.
	Starting *backoff.Mutex

	activeKnown atomic.Bool // checkActiveKnown has succeeded
	// first lets only one report wait for Starting, so that a cutover does not wait for a queue of reports.
	first   backoff.Mutex
	reading backoff.Mutex
	readAt  time.Time // when a report last caused ReadClusterIDs; guarded by reading
}

// owns reports whether this direction has the current directive. A forward direction has it by default, which is wrong
// if its state was lost while the reverse direction had it.
func (d *Direction) owns() bool {
	view := d.Registry.View()
	reverse, exists := d.Cutovers.Opposite()
	if !view.Owned() || !exists || view.Adopted != "" {
		return view.Owned()
	}
	if reverse != nil {
		return !reverse.Registry.View().Owned()
	}
	return view.Revision > 0 || len(view.Instances) > 0 || d.Cutovers.HasPlans()
}

func (d *Direction) register(ctx context.Context, actor string, report *clientswitch.Report) error {
	if report.Applied == nil && !report.Leaving {
		d.Registry.awaitRunningGateways(ctx)
	}

	before := d.Registry.View()
	needsDirective := report.Applied == nil || !before.Used() && !report.OnTarget
	if needsDirective && !report.Leaving {
		if err := d.prepareDirective(ctx); err != nil {
			return err
		}
	}

	if err := d.Registry.registrar.register(ctx, actor, report, false); !errors.Is(err, errFirst) {
		return err
	}
	if err := d.registerFirst(ctx, actor, report); !errors.Is(err, errNotFirst) {
		return err
	}
	return d.Registry.registrar.register(ctx, actor, report, false)
}

var errNotFirst = errors.New("another gateway has registered")

// registerFirst registers a gateway while no cutover starts. A plan that starts without gateways has no steps for them.
func (d *Direction) registerFirst(ctx context.Context, actor string, report *clientswitch.Report) error {
	if err := d.first.Lock(ctx); err != nil {
		return err
	}
	defer d.first.Unlock()
	if len(d.Registry.View().Instances) > 0 {
		return errNotFirst
	}

	if err := d.Starting.Lock(ctx); err != nil {
		return err
	}
	defer d.Starting.Unlock()
	if id := d.Cutovers.WithoutGateways(); id != "" {
		cancel := cmdline.Scope{Route: d.Route.ID().Name}.Line("cutovers cancel " + id)
		return fmt.Errorf("cutover %s has started without gateways; wait for it, or run `%s`", id, cancel)
	}
	return d.Registry.registrar.register(ctx, actor, report, true)
}

// prepareDirective reads what a first directive needs. Reports that arrive together share one read.
func (d *Direction) prepareDirective(ctx context.Context) error {
	if err := d.reading.Lock(ctx); err != nil {
		return err
	}
	defer d.reading.Unlock()
	if time.Since(d.readAt) < batchInterval {
		return nil
	}
	if err := d.checkActiveKnown(ctx); err != nil {
		return err
	}
	if err := d.ReadClusterIDs(ctx); err != nil {
		return err
	}
	d.readAt = time.Now()
	return nil
}

// checkActiveKnown fails if the lineage records show a promotion that the state lacks. A gateway would then forward to
// the old source. A state that has never had a gateway may be that of a renamed route, so the records of all routes
// count for it.
func (d *Direction) checkActiveKnown(ctx context.Context) error {
	if d.activeKnown.Load() { // the state cannot go back during a term
		return nil
	}

	lost, err := d.Cutovers.LostPromotions(ctx, !d.Registry.View().Used())
	if err != nil {
		return fmt.Errorf("the active cluster is unknown, because the promotions cannot be read on %s: %w", d.Route.Target, err)
	}
	if len(lost) > 0 {
		return fmt.Errorf("the active cluster is unknown, because topic %s was promoted to %s, and the route's state "+
			"lacks that promotion; undo a rename of the mirror or the route, or restore a later backup with "+
			"`causeway restore`; only if no client of a gateway uses the topic, you can add it to route.topics.exclude, "+
			"and the gateways then forward to %s", slices.Min(lost), d.Route.Target, d.Route.Source)
	}
	d.activeKnown.Store(true)
	return nil
}

// ReadClusterIDs gives the Registry the stored IDs of the direction's clusters. It also reads Deps.Secret again, so that
// the gateways get new seals after a rotation.
func (d *Direction) ReadClusterIDs(ctx context.Context) error {
	d.Registry.readSecret()
	stored, err := d.Store.Route(ctx)
	if err != nil {
		return err
	}
	d.Registry.SetClusterIDs(&stored)
	return nil
}
