package options

import (
	"errors"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/ureplicator/rest"
)

// Manager returns the command line of uReplicator's manager. The program has no YAML configuration.
func Manager() Program {
	own := []option{
		{
			name:  "config",
			usage: "properties file with the addresses of the clusters, and with defaults for the other options; required",
		},
		{name: "managerPort", key: "manager.port", usage: "port of the REST API; required"},
		{name: "deployment", key: "manager.deployment", usage: "name of the federated deployment; required"},
		{
			name:     "enableRebalance",
			key:      "manager.enable.rebalance",
			fallback: "true",
			usage:    "default of /admin/autobalancing_status",
		},
	}
	all := slices.Concat(own, commonOptions("manager"))
	all = append(all, option{name: "env", key: "manager.environment", usage: noEffect})
	for _, name := range []string{
		"clusterPrefixLength", "bytesPerSecondDefault", "msgsPerSecondDefault", "workloadRefreshPeriodInSeconds",
		"initMaxNumPartitionsPerRoute",
		"maxNumPartitionsPerRoute", "initMaxNumWorkersPerRoute", "maxNumWorkersPerRoute", "updateStatusCoolDownMs",
	} {
		all = append(all, ignored(name, "", noEffect))
	}
	return Program{
		Name:    "causeway-manager",
		options: all,
		flags:   []string{"help"},
		isYAML:  func(string) bool { return false },
		convert: func(v *values, f *config.File) (federation.Process, error) {
			if err := readConfigOption(v); err != nil {
				return nil, err
			}
			return convertManager(v, f, "managerPort", "deployment", v.boolean("enableRebalance"))
		},
	}
}

// commonOptions returns the options that the manager and the controller share. Most of their keys in the properties
// file start with the name of the role.
func commonOptions(role string) []option {
	return []option{
		{name: "zookeeper", key: role + ".zk.str", usage: "ZooKeeper address of Helix, as HOST:PORT,.../chroot; required"},
		{
			name:  "zookeeperSecurityConfig",
			key:   role + ".zk.security.config",
			usage: "YAML file with the credentials and TLS settings for ZooKeeper",
		},
		{
			name:  "zookeeperSite",
			key:   role + ".zk.site",
			usage: "name of the cluster at whose site -zookeeper runs, or independent; sets " + config.ZooKeeperSiteKey,
		},
		{name: "instanceId", key: role + ".instance.id", usage: "name of this " + role + "; default: the host name"},
		{
			name:  "hostname",
			key:   role + ".hostname",
			usage: "host name that other processes use to reach this " + role + "; default: the host name",
		},
		{name: "tokenFile", key: role + ".token.file", usage: tokenFileUsage},
		{
			name:  "allowedHosts",
			key:   role + ".allowed.hosts",
			usage: "comma-separated additional host names under which clients may call the API",
		},
		{
			name:  "srcClusters",
			key:   "kafka.source.clusters",
			usage: "comma-separated names of the clusters to read from; required in federated mode",
		},
		{
			name:  "destClusters",
			key:   "kafka.destination.clusters",
			usage: "comma-separated names of the clusters to write to; required in federated mode",
		},
		{
			name:  "secureConfig",
			key:   "kafka.secure.config",
			usage: "properties file with the Kafka security settings for -secureClusters",
		},
		{
			name:  "secureClusters",
			key:   "kafka.secure.clusters",
			usage: "comma-separated names of the clusters that need -secureConfig, in federated mode",
		},
		ignored("c3Host", role+".c3.host", noChaperone),
		ignored("c3Port", role+".c3.port", noChaperone),
		ignored("graphiteHost", role+".graphite.host", noGraphite),
		ignored("graphitePort", role+".graphite.port", noGraphite),
		ignored("graphiteReportFreqInSec", role+".graphite.report.freq.in.sec", noGraphite),
		ignored("metricsPrefix", "controller.metrics.prefix", noGraphite), // uReplicator's manager uses the controller's key
		ignored("enableGraphiteReport", role+".enable.graphite.report", noGraphite),
		ignored("enableJmxReport", role+".enable.jmx.report", noEffect),
	}
}

// convertManager converts the options of the manager, or of a controller in federated mode, to a configuration without
// routes. The two programs have different names for the options portOption and deploymentOption.
func convertManager(
	given *values, file *config.File, portOption, deploymentOption string, balancing bool,
) (federation.Process, error) {
	cfg := federation.Config{
		Deployment: federation.Deployment(given.text(deploymentOption)),
		Balancing:  balancing,
		Clusters:   federation.Clusters{Properties: given.file, Secure: given.list("secureClusters")},
	}
	_, securityErr := readZooKeeperSecurity(given, "zookeeperSecurityConfig", file)
	errs := []error{
		given.require("zookeeper", portOption, deploymentOption, "config", "srcClusters", "destClusters"),
		readServer(given, portOption, file), securityErr,
	}
	switch path := given.text("secureConfig"); {
	case (path == "") != (len(cfg.Clusters.Secure) == 0):
		errs = append(errs, invalid("secureConfig", path, "must be set together with -secureClusters"))
	case path != "":
		var err error
		cfg.Clusters.Security, err = given.properties("secureConfig")
		errs = append(errs, err)
	}
	cfg.API = rest.ManagerConfig{ID: file.Controller.ID, Sources: given.list("srcClusters"), Targets: given.list("destClusters")}
	file.Coordination.ZooKeeper = given.address("zookeeper")
	file.Coordination.Cluster = string(cfg.Deployment.Cluster())
	file.Offsets.BySource = cfg.Clusters.ZooKeepers(slices.Concat(cfg.API.Sources, cfg.API.Targets))
	for _, source := range cfg.API.Sources {
		errs = append(errs, federation.RequireZooKeeper(&file.Offsets, source))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}

	// The file gets its clusters only when the manager starts, so ValidateCoordination cannot check the site.
	coordinationErr := file.ValidateCoordination()
	file.Coordination.ZooKeeperSite = given.text("zookeeperSite")
	siteErr := file.Coordination.ValidateZooKeeperSite(slices.Concat(cfg.API.Sources, cfg.API.Targets))
	return federation.NewManager(cfg), errors.Join(coordinationErr, siteErr)
}

// warnNotFederated adds one warning for all options of the controller that are set, but that do not apply to a
// federated deployment.
func warnNotFederated(v *values) {
	var unused []string
	for _, o := range routeOptions() {
		if v.isSet(o.name) && !o.ignored {
			unused = append(unused, "-"+o.name)
		}
	}
	if len(unused) > 0 {
		v.warn("no effect in federated mode: %s", strings.Join(unused, ", "))
	}
}
