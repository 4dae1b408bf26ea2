package controller

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/lines"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/legacyflags"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
)

// settings are the controller's configuration, from the configuration file or from uReplicator's options.
type settings struct {
	coordination   helix.ControllerConfig
	server         config.Server
	hostname       string // advertised to other processes; if empty, it is derived from server.listen
	route          route.Route
	source, target endpoint
	mapped         func(topic string) string // returns a topic's name on the target, or "" if only the workers know it
	deadLetter     string                    // pattern of the dead-letter topics' names
	progressGroup  string                    // the group on the source to which the progress is committed, or ""
	dropsLoops     bool                      // true if the setting route.loops is "drop"
	committed      bool                      // lag is measured against the last stable offset
	controller     controller.Config
	checkpoints    zkoffsets.Config // if no address is set, lag is not measured
	trees          config.ZooKeeperTrees
	compat         rest.Config
	log            config.Log
	warnings       []string
	federated      *federated // nil unless the process has the options of federated uReplicator

	// These fields are nil if the controller is configured with uReplicator's options. The field handler is also nil if
	// only the workers have the topic mapping file.
	file    *config.File
	reload  process.Loader
	handler *handler.Handler
}

// endpoint is the address of a Kafka cluster: its brokers, or the ZooKeeper that they register in. Both are empty if
// the cluster is not configured.
type endpoint struct {
	cluster   cluster.Config
	zookeeper string
	security  zkconn.Security // credentials and TLS settings for the ZooKeeper connection
}

func (e endpoint) known() bool { return len(e.cluster.Bootstrap) > 0 || e.zookeeper != "" }

// read parses the command line, which has either a configuration file or uReplicator's options.
func read(args []string) (settings, error) {
	// In uReplicator, the -config option names a properties file, so a .properties file is not read as YAML.
	if path := legacyflags.ConfigFile(args); path != "" && !strings.HasSuffix(path, ".properties") {
		return fromFile(path)
	}
	return fromOptions(args)
}

// fromFile reads the configuration file. It reports all errors at once.
func fromFile(path string) (settings, error) {
	f := config.Default()
	fileErr := f.Load(path)
	validationErr := errors.Join(f.ValidateRoute(), f.ValidateCoordination(), f.ValidateOffsets(config.StoreZooKeeper), f.ValidateController(), f.ValidateServer(), f.ValidateLog())
	if err := config.JoinFileErrors(path, fileErr, validationErr); err != nil {
		return settings{log: f.Log}, err
	}
	s, _ := fileSettings(&f, f.ControllerID("controller")) // each route is checked below
	s.reload = func() (*config.File, error) {
		next, err := fromFile(path)
		return next.file, err
	}
	return s, config.PrefixEach(f.EachRoute(func(one *config.File) error {
		_, err := fileSettings(one, s.coordination.Name)
		return err
	}), path+": ")
}

// fileSettings returns the settings for the section route of a validated file. id is the ID of the process.
func fileSettings(f *config.File, id string) (settings, error) {
	h, handlerErr := f.Handler()
	s := routeSettings(f, h)
	if errors.Is(handlerErr, fs.ErrNotExist) {
		s.warnings = append(s.warnings, fmt.Sprintf("%v: the names of target topics are shown only after a worker has reported them", handlerErr))
		handlerErr = nil
	}
	s.coordination, s.checkpoints = helix.DefaultControllerConfig(), zkoffsets.DefaultConfig()
	s.coordination.Name, s.coordination.ZooKeeper = id, f.Coordination.ZooKeeper
	s.coordination.Cluster, s.coordination.SessionTimeout = helix.Cluster(f.ClusterName()), f.Coordination.SessionTimeout.Duration()
	s.checkpoints.Address, s.checkpoints.Group = f.OffsetsZooKeeper(), f.Group()
	s.compat = rest.Config{Cluster: f.ClusterName(), WorkerCapacity: workerCapacity, DedicatedRatio: dedicatedRatio, UseSource: true}
	if f.OnKafka() {
		return s, config.StripFlagNames(handlerErr)
	}
	return s, errors.Join(config.StripFlagNames(handlerErr), s.secureZooKeeper(f), s.validate())
}

// routeSettings returns the settings that do not depend on the coordination backend. h may be nil.
func routeSettings(f *config.File, h *handler.Handler) settings {
	c := controller.DefaultConfig()
	c.Discovery.Interval, c.Discovery.NeedTarget = f.Route.Topics.DiscoverInterval.Duration(), !f.Route.Topics.Create
	c.Discovery.SameCluster = config.SameCluster(f.Route.Source.Bootstrap, f.Route.Target.Bootstrap)
	c.Discovery = withSelection(c.Discovery, f)
	mapped := noTargetName
	if h != nil {
		mapped, c.Discovery.TargetName = h.TargetName, h.TargetName
	}
	r := f.Controller.Rebalance
	c.Rebalance.Delay, c.Rebalance.MinInterval = r.Delay.Duration(), r.MinInterval.Duration()
	c.Rebalance.SettleTime = r.SettleTime.Duration()
	c.Rebalance.Threshold, c.Rebalance.Standbys = r.Threshold, f.Controller.StandbyWorkers
	c.Lag.Interval, c.ValidateInterval = f.Controller.LagInterval.Duration(), f.Controller.ValidateInterval.Duration()
	c.Stuck = controller.Stuck{After: f.Controller.Stuck.After.Duration(), MaxMoves: f.Controller.Stuck.MaxMoves}
	c.Backup.Dir, c.Backup.Name = f.Controller.Backup.Dir, f.ClusterName()
	return settings{
		file: f, handler: h, mapped: mapped, server: f.Server, log: f.Log, route: f.RouteName(), controller: c,
		source: endpoint{cluster: f.Route.Source}, target: endpoint{cluster: f.Route.Target}, progressGroup: f.Route.ProgressGroup,
		deadLetter: f.Route.DeadLetter.Topic, dropsLoops: f.Route.Loops == config.LoopsDrop, committed: f.Route.Isolation != "read_uncommitted",
	}
}

// withSelection returns d with the topic patterns of a validated file.
func withSelection(d controller.Discovery, f *config.File) controller.Discovery {
	filter, _ := f.Filter() // ValidateRoute has already reported any error
	d.Lists, d.Exclusion, d.SkipReason = filter.Lists(), filter.Exclusion, nil
	if len(f.Route.Topics.Include) > 0 {
		d.SkipReason = func(topic string) string { return filter.SkipReason(topic, false) }
	}
	return d
}

// secureZooKeeper applies the credentials and TLS settings to the ZooKeeper connections for coordination and for the
// offset store.
func (s *settings) secureZooKeeper(f *config.File) (err error) {
	s.trees, err = f.ZooKeeperTrees()
	s.coordination.Security, s.checkpoints.Security = s.trees.Coordination.Security, s.trees.Offsets.Security
	return err
}

// noTargetName returns "" for every topic. It is used as settings.mapped if the controller does not know the topic
// mapping.
func noTargetName(string) string { return "" }

// Defaults of uReplicator.
const (
	workerCapacity = 8 << 20 // bytes per second
	dedicatedRatio = 0.5
)

// validate validates the configurations of the components.
func (s *settings) validate() error {
	errs := []error{config.PrefixEach(s.coordination.Validate(), "coordination."), config.PrefixEach(s.controller.Validate(), "controller.")}
	if s.checkpoints.Address != "" {
		errs = append(errs, config.PrefixEach(s.checkpoints.Validate(), "offsets."))
	}
	return errors.Join(errs...)
}

// logger returns a logger that writes to w.
func (s *settings) logger(w io.Writer) hclog.Logger {
	return lines.NewLogger("causeway", s.log.Level, s.log.Format, w)
}

// seconds converts a number of seconds to a duration.
func seconds(n int) time.Duration { return time.Duration(n) * time.Second }
