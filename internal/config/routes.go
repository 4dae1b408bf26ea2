package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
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

	shorthand bool // the entry stands for the section route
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
	e := expansion{clusters: map[string]cluster.Config{}, routes: f.Routes}
	stateName := f.Coordination.Kafka.Cluster
	for name, c := range f.Clusters {
		c.Name = name
		e.clusters[name] = c
	}
	if c, found := e.clusters[stateName]; found {
		e.state = c
		e.stateRole = "state"
	}
	source := f.Route.Source
	target := f.Route.Target
	if len(f.Clusters)+len(f.Routes) > 0 && len(source.Bootstrap)+len(target.Bootstrap) == 0 {
		return e
	}
	e.clusters[source.Name], e.clusters[target.Name] = source, target
	e.routes = slices.Concat([]NamedRoute{{
		Name:          f.RouteName().Key(),
		Source:        source.Name,
		Target:        target.Name,
		RouteSettings: f.Route.RouteSettings,
		shorthand:     true,
	}}, f.Routes)
	switch stateName { // the words source and target take precedence over the names of the clusters
	case "":
	case cluster.RoleTarget:
		e.state = target
		e.stateRole = cluster.RoleTarget
	case cluster.RoleSource, source.Name:
		e.state = source
		e.stateRole = cluster.RoleSource
	case target.Name:
		e.state = target
		e.stateRole = cluster.RoleTarget
	}
	return e
}

// NamedClusters returns all clusters by name, including the two clusters of the section `route`.
func (f *File) NamedClusters() map[string]cluster.Config { return f.expand().clusters }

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
			Mapping:         r.Topics.Mapping,
			Start:           r.Start,
			SyncACLs:        r.Sync.ACLs.Enabled,
			PreserveOffsets: r.PreserveOffsets,
			OffsetsGroup:    r.OffsetsGroup,
		}
	}
	return specs
}

// ForRoute returns the configuration of one route, in which the section `route` describes that route and the state has
// the route's own location. If the file defines a route with the name of spec, the other fields of spec are ignored.
// Otherwise spec is validated, and the errors are *ValueError values. The result shares its maps and slices with f.
//
// If the file does not allow spec, the error wraps route.ErrNotAllowed. The result then still locates the route's state,
// unless spec.FoundOn is set.
func (f *File) ForRoute(spec *route.Spec) (*File, error) {
	if r, found := f.findRoute(spec.Name); found {
		return f.only(&r)
	}
	r, err := f.routeOf(spec)
	if route.IsReverse(spec.Name) && spec.FoundOn == "" {
		r, err = f.reverseOf(spec)
	}
	if err != nil {
		return nil, err
	}
	one, err := f.only(&r)
	if err != nil {
		return nil, err
	}
	if err = one.validateOneRoute(); err != nil {
		return one, renameKeys(err, "")
	}
	return one, f.restrict(one, spec)
}

// routeOf converts the definition of a run-time route.
func (f *File) routeOf(spec *route.Spec) (NamedRoute, error) {
	if spec.FoundOn != "" {
		return NamedRoute{}, fmt.Errorf("%w: %w", route.ErrNotAllowed, InvalidValue("target", spec.Target,
			"can be written only by a route that is stored there, but this route is stored on cluster "+spec.FoundOn+
				"; remove it with `causeway routes remove "+spec.Name+"`"))
	}
	if spec.Name == route.DefaultName {
		return NamedRoute{}, InvalidValue("name", spec.Name, "is reserved for a route of the configuration file")
	}
	s := defaultRouteSettings()
	if spec.Like != "" {
		like, found := f.findRoute(spec.Like)
		if !found {
			return NamedRoute{}, InvalidValue("like", spec.Like, "must be the name of a route in the configuration file")
		}
		s, s.ProgressGroup = like.RouteSettings, ""
		// The file lets that route change topics that it did not create, but only on its own two clusters.
		ends := []string{like.Source, like.Target}
		s.Sync.Configs.ExistingTopics = s.Sync.Configs.ExistingTopics && slices.Contains(ends, spec.Source) && slices.Contains(ends, spec.Target)
	}
	s.Topics.Include, s.Topics.Exclude, s.Topics.Config = spec.Topics, spec.ExcludeTopics, handler.DefaultConfig()
	s.Topics.Rename = cmp.Or(spec.Rename, s.Topics.Rename)
	s.Topics.Mapping = spec.Mapping
	s.Start = cmp.Or(spec.Start, "earliest")
	s.PreserveOffsets = spec.PreserveOffsets
	s.Sync.ACLs.Enabled = s.Sync.ACLs.Enabled || spec.SyncACLs
	if len(spec.Groups) > 0 {
		s.Sync.Groups.Include = spec.Groups
		s.Sync.Groups.Exclude = nil
	}
	return NamedRoute{
		Name:          spec.Name,
		Source:        spec.Source,
		Target:        spec.Target,
		OffsetsGroup:  spec.OffsetsGroup,
		RouteSettings: s,
	}, nil
}

// reverseOf returns the reverse direction of a route. It has the settings of the route, so that a round trip changes
// nothing. The patterns and the mapping still name the topics of the route's source (see File.Filter). The replication
// factor and the config overrides are settings for the route's target, so they do not apply to the route's source.
func (f *File) reverseOf(spec *route.Spec) (r NamedRoute, err error) {
	forward := *spec
	forward.Name, forward.Source, forward.Target = route.NameOf(spec.Name), spec.Target, spec.Source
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
	s.Topics.Reversed = true
	s.Topics.Overrides = nil
	s.Start = "earliest"
	s.ProgressGroup = ""
	s.Topics.ReplicationFactor = 0
	s.Sync.Configs = s.Sync.Configs.Reverse()
	return NamedRoute{Name: spec.Name, Source: spec.Source, Target: spec.Target, RouteSettings: s}, nil
}

// only returns a copy of f that has r as its only route.
func (f *File) only(r *NamedRoute) (*File, error) {
	one := *f
	one.Clusters, one.Routes, one.state = nil, nil, new(f.StateClusterOf(r.Target))
	if r.shorthand { // its clusters are not looked up by name, because they may have the same name
		return &one, nil
	}
	clusters := f.NamedClusters()
	var errs []error
	if !validName.MatchString(route.NameOf(r.Name)) {
		errs = append(errs, InvalidValue("name", r.Name, nameRule))
	} else if route.IsReverse(r.Name) != r.Topics.Reversed || strings.HasSuffix(r.Name, route.ForwardSuffix) {
		errs = append(errs, InvalidValue("name", r.Name, "must not end with "+route.ForwardSuffix+" or "+route.ReverseSuffix))
	}
	errs = append(errs, checkCluster("source", r.Source, clusters), checkCluster("target", r.Target, clusters))
	if r.OffsetsGroup != "" && (f.Offsets.Store != StoreZooKeeper || strings.Contains(r.OffsetsGroup, "/")) {
		errs = append(errs, InvalidValue("offsets_group", r.OffsetsGroup, "needs offsets.store zookeeper, and must not contain /"))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	one.Route = Route{ID: f.Route.ID, Source: clusters[r.Source], Target: clusters[r.Target], RouteSettings: r.RouteSettings}
	if r.Name != route.DefaultName {
		one.separateState(r.Name)
	}
	one.Offsets.Group = cmp.Or(r.OffsetsGroup, one.Offsets.Group)
	return &one, nil
}

// separateState gives a named route its own directories, Helix cluster and offsets group. These names are part of the
// stored format.
func (f *File) separateState(name string) {
	f.routeName = name
	f.Coordination.Cluster = RouteCluster(f.Coordination.Cluster, name)
	f.Offsets.Group = f.Group() + "-" + name
	f.Worker.Spill.Dir, f.Controller.Backup.Dir = routeDir(f.Worker.Spill.Dir, name), routeDir(f.Controller.Backup.Dir, name)
}

// RouteCluster returns the Helix cluster of a route. main is coordination.cluster.
func RouteCluster(main, name string) string {
	if name == route.DefaultName {
		return main
	}
	return main + "-" + name
}

// routeDir returns the subdirectory of a named route. The default route, whose name is empty, uses dir itself.
func routeDir(dir, name string) string {
	if dir == "" || name == "" {
		return dir
	}
	return filepath.Join(dir, "routes", name)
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
func (f *File) EachRoute(validate func(*File) error) error {
	var errs []error
	for _, r := range f.expand().routes {
		if one, err := f.only(&r); err == nil {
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
	return renameKeys(err, "routes["+r.Name+"].")
}

// renameKeys replaces the prefix "route." in each joined error, and removes the flag names.
func renameKeys(err error, prefix string) error {
	return mapErrors(StripFlagNames(err), func(e error) error { return &rewordedError{prefix + strings.TrimPrefix(e.Error(), "route."), e} })
}

// ValidateRoute validates the clusters, and the topics and policies of every route.
func (f *File) ValidateRoute() error {
	routes := f.expand().routes
	specs := f.RouteSpecs()
	errs := []error{f.validateClusters(len(routes) > len(f.Routes)), f.validateAllow()}
	for i := range routes {
		one, err := f.only(&routes[i])
		if err == nil {
			err = errors.Join(f.CheckOverlap(&specs[i], specs[:i]), one.validateOneRoute())
		}
		errs = append(errs, routes[i].asWritten(err))
	}
	return errors.Join(errs...)
}

// validateClusters validates the section `clusters`, and the clusters of the section `route` if that defines a route.
// Otherwise no key of the section `route` may be set.
func (f *File) validateClusters(shorthand bool) error {
	var errs []error
	if shorthand {
		errs = append(errs, PrefixEach(f.Route.Source.Validate(), "route.source (--source): "),
			PrefixEach(f.Route.Target.Validate(), "route.target (--target): "))
	} else {
		for _, key := range changedKeys(keysOf("route.", new(Default().Route)), keysOf("route.", &f.Route)) {
			errs = append(errs, fmt.Errorf("%s: has no effect without route.source and route.target; "+
				"remove the key or its flag, and set it in each entry of routes", key.Name))
		}
	}
	for _, name := range sortedKeys(f.Clusters) {
		key := "clusters." + name
		c := f.Clusters[name]
		switch {
		case !validName.MatchString(name):
			errs = append(errs, InvalidValue("clusters", name, nameRule))
		case c.Name != "" && c.Name != name:
			errs = append(errs, InvalidValue(key+".name", c.Name, "must be omitted, because the key is the name of the cluster"))
		case shorthand && (name == f.Route.Source.Name || name == f.Route.Target.Name):
			errs = append(errs, InvalidValue("clusters", name, "is already the name of route.source or route.target"))
		default:
			c.Name = name
			errs = append(errs, PrefixEach(c.Validate(), key+": "))
		}
	}
	return errors.Join(errs...)
}

// CheckOverlap returns a *ValueError if a route has the name or the checkpoints of another route, or if the patterns show
// that both routes would copy a topic to the same target topic. It cannot detect every overlap of two patterns.
func (f *File) CheckOverlap(spec *route.Spec, others []route.Spec) error {
	own, err := f.ForRoute(spec)
	if err != nil {
		return err
	}
	for i := range others {
		name := others[i].Name
		if strings.EqualFold(name, spec.Name) { // some file systems ignore case
			return InvalidValue("name", spec.Name, "is already the name of another route")
		}
		other, _ := f.ForRoute(&others[i]) // a route that is not allowed counts too, because a reload may allow it again
		if other == nil {
			continue
		}
		if f.Offsets.Store == StoreZooKeeper && own.Group() == other.Group() && own.OffsetsZooKeeper() == other.OffsetsZooKeeper() {
			return InvalidValue("offsets_group", own.Group(), "already holds the checkpoints of route "+name)
		}
		if topic := cmp.Or(own.commonTopic(other), other.commonTopic(own)); topic != "" {
			return InvalidValue("topics", topic, "is also copied to the same target topic by route "+name+
				", so every record would be stored twice; exclude it from one route, or use another rename")
		}
	}
	return nil
}

// SameClusters reports whether the bootstrap servers show that two routes have the same source and the same target.
func (f *File) SameClusters(other *File) bool {
	a := &f.Route
	b := &other.Route
	return SameCluster(a.Source.Bootstrap, b.Source.Bootstrap) && SameCluster(a.Target.Bootstrap, b.Target.Bootstrap)
}

// commonTopic returns an include pattern of f that other also copies to the same target topic, or "".
func (f *File) commonTopic(other *File) string {
	a := &f.Route
	b := &other.Route
	if !f.SameClusters(other) || a.Topics.Reversed || b.Topics.Reversed { // a failback checks the owner of each topic
		return ""
	}
	own, _ := f.Filter() // invalid patterns are reported elsewhere
	theirs, _ := other.Filter()
	for _, text := range a.Topics.Include {
		samePattern := slices.Contains(b.Topics.Include, text) && slices.Equal(a.Topics.Exclude, b.Topics.Exclude)
		selectedByBoth := plainName.MatchString(text) && len(b.Topics.Include) > 0 && own.SkipReason(text, false) == "" && theirs.SkipReason(text, false) == ""
		sameTarget := f.targetName(text) == other.targetName(text) && a.Topics.MappingFile == b.Topics.MappingFile
		if sameTarget && (samePattern || selectedByBoth) {
			return text
		}
	}
	return ""
}

// targetName returns the target topic of a source topic, without regard to the mapping file.
func (f *File) targetName(topic string) string {
	return cmp.Or(f.Route.Topics.Mapping[topic], strings.ReplaceAll(f.RenamePattern(), "{topic}", topic))
}
