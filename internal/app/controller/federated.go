package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/ureplicator/legacyflags"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
)

// FederatedOptions are the options of uReplicator's manager, or of its controller in federated mode.
type FederatedOptions struct {
	Values     *legacyflags.Values
	Options    []legacyflags.Option // all options of the program
	Properties map[string]string    // the file that -config names
	// Port and Deployment are the names of the two options that differ between the programs.
	Port, Deployment string
	Balancing        bool // see federation.Config
}

// warnUnused adds one warning for all options that are set but do not apply to a federated deployment.
func (o FederatedOptions) warnUnused() {
	used := []string{
		o.Port, o.Deployment, "enableFederated", "enableRebalance", "config", "zookeeper", "zookeeperSecurityConfig", "srcClusters", "destClusters",
		"secureConfig", "secureClusters", "instanceId", "hostname", "allowedHosts", "env", "graphiteHost", "graphitePort",
		"graphiteReportFreqInSec", "metricsPrefix", "enableGraphiteReport",
	}
	var unused []string
	for _, option := range o.Options {
		if o.Values.IsSet(option.Name) && !slices.Contains(used, option.Name) {
			unused = append(unused, "-"+option.Name)
		}
	}
	if len(unused) > 0 {
		o.Values.Warn("no effect in federated mode: %s", strings.Join(unused, ", "))
	}
}

// federated holds the settings that only a controller of a federated deployment has.
type federated struct {
	federation.Config

	clusters federation.Clusters
}

// names returns the names of all clusters.
func (fed *federated) names() []string { return slices.Concat(fed.API.Sources, fed.API.Targets) }

// ServeFederated runs a controller of a federated deployment until ctx ends.
func ServeFederated(ctx context.Context, o FederatedOptions, stderr io.Writer) error {
	s, err := fromFederatedOptions(o)
	if err != nil {
		return err
	}
	return serve(ctx, s, stderr)
}

// fromFederatedOptions converts the options to a configuration without routes. It reports all errors at once.
func fromFederatedOptions(o FederatedOptions) (settings, error) {
	v, f := o.Values, config.Default()
	fed := &federated{clusters: federation.Clusters{Properties: o.Properties, Secure: v.List("secureClusters")}}
	fed.Deployment, fed.Balancing = federation.Deployment(v.String(o.Deployment)), o.Balancing
	fed.API = rest.ManagerConfig{
		ID: config.HostName(v.String("instanceId"), "localhost"), Sources: v.List("srcClusters"), Targets: v.List("destClusters"),
	}
	f.Coordination.ZooKeeper, f.Coordination.Cluster = strings.TrimSuffix(v.String("zookeeper"), "/"), string(fed.Deployment.Cluster())
	f.Offsets.BySource = fed.clusters.ZooKeepers(fed.names())
	errs := []error{
		required(v, "zookeeper", o.Port, o.Deployment, "config", "srcClusters", "destClusters"), optionServer(v, o.Port, &f.Server),
		fed.readSecurity(v, &f),
	}
	for _, source := range fed.API.Sources {
		errs = append(errs, federation.RequireZooKeeper(&f, source))
	}
	if err := errors.Join(errs...); err != nil {
		return settings{}, err
	}
	s, err := fileSettings(&f, fed.API.ID)
	s.federated, s.hostname = fed, config.HostName(v.String("hostname"), "localhost")
	o.warnUnused()
	s.warnings = v.Warnings()
	return s, err
}

// readSecurity reads the files with the credentials and TLS settings for Kafka and ZooKeeper.
func (fed *federated) readSecurity(v *legacyflags.Values, f *config.File) error {
	path := v.String("zookeeperSecurityConfig")
	security, err := config.LoadZooKeeperSecurity(path)
	f.Coordination.ZooKeeperSecurity, f.Offsets.ZooKeeperSecurity = security.Coordination, security.Offsets
	errs := []error{config.PrefixEach(err, fmt.Sprintf("-zookeeperSecurityConfig %q: ", path))}
	switch path = v.String("secureConfig"); {
	case (path == "") != (len(fed.clusters.Secure) == 0):
		errs = append(errs, legacyflags.Invalid("secureConfig", path, "must be set together with -secureClusters"))
	case path != "":
		if fed.clusters.Security, err = cluster.LoadProperties(path); err != nil {
			errs = append(errs, legacyflags.Invalid("secureConfig", path, err.Error()))
		}
	}
	return errors.Join(errs...)
}

// forRoute adapts the settings of one route. As with uReplicator's other options, only the workers know the topic mapping
// of a pipeline, and the configs of its target topics are not changed.
func (*federated) forRoute(s *settings) {
	if federation.IsPipeline(s.file) {
		s.file.Route.Sync.Configs.Enabled = false
		s.handler, s.mapped, s.controller.Discovery.TargetName = nil, noTargetName, nil
	}
}

// open builds the process, with the manager's API in front of its routes. It waits for ZooKeeper, and fails if
// uReplicator is still running.
func (fed *federated) open(ctx context.Context, s *settings, log hclog.Logger) (*deployment, error) {
	err := fed.clusters.LookUpServers(ctx, fed.names(), s.file)
	if err == nil {
		s.file.Clusters, err = fed.clusters.Configs(fed.names(), nil)
	}
	if err == nil {
		err = errors.Join(s.file.ValidateRoute(), s.file.ValidateOffsets(config.StoreZooKeeper))
	}
	if err != nil {
		return nil, err
	}
	led := &ledRoutes{}
	manager, err := federation.NewManager(ctx, fed.Config, s.file, led, log.Named("manager"))
	if err != nil {
		return nil, err
	}
	if err = manager.Check(ctx); err == nil {
		led.deployment, err = open(ctx, s, api.Deps{Fallback: manager.Handler(), Leadership: led}, log)
	}
	if err != nil {
		manager.Close()
		return nil, err
	}
	led.deployment.OnClose(func() error { manager.Close(); return nil })
	led.deployment.Go(manager.Run)
	return led.deployment, nil
}

// ledRoutes implements federation.Routes, and api.Leadership for the whole deployment.
type ledRoutes struct{ deployment *deployment }

// Entries implements federation.Routes.
func (l *ledRoutes) Entries() []control.RouteEntry { return l.deployment.Host.Entries() }

// Problem implements federation.Routes.
func (l *ledRoutes) Problem() error { return l.deployment.Host.Problem() }

// Add implements federation.Routes.
func (l *ledRoutes) Add(ctx context.Context, spec control.RouteSpec) error {
	return l.deployment.Host.Add(ctx, spec)
}

// Remove implements federation.Routes.
func (l *ledRoutes) Remove(ctx context.Context, name string) error {
	return l.deployment.Host.Remove(ctx, name)
}

// Leads implements federation.Routes.
func (l *ledRoutes) Leads() bool { return l.deployment.election.Leads() }

// Term implements federation.Routes.
func (l *ledRoutes) Term(name string) (*controller.Term, error) {
	if c, running := RoutesOf(l.deployment.Host).Controller(name); running {
		return c.Term()
	}
	return nil, control.ErrNotLeader
}

// Admin implements api.Leadership. Admin commands belong to routes, so it only reports whether this process leads.
func (l *ledRoutes) Admin() (api.Admin, bool) { return nil, l.Leads() }

// Leader implements api.Leadership.
func (l *ledRoutes) Leader(ctx context.Context) (id, address string) {
	leader, _ := l.deployment.election.Leader(ctx) // after an error, the address is empty
	return leader.ID, leader.Address
}
