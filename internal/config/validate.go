package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// ValidateRoute validates the clusters, and the topics and policies of every route.
func (f *File) ValidateRoute() error {
	routes := f.expand().routes
	specs := f.RouteSpecs()
	errs := []error{f.validateClusters(len(routes) > len(f.Routes)), f.validateAllow()}
	for i := range routes {
		one, err := f.resolve(&routes[i])
		if err == nil {
			err = errors.Join(checkOverlap(f, &specs[i], specs[:i]), one.Validate())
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
		errs = append(errs,
			inCluster(Setting{Key: "route.source", Flag: "source"}, f.Route.Source.Validate()),
			inCluster(Setting{Key: "route.target", Flag: "target"}, f.Route.Target.Validate()))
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
			errs = append(errs, inCluster(Setting{Key: key}, c.Validate()))
		}
	}
	return errors.Join(errs...)
}

// validateAllow validates runtime_routes.allow.
func (f *File) validateAllow() error {
	var errs []error
	clusters := f.NamedClusters()
	for i, entry := range f.RuntimeRoutes.Allow {
		key := fmt.Sprintf("%s[%d].", AllowKey, i)
		_, topicsErr := compilePatterns(key+"topics", selection.TopicNames, entry.Topics)
		_, excludeErr := compilePatterns(key+"exclude", selection.TopicNames, entry.Exclude)
		errs = append(errs, checkCluster(key+"source", entry.Source, clusters),
			checkCluster(key+"target", entry.Target, clusters), topicsErr, excludeErr)
	}
	return errors.Join(errs...)
}

// ValidateMapping validates the mapping file, and the rename templates with the cluster names filled in.
func (f *File) ValidateMapping() error {
	return f.EachRoute(func(r *Route) error {
		cfg := r.Topics.Config
		if cfg.Validate() != nil { // ValidateRoute reports those errors, and they must not be listed twice
			cfg = handler.Config{MappingFile: cfg.MappingFile}
		}
		_, err := handler.New(cfg, r.Source.Name, r.Target.Name)
		return TopicErrors(err)
	})
}

// ValidateWorker validates the worker section. The limits of the spill queue are checked even if spilling is disabled.
func (f *File) ValidateWorker() error {
	_, inFlightErr := f.Worker.InFlightBytes()
	spill := &f.Worker.Spill
	errs := []error{validateKeys("worker", &f.Worker), inFlightErr, inSection("worker.spill", spill.Limits().Validate())}
	if spill.MaxBytes != 0 && f.SectionRoute().SpillDir() == "" {
		errs = append(errs, &ValueError{
			Setting: SettingOf("worker.spill.dir"),
			Reason:  "is required without a %s",
			related: Setting{Key: "state directory", Flag: "state"},
		})
	}
	return errors.Join(errs...)
}

// ValidateCoordination validates the coordination section.
func (f *File) ValidateCoordination() error {
	c := &f.Coordination
	errs := []error{validateKeys("coordination", c), c.Validate("coordination")}
	switch c.Backend {
	case BackendKafka:
		errs = append(errs, f.ValidateBackend())
	case BackendLocal:
		errs = append(errs, InvalidValue("coordination.backend", c.Backend, "is only for `causeway run`"))
	case BackendZooKeeper, "":
		errs = slices.Insert(errs, 0, validateZooKeeper("coordination.zookeeper", c.ZooKeeper))
		errs = append(errs, c.ValidateZooKeeperSite(sortedKeys(f.NamedClusters())))
	default:
		errs = append(errs, OneOf("coordination.backend", c.Backend, BackendKafka, BackendZooKeeper))
	}
	if c.Cluster == "" || strings.Contains(c.Cluster, "/") {
		errs = append(errs, InvalidValue("coordination.cluster", c.Cluster, "must be a Helix cluster name without /"))
	}
	return errors.Join(errs...)
}

// validateZooKeeper accepts HOST:PORT,... with an optional /chroot suffix. A host without a port uses ZooKeeper's
// default port.
func validateZooKeeper(key, text string) error {
	hosts, _, _ := strings.Cut(text, "/")
	for host := range strings.SplitSeq(hosts, ",") {
		host = strings.TrimSpace(host)
		if host != "" && !strings.Contains(host, ":") {
			continue
		}
		name, port, err := net.SplitHostPort(host)
		_, portErr := strconv.ParseUint(port, 10, 16)
		if err != nil || portErr != nil || name == "" {
			return InvalidValue(key, text, "must be HOST:PORT,... with an optional /chroot suffix")
		}
	}
	return nil
}

// ValidateOffsets validates the offsets section. Each backend supports only its own store.
func (f *File) ValidateOffsets() error {
	errs := []error{OneOf("offsets.store", f.Offsets.Store, f.Coordination.store()), validateKeys("offsets", &f.Offsets), f.Offsets.Validate("offsets")}
	if f.Offsets.Dir != "" && !f.Coordination.OnDisk() {
		errs = append(errs, InvalidValue("offsets.dir", f.Offsets.Dir,
			"needs `causeway run` with coordination.backend: local, "+
				"but the backend is "+cmp.Or(f.Coordination.Backend, BackendZooKeeper)+", which stores the checkpoints itself"))
	}
	if f.Offsets.Store == StoreZooKeeper && f.Offsets.ZooKeeper != "" {
		errs = append(errs, validateZooKeeper("offsets.zookeeper", f.Offsets.ZooKeeper))
	}
	for _, name := range sortedKeys(f.Offsets.BySource) {
		errs = append(errs, validateZooKeeper("offsets.zookeeper_by_source."+name, f.Offsets.BySource[name]))
		if clusters := f.NamedClusters(); !slices.Contains(sortedKeys(clusters), name) { // the route would miss its checkpoints
			errs = append(errs, unknownCluster("offsets.zookeeper_by_source", name, clusters))
		}
	}
	if group := f.SectionRoute().Group(); strings.Contains(group, "/") {
		errs = append(errs, InvalidValue("offsets.group", group, "must not contain /"))
	}
	return errors.Join(errs...)
}

// stateName matches the names that can be part of a topic name, or of a key in the state topic.
var stateName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,200}$`)

// ValidateBackend validates the settings of the Kafka backend or the local backend, and rejects the settings that these
// backends do not support.
func (f *File) ValidateBackend() error {
	const stateNameRule = "must be 1 to 200 letters, digits, dots, underscores or hyphens"
	section := &f.Coordination
	var errs []error
	rejectIf := func(invalid bool, key, value, reason string) {
		if invalid {
			errs = append(errs, InvalidValue(key, value, reason))
		}
	}
	rejectIf(!stateName.MatchString(section.Name), "coordination.name", section.Name, stateNameRule)
	rejectIf(f.Worker.ID != "" && !stateName.MatchString(f.Worker.ID), "worker.id", f.Worker.ID, stateNameRule)
	if e := f.expand(); e.stateRole == "" && section.Kafka.Cluster != "" && f.Coordination.OnKafka() {
		errs = append(errs, unknownCluster("coordination.kafka.cluster", section.Kafka.Cluster, e.clusters))
	}

	unsupported := "is not supported with coordination.backend: " + section.Backend
	defaults := Default()
	rejectIf(section.ZooKeeper != "", "coordination.zookeeper", section.ZooKeeper,
		unsupported+"; remove it, or run causeway-worker and causeway-controller on ZooKeeper")
	rejectIf(section.ZooKeeperSite != "", ZooKeeperSiteKey, section.ZooKeeperSite, unsupported+"; remove it")
	rejectIf(section.Auth != ZooKeeperAuth{} || section.TLS.On(), "coordination.auth, coordination.tls", "",
		unsupported+", because they are for ZooKeeper")
	rejectIf(section.Cluster != defaults.Coordination.Cluster, "coordination.cluster", section.Cluster,
		unsupported+"; use coordination.name")
	rejectIf(f.Offsets.ZooKeeper != "", "offsets.zookeeper", f.Offsets.ZooKeeper,
		unsupported+", which stores the checkpoints itself")
	rejectIf(f.Offsets.Group != "", "offsets.group", f.Offsets.Group, unsupported+"; use coordination.name")
	return errors.Join(errs...)
}
