package config

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// The state is usually on the target, which is often the less trusted cluster, and a stored record does not prove that
// it came from the API. Each process therefore derives from its own file what stored routes and stored assignments may
// do. ForRoute checks a route, and Filter.Permit checks a topic. docs/security.md describes the rules.

// RuntimeRoutes limits the routes that are added at run time.
type RuntimeRoutes struct {
	// The clusters and topics that [routes added at run time](security.md#stored-state) may use. If unset, these are the
	// directions of the file's routes without their excluded topics, and the failback of their topics. An empty list
	// allows nothing.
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
}

const allowKey = "runtime_routes.allow"

// grant is a permission for run-time routes. It is an entry of runtime_routes.allow, or a part of the default.
type grant struct {
	AllowedRoute

	// If forward is set, the grant covers only the failback of that route of the file. Topics and Exclude then match
	// the source topics of that route, and names is its topic mapping.
	forward string
	names   handler.Config
	groups  GroupSync // the group sync of the forward route
}

// grants returns the permissions for run-time routes in all directions.
func (f *File) grants() (all []grant) {
	if f.Server.ReadOnly {
		return nil
	}
	for _, entry := range f.RuntimeRoutes.Allow {
		all = append(all, grant{AllowedRoute: entry})
	}
	if f.RuntimeRoutes.Allow != nil {
		return all
	}
	routes := f.expand().routes
	for i := range routes {
		r := &routes[i]
		all = append(all, grant{AllowedRoute: AllowedRoute{Source: r.Source, Target: r.Target}}, grant{
			AllowedRoute: AllowedRoute{
				Source: r.Target, Target: r.Source, Topics: r.Topics.Include, Exclude: r.Topics.Exclude, SyncACLs: r.Sync.ACLs.Enabled,
			},
			forward: r.Name, groups: r.Sync.Groups,
			names: handler.Config{Rename: r.Topics.Rename, Mapping: r.Topics.Mapping, MappingFile: r.Topics.MappingFile},
		})
	}
	return all
}

// RuntimeTargets returns the sorted names of the clusters that run-time routes may write to. By default they include the
// sources of the file's routes, because a failback writes there.
func (f *File) RuntimeTargets() (names []string) {
	if f.Compat.Unrestricted {
		return sortedKeys(f.NamedClusters())
	}
	grants := f.grants()
	for i := range grants {
		names = append(names, grants[i].Target)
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
// control.ErrNotAllowed.
func (f *File) restrict(one *File, spec *control.RouteSpec) error {
	if f.Compat.Unrestricted {
		return nil
	}
	one.stored = true
	excluded, syncsACLs := f.inherit(one, spec.Like)
	reason := "it has no entry from " + spec.Source + " to " + spec.Target
	grants := f.grants()
	for i := range grants {
		g := &grants[i]
		if g.Source != spec.Source || g.Target != spec.Target {
			continue
		}
		if g.SyncACLs = g.SyncACLs || syncsACLs; g.forward == "" && f.RuntimeRoutes.Allow == nil {
			g.Exclude = excluded
		}
		if objection := g.objection(one, spec); objection != "" {
			reason = objection
		} else {
			one.granted = append(one.granted, *g)
		}
	}
	switch {
	case f.Server.ReadOnly:
		return fmt.Errorf("%w by server.read_only: a read-only process runs only the routes of its file", control.ErrNotAllowed)
	case len(one.granted) == 0:
		return fmt.Errorf("%w by %s: %s", control.ErrNotAllowed, allowKey, reason)
	}
	// Discovery skips the forbidden topics that a pattern matches. A topic that the route names is an error instead.
	filter, _ := one.Filter() // ForRoute has already reported any error
	for _, topic := range slices.Concat(selection.Literals(spec.Topics), sortedKeys(spec.Mapping)) {
		if _, err := filter.Permit(topic, one.targetName(topic)); err != nil {
			return err
		}
	}
	return nil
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
		excluded, syncsACLs = append(excluded, r.Topics.Exclude...), syncsACLs || r.Sync.ACLs.Enabled
		return nil
	})
	return excluded, syncsACLs
}

// objection returns why a grant for the route's direction does not cover the route's settings, or "".
func (g *grant) objection(one *File, spec *control.RouteSpec) string {
	groups := &one.Route.Sync.Groups
	switch {
	case one.Route.Sync.ACLs.Enabled && !g.SyncACLs:
		return "ACL sync from " + g.Source + " to " + g.Target + " needs an entry with sync_acls: true"
	case spec.OffsetsGroup != "" && one.RuntimeRoutes.Allow == nil: // it could be the group of a consumer or of another route
		return "offsets_group needs an entry from " + g.Source + " to " + g.Target
	case g.forward == "":
		return ""
	case slices.ContainsFunc(spec.Topics, func(text string) bool { return len(selection.Literals([]string{text})) == 0 }),
		slices.ContainsFunc(groups.Include, func(text string) bool { return !slices.Contains(g.groups.Include, text) }):
		return "without an entry from " + g.Source + " to " + g.Target + ", a route may only name promoted topics, " +
			"and sync the groups of route " + g.forward
	}
	if len(groups.Include) > 0 {
		groups.Exclude = slices.Concat(groups.Exclude, g.groups.Exclude)
	}
	return ""
}

// SameAuthority reports whether a run-time route has the same grants and the same inherited settings with both files.
func (f *File) SameAuthority(next *File, spec *control.RouteSpec) bool {
	a, errA := f.ForRoute(spec)
	b, errB := next.ForRoute(spec)
	return errA == nil && errB == nil && reflect.DeepEqual(a.granted, b.granted) &&
		reflect.DeepEqual(a.Route.Topics.Overrides, b.Route.Topics.Overrides) && reflect.DeepEqual(a.Route.Sync, b.Route.Sync)
}

// permit is a compiled grant. It reports whether the grant covers copying a source topic to a target topic.
type permit struct {
	forward string // see grant
	covers  func(topic, target string) bool
}

// compile returns the permit for a route that has the given topic mapping.
func (g *grant) compile(mapping map[string]string) permit {
	var patterns Filter // ValidateRoute has already reported any error
	patterns.include, _ = compilePatterns("", "", g.Topics)
	patterns.exclude, _ = compilePatterns("", "", g.Exclude)
	included := func(topic string) bool { return len(g.Topics) == 0 || patterns.included(topic) }
	if g.forward == "" {
		// A mapping can name any existing topic, so its target must be an allowed topic too.
		return permit{covers: func(topic, target string) bool {
			return included(topic) && patterns.Exclusion(topic) == "" && (mapping[topic] == "" || included(target))
		}}
	}
	forward, err := handler.New(g.names, g.Target, g.Source)
	return permit{g.forward, func(topic, target string) bool {
		// A controller without the mapping file cannot compare the names. The workers have the file.
		return included(target) && patterns.Exclusion(target) == "" && (err != nil || forward.TargetName(target) == topic)
	}}
}

// Permit returns an error that wraps control.ErrNotAllowed unless the file allows the route to copy a source topic to a
// target topic, whatever the stored assignment says. If the result forward is not empty, the permission holds only while
// that route has promoted the topic target.
func (f Filter) Permit(topic, target string) (forward string, err error) {
	reason := ""
	switch {
	case f.unrestricted:
	case selection.Internal(topic):
		reason = "it is an internal topic"
	case f.Exclusion(topic) != "":
		reason = "it " + f.Exclusion(topic)
	case f.selectedOnly && f.SkipReason(topic, false) != "":
		reason = "with server.read_only, only the topics that route.topics.include selects are mirrored"
	case f.stored:
		reason = allowKey + " does not cover copying it to topic " + target
		for _, p := range f.permits {
			if p.covers(topic, target) && (reason != "" || p.forward == "") {
				forward, reason = p.forward, ""
			}
		}
	}
	if reason != "" {
		return "", fmt.Errorf("topic %s is %w: %s", topic, control.ErrNotAllowed, reason)
	}
	return forward, nil
}

// NamedTopics maps the topics that the include patterns name literally to their target topics.
func (f *File) NamedTopics() map[string]string {
	targets := map[string]string{}
	for _, topic := range selection.Literals(f.Route.Topics.Include) {
		targets[topic] = f.targetName(topic)
	}
	return targets
}
