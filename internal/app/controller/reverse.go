package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/control"
)

// reverseRoutes implements failover.Routes.
type reverseRoutes struct {
	routes   Routes
	settings *settings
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
	if r.routes == nil || r.settings.file.Compat.ClustersOnly {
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
		name = r.settings.route.Target + "-" + r.settings.route.Source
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
	return e.Source == r.settings.route.Target && e.Target == r.settings.route.Source
}

func (r reverseRoutes) hasPromoted(name string, mapping map[string]string) bool {
	c, running := r.routes.Controller(name)
	return running && slices.ContainsFunc(c.view.promotions(), func(p failover.Promotion) bool { return mapping[p.Topic] == p.TargetTopic })
}

// check returns why a route cannot mirror the topics back.
func (r reverseRoutes) check(ctx context.Context, name string, mapping map[string]string) error {
	e, exists := r.entry(name)
	if !exists {
		return r.routes.Check(ctx, r.spec(name, mapping))
	}
	c, running := r.routes.Controller(name)
	switch {
	case !r.opposite(&e):
		return fmt.Errorf("route %s mirrors from %s to %s, which is not the opposite direction", name, e.Source, e.Target)
	case !running || c.cutovers == nil:
		return fmt.Errorf("route %s is not running", name)
	}
	for _, topic := range slices.Sorted(maps.Keys(mapping)) {
		if reason := c.Exclusion(topic); reason != "" {
			return fmt.Errorf("route %s cannot mirror topic %s: %s", name, topic, reason)
		}
		if target := c.view.mapped(topic); target != mapping[topic] && e.Origin != control.OriginAPI {
			return fmt.Errorf("route %s mirrors topic %s to topic %q instead of %s", name, topic, target, mapping[topic])
		}
	}
	return nil
}

// spec defines a new reverse route. It has no topic patterns, so it mirrors only the topics of failbacks.
func (r reverseRoutes) spec(name string, mapping map[string]string) control.RouteSpec {
	own := r.settings.route
	spec := control.RouteSpec{Name: name, Source: own.Target, Target: own.Source, Like: own.Key(), Mapping: maps.Clone(mapping)}
	maps.DeleteFunc(spec.Mapping, func(from, to string) bool { return from == to })
	return spec
}

// Prepare implements failover.Routes.
func (r reverseRoutes) Prepare(ctx context.Context, name string, mapping map[string]string) error {
	if _, exists := r.entry(name); !exists {
		return r.routes.Add(ctx, r.spec(name, mapping))
	}
	if err := r.check(ctx, name, mapping); err != nil {
		return err
	}
	c, running := r.routes.Controller(name)
	missing := maps.Clone(mapping)
	maps.DeleteFunc(missing, func(from, to string) bool { return running && c.view.mapped(from) == to })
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
