package controller

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/options"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
)

// settings are the controller's configuration, from the configuration file or from uReplicator's options.
type settings struct {
	coordination   helix.ControllerConfig
	route          route.Route
	source, target endpoint
	controller     controller.Config
	checkpoints    zkoffsets.Config // if no address is set, lag is not measured
	trees          config.ZooKeeperTrees
	warnings       []string
	federated      federation.Process // nil unless the process has the options of federated uReplicator

	file    *config.File
	reload  process.Loader   // nil with uReplicator's options
	handler *handler.Handler // nil if only the workers know the topic mapping
}

// endpoint is the address of a Kafka cluster: its brokers, or the ZooKeeper that they register in. Both are empty if
// the cluster is not configured.
type endpoint struct {
	cluster   cluster.Config
	zookeeper string
	security  zkconn.Security // credentials and TLS settings for the ZooKeeper connection
}

func (e endpoint) known() bool { return e.cluster.Known() || e.zookeeper != "" }

// read parses the command line, which has either a configuration file or uReplicator's options.
func read(p options.Program, args []string) (settings, error) {
	if path := p.YAMLFile(args); path != "" {
		return fromFile(path)
	}
	r, err := p.Parse(args)
	if err != nil {
		return settings{file: new(config.Default())}, err
	}
	s, err := fileSettings(r.File, r.File.Controller.ID)
	s.warnings, s.federated = r.Warnings, r.Federation
	return s, err
}

// fromFile reads the configuration file. It reports all errors at once.
func fromFile(path string) (settings, error) {
	f := config.Default()
	fileErr := f.Load(path)
	validationErr := errors.Join(f.ValidateRoute(), f.ValidateCoordination(), f.ValidateOffsets(), f.ValidateController(), f.ValidateServer(), f.ValidateLog())
	if err := config.JoinFileErrors(path, fileErr, validationErr); err != nil {
		return settings{file: &f}, err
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
	if f.OnKafka() {
		return s, config.StripFlagNames(handlerErr)
	}
	return s, errors.Join(config.StripFlagNames(handlerErr), s.secureZooKeeper(f), s.validate())
}

// routeSettings returns the settings that do not depend on the coordination backend. h may be nil.
func routeSettings(f *config.File, h *handler.Handler) settings {
	return settings{
		file: f, handler: h, route: f.RouteName(), controller: f.ControllerConfig(h),
		source: endpoint{cluster: f.Route.Source}, target: endpoint{cluster: f.Route.Target},
	}
}

// secureZooKeeper applies the credentials and TLS settings to the ZooKeeper connections for coordination and for the
// offset store.
func (s *settings) secureZooKeeper(f *config.File) (err error) {
	s.trees, err = f.ZooKeeperTrees()
	s.coordination.Security, s.checkpoints.Security = s.trees.Coordination.Security, s.trees.Offsets.Security
	return err
}

// validate validates the configurations of the components.
func (s *settings) validate() error {
	errs := []error{config.PrefixEach(s.coordination.Validate(), "coordination."), config.PrefixEach(s.controller.Validate(), "controller.")}
	if s.checkpoints.Address != "" {
		errs = append(errs, config.PrefixEach(s.checkpoints.Validate(), "offsets."))
	}
	return errors.Join(errs...)
}
