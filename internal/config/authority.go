package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// Authority decides what the routes that are added at run time may do.
//
// The state is usually on the target, which is often the less trusted cluster, and a stored record does not prove that
// it came from the API. Each process therefore derives from its own file what stored routes and stored assignments may
// do. File.ForRoute checks a route, and Filter.Permit checks a topic. docs/guides/security.md#stored-state describes the rules.
type Authority struct{ file *File }

// AllowKey is the key that limits the routes that are added at run time.
const AllowKey = "runtime_routes.allow"

// grants returns the permissions for run-time routes in all directions. They are the entries of runtime_routes.allow, or
// by default the directions of the file's routes.
func (a Authority) grants() (all []AllowedRoute) {
	if a.file.Server.ReadOnly {
		return nil
	}
	if a.file.RuntimeRoutes.Allow != nil {
		return slices.Clone(a.file.RuntimeRoutes.Allow)
	}
	routes := a.file.expand().routes
	for i := range routes {
		all = append(all, AllowedRoute{Source: routes[i].Source, Target: routes[i].Target})
	}
	return all
}

// Targets returns the sorted names of the clusters that run-time routes may write to. By default they include the
// sources of the file's routes, because a failback writes there.
func (a Authority) Targets() (names []string) {
	if a.file.Compat.Unrestricted {
		return sortedKeys(a.file.NamedClusters())
	}
	for _, g := range a.grants() {
		names = append(names, g.Target)
		if a.file.RuntimeRoutes.Allow == nil {
			names = append(names, g.Source)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// restrict applies the file to one, which is the configuration of the run-time route spec. The route gets its grants,
// and the filters, transforms, group excludes and subject excludes of the file's routes in its direction. An error wraps
// route.ErrNotAllowed.
func (a Authority) restrict(one *Route, spec *route.Spec) error {
	if a.file.Compat.Unrestricted {
		return nil
	}
	one.restricted = true
	excluded, syncsACLs := a.inherit(one, spec.Like)

	byDefault := a.file.RuntimeRoutes.Allow == nil
	reason := "it has no entry from " + spec.Source + " to " + spec.Target
	for _, g := range a.grants() {
		opposite := g.Source == spec.Target && g.Target == spec.Source
		switch {
		case byDefault && opposite && one.copiesNothing() && spec.OffsetsGroup == "":
			// it can replace a lost state topic after a failback
			one.granted = append(one.granted, AllowedRoute{Exclude: []string{".*"}})
		case g.Source != spec.Source || g.Target != spec.Target:
		case one.Sync.ACLs.Enabled && !g.SyncACLs && !syncsACLs:
			reason = "ACL sync from " + g.Source + " to " + g.Target + " needs an entry with sync_acls: true"
		case spec.OffsetsGroup != "" && byDefault: // it could be the group of a consumer or of another route
			reason = "offsets_group needs an entry from " + g.Source + " to " + g.Target
		case byDefault:
			one.granted = append(one.granted, AllowedRoute{Exclude: excluded})
		default:
			one.granted = append(one.granted, g)
		}
	}
	if one.NeedsPromotion() {
		a.grantFailback(one, excluded)
	}

	switch {
	case a.file.Server.ReadOnly:
		return fmt.Errorf("%w by server.read_only: a read-only process runs only the routes of its file", route.ErrNotAllowed)
	case len(one.granted) == 0:
		return fmt.Errorf("%w by %s: %s", route.ErrNotAllowed, AllowKey, reason)
	case one.Topics.Reversed(): // it need not copy all topics that the route names
		return nil
	}

	// Discovery skips the forbidden topics that a pattern matches. A topic that the route names is an error instead.
	filter, _ := one.Filter() // ForRoute has already reported any error
	rules := one.HandlerWithoutFile()
	for _, topic := range slices.Concat(selection.Literals(spec.Topics), sortedKeys(spec.Mapping)) {
		if err := filter.Permit(topic, rules.TargetName(topic)); err != nil {
			return err
		}
	}
	return nil
}

// grantFailback adds the default grant of a reverse direction. A route that was added at run time stays within the limits
// of the file's routes in its forward direction. excluded holds the excluded topics of those in the reverse direction.
func (a Authority) grantFailback(one *Route, excluded []string) {
	if a.file.HasRoute(one.RouteName().ID().Name) { // the file has defined all of its settings
		one.granted = []AllowedRoute{{}}
		return
	}
	forward := *one
	forward.Source, forward.Target = forward.Target, forward.Source
	originals, syncsACLs := a.inherit(&forward, "")
	inFile := slices.ContainsFunc(a.grants(), func(g AllowedRoute) bool {
		return g.Source == forward.Source.Name && g.Target == forward.Target.Name
	})
	if inFile && (syncsACLs || !forward.Sync.ACLs.Enabled) {
		one.granted = append(one.granted, AllowedRoute{Exclude: excluded, excludeTargets: originals})
		one.Sync.Groups = forward.Sync.Groups
		one.Sync.Schemas = forward.Sync.Schemas
	}
}

// inherit copies the filters, transforms, group excludes and subject excludes of the file's routes between the same
// clusters to the run-time route one. It returns the excluded topics of those routes, and whether one of them syncs ACLs.
// If several have a filter or a transform for a topic, the route called like takes precedence, and then the first one.
func (a Authority) inherit(one *Route, like string) (excluded []string, syncsACLs bool) {
	var inherited []handler.Rule
	_ = a.file.EachRoute(func(other *Route) error {
		sameNames := other.Source.Name == one.Source.Name && other.Target.Name == one.Target.Name
		if !sameNames && !sameClusters(one, other) {
			return nil
		}
		rules := withOnly(other.Topics.Rules, recordSettings)
		if other.RouteName().ID().Name == like {
			inherited = slices.Concat(rules, inherited)
		} else {
			inherited = append(inherited, rules...)
		}
		if groups := &one.Sync.Groups; len(groups.Include) > 0 {
			groups.Exclude = slices.Concat(groups.Exclude, other.Sync.Groups.Exclude)
		}
		if one.SyncsSchemas() {
			one.Sync.Schemas.Exclude = slices.Concat(one.Sync.Schemas.Exclude, other.Sync.Schemas.Exclude)
		}
		excluded = append(excluded, other.Topics.Exclude...)
		syncsACLs = syncsACLs || other.Sync.ACLs.Enabled
		return nil
	})
	one.Topics.Rules = slices.Concat(one.Topics.Rules, inherited)
	return excluded, syncsACLs
}

// SameFor reports whether a run-time route has the same grants and the same inherited settings under both authorities.
func (a Authority) SameFor(spec *route.Spec, next Authority) bool {
	before, err := a.file.ForRoute(spec)
	if err != nil {
		return false
	}
	after, err := next.file.ForRoute(spec)
	if err != nil {
		return false
	}
	sameGrants := reflect.DeepEqual(before.granted, after.granted)
	sameTopics := reflect.DeepEqual(before.Topics, after.Topics)
	return sameGrants && sameTopics && reflect.DeepEqual(before.Sync, after.Sync)
}

// AddRoute adds a run-time route to the catalog. The error wraps route.ErrInvalid if the route is invalid with this
// file, or if it conflicts with another route.
func (a Authority) AddRoute(catalog *coordination.StoredRoutes, spec route.Spec) error {
	if i := slices.IndexFunc(catalog.Routes, hasID(route.ID{Name: spec.Like})); i >= 0 {
		// Only a route of the file has further settings.
		like := &catalog.Routes[i]
		spec.Like = like.Like
		spec.SyncACLs = spec.SyncACLs || like.SyncACLs
		if len(spec.Groups) == 0 {
			spec.Groups = like.Groups
		}
	}
	err := checkOverlap(a.file, &spec, append(a.file.RouteSpecs(), catalog.Routes...))
	i := slices.IndexFunc(catalog.Removed, hasID(spec.ID()))
	// After a cluster was renamed, the route record still shows whether the checkpoints fit.
	clusters := a.file.NamedClusters()
	differs := func(old, now string) bool { return old != now && clusters[old].Known() }
	if i >= 0 && (differs(catalog.Removed[i].Source, spec.Source) || differs(catalog.Removed[i].Target, spec.Target)) {
		err = InvalidValue("name", spec.Name, fmt.Sprintf("holds the checkpoints of a route from %s to %s; choose another name",
			catalog.Removed[i].Source, catalog.Removed[i].Target))
	}
	if err != nil {
		return fmt.Errorf("%w: %s", route.ErrInvalid, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	catalog.Routes = append(catalog.Routes, spec)
	catalog.Removed = slices.DeleteFunc(catalog.Removed, hasID(spec.ID()))
	return nil
}

// RemoveRoute removes a run-time route from the catalog, and returns it.
func (a Authority) RemoveRoute(catalog *coordination.StoredRoutes, id route.ID) (route.Spec, error) {
	i := slices.IndexFunc(catalog.Routes, hasID(id))
	switch {
	case a.file.Defines(id):
		return route.Spec{}, fmt.Errorf("%w: route %s is defined by the configuration file or the flags; change it there, or pause it",
			route.ErrUnsupported, id.Name)
	case i < 0:
		return route.Spec{}, &route.NotFoundError{What: "route", Name: id.String()}
	}
	spec := catalog.Routes[i]
	catalog.Routes = slices.Delete(catalog.Routes, i, i+1)
	catalog.Removed = append(catalog.Removed, route.Spec{
		Name:         spec.Name,
		Direction:    spec.Direction,
		Source:       spec.Source,
		Target:       spec.Target,
		Rename:       spec.Rename,
		Like:         spec.Like,
		OffsetsGroup: spec.OffsetsGroup,
	})
	return spec, nil
}

func hasID(id route.ID) func(route.Spec) bool {
	return func(s route.Spec) bool { return s.ID() == id }
}
