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
	"github.com/causeway-mirror/causeway/internal/api/ureplicator"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/legacyflags"
	"github.com/causeway-mirror/causeway/internal/coordination/helix"
	"github.com/causeway-mirror/causeway/internal/graphite"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/lines"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/zkconn"
	"github.com/causeway-mirror/causeway/offsets/zk"
)

// settings are everything that the controller was told, by the native file or by the old options.
type settings struct {
	coordination   helix.ControllerConfig
	server         config.Server
	hostname       string // under which others reach this process; empty: what server.listen says
	route          route.Route
	source, target endpoint
	mapped         func(topic string) string // a topic's name on the target; empty if only the workers know it
	deadLetter     string                    // pattern of the dead-letter topics' names
	dropsLoops     bool                      // route.loops is drop
	committed      bool                      // lag ends at the last stable offset
	controller     controller.Config
	positions      zk.Config // without an address lag is not measured
	trees          config.ZooKeeperTrees
	compat         ureplicator.Config
	chaperone      string
	graphite       graphite.Config // without an address nothing is reported
	log            config.Log
	warnings       []string

	// These are nil with uReplicator's options. handler is also nil if only the workers have the mapping file.
	file    *config.File
	reload  process.Loader
	handler *handler.Handler
}

// endpoint is a Kafka cluster: its brokers, or the ZooKeeper where they are registered; neither when it is not known.
type endpoint struct {
	cluster   cluster.Config
	zookeeper string
	security  zkconn.Security // for zookeeper
}

func (e endpoint) known() bool { return len(e.cluster.Bootstrap) > 0 || e.zookeeper != "" }

// read understands a command line: the native file, or the old options.
func read(args []string) (settings, error) {
	// uReplicator's option of the same name takes a properties file.
	if path := legacyflags.ConfigFile(args); path != "" && !strings.HasSuffix(path, ".properties") {
		return fromNative(path)
	}
	return fromOptions(args)
}

// fromNative reads the native file; all faults at once.
func fromNative(path string) (settings, error) {
	f := config.Default()
	fileErr := f.Load(path)
	judged := errors.Join(f.ValidateRoute(), f.ValidateCoordination(), f.ValidateOffsets(config.StoreZooKeeper), f.ValidateController(), f.ValidateServer(), f.ValidateLog())
	if err := config.Judged(path, fileErr, judged); err != nil {
		return settings{}, err
	}
	h, handlerErr := f.Handler()
	s := routeSettings(&f, h)
	if errors.Is(handlerErr, fs.ErrNotExist) {
		s.warnings = append(s.warnings, fmt.Sprintf("%v: target topics are shown when a worker has reported them", handlerErr))
		handlerErr = nil
	}
	s.reload = func() (*config.File, error) {
		next, err := fromNative(path)
		return next.file, err
	}
	s.coordination, s.positions = helix.DefaultControllerConfig(), zk.DefaultConfig()
	s.coordination.Name, s.coordination.ZooKeeper = f.ControllerID("controller"), f.Coordination.ZooKeeper
	s.coordination.Cluster, s.coordination.SessionTimeout = helix.Cluster(f.Coordination.Cluster), f.Coordination.SessionTimeout.Duration()
	s.coordination.Overlap = f.Controller.Rebalance.Handover == config.HandoverOverlap
	s.positions.Address, s.positions.Group = f.OffsetsZooKeeper(), f.Group()
	s.compat = ureplicator.Config{Cluster: f.Coordination.Cluster, WorkerCapacity: workerCapacity, DedicatedRatio: dedicatedRatio, UseSource: true}
	return s, config.Prefixed(errors.Join(config.Unflagged(handlerErr), s.secureZooKeeper(&f), s.validate()), path+": ")
}

// routeSettings returns the settings that do not depend on the coordination backend. h may be nil.
func routeSettings(f *config.File, h *handler.Handler) settings {
	c := controller.DefaultConfig()
	c.Replicas = f.Replicas // also if it is 1 for all topics: an earlier assignment may have standbys
	c.Discovery.Interval, c.Discovery.NeedTarget = f.Route.Topics.DiscoverInterval.Duration(), !f.Route.Topics.Create
	c.Discovery.SameCluster = config.SameCluster(f.Route.Source.Bootstrap, f.Route.Target.Bootstrap)
	c.Discovery = withSelection(c.Discovery, f)
	mapped := unnamed
	if h != nil {
		mapped, c.Discovery.TargetName = h.TargetName, h.TargetName
	}
	r := f.Controller.Rebalance
	c.Rebalance.Delay, c.Rebalance.MinInterval = r.Delay.Duration(), r.MinInterval.Duration()
	c.Rebalance.SettleTime = r.SettleTime.Duration()
	c.Rebalance.Threshold, c.Rebalance.Standbys = r.Threshold, f.Controller.StandbyWorkers
	c.Lag.Interval, c.ValidateInterval = f.Controller.LagInterval.Duration(), f.Controller.ValidateInterval.Duration()
	c.Stuck = controller.Stuck{After: f.Controller.Stuck.After.Duration(), MaxMoves: f.Controller.Stuck.MaxMoves}
	c.Backup.Dir, c.Backup.Git, c.Backup.Name = f.Controller.Backup.Dir, f.Controller.Backup.Git, f.Coordination.Cluster
	return settings{
		file: f, handler: h, mapped: mapped, server: f.Server, log: f.Log, route: f.RouteName(), controller: c,
		source: endpoint{cluster: f.Route.Source}, target: endpoint{cluster: f.Route.Target},
		deadLetter: f.Route.DeadLetter.Topic, dropsLoops: f.Route.Loops == config.LoopsDrop, committed: f.Route.Isolation != "read_uncommitted",
	}
}

// withSelection returns d with the topic patterns of a validated file.
func withSelection(d controller.Discovery, f *config.File) controller.Discovery {
	filter, _ := f.Filter() // ValidateRoute has reported the errors
	d.Lists, d.Exclusion, d.Refuse = filter.Lists(), filter.Exclusion, nil
	if len(f.Route.Topics.Include) > 0 {
		d.Refuse = func(topic string) string { return filter.Refusal(topic, false) }
	}
	return d
}

// secureZooKeeper applies the credentials and TLS settings for coordination and for offsets.
func (s *settings) secureZooKeeper(f *config.File) (err error) {
	s.trees, err = f.ZooKeeperTrees()
	s.coordination.Security, s.positions.Security = s.trees.Coordination.Security, s.trees.Offsets.Security
	return err
}

// unnamed is for a controller that does not know what topics are called on the target.
func unnamed(string) string { return "" }

// What uReplicator takes for granted where nobody says otherwise.
const (
	workerCapacity = 8 << 20 // bytes a second
	dedicatedRatio = 0.5
)

// validate judges what the parts demand of their own configurations.
func (s *settings) validate() error {
	faults := []error{config.Prefixed(s.coordination.Validate(), "coordination."), config.Prefixed(s.controller.Validate(), "controller.")}
	if s.positions.Address != "" {
		faults = append(faults, config.Prefixed(s.positions.Validate(), "offsets."))
	}
	return errors.Join(faults...)
}

// logger writes to w.
func (s *settings) logger(w io.Writer) hclog.Logger {
	return lines.NewLogger("causeway", s.log.Level, s.log.Format, w)
}

// seconds turns an old option's number into a time.
func seconds(n int) time.Duration { return time.Duration(n) * time.Second }
