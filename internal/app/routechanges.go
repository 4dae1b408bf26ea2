package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// edit changes the stored routes. Its first argument has the routes of all catalogs, so that names stay unique.
type edit func(*coordination.StoredRoutes, *config.File) error

// Add implements api.Routes. It stores a route on its target, and returns when this process has started the route or has
// failed to. The error wraps route.ErrExists if the name is in use, and route.ErrInvalid if the route is invalid.
func (rs *Routes) Add(ctx context.Context, spec route.Spec) error {
	c, err := rs.catalogFor(ctx, &spec) // first, so that a rejected route creates no state topic
	if err != nil {
		return err
	}
	if spec.Direction == route.Forward { // a failback checks the owner of each topic
		if err := rs.process.checkOwners(ctx, &spec); err != nil {
			return err
		}
	}
	return rs.change(ctx, c, spec.ID(), rs.adding(&spec))
}

// Check implements controlplane.Routes. It does not read the owner records.
func (rs *Routes) Check(ctx context.Context, spec route.Spec) error {
	_, err := rs.catalogFor(ctx, &spec)
	return err
}

// Resolve implements controlplane.Routes.
func (rs *Routes) Resolve(spec route.Spec) (*config.Route, error) {
	return rs.listed.Load().file.ForRoute(&spec)
}

// catalogFor checks a new route, and returns the catalog for it.
func (rs *Routes) catalogFor(ctx context.Context, spec *route.Spec) (*catalog, error) {
	if len(rs.catalogs) == 0 {
		return nil, errNoCatalog
	}
	location := rs.listed.Load().file.Coordination.StateLocation(spec.Target)
	c := rs.catalogs[max(0, slices.IndexFunc(rs.catalogs, func(c *catalog) bool { return c.location == location }))]
	if c.location == location { // otherwise the target is unknown, and the edit reports that
		switch err := rs.readNow(ctx, c); {
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			return nil, fmt.Errorf("%w: a route keeps its state on its target; "+
				"grant the ACLs in docs/guides/run.md#prerequisites: %w", route.ErrInvalid, err)
		case err != nil && !errors.Is(err, ErrNoState) && !errors.Is(err, errNoTarget):
			return nil, err
		}
	}
	rs.mu.Lock()
	stored := c.stored
	rs.mu.Unlock()
	return c, rs.apply(c, &stored, rs.adding(spec))
}

func (rs *Routes) adding(spec *route.Spec) edit {
	return func(c *coordination.StoredRoutes, f *config.File) error {
		if f.Defines(spec.ID()) || c.Has(spec.ID()) {
			return fmt.Errorf("%w: there is already a route called %q", route.ErrExists, spec.Name)
		}
		if err := rs.checkCount(countRoutes(f, c.Routes) + 1); err != nil {
			return fmt.Errorf("%w: %w", route.ErrInvalid, err)
		}
		return f.Authority().AddRoute(c, *spec)
	}
}

// SetShare implements controlplane.Routes.
func (rs *Routes) SetShare(ctx context.Context, reverse route.ID, share route.Share) error {
	return rs.changeStored(ctx, reverse, func(c *coordination.StoredRoutes, _ *config.File) error {
		i := slices.IndexFunc(c.Routes, func(spec route.Spec) bool { return spec.ID() == reverse })
		if i < 0 {
			return &route.NotFoundError{What: "route", Name: reverse.String()}
		}
		c.Routes[i].Share = share
		return nil
	})
}

// Remove implements api.Routes. Every process then drains the route. Its checkpoints are kept, so adding the route again
// copies nothing twice. A reverse direction is removed with its route, and also if the file no longer has that route.
func (rs *Routes) Remove(ctx context.Context, id route.ID) error {
	ids := []route.ID{id}
	hasReverse := id.Direction == route.Forward && rs.catalogOf(id.Opposite()) != nil
	if hasReverse && !rs.listed.Load().file.Defines(id) {
		ids = []route.ID{id.Opposite()}
		if rs.catalogOf(id) != nil {
			ids = append(ids, id)
		}
	}
	if err := rs.checkNoGateways(ctx, ids); err != nil {
		return err
	}
	for _, one := range ids {
		err := rs.changeStored(ctx, one, func(c *coordination.StoredRoutes, f *config.File) error {
			_, err := f.Authority().RemoveRoute(c, one)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkNoGateways returns an error if gateways follow one of the directions. They could neither move nor start without
// it.
func (rs *Routes) checkNoGateways(ctx context.Context, directions []route.ID) error {
	for _, id := range directions {
		if c, running := rs.Controller(id); running && c != nil && c.Cutovers() != nil {
			if ids, err := c.Cutovers().StoredGateways(ctx); err != nil && !errors.Is(err, offsets.ErrCorrupt) {
				return err
			} else if len(ids) > 0 {
				return fmt.Errorf("%w: the gateways %q follow route %s; "+
					"stop them, and run `causeway gateways remove ID` for those that stay listed",
					route.ErrExists, ids, id.Name)
			}
		}
	}
	return nil
}

// changeStored changes the catalog that holds a route.
func (rs *Routes) changeStored(ctx context.Context, id route.ID, change edit) error {
	if len(rs.catalogs) == 0 {
		return errNoCatalog
	}
	f := rs.listed.Load().file
	c := rs.catalogOf(id)
	if c == nil && !f.Defines(id) { // another process may have only just added the route
		err := rs.Refresh(ctx)
		c = rs.catalogOf(id)
		if c == nil && err != nil {
			return err
		}
	}
	if c == nil {
		return change(&coordination.StoredRoutes{}, f) // for its error
	}
	return rs.change(ctx, c, id, change)
}

// catalogOf returns the catalog from which a route was read, or nil.
func (rs *Routes) catalogOf(id route.ID) *catalog {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, c := range rs.catalogs {
		if slices.ContainsFunc(rs.stored, func(spec route.Spec) bool {
			return spec.ID() == id && c.location == cmp.Or(spec.FoundOn, rs.file.Coordination.StateLocation(spec.Target))
		}) {
			return c
		}
	}
	return nil
}

// apply makes an edit to own, which is the content of c. The edit also sees the routes of the other catalogs, as of their
// latest read.
func (rs *Routes) apply(c *catalog, own *coordination.StoredRoutes, change edit) error {
	var others coordination.StoredRoutes
	rs.mu.Lock()
	for _, other := range rs.catalogs {
		if other != c && other.inUse {
			others.Routes = append(others.Routes, other.stored.Routes...)
			others.Removed = append(others.Removed, other.stored.Removed...)
		}
	}
	f := rs.file
	rs.mu.Unlock()
	others.Routes = without(others.Routes, own.Routes)
	others.Removed = without(others.Removed, own.Removed)
	own.Routes = slices.Concat(own.Routes, others.Routes)
	own.Removed = slices.Concat(own.Removed, others.Removed)
	err := change(own, f)
	own.Routes = without(own.Routes, others.Routes)
	own.Removed = without(own.Removed, others.Removed)
	return err
}

// without removes the routes from all whose IDs are in unwanted.
func without(all, unwanted []route.Spec) []route.Spec {
	return slices.DeleteFunc(all, func(spec route.Spec) bool {
		return slices.ContainsFunc(unwanted, func(other route.Spec) bool { return other.ID() == spec.ID() })
	})
}

// change updates a catalog, and waits until the named route has passed its checks, has failed, or is gone.
func (rs *Routes) change(ctx context.Context, c *catalog, id route.ID, change edit) error {
	apply := func(own *coordination.StoredRoutes) error { return rs.apply(c, own, change) }
	if err := coordination.UpdateRoutes(ctx, c, apply); err != nil {
		return err
	}
	if err := rs.readNow(ctx, c); err != nil {
		return fmt.Errorf("the change was stored, but this process has not applied it yet: %w", err)
	}
	notFailed := func(r api.HostedRoute) bool { return r.ID() == id && r.Err == nil }
	for l := rs.listed.Load(); slices.ContainsFunc(l.routes, notFailed); l = rs.listed.Load() {
		var checked <-chan struct{} // nil while an earlier instance of the route is stopping
		if r := l.built[id]; r != nil {
			checked = r.checked
		}
		select {
		case <-checked:
			return nil
		case <-l.replaced:
		case <-ctx.Done():
			return fmt.Errorf("the change was stored, but route %s has not started yet: %w", id, ctx.Err())
		}
	}
	return nil
}
