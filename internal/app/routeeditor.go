package app

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// routeEditor adds, changes and removes the routes in the catalogs.
type routeEditor struct {
	process    *Process
	catalogs   []*catalog
	reader     *catalogReader
	supervisor *supervisor
	directory  *directory
}

// edit changes the stored routes. Its first argument has the routes of all catalogs, so that names stay unique.
type edit func(*coordination.StoredRoutes, *config.File) error

// Add implements api.Routes. It stores a route on its target, and returns when this process has started the route or has
// failed to. The error wraps route.ErrExists if the name is in use, and route.ErrInvalid if the route is invalid.
func (e *routeEditor) Add(ctx context.Context, spec route.Spec) error {
	c, err := e.catalogFor(ctx, &spec) // first, so that a rejected route creates no state topic
	if err != nil {
		return err
	}
	if spec.Direction == route.Forward { // a failback checks the owner of each topic
		if err := e.process.checkOwners(ctx, &spec); err != nil {
			return err
		}
	}
	return e.change(ctx, c, spec.ID(), e.adding(&spec))
}

// Check implements controlplane.Routes. It does not read the owner records.
func (e *routeEditor) Check(ctx context.Context, spec route.Spec) error {
	_, err := e.catalogFor(ctx, &spec)
	return err
}

// catalogFor checks a new route, and returns the catalog for it.
func (e *routeEditor) catalogFor(ctx context.Context, spec *route.Spec) (*catalog, error) {
	if len(e.catalogs) == 0 {
		return nil, errNoCatalog
	}
	location := e.directory.file().Coordination.StateLocation(spec.Target)
	c := e.catalogs[max(0, slices.IndexFunc(e.catalogs, func(c *catalog) bool { return c.location == location }))]
	if c.location == location { // otherwise the target is unknown, and the edit reports that
		switch err := e.reader.readNow(ctx, c); {
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			return nil, fmt.Errorf("%w: a route keeps its state on its target; "+
				"grant the ACLs in docs/guides/deploy.md#prerequisites: %w", route.ErrInvalid, err)
		case err != nil && !errors.Is(err, ErrNoState) && !errors.Is(err, errNoTarget):
			return nil, err
		}
	}
	var stored coordination.StoredRoutes
	e.supervisor.inspect(func(*definitions) { stored = c.stored })
	return c, e.apply(c, &stored, e.adding(spec))
}

func (e *routeEditor) adding(spec *route.Spec) edit {
	return func(c *coordination.StoredRoutes, f *config.File) error {
		if f.Defines(spec.ID()) || c.Has(spec.ID()) {
			return fmt.Errorf("%w: there is already a route called %q", route.ErrExists, spec.Name)
		}
		if err := e.process.checkRouteCount(countRoutes(f, c.Routes) + 1); err != nil {
			return fmt.Errorf("%w: %w", route.ErrInvalid, err)
		}
		return f.Authority().AddRoute(c, *spec)
	}
}

// CreateState creates the state topic for the routes into a target if it is missing, and returns when this process has
// built those routes. After that target was replaced, the routes of the file then start with an empty state. Add does
// this too.
func (e *routeEditor) CreateState(ctx context.Context, target string) error {
	return e.changeOn(ctx, target, func(*coordination.StoredRoutes, *config.File) error { return nil })
}

// SetUse implements controlplane.Routes.
func (e *routeEditor) SetUse(ctx context.Context, id route.ID, source string, use route.Use) error {
	return e.changeOn(ctx, source, func(c *coordination.StoredRoutes, _ *config.File) error {
		c.Uses = maps.Collect(maps.All(c.Uses))
		c.Uses[id.StorageKey()] = use
		if use == route.Listed {
			delete(c.Uses, id.StorageKey())
		}
		return nil
	})
}

// changeOn changes the catalog of the routes into a target.
func (e *routeEditor) changeOn(ctx context.Context, target string, change edit) error {
	location := e.directory.file().Coordination.StateLocation(target)
	i := slices.IndexFunc(e.catalogs, func(c *catalog) bool { return c.location == location })
	if i < 0 {
		return errNoCatalog
	}
	return e.change(ctx, e.catalogs[i], route.ID{}, change)
}

// SetOriginalNames implements controlplane.Routes.
func (e *routeEditor) SetOriginalNames(ctx context.Context, reverse route.ID, originals map[string]string) error {
	return e.changeSpec(ctx, reverse, func(spec *route.Spec) { spec.OriginalNames = originals })
}

// changeSpec changes the definition of a stored direction.
func (e *routeEditor) changeSpec(ctx context.Context, id route.ID, change func(*route.Spec)) error {
	return e.changeStored(ctx, id, func(c *coordination.StoredRoutes, _ *config.File) error {
		i := slices.IndexFunc(c.Routes, func(spec route.Spec) bool { return spec.ID() == id })
		if i < 0 {
			return &route.NotFoundError{What: "route", Name: id.String()}
		}
		change(&c.Routes[i])
		return nil
	})
}

// Remove implements api.Routes. Every process then drains the route. Its checkpoints are kept, so adding the route again
// copies nothing twice. A reverse direction is removed with its route, and also if the file no longer has that route.
func (e *routeEditor) Remove(ctx context.Context, id route.ID) error {
	ids := []route.ID{id}
	stopped := e.directory.Reverse(id.Name).Uses.Reverse == route.Stopped // its cluster may be switched off
	hasReverse := id.Direction == route.Forward && e.catalogOf(id.Opposite()) != nil && !stopped
	if hasReverse && !e.directory.file().Defines(id) {
		ids = []route.ID{id.Opposite()}
		if e.catalogOf(id) != nil {
			ids = append(ids, id)
		}
	}
	if err := e.checkNoGateways(ctx, ids); err != nil {
		return err
	}
	for _, one := range ids {
		err := e.changeStored(ctx, one, func(c *coordination.StoredRoutes, f *config.File) error {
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
func (e *routeEditor) checkNoGateways(ctx context.Context, directions []route.ID) error {
	for _, id := range directions {
		if c, running := e.directory.Controller(id); running && c != nil && c.Cutovers() != nil {
			if ids, err := c.Cutovers().Gateways().StoredIDs(ctx); err != nil && !errors.Is(err, offsets.ErrCorrupt) {
				return err
			} else if len(ids) > 0 {
				return fmt.Errorf("%w: the gateways %q follow route %s; "+
					"stop them, and run `causeway gateways remove ID --route %[3]s` for those that stay listed",
					route.ErrExists, ids, id.Name)
			}
		}
	}
	return nil
}

// changeStored changes the catalog that holds a route.
func (e *routeEditor) changeStored(ctx context.Context, id route.ID, change edit) error {
	if len(e.catalogs) == 0 {
		return errNoCatalog
	}
	f := e.directory.file()
	c := e.catalogOf(id)
	if c == nil && !f.Defines(id) { // another process may have only just added the route
		err := e.reader.Refresh(ctx)
		c = e.catalogOf(id)
		if c == nil && err != nil {
			return err
		}
	}
	if c == nil {
		return change(&coordination.StoredRoutes{}, f) // for its error
	}
	return e.change(ctx, c, id, change)
}

func (e *routeEditor) catalogOf(id route.ID) (c *catalog) {
	e.supervisor.inspect(func(d *definitions) { c = d.catalogOf(id) })
	return c
}

// apply makes an edit to own, which is the content of c. The edit also sees the routes of the other catalogs, as of their
// latest read.
func (e *routeEditor) apply(c *catalog, own *coordination.StoredRoutes, change edit) error {
	var others coordination.StoredRoutes
	var f *config.File
	e.supervisor.inspect(func(d *definitions) {
		*own = d.withCurrentNames(c, *own)
		others = d.storedElsewhere(c)
		f = d.file
	})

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
func (e *routeEditor) change(ctx context.Context, c *catalog, id route.ID, change edit) error {
	apply := func(own *coordination.StoredRoutes) error { return e.apply(c, own, change) }
	if err := coordination.UpdateRoutes(ctx, c, apply); err != nil {
		return err
	}
	if err := e.reader.readNow(ctx, c); err != nil {
		return fmt.Errorf("the change was stored, but this process has not applied it yet: %w", err)
	}
	if err := e.directory.awaitStart(ctx, id); err != nil {
		return fmt.Errorf("the change was stored, but route %s has not started yet: %w", id, err)
	}
	return nil
}
