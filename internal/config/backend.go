package config

import (
	"cmp"
	"crypto/rand"
	"errors"
	"regexp"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// Values of coordination.backend.
const (
	BackendKafka     = "kafka"
	BackendZooKeeper = "zookeeper"
	BackendLocal     = "local"
)

// OnKafka reports whether the processes coordinate through Kafka, and store their checkpoints there.
func (f *File) OnKafka() bool { return f.Coordination.Backend == BackendKafka }

// OnDisk reports whether one process holds the whole state in the directory offsets.dir.
func (f *File) OnDisk() bool { return f.Coordination.Backend == BackendLocal }

// OnZooKeeper reports whether the processes coordinate through ZooKeeper, and store their checkpoints there.
func (f *File) OnZooKeeper() bool { return !f.OnKafka() && !f.OnDisk() }

// UseKafka selects the Kafka backend and sets the defaults that differ for that backend.
func (f *File) UseKafka() {
	f.Coordination.Backend = BackendKafka
	f.Coordination.SessionTimeout = yamlconf.Duration(10 * time.Second)
	f.Offsets.Store = StoreKafka
	f.Controller.Rebalance.SettleTime = 0 // a process that joins gets its share at once
}

// defaultStateDir is offsets.dir if the configuration selects the local backend without naming a directory.
const defaultStateDir = "./causeway-state"

// DefaultForRun returns the defaults of `causeway run`. They leave the backend open, so call SelectBackend after the
// file and the flags have been applied.
func DefaultForRun() File {
	f := Default()
	f.UseKafka()
	f.Coordination.Backend = ""
	f.Offsets.Store = ""
	f.Server.Listen = "127.0.0.1:8080"
	return f
}

// SelectBackend fills in coordination.backend and the keys that follow from it, unless they are set. Anything that
// refers to a state directory or to ZooKeeper selects that backend. A mirror that started with empty state in Kafka
// instead would halt or copy its topics again.
func (f *File) SelectBackend() {
	c := &f.Coordination
	o := &f.Offsets
	switch {
	case c.Backend != "":
	case c.ZooKeeper != "":
		c.Backend = BackendZooKeeper
	case o.Dir != "" || o.Store == StoreFile:
		c.Backend = BackendLocal
	default:
		c.Backend = BackendKafka
	}
	o.Store = cmp.Or(o.Store, f.store())
	if f.OnDisk() {
		o.Dir = cmp.Or(o.Dir, defaultStateDir)
	}
}

// store returns the only value of offsets.store that the backend supports.
func (f *File) store() string {
	switch {
	case f.OnKafka():
		return StoreKafka
	case f.OnDisk():
		return StoreFile
	}
	return StoreZooKeeper
}

// ClusterName returns the name that the workers and controllers of a route have in common.
func (f *File) ClusterName() string {
	if !f.OnZooKeeper() {
		return f.Coordination.Name
	}
	return f.Coordination.Cluster
}

// StateName returns the name of both the state topic and the group of the Kafka backend.
func (f *File) StateName() string { return selection.StatePrefix + f.Coordination.Name }

// SharedLocation is the result of StateLocation if one store holds the state of all routes.
const SharedLocation = ""

// StateLocation identifies the store that holds the state of the routes into a target. It is the name of the target, or
// SharedLocation.
func (f *File) StateLocation(target string) string {
	if f.OnKafka() && f.Coordination.Kafka.Cluster == "" {
		return target
	}
	return SharedLocation
}

// StateClusterOf returns the cluster that holds the state of the routes into a target, which is the name of a cluster.
func (f *File) StateClusterOf(target string) cluster.Config {
	e := f.expand()
	if f.Coordination.Kafka.Cluster == "" {
		return e.clusters[target].WithRole(cluster.RoleTarget)
	}
	return e.state.WithRole(e.stateRole)
}

// StateCluster returns the cluster that holds the state of the route that f.Route describes.
func (f *File) StateCluster() cluster.Config {
	if f.state != nil {
		return *f.state
	}
	return f.StateClusterOf(f.Route.Target.Name)
}

// StateOnSource reports whether the bootstrap servers show that the state of the route in f.Route is lost together with
// its source.
func (f *File) StateOnSource() bool {
	state := f.StateCluster().Bootstrap
	return f.OnKafka() && SameCluster(state, f.Route.Source.Bootstrap) && !SameCluster(state, f.Route.Target.Bootstrap)
}

// processID returns the configured ID, or the default for the backend. With Kafka, each call returns a new default.
func (f *File) processID(configured, fallback string) string {
	if f.OnDisk() {
		// The stored assignment names the worker. With the same ID, a restarted process resumes its partitions at once,
		// even if the host name has changed, as it does for a container.
		return cmp.Or(configured, BackendLocal)
	}
	id := HostName(configured, fallback)
	if configured == "" && f.OnKafka() {
		id += "-" + strings.ToLower(rand.Text()[:6])
	}
	return id
}

// stateName matches the names that can be part of a topic name, or of a key in the state topic.
var stateName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,200}$`)

// ValidateBackend validates the settings of the Kafka backend or the local backend, and rejects the settings that these
// backends do not support.
func (f *File) ValidateBackend() error {
	const stateNameRule = "must be 1 to 200 letters, digits, dots, underscores or hyphens"
	c := &f.Coordination
	var errs []error
	rejectIf := func(invalid bool, key, value, reason string) {
		if invalid {
			errs = append(errs, InvalidValue(key, value, reason))
		}
	}
	rejectIf(!stateName.MatchString(c.Name), "coordination.name", c.Name, stateNameRule)
	rejectIf(f.Worker.ID != "" && !stateName.MatchString(f.Worker.ID), "worker.id", f.Worker.ID, stateNameRule)
	if e := f.expand(); e.stateRole == "" && c.Kafka.Cluster != "" && f.OnKafka() {
		errs = append(errs, unknownCluster("coordination.kafka.cluster", c.Kafka.Cluster, e.clusters))
	}

	unsupported := "is not supported with coordination.backend: " + c.Backend
	defaults := Default()
	rejectIf(c.ZooKeeper != "", "coordination.zookeeper", c.ZooKeeper, unsupported+"; remove it, or run causeway-worker and causeway-controller on ZooKeeper")
	rejectIf(c.Auth != ZooKeeperAuth{} || c.TLS.On(), "coordination.auth, coordination.tls", "", unsupported+", because they are for ZooKeeper")
	rejectIf(c.Cluster != defaults.Coordination.Cluster, "coordination.cluster", c.Cluster, unsupported+"; use coordination.name")
	rejectIf(f.Offsets.ZooKeeper != "", "offsets.zookeeper", f.Offsets.ZooKeeper, unsupported+", which stores the checkpoints itself")
	rejectIf(f.Offsets.Group != "", "offsets.group", f.Offsets.Group, unsupported+"; use coordination.name")
	return errors.Join(errs...)
}
