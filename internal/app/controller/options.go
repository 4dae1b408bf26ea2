package controller

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/legacyflags"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
)

// The default values of uReplicator's non-numeric options.
const (
	defaultBackupDir = "/var/log/kafka-mirror-maker-controller"
	offsetsTopic     = "__consumer_offsets"
	exampleCluster   = "testMirrorMaker"
)

// options returns the command-line options: those of uReplicator's controller, and those that Causeway adds.
// uReplicator's options include their keys in its properties file.
func options() []legacyflags.Option {
	return []legacyflags.Option{
		{Name: "config", Key: "", Usage: "YAML configuration file, or a properties file with defaults for the other options"},
		{Name: "helixClusterName", Key: "controller.helix.cluster.name", Usage: "name of the Helix cluster; required"},
		{Name: "zookeeper", Key: "controller.zk.str", Usage: "ZooKeeper address of the Helix cluster, as HOST:PORT,.../chroot; required"},
		{Name: "zookeeperSecurityConfig", Key: "controller.zk.security.config", Usage: "YAML file with the credentials and TLS settings for ZooKeeper"},
		{Name: "port", Key: "controller.port", Usage: "port of the REST API; required"},
		{Name: "instanceId", Key: "controller.instance.id", Usage: "name of this controller; default: the host name"},
		{Name: "hostname", Key: "controller.hostname", Usage: "host name that other processes use to reach this controller; default: the host name"},
		{Name: "allowedHosts", Key: "controller.allowed.hosts", Usage: "comma-separated additional host names under which clients may call the API"},
		{Name: "env", Key: "controller.environment", Default: "env", Usage: "environment as <dc>.<name>; used in the names of metrics and backups"},
		{Name: "mode", Key: "controller.mode", Default: "auto", Usage: "has no effect"},
		{Name: "enableFederated", Key: "federated.enabled", Default: "false", Usage: "run as one more manager of a federated deployment"},
		{Name: "deploymentName", Key: "federated.deployment.name", Usage: "name of the deployment; required in federated mode"},
		{Name: "srcClusters", Key: "kafka.source.clusters", Usage: "comma-separated names of the clusters to read from; required in federated mode"},
		{Name: "destClusters", Key: "kafka.destination.clusters", Usage: "comma-separated names of the clusters to write to; required in federated mode"},
		{Name: "secureConfig", Key: "kafka.secure.config", Usage: "properties file with the Kafka security settings for -secureClusters"},
		{Name: "secureClusters", Key: "kafka.secure.clusters", Usage: "comma-separated names of the clusters that need -secureConfig, in federated mode"},
		{Name: "srcKafkaZkPath", Key: "controller.srckafka.zkStr", Usage: "ZooKeeper address of the source cluster"},
		{Name: "destKafkaZkPath", Key: "controller.destkafka.zkStr", Usage: "ZooKeeper address of the target cluster"},
		{Name: "srcBootstrapServers", Key: "controller.srckafka.bootstrap.servers", Usage: "bootstrap servers of the source cluster, instead of its ZooKeeper address"},
		{Name: "destBootstrapServers", Key: "controller.destkafka.bootstrap.servers", Usage: "bootstrap servers of the target cluster, instead of its ZooKeeper address"},
		{Name: "consumerCommitZkPath", Key: "controller.consumerCommit.zkStr", Usage: "ZooKeeper address of the committed offsets; default: -srcKafkaZkPath"},
		{Name: "groupId", Key: "controller.group.id", Usage: "consumer group of the committed offsets; required to measure lag"},
		{Name: "enableAutoWhitelist", Key: "controller.enable.auto.whitelist", Default: "false", Usage: "automatically mirror the topics that exist on both clusters"},
		{Name: "enableAutoTopicExpansion", Key: "controller.enable.auto.topic.expansion", Default: "false", Usage: "automatically mirror partitions that are added to a source topic"},
		{Name: "patternToExcludeTopics", Key: "controller.pattern.exclude.topics", Default: offsetsTopic, Usage: "regular expression for the topics that -enableAutoWhitelist skips"},
		{Name: "enableSrcKafkaValidation", Key: "controller.enable.src.kafka.validation", Default: "false", Usage: "compare the mirrored topics with the topics of the source cluster"},
		{Name: "maxWorkingInstances", Key: "controller.max.working.instances", Default: "0", Usage: "maximum number of workers that own partitions; 0 = no limit"},
		{Name: "autoRebalanceDelayInSeconds", Key: "controller.auto.rebalance.delay.in.seconds", Default: "120", Usage: "delay before a rebalance after a worker joins or leaves"},
		{Name: "refreshTimeInSeconds", Key: "controller.refresh.time.in.seconds", Default: "600", Usage: "interval of topic discovery"},
		{Name: "initWaitTimeInSeconds", Key: "controller.init.wait.time.in.seconds", Default: "120", Usage: "delay before the first topic discovery"},
		{Name: "autoRebalancePeriodInSeconds", Key: "controller.auto.rebalance.period.in.seconds", Default: "0", Usage: "interval between checks of the load balance; 0 = never"},
		{Name: "autoRebalanceMinIntervalInSeconds", Key: "controller.auto.rebalance.min.interval.in.seconds", Default: "600", Usage: "minimum time between two rebalances for load"},
		{Name: "autoRebalanceMinLagTimeInSeconds", Key: "controller.auto.rebalance.min.lag.in.seconds", Default: "900", Usage: "minimum lag, in seconds, for a partition to count as lagging"},
		{Name: "autoRebalanceMinLagOffset", Key: "controller.auto.rebalance.min.lag.offset", Default: "100000", Usage: "minimum lag, in offsets, for a partition to count as lagging"},
		{Name: "autoRebalanceMaxOffsetInfoValidInSeconds", Key: "controller.auto.rebalance.max.offset.valid.in.seconds", Default: "1800", Usage: "maximum age of a lag measurement that is used for rebalancing"},
		{Name: "autoRebalanceWorkloadRatioThreshold", Key: "controller.auto.rebalance.workload.ratio.threshold", Default: "1.2", Usage: "ratio of a worker's load to the average load that triggers a rebalance"},
		{Name: "workloadRefreshPeriodInSeconds", Key: "controller.workload.refresh.period.in.seconds", Default: "600", Usage: "interval between load measurements"},
		{Name: "maxDedicatedLaggingInstancesRatio", Key: "controller.auto.rebalance.max.dedicated.ratio", Default: "0.5", Usage: "maximum fraction of the workers to reserve for lagging partitions"},
		{Name: "maxStuckPartitionMovements", Key: "controller.max.stuck.partition.movements", Default: "3", Usage: "maximum number of times that a stuck partition is moved; 0 = never move"},
		{Name: "moveStuckPartitionAfterMinutes", Key: "controller.move.stuck.partition.after.minutes", Default: "20", Usage: "time without progress after which a partition is moved to another worker"},
		{Name: "numOffsetThread", Key: "controller.num.offset.thread", Default: "10", Usage: "has no effect"},
		{Name: "blockingQueueSize", Key: "controller.blocking.queue.size", Default: "30000", Usage: "has no effect"},
		{Name: "offsetRefreshIntervalInSec", Key: "controller.offset.refresh.interval.in.sec", Default: "300", Usage: "interval between lag measurements; 0 = never"},
		{Name: "backUpToGit", Key: "controller.backup.to.git", Usage: "true: write backups to a git repository; false: write them to a directory"},
		{Name: "remoteBackupRepo", Key: "controller.remote.backup.git", Usage: "git repository for backups"},
		{Name: "localGitRepoClonePath", Key: "controller.local.git.repo", Usage: "directory for the local clone of the backup repository"},
		{Name: "localBackupFilePath", Key: "controller.local.backup.file.path", Default: defaultBackupDir, Usage: "directory for backups"},
		{Name: "maxWorkloadPerWorkerByteWithinRegion", Key: "controller.max.workload.per.worker.byte.within.region", Default: "8388608", Usage: "capacity of a worker in bytes per second, if both cluster names start with the same three characters"},
		{Name: "maxWorkloadPerWorkerByteCrossRegion", Key: "controller.max.workload.per.worker.byte.cross.region", Default: "8388608", Usage: "capacity of a worker in bytes per second, if the clusters are in different regions"},
		{Name: "c3Host", Key: "controller.c3.host", Default: "localhost", Usage: "host of the Chaperone service, which measures the load of topics"},
		{Name: "c3Port", Key: "controller.c3.port", Default: "0", Usage: "port of the Chaperone service; 0 = use the rates that the workers report"},
		{Name: "graphiteHost", Key: "controller.graphite.host", Usage: "host of the Graphite server"},
		{Name: "graphitePort", Key: "controller.graphite.port", Default: "0", Usage: "port of the Graphite server; 0 = do not report"},
		{Name: "graphiteReportFreqInSec", Key: "controller.graphite.report.freq.in.sec", Default: "60", Usage: "interval between reports to Graphite"},
		{Name: "metricsPrefix", Key: "controller.metrics.prefix", Default: "kafka-mirror-maker-controller", Usage: "prefix of the Graphite metric names"},
		{Name: "enableJmxReport", Key: "controller.enable.jmx.report", Default: "true", Usage: "has no effect"},
		{Name: "enableGraphiteReport", Key: "controller.enable.graphite.report", Default: "true", Usage: "report metrics to Graphite"},
	}
}

// flags returns the options that take no value.
func flags() []string { return []string{"help", "example1", "example2"} }

// fromOptions reads uReplicator's options, and the properties file that -config may name.
func fromOptions(args []string) (settings, error) {
	v, err := legacyflags.Parse(args, options(), flags()...)
	if err != nil {
		return settings{}, fmt.Errorf("%w: %w", err, program.ErrUsage)
	}
	file := map[string]string{}
	if path := v.String("config"); path != "" {
		if ext := filepath.Ext(path); ext == ".yaml" || ext == ".yml" {
			return settings{}, fmt.Errorf("-config %s cannot be combined with other options or arguments: %w", path, program.ErrUsage)
		}
		if file, err = cluster.LoadProperties(path); err != nil {
			return settings{}, legacyflags.Invalid("config", path, err.Error())
		}
	}
	v.SetFile(withExamples(v, file))
	if v.Bool("enableFederated") {
		return fromFederatedOptions(FederatedOptions{
			Values: v, Options: options(), Properties: file, Port: "port", Deployment: "deploymentName", Balancing: true,
		})
	}
	return fromValues(v)
}

// withExamples returns the properties from the file. The options -example1 and -example2 each select a built-in example
// configuration, which supplies defaults for missing properties.
func withExamples(v *legacyflags.Values, file map[string]string) map[string]string {
	example := map[string]string{}
	if v.IsSet("example1") || v.IsSet("example2") {
		example = map[string]string{
			"controller.port": "9000", "controller.zk.str": "localhost:2181", "controller.helix.cluster.name": exampleCluster,
			"controller.auto.rebalance.delay.in.seconds": "120",
		}
	}
	if v.IsSet("example2") {
		maps.Copy(example, map[string]string{
			"controller.enable.auto.whitelist": "true", "controller.enable.auto.topic.expansion": "true",
			"controller.srckafka.zkStr": "localhost:2181/cluster1", "controller.destkafka.zkStr": "localhost:2181/cluster2",
			"controller.init.wait.time.in.seconds": "10", "controller.refresh.time.in.seconds": "20",
		})
	}
	maps.Copy(example, file)
	return example
}

// fromValues converts uReplicator's options to settings. It reports all errors at once.
func fromValues(v *legacyflags.Values) (settings, error) {
	s := settings{
		hostname: v.String("hostname"), mapped: noTargetName, server: config.Default().Server, deadLetter: route.DefaultDeadLetter, committed: true, coordination: helix.DefaultControllerConfig(),
		controller: controller.DefaultConfig(), checkpoints: zkoffsets.DefaultConfig(), log: config.Default().Log,
	}
	s.coordination.ZooKeeper, s.coordination.Cluster = strings.TrimSuffix(v.String("zookeeper"), "/"), helix.Cluster(v.String("helixClusterName"))
	s.coordination.Name, s.hostname = config.HostName(v.String("instanceId"), "localhost"), config.HostName(s.hostname, "localhost")
	errs := []error{required(v, "helixClusterName", "zookeeper", "port"), optionServer(v, "port", &s.server)}
	if err := optionTimes(v, &s); err != nil {
		errs = append(errs, err)
	}
	errs = append(errs, optionClusters(v, &s), optionZooKeeperSecurity(v, &s), optionBackup(v, &s))
	s.compat.Cluster, s.compat.WorkerCapacity = v.String("helixClusterName"), optionCapacity(v, s.source, s.target)
	s.compat.DedicatedRatio = v.Float("maxDedicatedLaggingInstancesRatio")
	for _, name := range []string{"mode", "numOffsetThread", "blockingQueueSize", "enableJmxReport"} {
		if v.IsSet(name) {
			v.Warn("-%s has no effect", name)
		}
	}
	for _, name := range []string{"deploymentName", "srcClusters", "destClusters", "secureConfig", "secureClusters"} {
		if v.IsSet(name) {
			v.Warn("-%s has no effect: it applies only to federated mode", name)
		}
	}
	s.warnings = v.Warnings()
	if err := errors.Join(errs...); err != nil {
		return settings{}, err
	}
	err := s.validate()
	return s, err
}

// required returns an error for each named option that has no value.
func required(v *legacyflags.Values, names ...string) error {
	var errs []error
	for _, name := range names {
		if v.String(name) == "" {
			errs = append(errs, legacyflags.Invalid(name, "", "is required"))
		}
	}
	return errors.Join(errs...)
}

// optionServer reads the options of the HTTP server. portOption is the name of the option that holds the port.
func optionServer(v *legacyflags.Values, portOption string, server *config.Server) error {
	server.AllowedHosts = v.List("allowedHosts")
	hostsErr := config.ValidateHosts("-allowedHosts", server.AllowedHosts)
	port, err := strconv.ParseUint(v.String(portOption), 10, 16)
	if err != nil && v.String(portOption) != "" {
		return errors.Join(legacyflags.Invalid(portOption, v.String(portOption), "must be a port number"), hostsErr)
	}
	server.Listen = net.JoinHostPort("", strconv.FormatUint(port, 10))
	return hostsErr
}

// optionCapacity returns the assumed capacity of a worker in bytes per second. As in uReplicator, two clusters are in
// the same region if their names start with the same three characters.
func optionCapacity(v *legacyflags.Values, source, target endpoint) float64 {
	const region = 3
	a, b := source.cluster.Name, target.cluster.Name
	if source.known() && target.known() && len(a) >= region && len(b) >= region && a[:region] == b[:region] {
		return v.Float("maxWorkloadPerWorkerByteWithinRegion")
	}
	return v.Float("maxWorkloadPerWorkerByteCrossRegion")
}

// optionTimes reads the options for rebalancing, lag measurement and topic discovery.
func optionTimes(v *legacyflags.Values, s *settings) error {
	c := &s.controller
	c.Rebalance = controller.Rebalance{
		Delay: seconds(v.Int("autoRebalanceDelayInSeconds")), Period: seconds(v.Int("autoRebalancePeriodInSeconds")),
		MinInterval: seconds(v.Int("autoRebalanceMinIntervalInSeconds")), Threshold: v.Float("autoRebalanceWorkloadRatioThreshold"),
		MaxActive: v.Int("maxWorkingInstances"),
	}
	c.Lag.Interval, c.Lag.Valid = seconds(v.Int("offsetRefreshIntervalInSec")), seconds(v.Int("autoRebalanceMaxOffsetInfoValidInSeconds"))
	c.Lag.MinRecords, c.Lag.MinTime = int64(v.Int("autoRebalanceMinLagOffset")), seconds(v.Int("autoRebalanceMinLagTimeInSeconds"))
	c.Stuck.After, c.Stuck.MaxMoves = seconds(60*v.Int("moveStuckPartitionAfterMinutes")), v.Int("maxStuckPartitionMovements")
	c.WeighInterval = seconds(max(1, v.Int("workloadRefreshPeriodInSeconds")))
	d := &c.Discovery
	d.Interval = seconds(v.Int("refreshTimeInSeconds"))
	d.First = min(d.Interval, seconds(v.Int("initWaitTimeInSeconds")))
	d.NeedTarget, d.Expand = true, v.Bool("enableAutoTopicExpansion")
	if !v.Bool("enableAutoWhitelist") {
		if v.IsSet("patternToExcludeTopics") {
			v.Warn("-patternToExcludeTopics has no effect without -enableAutoWhitelist true")
		}
		return nil
	}
	text := v.String("patternToExcludeTopics")
	if !strings.Contains(text, offsetsTopic) {
		text += "|" + offsetsTopic
	}
	exclude, err := regexp.Compile("^(?:" + text + ")$")
	if err != nil {
		return legacyflags.Invalid("patternToExcludeTopics", text, "not a regular expression (RE2): "+err.Error())
	}
	d.Lists.Exclude = selection.Entries("-patternToExcludeTopics", text)
	d.SkipReason = func(topic string) string {
		if exclude.MatchString(topic) {
			return "matches the exclude pattern " + text
		}
		return ""
	}
	return nil
}

// optionClusters reads the addresses of the Kafka clusters and of the committed offsets.
func optionClusters(v *legacyflags.Values, s *settings) error {
	read := func(role, brokers, zookeeper string) endpoint {
		e := endpoint{zookeeper: v.String(zookeeper), cluster: cluster.Config{Name: clusterName(v.String(zookeeper), role)}}
		for broker := range strings.SplitSeq(v.String(brokers), ",") {
			if broker = strings.TrimSpace(broker); broker != "" {
				e.cluster.Bootstrap = append(e.cluster.Bootstrap, broker)
			}
		}
		return e
	}
	s.source = read("source", "srcBootstrapServers", "srcKafkaZkPath")
	s.target = read("target", "destBootstrapServers", "destKafkaZkPath")
	s.route = route.Route{Source: s.source.cluster.Name, Target: s.target.cluster.Name, ID: "1"}
	s.compat.UseSource = v.Bool("enableSrcKafkaValidation") || v.Bool("enableAutoWhitelist")
	var errs []error
	if s.compat.UseSource && !s.source.known() {
		errs = append(errs, legacyflags.Invalid("srcKafkaZkPath", "", "is required for -enableSrcKafkaValidation and -enableAutoWhitelist, unless -srcBootstrapServers is set"))
	}
	if v.Bool("enableAutoWhitelist") && !s.target.known() {
		errs = append(errs, legacyflags.Invalid("destKafkaZkPath", "", "is required for -enableAutoWhitelist, unless -destBootstrapServers is set"))
	}
	if group := v.String("groupId"); group != "" {
		s.checkpoints.Group = group
		if s.checkpoints.Address = v.String("consumerCommitZkPath"); s.checkpoints.Address == "" {
			s.checkpoints.Address = v.String("srcKafkaZkPath")
		}
		if s.checkpoints.Address == "" {
			v.Warn("-groupId %s: lag is not measured; set -consumerCommitZkPath or -srcKafkaZkPath to the ZooKeeper address of the committed offsets", group)
		}
	}
	return errors.Join(errs...)
}

// optionZooKeeperSecurity reads the credentials and TLS settings for each configured ZooKeeper address.
func optionZooKeeperSecurity(v *legacyflags.Values, s *settings) error {
	path := v.String("zookeeperSecurityConfig")
	security, err := config.LoadZooKeeperSecurity(path)
	if err != nil {
		return config.PrefixEach(err, fmt.Sprintf("-zookeeperSecurityConfig %q: ", path))
	}
	f := config.File{Coordination: config.Coordination{
		ZooKeeper: s.coordination.ZooKeeper, Cluster: string(s.coordination.Cluster), ZooKeeperSecurity: security.Coordination,
	}}
	if s.checkpoints.Address != "" {
		f.Offsets = config.Offsets{
			Store: config.StoreZooKeeper, ZooKeeper: s.checkpoints.Address, Group: s.checkpoints.Group, ZooKeeperSecurity: security.Offsets,
		}
	}
	var sourceErr, targetErr error
	s.source.security, sourceErr = security.Source.Resolve("source", s.source.zookeeper, f.Coordination)
	s.target.security, targetErr = security.Target.Resolve("target", s.target.zookeeper, f.Coordination)
	return errors.Join(s.secureZooKeeper(&f), sourceErr, targetErr)
}

// clusterName derives a cluster's name from the last element of its ZooKeeper chroot. Without a chroot, it returns
// fallback.
func clusterName(zookeeper, fallback string) string {
	_, chroot, _ := strings.Cut(strings.TrimSuffix(zookeeper, "/"), "/")
	if name := chroot[strings.LastIndex(chroot, "/")+1:]; name != "" {
		return name
	}
	return fallback
}

// optionBackup reads the backup options.
func optionBackup(v *legacyflags.Values, s *settings) error {
	b := &s.controller.Backup
	b.Name = v.String("env") + "-" + v.String("helixClusterName")
	b.Dir = v.String("localBackupFilePath")
	if !v.Bool("backUpToGit") {
		if v.IsSet("backUpToGit") && !v.IsSet("localBackupFilePath") {
			return legacyflags.Invalid("localBackupFilePath", "", "is required with -backUpToGit false")
		}
		return nil
	}
	return nil
}
