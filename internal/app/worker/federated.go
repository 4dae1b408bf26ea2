package worker

import (
	"errors"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/ureplicator/legacyflags"
)

// federated holds the settings that only a worker of a federated deployment has.
type federated struct {
	deployment federation.Deployment
	clusters   federation.Clusters
	// byRole holds each cluster twice: with the consumer properties as a source, and with the producer properties as a
	// target.
	byRole map[string]map[string]cluster.Config
}

// readFederated reads the files that describe the clusters.
func readFederated(v *legacyflags.Values) (*federated, error) {
	load := func(option string) (map[string]string, error) {
		if v.String(option) == "" {
			return nil, legacyflags.Invalid(option, "", "is required with -federated_enabled true")
		}
		f, err := open(v, option, nil)
		if err != nil {
			return nil, err
		}
		return f.all, nil
	}
	fed := &federated{byRole: map[string]map[string]cluster.Config{}}
	var err, secureErr error
	if secure := v.List("secure_clusters_set"); len(secure) > 0 && v.Bool("secure_feature_enabled") {
		fed.clusters.Secure = secure
		fed.clusters.Security, secureErr = load("secure_config")
	} else if len(secure) > 0 {
		v.Warn("-secure_clusters_set has no effect without -secure_feature_enabled true")
	}
	if fed.clusters.Properties, err = load("cluster_config"); err == nil && len(fed.clusters.Names()) == 0 {
		err = legacyflags.Invalid("cluster_config", v.String("cluster_config"), "has no key kafka.cluster.servers.<name>")
	}
	return fed, errors.Join(err, secureErr)
}

// readRole applies the consumer or producer properties to every cluster.
func (fed *federated) readRole(role string, client map[string]string) (err error) {
	fed.byRole[role], err = fed.clusters.Configs(fed.clusters.Names(), client)
	return err
}

// configure turns the settings of uReplicator's options into a configuration without routes.
func (fed *federated) configure(f *config.File) {
	f.Clusters, f.Coordination.Cluster = fed.byRole[cluster.RoleSource], string(fed.deployment.Cluster())
	f.Offsets.ZooKeeper, f.Offsets.Group, f.Offsets.BySource = "", "", fed.clusters.ZooKeepers(fed.clusters.Names())
}

// forRoute completes the settings of one route. options holds the route settings from uReplicator's options.
func (fed *federated) forRoute(s *settings, options config.RouteSettings) error {
	s.Route.Target = fed.byRole[cluster.RoleTarget][s.Route.Target.Name]
	if federation.IsPipeline(&s.File) {
		s.Route.RouteSettings = options
	}
	return federation.RequireZooKeeper(&s.File, s.Route.Source.Name)
}
