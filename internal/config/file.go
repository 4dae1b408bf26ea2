package config

import (
	"cmp"
	"fmt"
	"os"
	"time"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// File is the configuration of a process, as the user has written it. The components of a route take a Route instead
// (see ForRoute). docs/reference/configuration.md is generated from the comments on the fields of File and its sections.
type File struct {
	// One route and its two clusters. It is shorthand for an entry of Routes with the name `default`.
	Route RouteSection `yaml:"route"`
	// The named clusters of a deployment with [several routes](../guides/routes.md#several-routes). Each has the same keys as
	// route.source.
	Clusters map[string]cluster.Config `yaml:"clusters,omitempty"`
	// The routes between the named clusters. Each also has all other keys of the section route.
	Routes        []NamedRoute  `yaml:"routes,omitempty" reload:"process"`
	RuntimeRoutes RuntimeRoutes `yaml:"runtime_routes,omitempty"`
	Worker        Worker        `yaml:"worker"`
	Coordination  Coordination  `yaml:"coordination"`
	Offsets       Offsets       `yaml:"offsets"`
	Controller    Controller    `yaml:"controller"`
	Server        Server        `yaml:"server"`
	Log           Log           `yaml:"log"`

	Compat Compat `yaml:"-"`
}

// Default returns the default configuration.
func Default() File {
	var f File
	setDefaults(&f)
	f.Route.Source.Name = cluster.RoleSource
	f.Route.Target.Name = cluster.RoleTarget
	f.Route.RouteSettings = defaultRouteSettings()
	l := queue.DefaultConfig().Limits
	s := &f.Worker.Spill
	s.MemoryCapacity = l.MemoryCapacity
	s.ByteCapacity = yamlconf.Bytes(l.ByteCapacity)
	s.AvgItemSize = yamlconf.Bytes(l.AvgItemSize)
	s.OverflowCapacity = l.OverflowCapacity
	s.OverflowTimeout = yamlconf.Duration(l.OverflowTimeout)
	s.ByteCapacityBufferPercentage = l.ByteCapacityBufferPercentage
	s.OverflowDeactivationThreshold = l.OverflowDeactivationThreshold
	return f
}

// defaultRouteSettings combines the default tags with the defaults that other packages define.
func defaultRouteSettings() RouteSettings {
	s := RouteSettings{On: map[string]string{}, DeadLetter: DeadLetter{Topic: route.DefaultDeadLetter}}
	s.Topics.Config = handler.DefaultConfig()
	s.Sync.Configs.Enabled = true
	for failure, policies := range route.Policies() {
		s.On[failure] = policies[0]
	}
	setDefaults(&s)
	return s
}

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

// Load reads a YAML file into f. Keys that the file does not set keep their values. Each line of a parse error includes
// the file name and line number.
func (f *File) Load(path string) error {
	wasOnKafka := f.Coordination.OnKafka()
	err := LoadInto(path, f)
	if f.Coordination.OnKafka() && !wasOnKafka {
		f.UseKafka()
		return LoadInto(path, f) // the file overrides the defaults of its backend
	}
	return err
}

// LoadInto reads a YAML file once, and decodes it into each of the pointers.
func LoadInto(path string, pointers ...any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("--config %q: %w", path, err)
	}
	for _, into := range pointers {
		if err = yamlconf.Decode(text, into, os.LookupEnv); err != nil {
			return PrefixEach(err, path+": ")
		}
	}
	return nil
}

// UseKafka selects the Kafka backend and sets the defaults that differ for that backend.
func (f *File) UseKafka() {
	f.Coordination.Backend = BackendKafka
	f.Coordination.SessionTimeout = yamlconf.Duration(10 * time.Second)
	f.Offsets.Store = StoreKafka
	f.Controller.Rebalance.SettleTime = 0 // a process that joins gets its share at once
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
	o.Store = cmp.Or(o.Store, f.Coordination.store())
	if f.Coordination.OnDisk() {
		o.Dir = cmp.Or(o.Dir, defaultStateDir)
	}
}

// WorkerID returns worker.id if it is set, otherwise the host name. If the host name is unknown, it returns fallback.
// With the Kafka backend, each call adds a new random suffix to the default.
func (f *File) WorkerID(fallback string) string {
	return f.Coordination.processID(f.Worker.ID, fallback)
}

// ControllerID is like WorkerID, for controller.id.
func (f *File) ControllerID(fallback string) string {
	return f.Coordination.processID(f.Controller.ID, fallback)
}

// Keys returns all keys of the configuration, in the order of their declaration. A list or a map is one key.
func (f *File) Keys() []Key { return keysOf("", f) }

// RestartKeys returns the changed keys that need a restart to take effect. It does not look into the list routes, so
// call Route.RestartKeys for each route too.
func (f *File) RestartKeys(next *File) []string { return restartKeys(f.Keys(), next.Keys()) }

// Authority returns the rules that the file sets for the routes that are added at run time.
func (f *File) Authority() Authority { return Authority{file: f} }
