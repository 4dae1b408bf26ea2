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
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// NamedRoute is one entry of the YAML list `routes`.
type NamedRoute struct {
	// The name of the route, under which its state is stored. The name `default` continues the state of the section route.
	Name         string `yaml:"name"`
	Source       string `yaml:"source"`                  // the name of the cluster to read from
	Target       string `yaml:"target"`                  // the name of the cluster to write to
	OffsetsGroup string `yaml:"offsets_group,omitempty"` // like offsets.group; defaults to causeway-SOURCE-TARGET-NAME

	RouteSettings `yaml:",inline"`
}

// SetDefaults implements conf.Defaulter.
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

// HasRouteSection reports whether the YAML section `route`, or the flags that set it, define a route.
func (f *File) HasRouteSection() bool {
	return len(f.Clusters)+len(f.Routes) == 0 || len(f.Route.Source.Bootstrap)+len(f.Route.Target.Bootstrap) > 0
}

// NamedClusters returns all clusters by name, including the two clusters of the section `route`.
func (f *File) NamedClusters() map[string]cluster.Config {
	all := map[string]cluster.Config{}
	for name, c := range f.Clusters {
		c.Name = name
		all[name] = c
	}
	if f.HasRouteSection() {
		all[f.Route.Source.Name], all[f.Route.Target.Name] = f.Route.Source, f.Route.Target
	}
	return all
}

// namedRoutes returns all routes of the file. The route that the section `route` defines is the first.
func (f *File) namedRoutes() []NamedRoute {
	if !f.HasRouteSection() {
		return f.Routes
	}
	own := NamedRoute{Name: f.RouteName().Key(), Source: f.Route.Source.Name, Target: f.Route.Target.Name, RouteSettings: f.Route.RouteSettings}
	return append([]NamedRoute{own}, f.Routes...)
}

func (f *File) findRoute(name string) (NamedRoute, bool) {
	all := f.namedRoutes()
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
func (f *File) RouteSpecs() []control.RouteSpec {
	all := f.namedRoutes()
	specs := make([]control.RouteSpec, len(all))
	for i := range all {
		r := &all[i]
		specs[i] = control.RouteSpec{
			Name: r.Name, Source: r.Source, Target: r.Target, Topics: r.Topics.Include, ExcludeTopics: r.Topics.Exclude,
			Groups: r.Sync.Groups.Include, Rename: r.Topics.Rename, Mapping: r.Topics.Mapping, Start: r.Start,
			SyncACLs: r.Sync.ACLs.Enabled, PreserveOffsets: r.PreserveOffsets, OffsetsGroup: r.OffsetsGroup,
		}
	}
	return specs
}

// ForRoute returns the configuration of one route, in which the section `route` describes that route and the state has
// the route's own location. If the file defines a route with the name of spec, the other fields of spec are ignored.
// Otherwise spec is validated, and the errors are *ValueError values. The result shares its maps and slices with f.
func (f *File) ForRoute(spec *control.RouteSpec) (*File, error) {
	if r, found := f.findRoute(spec.Name); found {
		return f.only(&r)
	}
	r, err := f.routeOf(spec)
	if err != nil {
		return nil, err
	}
	one, err := f.only(&r)
	if err != nil {
		return nil, err
	}
	return one, renameKeys(one.validateOneRoute(), "")
}

// routeOf converts the definition of a run-time route.
func (f *File) routeOf(spec *control.RouteSpec) (NamedRoute, error) {
	s := defaultRouteSettings()
	if spec.Like != "" {
		like, found := f.findRoute(spec.Like)
		if !found {
			return NamedRoute{}, InvalidValue("like", spec.Like, "must be the name of a route in the configuration file")
		}
		s, s.ProgressGroup = like.RouteSettings, ""
	}
	s.Topics.Include, s.Topics.Exclude, s.Topics.Config = spec.Topics, spec.ExcludeTopics, handler.DefaultConfig()
	s.Topics.Rename, s.Topics.Mapping = cmp.Or(spec.Rename, s.Topics.Rename), spec.Mapping
	s.Start, s.PreserveOffsets = cmp.Or(spec.Start, "earliest"), spec.PreserveOffsets
	s.Sync.ACLs.Enabled = s.Sync.ACLs.Enabled || spec.SyncACLs
	if len(spec.Groups) > 0 {
		s.Sync.Groups.Include, s.Sync.Groups.Exclude = spec.Groups, nil
	}
	return NamedRoute{Name: spec.Name, Source: spec.Source, Target: spec.Target, OffsetsGroup: spec.OffsetsGroup, RouteSettings: s}, nil
}

// only returns a copy of f that has r as its only route.
func (f *File) only(r *NamedRoute) (*File, error) {
	one := *f
	one.Clusters, one.Routes = nil, nil
	if f.HasRouteSection() && r.Name == f.RouteName().Key() {
		return &one, nil
	}
	clusters := f.NamedClusters()
	var errs []error
	if !validName.MatchString(r.Name) {
		errs = append(errs, InvalidValue("name", r.Name, nameRule))
	}
	for _, end := range [][2]string{{"source", r.Source}, {"target", r.Target}} {
		if _, known := clusters[end[1]]; !known {
			errs = append(errs, unknownCluster(end[0], end[1], clusters))
		}
	}
	if r.OffsetsGroup != "" && (f.Offsets.Store != StoreZooKeeper || strings.Contains(r.OffsetsGroup, "/")) {
		errs = append(errs, InvalidValue("offsets_group", r.OffsetsGroup, "needs offsets.store zookeeper, and must not contain /"))
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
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
	f.Coordination.Cluster += "-" + name
	f.Offsets.Group = f.Group() + "-" + name
	f.Worker.Spill.Dir, f.Controller.Backup.Dir = routeDir(f.Worker.Spill.Dir, name), routeDir(f.Controller.Backup.Dir, name)
}

// routeDir returns the subdirectory of a named route. The default route, whose name is empty, uses dir itself.
func routeDir(dir, name string) string {
	if dir == "" || name == "" {
		return dir
	}
	return filepath.Join(dir, "routes", name)
}

func unknownCluster(key, name string, clusters map[string]cluster.Config) error {
	names := slices.Sorted(maps.Keys(clusters))
	return InvalidValue(key, name, "must be the name of a cluster in the configuration of this process: "+
		strings.Join(names, ", ")+conf.DidYouMean(name, names, ""))
}

// EachRoute calls validate with the configuration of each route of the file. In the errors of a named route, it replaces
// the key prefix "route." with the route's entry in the list. It skips the routes whose name or clusters are invalid.
func (f *File) EachRoute(validate func(*File) error) error {
	all := f.namedRoutes()
	errs := make([]error, 0, len(all))
	for i := range all {
		one, err := f.only(&all[i])
		switch {
		case err != nil: // validateRouteList reports it
		case i == 0 && f.HasRouteSection():
			errs = append(errs, validate(one))
		default:
			errs = append(errs, renameKeys(validate(one), entryKey(all[i].Name)))
		}
	}
	return errors.Join(errs...)
}

func entryKey(name string) string { return "routes[" + name + "]." }

// renameKeys replaces the prefix "route." in each joined error, and removes the flag names.
func renameKeys(err error, prefix string) error {
	return mapErrors(StripFlagNames(err), func(e error) error { return &renamedError{e, prefix} })
}

type renamedError struct {
	err    error
	prefix string
}

func (e *renamedError) Error() string { return e.prefix + strings.TrimPrefix(e.err.Error(), "route.") }
func (e *renamedError) Unwrap() error { return e.err }

// validateRouteList validates the sections `clusters` and `routes`, except for the settings of each route.
func (f *File) validateRouteList() error {
	var errs []error
	for _, name := range sortedKeys(f.Clusters) {
		errs = append(errs, f.validateCluster(name))
	}
	if !f.HasRouteSection() {
		for _, key := range changedKeys(keysOf("route.", new(Default().Route)), keysOf("route.", &f.Route)) {
			errs = append(errs, fmt.Errorf("%s: has no effect without route.source and route.target; "+
				"remove the key or its flag, and set it in each entry of routes", key.Name))
		}
	}
	specs := f.RouteSpecs()
	for i, r := range f.namedRoutes() {
		if _, err := f.only(&r); err != nil {
			errs = append(errs, renameKeys(err, entryKey(r.Name)))
		} else {
			errs = append(errs, renameKeys(f.CheckOverlap(&specs[i], specs[:i]), entryKey(r.Name)))
		}
	}
	return errors.Join(errs...)
}

func (f *File) validateCluster(name string) error {
	key, c := "clusters."+name, f.Clusters[name]
	switch {
	case !validName.MatchString(name):
		return InvalidValue("clusters", name, nameRule)
	case c.Name != "" && c.Name != name:
		return InvalidValue(key+".name", c.Name, "must be omitted, because the key is the name of the cluster")
	case f.HasRouteSection() && (name == f.Route.Source.Name || name == f.Route.Target.Name):
		return InvalidValue("clusters", name, "is already the name of route.source or route.target")
	}
	c.Name = name
	return PrefixEach(c.Validate(), key+": ")
}

// CheckOverlap returns a *ValueError if a route has the name or the checkpoints of another route, or if the patterns show
// that both routes would copy a topic to the same target topic. It cannot detect every overlap of two patterns.
func (f *File) CheckOverlap(spec *control.RouteSpec, others []control.RouteSpec) error {
	own, err := f.ForRoute(spec)
	if err != nil {
		return err
	}
	for i := range others {
		name := others[i].Name
		if strings.EqualFold(name, spec.Name) { // some file systems ignore case
			return InvalidValue("name", spec.Name, "is already the name of another route")
		}
		other, err := f.ForRoute(&others[i])
		if err != nil {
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
	a, b := &f.Route, &other.Route
	return SameCluster(a.Source.Bootstrap, b.Source.Bootstrap) && SameCluster(a.Target.Bootstrap, b.Target.Bootstrap)
}

// commonTopic returns an include pattern of f that other also copies to the same target topic, or "".
func (f *File) commonTopic(other *File) string {
	a, b := &f.Route, &other.Route
	if !f.SameClusters(other) {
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
