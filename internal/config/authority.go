package config

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// The state is usually on the target, which is often the less trusted cluster, and a stored record does not prove that
// it came from the API. Each process therefore derives from its own file what stored routes and stored assignments may
// do. ForRoute checks a route, and Filter.Permit checks a topic. docs/guides/api-access.md describes the rules.

// RuntimeRoutes limits the routes that are added at run time.
type RuntimeRoutes struct {
	// The clusters and topics that [routes added at run time](../guides/api-access.md#stored-state) may use. If unset, these are the
	// directions of the file's routes without their excluded topics, and the failback of promoted topics. An empty
	// list allows nothing.
	Allow AllowList `yaml:"allow,omitempty" reload:"process"`
}

// AllowList is the value of runtime_routes.allow. It is nil if the key is not set.
type AllowList []AllowedRoute

// IsZero implements yaml.IsZeroer. Without it, an empty list would be omitted, and would then be read as the default.
func (l AllowList) IsZero() bool { return l == nil }

// AllowedRoute is one entry of runtime_routes.allow.
type AllowedRoute struct {
	Source   string   `yaml:"source"`              // the name of the cluster to read from
	Target   string   `yaml:"target"`              // the name of the cluster to write to
	Topics   []string `yaml:"topics,omitempty"`    // patterns (RE2) of the allowed topics; if empty, all topics are allowed
	Exclude  []string `yaml:"exclude,omitempty"`   // patterns of topics that are not allowed, even if they match topics
	SyncACLs bool     `yaml:"sync_acls,omitempty"` // whether the routes may sync ACLs

	excludeTargets []string // like Exclude, but for the target topics
}

const allowKey = "runtime_routes.allow"

// grants returns the permissions for run-time routes in all directions. They are the entries of runtime_routes.allow, or
// by default the directions of the file's routes.
func (f *File) grants() (all []AllowedRoute) {
	if f.Server.ReadOnly {
		return nil
	}
	if f.RuntimeRoutes.Allow != nil {
		return slices.Clone(f.RuntimeRoutes.Allow)
	}
	routes := f.expand().routes
	for i := range routes {
		all = append(all, AllowedRoute{Source: routes[i].Source, Target: routes[i].Target})
	}
	return all
}

// NeedsPromotion reports whether f is a reverse direction that only the default allows. It may then copy only the topics
// that the route selects and that its forward direction has promoted.
func (f *File) NeedsPromotion() bool {
	return f.Route.Topics.Reversed && f.RuntimeRoutes.Allow == nil && !f.Compat.Unrestricted
}

// RuntimeTargets returns the sorted names of the clusters that run-time routes may write to. By default they include the
// sources of the file's routes, because a failback writes there.
func (f *File) RuntimeTargets() (names []string) {
	if f.Compat.Unrestricted {
		return sortedKeys(f.NamedClusters())
	}
	for _, g := range f.grants() {
		names = append(names, g.Target)
		if f.RuntimeRoutes.Allow == nil {
			names = append(names, g.Source)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// validateAllow validates runtime_routes.allow.
func (f *File) validateAllow() error {
	var errs []error
	clusters := f.NamedClusters()
	for i, entry := range f.RuntimeRoutes.Allow {
		key := fmt.Sprintf("%s[%d].", allowKey, i)
		_, topicsErr := compilePatterns(key+"topics", "topics", entry.Topics)
		_, excludeErr := compilePatterns(key+"exclude", "topics", entry.Exclude)
		errs = append(errs, checkCluster(key+"source", entry.Source, clusters), checkCluster(key+"target", entry.Target, clusters), topicsErr, excludeErr)
	}
	return errors.Join(errs...)
}

// restrict applies the file to one, which is the configuration of the run-time route spec. The route gets its grants,
// and the filters, transforms and group excludes of the file's routes in its direction. An error wraps
// route.ErrNotAllowed.
func (f *File) restrict(one *File, spec *route.Spec) error {
	if f.Compat.Unrestricted {
		return nil
	}
	one.stored = true
	excluded, syncsACLs := f.inherit(one, spec.Like)
	reason := "it has no entry from " + spec.Source + " to " + spec.Target
	for _, g := range f.grants() {
		switch byDefault := f.RuntimeRoutes.Allow == nil; {
		case byDefault && g.Source == spec.Target && g.Target == spec.Source && one.copiesNothing() && spec.OffsetsGroup == "":
			one.granted = append(one.granted, AllowedRoute{Exclude: []string{".*"}}) // it can replace a lost state topic after a failback
		case g.Source != spec.Source || g.Target != spec.Target:
		case one.Route.Sync.ACLs.Enabled && !g.SyncACLs && !syncsACLs:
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
		f.grantFailback(one, excluded)
	}
	switch {
	case f.Server.ReadOnly:
		return fmt.Errorf("%w by server.read_only: a read-only process runs only the routes of its file", route.ErrNotAllowed)
	case len(one.granted) == 0:
		return fmt.Errorf("%w by %s: %s", route.ErrNotAllowed, allowKey, reason)
	case one.Route.Topics.Reversed: // it need not copy all topics that the route names
		return nil
	}
	// Discovery skips the forbidden topics that a pattern matches. A topic that the route names is an error instead.
	filter, _ := one.Filter() // ForRoute has already reported any error
	for _, topic := range slices.Concat(selection.Literals(spec.Topics), sortedKeys(spec.Mapping)) {
		if err := filter.Permit(topic, one.targetName(topic)); err != nil {
			return err
		}
	}
	return nil
}

// grantFailback adds the default grant of a reverse direction. A route that was added at run time stays within the limits
// of the file's routes in its forward direction. excluded holds the excluded topics of those in the reverse direction.
func (f *File) grantFailback(one *File, excluded []string) {
	if f.HasRoute(route.NameOf(one.RouteName().Key())) { // the file has defined all of its settings
		one.granted = []AllowedRoute{{}}
		return
	}
	forward := *one
	r := &forward.Route
	r.Source, r.Target = r.Target, r.Source
	originals, syncsACLs := f.inherit(&forward, "")
	inFile := slices.ContainsFunc(f.grants(), func(g AllowedRoute) bool { return g.Source == r.Source.Name && g.Target == r.Target.Name })
	if inFile && (syncsACLs || !r.Sync.ACLs.Enabled) {
		one.granted = append(one.granted, AllowedRoute{Exclude: excluded, excludeTargets: originals})
		one.Route.Sync.Groups = r.Sync.Groups
	}
}

// inherit copies the filters, transforms and group excludes of the file's routes between the same clusters to the run-time
// route one. It returns the excluded topics of those routes, and whether one of them syncs ACLs. If several have a filter or
// a transform for a topic, the route called like takes precedence, and then the first one.
func (f *File) inherit(one *File, like string) (excluded []string, syncsACLs bool) {
	own := &one.Route
	own.Topics.Overrides = map[string]handler.TopicConfig{}
	_ = f.EachRoute(func(other *File) error {
		r := &other.Route
		if sameNames := r.Source.Name == own.Source.Name && r.Target.Name == own.Target.Name; !sameNames && !one.SameClusters(other) {
			return nil
		}
		for topic, settings := range r.Topics.Overrides {
			_, found := own.Topics.Overrides[topic]
			if (settings.Filter != nil || settings.Transform != nil) && (!found || other.RouteName().Key() == like) {
				own.Topics.Overrides[topic] = settings
			}
		}
		if groups := &own.Sync.Groups; len(groups.Include) > 0 {
			groups.Exclude = slices.Concat(groups.Exclude, r.Sync.Groups.Exclude)
		}
		excluded = append(excluded, r.Topics.Exclude...)
		syncsACLs = syncsACLs || r.Sync.ACLs.Enabled
		return nil
	})
	return excluded, syncsACLs
}

func (f *File) copiesNothing() bool {
	r := &f.Route
	return len(r.Topics.Include)+len(r.Topics.Mapping)+len(r.Sync.Groups.Include) == 0 && !r.Sync.ACLs.Enabled && !r.Topics.Reversed
}

// SameAuthority reports whether a run-time route has the same grants and the same inherited settings with both files.
func (f *File) SameAuthority(next *File, spec *route.Spec) bool {
	a, errA := f.ForRoute(spec)
	b, errB := next.ForRoute(spec)
	return errA == nil && errB == nil && reflect.DeepEqual(a.granted, b.granted) &&
		reflect.DeepEqual(a.Route.Topics.Overrides, b.Route.Topics.Overrides) && reflect.DeepEqual(a.Route.Sync, b.Route.Sync)
}

// permit is a compiled grant. It reports whether the grant covers copying a source topic to a target topic.
type permit func(topic, target string) bool

// compilePermit returns the permit for a route that has the given topic mapping.
func compilePermit(g *AllowedRoute, mapping map[string]string) permit {
	var patterns, targets Filter // ValidateRoute has already reported any error
	patterns.include, _ = compilePatterns("", "", g.Topics)
	patterns.exclude, _ = compilePatterns("", "", g.Exclude)
	targets.exclude, _ = compilePatterns("", "", g.excludeTargets)
	included := func(topic string) bool { return len(g.Topics) == 0 || patterns.included(topic) }
	// A mapping can name any existing topic, so its target must be an allowed topic too.
	return func(topic, target string) bool {
		mapped := mapping[topic] != "" || mapping[target] == topic // a reverse direction reads the mapping backwards
		return included(topic) && patterns.Exclusion(topic) == "" && targets.Exclusion(target) == "" && (!mapped || included(target))
	}
}

// Permit returns an error that wraps route.ErrNotAllowed unless the file allows the route to copy a source topic to a
// target topic, whatever the stored assignment says. See also File.NeedsPromotion.
func (f Filter) Permit(topic, target string) error {
	reason := ""
	switch {
	case f.unrestricted:
	case selection.Internal(topic):
		reason = "it is an internal topic"
	case f.Exclusion(topic) != "":
		reason = "it " + f.Exclusion(topic)
	case f.selectedOnly && f.SkipReason(topic, false) != "":
		reason = "route.topics.include does not select it, and with server.read_only or in a failback only selected topics are mirrored"
	case f.stored && !slices.ContainsFunc(f.permits, func(covers permit) bool { return covers(topic, target) }):
		reason = allowKey + " does not cover copying it to topic " + target
	}
	if reason != "" {
		return fmt.Errorf("topic %s is %w: %s", topic, route.ErrNotAllowed, reason)
	}
	return nil
}
