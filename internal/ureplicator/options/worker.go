package options

import (
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
)

// Worker returns the command line of uReplicator's worker, with the options that Causeway adds.
func Worker() Program {
	all := []option{
		{name: "config", usage: "YAML configuration file; replaces all these options"},
		{
			name:     "federated_enabled",
			fallback: "false",
			usage:    "serve all routes of the deployment that federated.deployment.name in -helix_config names",
		},
		{
			name:     "consumer_config",
			fallback: "consumer.properties",
			usage:    "properties file with the Kafka client settings and worker settings for the source",
		},
		{
			name:     "producer_config",
			fallback: "producer.properties",
			usage:    "properties file with the Kafka client settings and worker settings for the target",
		},
		{
			name:     "helix_config",
			fallback: "helix.config",
			usage:    "properties file with zkServer, instanceId and helixClusterName",
		},
		{name: "zookeeper_security_config", usage: "YAML file with the credentials and TLS settings for ZooKeeper"},
		{name: "topic_mappings", usage: "properties file: source topic = target topic"},
		{
			name:     "topic_partition_count_observer",
			fallback: "false",
			usage:    "has no effect: partition p is always copied to p modulo the target's partition count",
		},
		sharedTopicsOption(),
		{name: "worker_port", fallback: "0", usage: "port of the REST API; 0 = disabled"},
		{name: "worker_hostname", usage: "host name that is advertised to other processes; default: the host name"},
		{name: "token_file", usage: tokenFileUsage},
		{name: "allowed_hosts", usage: "comma-separated additional host names under which clients may call the API"},
		{
			name:     "abort_on_send_failure",
			fallback: "true",
			usage:    "has no effect: a partition that cannot continue is halted, and the process keeps running",
		},
		{
			name:     "secure_feature_enabled",
			fallback: "false",
			usage:    "apply -secure_config to the clusters in -secure_clusters_set, in federated mode",
		},
		{name: "secure_clusters_set", usage: "comma-separated names of the clusters that need -secure_config"},
		{
			name:     "secure_config",
			fallback: "secure.properties",
			usage:    "properties file with the Kafka security settings for -secure_clusters_set",
		},
		{name: "cluster_config", usage: "properties file with the addresses of the clusters; required in federated mode"},
		ignored("region", "", noGraphite),
		ignored("metrics_prefix", "", noGraphite),
		ignored("graphite_host", "", noGraphite),
		ignored("graphite_port", "", noGraphite),
		ignored("graphite_report_freq_in_sec", "", noGraphite),
		ignored("enable_graphite_report", "", noGraphite),
		ignored("enable_jmx_report", "", noEffect),
		ignored("enable_filter", "", noEffect),
		ignored("offset_commit_interval_ms", "", noEffect+": set offset.commit.interval.ms in the producer properties instead"),
	}
	return Program{
		Name:    "causeway-worker",
		options: all,
		flags:   []string{"help"},
		isYAML:  func(string) bool { return true },
		convert: convertWorker,
	}
}

// workerReader reads the worker's options, and the files that they name, into a configuration.
type workerReader struct {
	*config.File

	v         *values
	federated *federation.Worker  // nil unless -federated_enabled is true
	clusters  federation.Clusters // only in federated mode
}

func convertWorker(v *values, f *config.File) (federation.Process, error) {
	if v.isSet("config") {
		return nil, fmt.Errorf("-config can be combined only with --listen and --id: %w", program.ErrUsage)
	}
	r := &workerReader{File: f, v: v}
	if v.boolean("federated_enabled") {
		return r.readFederated()
	}
	for _, name := range []string{"secure_feature_enabled", "secure_clusters_set", "secure_config", "cluster_config"} {
		if v.isSet(name) {
			v.warn("-%s has no effect", name)
		}
	}
	f.Compat.NoCatalog = true
	if err := r.read(); err != nil {
		return nil, err
	}
	return nil, r.validate()
}

// read reads the options that apply with and without federated mode.
func (r *workerReader) read() error {
	if !r.v.boolean("abort_on_send_failure") {
		r.v.warn("-abort_on_send_failure false: records are never skipped; a partition that cannot continue is halted, and the other partitions keep running")
	}
	// a controller with uReplicator's options does not sync, so the worker reports all conflicts
	r.Route.Sync.Configs.Enabled = false
	r.Route.Topics.PartitionMismatch = "modulo"
	r.Route.Topics.ModuloAsFallback = true
	r.Route.Topics.Shared = r.v.boolean(sharedTopics)
	r.Route.Topics.MappingFile = r.v.text("topic_mappings")
	_, securityErr := readZooKeeperSecurity(r.v, "zookeeper_security_config", r.File)
	return errors.Join(r.readServer(), r.readHelix(), r.readConsumer(), r.readProducer(), securityErr)
}

func (r *workerReader) validate() error {
	return errors.Join(r.Route.Topics.Validate(), r.ValidateWorker(), r.ValidateCoordination(), r.ValidateOffsets())
}

// readServer reads the options of the HTTP server.
func (r *workerReader) readServer() error {
	port := r.v.integer("worker_port")
	if port < 0 || port > 65535 {
		return invalid("worker_port", strconv.Itoa(port), "must be between 0 and 65535")
	}
	r.Compat.NoServer = port == 0
	r.Compat.Hostname = r.v.text("worker_hostname")
	r.Server.Listen = net.JoinHostPort("", strconv.Itoa(port))
	r.Server.AllowedHosts = r.v.list("allowed_hosts")
	hostsErr := config.ValidateHosts("-allowed_hosts", r.Server.AllowedHosts)
	tokenErr := readTokenFile(r.v, "token_file", r.File)
	return errors.Join(hostsErr, tokenErr)
}

// readFederated converts the options to a configuration with clusters and without routes. The route settings in the
// options apply to each pipeline.
func (r *workerReader) readFederated() (federation.Process, error) {
	r.federated = &federation.Worker{}
	if err := r.readFederatedClusters(); err != nil {
		return nil, err
	}
	if err := r.read(); err != nil {
		return nil, err
	}
	r.Coordination.Cluster = string(r.federated.Deployment.Cluster())
	r.Offsets.ZooKeeper = ""
	r.Offsets.Group = ""
	r.Offsets.BySource = r.clusters.ZooKeepers(r.clusters.Names())
	err := r.validate()
	r.federated.Settings = r.Route.RouteSettings
	r.Route = config.Default().Route
	return r.federated, err
}

// readFederatedClusters reads the files that describe the clusters.
func (r *workerReader) readFederatedClusters() error {
	load := func(name string) (map[string]string, error) {
		if r.v.text(name) == "" {
			return nil, invalid(name, "", "is required with -federated_enabled true")
		}
		return r.v.properties(name)
	}
	var err, secureErr error
	if secure := r.v.list("secure_clusters_set"); len(secure) > 0 && r.v.boolean("secure_feature_enabled") {
		r.clusters.Secure = secure
		r.clusters.Security, secureErr = load("secure_config")
	} else if len(secure) > 0 {
		r.v.warn("-secure_clusters_set has no effect without -secure_feature_enabled true")
	}

	r.clusters.Properties, err = load("cluster_config")
	if err != nil {
		return errors.Join(err, secureErr)
	}
	if len(r.clusters.Names()) == 0 {
		err = invalid("cluster_config", r.v.text("cluster_config"), "has no key kafka.cluster.servers.<name>")
	}
	return errors.Join(err, secureErr)
}
