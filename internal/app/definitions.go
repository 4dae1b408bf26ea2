package app

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// definitions computes which routes should run, from the configuration file and the latest reads of the catalogs. It
// does no I/O. supervisor.mu guards it.
type definitions struct {
	file       *config.File
	catalogs   []*catalog // sorted by location; if there is none, routes cannot be added at run time
	stored     []route.Spec
	catalogErr error // why stored may be incomplete
}

// entries returns the routes that should run. The file takes precedence, so an operator can move a run-time route
// into the file.
func (d *definitions) entries() map[route.ID]route.Entry {
	all := map[route.ID]route.Entry{}
	for i := range d.stored {
		spec := &d.stored[i]
		if spec.Direction == route.Forward || d.useOf(spec) != route.Stopped && !d.hasLeftTheFile(spec) {
			all[spec.ID()] = route.Entry{Spec: *spec, Origin: route.OriginAPI}
		}
	}
	for _, spec := range d.file.RouteSpecs() {
		all[spec.ID()] = route.Entry{Spec: spec, Origin: route.OriginFile}
	}
	return all
}

// useOf returns what the catalog of a direction's source says about that direction.
func (d *definitions) useOf(spec *route.Spec) route.Use {
	for _, c := range d.catalogs {
		if c.location == d.file.Coordination.StateLocation(spec.Source) {
			return c.stored.Uses[spec.ID().StorageKey()]
		}
	}
	return route.Listed
}

// usesOf returns the uses of both directions of a route.
func (d *definitions) usesOf(forward *route.Spec) route.Uses {
	reverse := route.Spec{Name: forward.Name, Direction: route.Reverse, Source: forward.Target}
	return route.Uses{Forward: d.useOf(forward), Reverse: d.useOf(&reverse)}
}

// isNeeded reports whether a storage key belongs to anything but a reverse direction that was stopped.
func (d *definitions) isNeeded(key string) bool {
	return !slices.ContainsFunc(d.catalogs, func(c *catalog) bool { return c.inUse && c.stored.Uses[key] == route.Stopped })
}

// countRoutes returns the number of routes that run with a file and a catalog.
func countRoutes(f *config.File, stored []route.Spec) int {
	n := len(f.RouteSpecs())
	for i := range stored {
		if !f.Defines(stored[i].ID()) {
			n++
		}
	}
	return n
}

// anyRead reports whether a catalog of this deployment is readable.
func (d *definitions) anyRead() bool {
	return slices.ContainsFunc(d.catalogs, func(c *catalog) bool { return c.inUse && c.err == nil })
}

// holds reports whether the state of a route belongs in the location of a catalog.
func (d *definitions) holds(c *catalog, spec *route.Spec) bool {
	return d.file.Coordination.StateLocation(spec.Target) == c.location
}

// merge computes the list of stored routes from the catalogs, and why that list may be incomplete.
func (d *definitions) merge() {
	var problems []error
	var misplaced []route.Spec
	d.stored = nil
	for _, c := range d.catalogs {
		c.stored = d.withCurrentNames(c, c.content)
		held := func(spec route.Spec) bool { return d.holds(c, &spec) }
		// On any other cluster, the state topic may belong to a deployment with the same name and the opposite direction.
		c.inUse = slices.ContainsFunc(slices.Concat(d.file.RouteSpecs(), c.stored.Routes), held)
		for _, spec := range c.stored.Routes {
			switch {
			case held(spec) && d.isStored(spec.ID()):
				problems = append(problems, fmt.Errorf("two clusters hold a route called %s, and the route to %s does not run; "+
					"run `causeway routes remove %[1]s` twice, and add both routes with different names", spec.Name, spec.Target))
			case held(spec):
				d.stored = append(d.stored, spec)
			case c.inUse:
				spec.FoundOn = c.location
				misplaced = append(misplaced, spec)
			}
		}
	}
	for _, spec := range misplaced {
		if !d.isStored(spec.ID()) { // if a cluster has two names, both of its catalogs have all of its routes
			d.stored = append(d.stored, spec)
		}
	}
	for _, c := range d.catalogs {
		d.updateExpected(c)
		if c.expected && hasNoTopic(c.err) {
			problems = append(problems, fmt.Errorf("%w: %w", c.err, errLost))
		} else if c.expected && c.err != nil {
			problems = append(problems, c.err)
		}
		if len(d.unnamedTargets(c)) > 0 {
			backoff.Wake(c.reread)
		}
	}
	d.catalogErr = errors.Join(problems...)
}

func (d *definitions) isStored(id route.ID) bool {
	return coordination.StoredRoutes{Routes: d.stored}.Has(id)
}

// updateExpected decides whether a catalog may hold routes. Only another catalog is evidence that it holds none.
func (d *definitions) updateExpected(c *catalog) {
	wasNamed := c.named
	wasExpected := c.expected
	c.named = slices.ContainsFunc(d.catalogs, func(other *catalog) bool {
		return other.inUse && slices.ContainsFunc(other.stored.OtherTargets[c.location], d.isNeeded)
	})
	holdsRoutes := slices.ContainsFunc(c.stored.Routes, func(spec route.Spec) bool { return d.useOf(&spec) != route.Stopped })
	c.expected = !errors.Is(c.err, errNoTarget) &&
		(c.named || holdsRoutes || !d.anyRead() && !errors.Is(c.err, ErrNoState))
	if c.err != nil && (c.named && !wasNamed || c.expected && !wasExpected) {
		backoff.Wake(c.reread)
	}
}

// unnamedTargets returns the entries that StoredRoutes.OtherTargets of a catalog lacks.
func (d *definitions) unnamedTargets(c *catalog) map[string][]string {
	names := map[string][]string{}
	for _, other := range d.catalogs {
		for i := range other.stored.Routes {
			key := other.stored.Routes[i].ID().StorageKey()
			if c.inUse && other != c && other.inUse && !slices.Contains(c.stored.OtherTargets[other.location], key) {
				names[other.location] = append(names[other.location], key)
			}
		}
	}
	return names
}

// catalogOf returns the catalog from which a route was read, or nil.
func (d *definitions) catalogOf(id route.ID) *catalog {
	for _, c := range d.catalogs {
		if slices.ContainsFunc(d.stored, func(spec route.Spec) bool {
			return spec.ID() == id && c.location == cmp.Or(spec.FoundOn, d.file.Coordination.StateLocation(spec.Target))
		}) {
			return c
		}
	}
	return nil
}

// allowsTarget reports whether a route may have its state in the location of a catalog.
func (d *definitions) allowsTarget(c *catalog) bool {
	return c.location == config.SharedLocation || c.inUse || slices.Contains(d.file.Authority().Targets(), c.location)
}

// isAbsent reports whether the error of a read means that a catalog need not be read again soon.
func (d *definitions) isAbsent(c *catalog, err error) bool {
	// If no catalog is readable, none can report that this cluster has got a route.
	hasNoState := errors.Is(err, ErrNoState) && !c.expected && d.anyRead()
	return !c.inUse && (errors.Is(err, errNoTarget) || hasNoState)
}

// storedElsewhere returns the routes of all catalogs but one.
func (d *definitions) storedElsewhere(c *catalog) (others coordination.StoredRoutes) {
	for _, other := range d.catalogs {
		if other != c && other.inUse {
			others.Routes = append(others.Routes, other.stored.Routes...)
			others.Removed = append(others.Removed, other.stored.Removed...)
		}
	}
	return others
}
