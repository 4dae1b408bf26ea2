package manager

import (
	"context"
	"fmt"
	"io"

	"github.com/causeway-mirror/causeway/internal/app/controller"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/ureplicator/legacyflags"
)

// Run implements the program causeway-manager. It returns the exit code.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return program.Program{Name: "causeway-manager", Options: options}.Run(args, stdout, stderr, func() error {
		v, err := legacyflags.Parse(args, options(), "help")
		if err != nil {
			return fmt.Errorf("%w: %w", err, program.ErrUsage)
		}
		var properties map[string]string
		if path := v.String("config"); path != "" {
			if properties, err = cluster.LoadProperties(path); err != nil {
				return legacyflags.Invalid("config", path, err.Error())
			}
		}
		v.SetFile(properties)
		return controller.ServeFederated(ctx, controller.FederatedOptions{
			Values: v, Options: options(), Properties: properties, Port: "managerPort", Deployment: "deployment", Balancing: v.Bool("enableRebalance"),
		}, stderr)
	})
}

// options returns the command-line options: those of uReplicator's manager, and those that Causeway adds. Key is the
// name of an option in the properties file.
func options() []legacyflags.Option {
	const noEffect = "has no effect"
	return []legacyflags.Option{
		{Name: "config", Usage: "properties file with the addresses of the clusters, and with defaults for the other options; required"},
		{Name: "srcClusters", Key: "kafka.source.clusters", Usage: "comma-separated names of the clusters to read from; required"},
		{Name: "destClusters", Key: "kafka.destination.clusters", Usage: "comma-separated names of the clusters to write to; required"},
		{Name: "zookeeper", Key: "manager.zk.str", Usage: "ZooKeeper address of the Helix clusters, as HOST:PORT,.../chroot; required"},
		{Name: "managerPort", Key: "manager.port", Usage: "port of the REST API; required"},
		{Name: "deployment", Key: "manager.deployment", Usage: "name of the federated deployment; required"},
		{Name: "env", Key: "manager.environment", Usage: "environment as <dc>.<name>; used in the Graphite metric names"},
		{Name: "instanceId", Key: "manager.instance.id", Usage: "name of this manager; default: the host name"},
		{Name: "hostname", Key: "manager.hostname", Usage: "host name that other processes use to reach this manager; default: the host name"},
		{Name: "allowedHosts", Key: "manager.allowed.hosts", Usage: "comma-separated additional host names under which clients may call the API"},
		{Name: "zookeeperSecurityConfig", Key: "manager.zk.security.config", Usage: "YAML file with the credentials and TLS settings for ZooKeeper"},
		{Name: "secureConfig", Key: "kafka.secure.config", Usage: "properties file with the Kafka security settings for -secureClusters"},
		{Name: "secureClusters", Key: "kafka.secure.clusters", Usage: "comma-separated names of the clusters that need -secureConfig"},
		{Name: "enableRebalance", Key: "manager.enable.rebalance", Default: "true", Usage: "default of /admin/autobalancing_status"},
		{Name: "graphiteHost", Key: "manager.graphite.host", Usage: "host of the Graphite server"},
		{Name: "graphitePort", Key: "manager.graphite.port", Default: "0", Usage: "port of the Graphite server; 0 = do not report"},
		{Name: "graphiteReportFreqInSec", Key: "manager.graphite.report.freq.in.sec", Default: "60", Usage: "interval between reports to Graphite"},
		{Name: "metricsPrefix", Key: "controller.metrics.prefix", Default: "ureplicator2-manager", Usage: "prefix of the Graphite metric names"},
		{Name: "enableGraphiteReport", Key: "manager.enable.graphite.report", Default: "true", Usage: "report metrics to Graphite"},
		{Name: "enableJmxReport", Usage: noEffect},
		{Name: "c3Host", Usage: noEffect},
		{Name: "c3Port", Usage: noEffect},
		{Name: "clusterPrefixLength", Usage: noEffect},
		{Name: "bytesPerSecondDefault", Usage: noEffect},
		{Name: "msgsPerSecondDefault", Usage: noEffect},
		{Name: "workloadRefreshPeriodInSeconds", Usage: noEffect},
		{Name: "initMaxNumPartitionsPerRoute", Usage: noEffect},
		{Name: "maxNumPartitionsPerRoute", Usage: noEffect},
		{Name: "initMaxNumWorkersPerRoute", Usage: noEffect},
		{Name: "maxNumWorkersPerRoute", Usage: noEffect},
		{Name: "updateStatusCoolDownMs", Usage: noEffect},
	}
}
