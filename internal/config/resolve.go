package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// NamedRoute is one entry of the YAML list `routes`.
type NamedRoute struct {
	// The name of the route, under which its state is stored. The name `default` continues the state of the section route.
	Name         string `yaml:"name"`
	Source       string `yaml:"source"`                  // the name of the cluster to read from
	Target       string `yaml:"target"`                  // the name of the cluster to write to
	OffsetsGroup string `yaml:"offsets_group,omitempty"` // like offsets.group; defaults to causeway-SOURCE-TARGET-NAME

	RouteSettings `yaml:",inline"`

	direction route.Direction // always forward in a file
	shorthand bool            // the entry stands for the section route
}

// SetDefaults implements yamlconf.Defaulter.
func (r *NamedRoute) SetDefaults() { *r = NamedRoute{RouteSettings: defaultRouteSettings()} }

// UnmarshalYAML decodes a route on top of the defaults.
func (r *NamedRoute) UnmarshalYAML(n *yaml.Node) error {
	type plain NamedRoute // this type has no UnmarshalYAML method, which prevents endless recursion
	r.SetDefaults()
	return n.Decode((*plain)(r))
}

// validName matches the names of routes and clusters. They become parts of file paths, znode paths and record keys.
var validName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,99}$`)

const nameRule = "must be 1 to 100 letters, digits, dots, underscores or hyphens, and must start with a letter or digit"

// expansion holds the clusters and the routes of a file, in whichever form the user has written them.
type expansion struct {
	clusters map[string]cluster.Config
	routes   []NamedRoute
	// state is the cluster that coordination.kafka.cluster names, and stateRole is its role in messages. stateRole is
	// empty if there is no such cluster.
	state     cluster.Config
	stateRole string
}

// expand resolves the shorthand: the section `route`, or the flags that set it, stand for the first entry of `routes`
// and for its two clusters. The result is derived and not stored in f, so that f keeps the keys that the user wrote, for
// error messages, reloads and `causeway config show`.
func (f *File) expand() expansion {
	expanded := expansion{clusters: map[string]cluster.Config{}, routes: f.Routes}
	stateName := f.Coordination.Kafka.Cluster
	for name, c := range f.Clusters {
		c.Name = name
		expanded.clusters[name] = c
	}
	if c, found := expanded.clusters[stateName]; found {
		expanded.state = c
		expanded.stateRole = "state"
	}
	source := f.Route.Source
	target := f.Route.Target
	if len(f.Clusters)+len(f.Routes) > 0 && len(source.Bootstrap)+len(target.Bootstrap) == 0 {
		return expanded
	}
	expanded.clusters[source.Name] = source
	expanded.clusters[target.Name] = target
	expanded.routes = slices.Concat([]NamedRoute{{
		Name:          route.DefaultName,
		Source:        source.Name,
		Target:        target.Name,
		RouteSettings: f.Route.RouteSettings,
		shorthand:     true,
	}}, f.Routes)
	switch stateName { // the words source and target take precedence over the names of the clusters
	case "":
	case cluster.RoleTarget:
		expanded.state = target
		expanded.stateRole = cluster.RoleTarget
	case cluster.RoleSource, source.Name:
		expanded.state = source
		expanded.stateRole = cluster.RoleSource
	case target.Name:
		expanded.state = target
		expanded.stateRole = cluster.RoleTarget
	}
	return expanded
}

// NamedClusters returns all clusters by name, including the two clusters of the section `route`.
func (f *File) NamedClusters() map[string]cluster.Config { return f.expand().clusters }

// StateClusterOf returns the cluster that holds the state of the routes into a target, which is the name of a cluster.
func (f *File) StateClusterOf(target string) cluster.Config {
	e := f.expand()
	if f.Coordination.Kafka.Cluster == "" {
		return e.clusters[target].WithRole(cluster.RoleTarget)
	}
	return e.state.WithRole(e.stateRole)
}

func (f *File) findRoute(name string) (NamedRoute, bool) {
	all := f.expand().routes
	i := slices.IndexFunc(all, func(r NamedRoute) bool { return r.Name == name })
	if i < 0 {
		return NamedRoute{}, false
	}
	return all[i], true
}

// HasRoute reports whether the file defines a route with the given name.
func (f *File) HasRoute(name string) bool {
	_, found := f.findRoute(name)
	return found
}

// Defines reports whether a direction comes from the file. A reverse direction is always stored in a catalog.
func (f *File) Defines(id route.ID) bool { return id.Direction == route.Forward && f.HasRoute(id.Name) }

// RouteSpecs summarizes the routes of the file, in the order of the file.
func (f *File) RouteSpecs() []route.Spec {
	all := f.expand().routes
	specs := make([]route.Spec, len(all))
	for i := range all {
		r := &all[i]
		specs[i] = route.Spec{
			Name:            r.Name,
			Source:          r.Source,
			Target:          r.Target,
			Topics:          r.Topics.Include,
			ExcludeTopics:   r.Topics.Exclude,
			Groups:          r.Sync.Groups.Include,
			Rename:          r.Topics.Rename,
			Mapping:         fixedNames(r.Topics.Rules),
			Start:           r.Start,
			SyncACLs:        r.Sync.ACLs.Enabled,
			PreserveOffsets: r.PreserveOffsets,
			OffsetsGroup:    r.OffsetsGroup,
		}
	}
	return specs
}

// ForRoute resolves one direction of a route. If the file defines the direction of spec, the other fields of
// spec are ignored. Otherwise spec is validated. The result shares its maps and slices with f.
//
// If the file does not allow spec, the error wraps route.ErrNotAllowed. The result then still locates the route's state,
// unless spec.FoundOn is set.
func (f *File) ForRoute(spec *route.Spec) (*Route, error) {
	if r, found := f.findRoute(spec.Name); found && spec.Direction == route.Forward {
		return f.resolve(&r)
	}

	convert := f.routeOf
	if spec.Direction == route.Reverse && spec.FoundOn == "" {
		convert = f.reverseOf
	}
	r, err := convert(spec)
	if err != nil {
		return nil, err
	}
	one, err := f.resolve(&r)
	if err != nil {
		return nil, err
	}
	if !f.HasRoute(spec.Name) {
		one.mapping = spec.Mapping
	}
	if err = one.Validate(); err != nil {
		return one, inRoute("", err)
	}
	return one, f.Authority().restrict(one, spec)
}

// routeOf converts the definition of a run-time route.
func (f *File) routeOf(spec *route.Spec) (NamedRoute, error) {
	if spec.FoundOn != "" {
		remove := "causeway routes remove " + spec.Name
		if spec.Direction == route.Reverse {
			remove += " --direction reverse"
		}
		reason := "can be written only by a route that is stored there, but this route is stored on cluster " +
			spec.FoundOn + "; remove it with `" + remove + "`"
		if _, exists := f.NamedClusters()[spec.Target]; !exists {
			reason = "is not a cluster of the file; if it was renamed to " + spec.FoundOn + ", run `" + remove +
				"`, and add the route again with the new name, which keeps its state"
		}
		return NamedRoute{}, fmt.Errorf("%w: %w", route.ErrNotAllowed, InvalidValue("target", spec.Target, reason))
	}
	if spec.Name == route.DefaultName {
		return NamedRoute{}, InvalidValue("name", spec.Name, "is reserved for a route of the configuration file")
	}
	if err := validateMapping(spec.Mapping); err != nil {
		return NamedRoute{}, err
	}
	settings := defaultRouteSettings()
	if spec.Like != "" {
		like, found := f.findRoute(spec.Like)
		if !found {
			return NamedRoute{}, InvalidValue("like", spec.Like, "must be the name of a route in the configuration file")
		}
		settings = like.RouteSettings
		settings.ProgressGroup = ""
		// The file lets that route change topics that it did not create, but only on its own two clusters.
		ends := []string{like.Source, like.Target}
		if !slices.Contains(ends, spec.Source) || !slices.Contains(ends, spec.Target) {
			settings.Sync.Configs.ExistingTopics = false
		}
		// The file lets that route copy further subjects, but only from its own source to its own target.
		if spec.Source != like.Source || spec.Target != like.Target {
			settings.Sync.Schemas.Include = nil
		}
	}
	likeRules := settings.Topics.Rules
	likeShared := settings.Topics.Shared
	settings.Topics.Include = spec.Topics
	settings.Topics.Exclude = spec.ExcludeTopics
	settings.Topics.Config = handler.DefaultConfig()
	settings.Topics.Shared = likeShared
	settings.Topics.Rename = cmp.Or(spec.Rename, settings.Topics.Rename)
	settings.Topics.Rules = append(mappingRules(spec.Mapping), withOnly(likeRules, topicSettings)...)
	settings.Start = cmp.Or(spec.Start, "earliest")
	settings.PreserveOffsets = settings.PreserveOffsets || spec.PreserveOffsets
	settings.Sync.ACLs.Enabled = settings.Sync.ACLs.Enabled || spec.SyncACLs
	if len(spec.Groups) > 0 {
		settings.Sync.Groups.Include = spec.Groups
		settings.Sync.Groups.Exclude = nil
	}
	return NamedRoute{
		Name:          spec.Name,
		Source:        spec.Source,
		Target:        spec.Target,
		OffsetsGroup:  spec.OffsetsGroup,
		RouteSettings: settings,
	}, nil
}

// reverseOf returns the reverse direction of a route. It has the settings of the route, so that a round trip changes
// nothing. The patterns and the rules still name the topics of the route's source (see Route.Filter). The replication
// factor and the configs of the rules are settings for the route's target, so they do not apply to the route's source.
func (f *File) reverseOf(spec *route.Spec) (r NamedRoute, err error) {
	forward := *spec
	forward.Direction = route.Forward
	forward.Source = spec.Target
	forward.Target = spec.Source
	r, inFile := f.findRoute(forward.Name)
	if !inFile {
		r, err = f.routeOf(&forward)
	}
	if err != nil || r.Source != forward.Source || r.Target != forward.Target {
		return r, errors.Join(err, InvalidValue("name", spec.Name,
			fmt.Sprintf("must be the reverse direction of a route from %s to %s", forward.Source, forward.Target)))
	}
	s := r.RouteSettings
	// The copies have passed the filters and the transforms already, and the other settings concern only the source.
	s.Topics.Reverse = &handler.Reverse{OriginalNames: spec.OriginalNames, Include: s.Topics.Include, Exclude: s.Topics.Exclude}
	s.Topics.Rules = withOnly(s.Topics.Rules, reverseSettings)
	s.Start = "earliest"
	s.ProgressGroup = ""
	s.Topics.ReplicationFactor = 0
	s.Sync.Configs = s.Sync.Configs.Reverse()
	return NamedRoute{
		Name:          spec.Name,
		Source:        spec.Source,
		Target:        spec.Target,
		RouteSettings: s,
		direction:     route.Reverse,
		shorthand:     r.shorthand,
	}, nil
}

// SectionRoute returns the route that the section `route` describes, without validating it. Use ForRoute if the file
// may have named routes. The result shares its maps and slices with f.
func (f *File) SectionRoute() *Route { return f.newRoute(&f.Route) }

// newRoute combines the clusters and settings of a route with the sections that all routes share.
func (f *File) newRoute(section *RouteSection) *Route {
	return &Route{
		RouteSection:  *section,
		RuntimeRoutes: f.RuntimeRoutes,
		Worker:        f.Worker,
		Coordination:  f.Coordination,
		Offsets:       f.Offsets,
		Controller:    f.Controller,
		Server:        f.Server,
		Log:           f.Log,
		Compat:        f.Compat,
		stateCluster:  f.StateClusterOf(section.Target.Name),
	}
}

// resolve looks up the clusters of a route, and gives its state a location. It validates only the route's identity.
func (f *File) resolve(entry *NamedRoute) (*Route, error) {
	if entry.shorthand && entry.direction == route.Forward {
		return f.SectionRoute(), nil
	}

	clusters := f.NamedClusters()
	var errs []error
	if !validName.MatchString(entry.Name) {
		errs = append(errs, InvalidValue("name", entry.Name, nameRule))
	} else if err := route.CheckReservedName(entry.Name); err != nil {
		errs = append(errs, InvalidValue("name", entry.Name, err.Error()))
	}
	errs = append(errs, checkCluster("source", entry.Source, clusters), checkCluster("target", entry.Target, clusters))
	if entry.OffsetsGroup != "" && (f.Offsets.Store != StoreZooKeeper || strings.Contains(entry.OffsetsGroup, "/")) {
		errs = append(errs, InvalidValue("offsets_group", entry.OffsetsGroup,
			"needs offsets.store zookeeper, and must not contain /"))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}

	section := RouteSection{
		ID:            f.Route.ID,
		Source:        clusters[entry.Source],
		Target:        clusters[entry.Target],
		RouteSettings: entry.RouteSettings,
	}
	if entry.shorthand { // the reverse direction of the section route, whose two clusters may have the same name
		section.Source = f.Route.Target
		section.Target = f.Route.Source
	}

	one := f.newRoute(&section)
	if entry.Name != route.DefaultName || entry.direction == route.Reverse {
		one.separateState(route.ID{Name: entry.Name, Direction: entry.direction})
	}
	one.Offsets.Group = cmp.Or(entry.OffsetsGroup, one.Offsets.Group)
	return one, nil
}

// RouteCluster returns the Helix cluster of a route. main is coordination.cluster.
func RouteCluster(main, name string) string {
	if name == route.DefaultName {
		return main
	}
	return main + "-" + name
}

// checkCluster returns an error unless name is one of the clusters.
func checkCluster(key, name string, clusters map[string]cluster.Config) error {
	if _, known := clusters[name]; known {
		return nil
	}
	return unknownCluster(key, name, clusters)
}

func unknownCluster(key, name string, clusters map[string]cluster.Config) error {
	names := slices.Sorted(maps.Keys(clusters))
	return InvalidValue(key, name, "must be the name of a cluster in the configuration of this process: "+
		strings.Join(names, ", ")+yamlconf.DidYouMean(name, names, ""))
}

// EachRoute calls validate with the configuration of each route of the file. The errors name the keys as the user wrote
// them. It skips the routes whose name or clusters are invalid, which ValidateRoute reports.
func (f *File) EachRoute(validate func(*Route) error) error {
	var errs []error
	for _, r := range f.expand().routes {
		if one, err := f.resolve(&r); err == nil {
			errs = append(errs, r.asWritten(validate(one)))
		}
	}
	return errors.Join(errs...)
}

// asWritten makes errors about the keys of the section `route` name the route's entry in the list, if it has one.
func (r *NamedRoute) asWritten(err error) error {
	if r.shorthand {
		return err
	}
	return inRoute("routes["+r.Name+"].", err)
}
