package worker

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/ureplicator/legacyflags"
)

// options returns the options of uReplicator's worker, and the options that Causeway adds.
func options() []legacyflags.Option {
	return []legacyflags.Option{
		{Name: "config", Usage: "YAML configuration file; replaces all other options"},
		{Name: "federated_enabled", Default: "false", Usage: "serve all routes of the deployment that federated.deployment.name in -helix_config names"},
		{Name: "consumer_config", Default: "consumer.properties", Usage: "properties file with the Kafka client settings and worker settings for the source"},
		{Name: "producer_config", Default: "producer.properties", Usage: "properties file with the Kafka client settings and worker settings for the target"},
		{Name: "helix_config", Default: "helix.config", Usage: "properties file with zkServer, instanceId and helixClusterName"},
		{Name: "zookeeper_security_config", Usage: "YAML file with the credentials and TLS settings for ZooKeeper"},
		{Name: "topic_mappings", Usage: "properties file: source topic = target topic"},
		{Name: "topic_partition_count_observer", Default: "false", Usage: "has no effect: partition p is always copied to p modulo the target's partition count"},
		{Name: "worker_port", Default: "0", Usage: "port of the REST API; 0 = disabled"},
		{Name: "worker_hostname", Usage: "host name that is advertised to other processes and used in metric names; default: the host name"},
		{Name: "allowed_hosts", Usage: "comma-separated additional host names under which clients may call the API"},
		{Name: "abort_on_send_failure", Default: "true", Usage: "has no effect: a partition that cannot continue is halted, and the process keeps running"},
		{Name: "region", Default: "global", Usage: "region; used in the Graphite metric names"},
		{Name: "metrics_prefix", Default: "ureplicator-worker", Usage: "prefix of the Graphite metric names"},
		{Name: "graphite_host", Usage: "host of the Graphite server"},
		{Name: "graphite_port", Default: "0", Usage: "port of the Graphite server; 0 = do not report"},
		{Name: "graphite_report_freq_in_sec", Default: "60", Usage: "interval between reports to Graphite"},
		{Name: "enable_graphite_report", Default: "true", Usage: "report metrics to Graphite"},
		{Name: "enable_jmx_report", Default: "true", Usage: "has no effect"},
		{Name: "offset_commit_interval_ms", Default: "60000", Usage: "has no effect: set offset.commit.interval.ms in the producer properties instead"},
		{Name: "enable_filter", Default: "false", Usage: "has no effect"},
		{Name: "secure_feature_enabled", Default: "false", Usage: "apply -secure_config to the clusters in -secure_clusters_set, in federated mode"},
		{Name: "secure_clusters_set", Usage: "comma-separated names of the clusters that need -secure_config"},
		{Name: "secure_config", Default: "secure.properties", Usage: "properties file with the Kafka security settings for -secure_clusters_set"},
		{Name: "cluster_config", Usage: "properties file with the addresses of the clusters; required in federated mode"},
	}
}

// withoutEffect returns the options that are accepted with a warning and then ignored.
func withoutEffect(federated bool) []string {
	names := []string{"enable_jmx_report", "offset_commit_interval_ms", "enable_filter"}
	if federated {
		return names
	}
	return append(names, "secure_feature_enabled", "secure_clusters_set", "secure_config", "cluster_config")
}

// fromOptions converts uReplicator's options, and the files that they name, to settings. It reports all errors at once.
func fromOptions(args []string) (settings, error) {
	v, err := legacyflags.Parse(args, options(), "help")
	if err != nil {
		return settings{}, fmt.Errorf("%w: %w", err, program.ErrUsage)
	}
	if v.IsSet("config") {
		return settings{}, fmt.Errorf("-config cannot be combined with other options or arguments: %w", program.ErrUsage)
	}
	s := settings{File: config.Default(), hostname: v.String("worker_hostname")}
	if v.Bool("federated_enabled") {
		if s.federated, err = readFederated(v); err != nil {
			return s, err
		}
	}
	s.Route.Sync.Configs.Enabled = false // a controller with uReplicator's options does not sync, so the worker reports all conflicts
	for _, name := range withoutEffect(s.federated != nil) {
		if v.IsSet(name) {
			v.Warn("-%s has no effect", name)
		}
	}
	if !v.Bool("abort_on_send_failure") {
		v.Warn("-abort_on_send_failure false: records are never skipped; a partition that cannot continue is halted, and the other partitions keep running")
	}
	s.Route.Topics.PartitionMismatch = "modulo"
	s.Route.Topics.MappingFile = v.String("topic_mappings")
	err = errors.Join(s.readServer(v), s.readHelix(v), s.readConsumer(v), s.readProducer(v), s.readZooKeeperSecurity(v))
	if s.federated != nil {
		s.federated.configure(&s.File)
	}
	if err == nil {
		err = errors.Join(s.Route.Topics.Validate(), s.ValidateWorker(), s.ValidateCoordination(), s.ValidateOffsets(config.StoreZooKeeper))
	}
	s.warnings = v.Warnings()
	return s, err
}

// readZooKeeperSecurity reads the credentials and TLS settings for ZooKeeper.
func (s *settings) readZooKeeperSecurity(v *legacyflags.Values) error {
	path := v.String("zookeeper_security_config")
	f, err := config.LoadZooKeeperSecurity(path)
	s.Coordination.ZooKeeperSecurity, s.Offsets.ZooKeeperSecurity = f.Coordination, f.Offsets
	return config.PrefixEach(err, fmt.Sprintf("-zookeeper_security_config %q: ", path))
}

// readServer reads the options of the HTTP server.
func (s *settings) readServer(v *legacyflags.Values) error {
	port := v.Int("worker_port")
	if port < 0 || port > 65535 {
		return legacyflags.Invalid("worker_port", strconv.Itoa(port), "must be between 0 and 65535")
	}
	s.noHTTP = port == 0
	s.Server.Listen = net.JoinHostPort("", strconv.Itoa(port))
	s.Server.AllowedHosts = v.List("allowed_hosts")
	return config.ValidateHosts("-allowed_hosts", s.Server.AllowedHosts)
}

func millis(n int) time.Duration { return time.Duration(n) * time.Millisecond }
