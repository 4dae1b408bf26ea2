package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Routes gives the controller of one route access to the other routes of its deployment. The wiring implements it.
type Routes interface {
	Entries() []control.RouteEntry
	// CatalogProblem returns the reason why Entries may lack routes that share their state store with the routes into a
	// target, or nil. The loss of another cluster must not change the verdict on this route.
	CatalogProblem(target string) error
	Check(ctx context.Context, spec control.RouteSpec) error
	Add(ctx context.Context, spec control.RouteSpec) error
	Update(ctx context.Context, name string, change func(*control.RouteSpec)) error
	// Controller returns the controller of a route that runs in this process. One process normally leads all routes,
	// but the term of each route starts separately.
	Controller(name string) (*Controller, bool)
}

// definition implements controller.Deps.Definition.
func (c *Controller) definition() *control.RouteSpec {
	if c.deps.Routes == nil {
		return nil
	}
	if e, _ := (reverseRoutes{routes: c.deps.Routes}).entry(c.file.RouteName().Key()); e.Origin == control.OriginAPI {
		return &e.RouteSpec
	}
	return nil
}

// checkAuthority implements controller.Deps.CheckAuthority. A run-time route gets its permissions and filters from the
// file. It may have no fingerprint of the newer file, so the other routes show whether the file is outdated.
func (c *Controller) checkAuthority() error {
	if c.definition() == nil || c.deps.State == nil {
		return nil
	}
	entries := c.deps.Routes.Entries()
	for i := range entries {
		if other, running := c.deps.Routes.Controller(entries[i].Name); running && other.Outdated(other.deps.State()) {
			return fmt.Errorf("%w: the leader %s has an older configuration than route %s, so it adds no topic to a run-time route; "+
				"give that process the new file, and reload or restart it", control.ErrInvalid, c.deps.ID, entries[i].Name)
		}
	}
	return nil
}

// reverseRoutes implements failover.Routes.
type reverseRoutes struct {
	routes       Routes
	forward      *Controller // the route that has promoted the topics
	own          route.Route
	clustersOnly bool // see config.Compat
}

func (r reverseRoutes) entry(name string) (control.RouteEntry, bool) {
	entries := r.routes.Entries()
	if i := slices.IndexFunc(entries, func(e control.RouteEntry) bool { return e.Name == name }); i >= 0 {
		return entries[i], true
	}
	return control.RouteEntry{}, false
}

// Choose implements failover.Routes. It prefers the route that has promoted the topics before, because that route has
// the settings with which the operator wants them mirrored.
func (r reverseRoutes) Choose(ctx context.Context, requested string, mapping map[string]string) (string, error) {
	if r.routes == nil || r.clustersOnly {
		return "", errors.New("a failback needs a controller with a YAML configuration file")
	}
	if requested != "" {
		return requested, r.check(ctx, requested, mapping)
	}
	name, entries := "", r.routes.Entries()
	for i := range entries {
		err := r.check(ctx, entries[i].Name, mapping)
		if r.opposite(&entries[i]) && r.hasPromoted(entries[i].Name, mapping) {
			return entries[i].Name, err
		}
		if err == nil && name == "" {
			name = entries[i].Name
		}
	}
	for n := 1; name == ""; n++ {
		name = r.own.Target + "-" + r.own.Source
		if n > 1 {
			name += "-" + strconv.Itoa(n)
		}
		if _, taken := r.entry(name); taken {
			name = ""
		}
	}
	return name, r.check(ctx, name, mapping)
}

func (r reverseRoutes) opposite(e *control.RouteEntry) bool {
	return e.Source == r.own.Target && e.Target == r.own.Source
}

func (r reverseRoutes) hasPromoted(name string, mapping map[string]string) bool {
	c, running := r.routes.Controller(name)
	return running && c.hasPromoted(func(p failover.Promotion) bool { return mapping[p.Topic] == p.TargetTopic })
}

// check returns why a route cannot mirror the topics back. The mapping comes from stored state, so it must not make
// Causeway write to a topic of the source that the files do not connect with the route.
func (r reverseRoutes) check(ctx context.Context, name string, mapping map[string]string) error {
	topics := slices.Sorted(maps.Keys(mapping))
	for _, topic := range topics {
		if err := r.forward.checkMapping(mapping[topic], topic); err != nil {
			return err
		}
	}
	e, exists := r.entry(name)
	if !exists {
		spec := r.spec(name, mapping)
		spec.Mapping = mapping // with the topics that keep their names, so that all topics are checked
		return r.routes.Check(ctx, spec)
	}
	c, running := r.routes.Controller(name)
	switch {
	case !r.opposite(&e):
		return fmt.Errorf("route %s mirrors from %s to %s, which is not the opposite direction", name, e.Source, e.Target)
	case !running || c.cutovers == nil:
		return fmt.Errorf("route %s is not running", name)
	}
	for _, topic := range topics {
		if err := c.Permit(topic, mapping[topic]); err != nil {
			return fmt.Errorf("route %s: %w", name, err)
		}
		switch target := c.targetName(topic); {
		case e.Origin == control.OriginAPI:
		case target != mapping[topic]:
			return fmt.Errorf("route %s mirrors topic %s to topic %q instead of %s", name, topic, target, mapping[topic])
		case !c.Selects(topic) && !r.forward.Selects(target):
			return fmt.Errorf("topic %s is in route.topics.include of neither route %s nor route %s", topic, r.own.Key(), name)
		}
	}
	return nil
}

// checkMapping returns an error unless the route gives a source topic the target topic that stored state claims.
func (c *Controller) checkMapping(topic, target string) error {
	if own := c.targetName(topic); c.deps.Handler != nil && own != target {
		return fmt.Errorf("topic %s is stored with the target topic %s, but the route maps it to %q", topic, target, own)
	}
	return nil
}

// spec defines a new reverse route. It has no topic patterns, so it mirrors only the topics of failbacks.
func (r reverseRoutes) spec(name string, mapping map[string]string) control.RouteSpec {
	spec := control.RouteSpec{Name: name, Source: r.own.Target, Target: r.own.Source, Like: r.own.Key(), Mapping: maps.Clone(mapping)}
	maps.DeleteFunc(spec.Mapping, func(from, to string) bool { return from == to })
	return spec
}

// Prepare implements failover.Routes.
func (r reverseRoutes) Prepare(ctx context.Context, name string, mapping map[string]string) error {
	if _, err := r.Choose(ctx, name, mapping); err != nil {
		return err
	}
	if _, exists := r.entry(name); !exists {
		return r.routes.Add(ctx, r.spec(name, mapping))
	}
	c, running := r.routes.Controller(name)
	missing := maps.Clone(mapping)
	maps.DeleteFunc(missing, func(from, to string) bool { return running && c.targetName(from) == to })
	if len(missing) == 0 {
		return nil
	}
	return r.routes.Update(ctx, name, func(spec *control.RouteSpec) {
		merged := map[string]string{}
		maps.Copy(merged, spec.Mapping)
		maps.Copy(merged, missing)
		spec.Mapping = merged
	})
}

// Manager implements failover.Routes.
func (r reverseRoutes) Manager(name string) *failover.Manager {
	if c, running := r.routes.Controller(name); running {
		return c.cutovers
	}
	return nil
}
