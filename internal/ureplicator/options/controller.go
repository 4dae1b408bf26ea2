package options

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// The default values of uReplicator's non-numeric options.
const (
	defaultBackupDir = "/var/log/kafka-mirror-maker-controller"
	offsetsTopic     = "__consumer_offsets"
	exampleCluster   = "testMirrorMaker"
)

// Controller returns the command line of uReplicator's controller, with the options that Causeway adds.
func Controller() Program {
	own := []option{
		{name: "config", usage: "YAML configuration file, or a properties file with defaults for the other options"},
		{name: "port", key: "controller.port", usage: "port of the REST API; required"},
		{name: "env", key: "controller.environment", fallback: "env", usage: "environment; used in the names of backups"},
		{
			name:     "enableFederated",
			key:      "federated.enabled",
			fallback: "false",
			usage:    "run as one more manager of a federated deployment",
		},
		{name: "deploymentName", key: "federated.deployment.name", usage: "name of the deployment; required in federated mode"},
	}
	return Program{
		Name:    "causeway-controller",
		options: slices.Concat(own, commonOptions("controller"), routeOptions()),
		flags:   []string{"help", "example1", "example2"},
		convert: convertController,
		isYAML:  func(path string) bool { return !strings.HasSuffix(path, ".properties") }, // in uReplicator, -config names a properties file
	}
}

// routeOptions returns the options of the controller that apply only outside federated mode.
func routeOptions() []option {
	return []option{
		{name: "helixClusterName", key: "controller.helix.cluster.name", usage: "name of the Helix cluster; required"},
		sharedTopicsOption(),
		{name: "srcKafkaZkPath", key: "controller.srckafka.zkStr", usage: "ZooKeeper address of the source cluster"},
		{name: "destKafkaZkPath", key: "controller.destkafka.zkStr", usage: "ZooKeeper address of the target cluster"},
		{
			name:  "srcBootstrapServers",
			key:   "controller.srckafka.bootstrap.servers",
			usage: "bootstrap servers of the source cluster, instead of its ZooKeeper address",
		},
		{
			name:  "destBootstrapServers",
			key:   "controller.destkafka.bootstrap.servers",
			usage: "bootstrap servers of the target cluster, instead of its ZooKeeper address",
		},
		{
			name:  "consumerCommitZkPath",
			key:   "controller.consumerCommit.zkStr",
			usage: "ZooKeeper address of the committed offsets; default: -srcKafkaZkPath",
		},
		{
			name:  "groupId",
			key:   "controller.group.id",
			usage: "consumer group of the committed offsets; required to measure lag",
		},
		{
			name:     "enableAutoWhitelist",
			key:      "controller.enable.auto.whitelist",
			fallback: "false",
			usage:    "automatically mirror the topics that exist on both clusters",
		},
		{
			name:     "enableAutoTopicExpansion",
			key:      "controller.enable.auto.topic.expansion",
			fallback: "false",
			usage:    "automatically mirror partitions that are added to a source topic",
		},
		{
			name:     "patternToExcludeTopics",
			key:      "controller.pattern.exclude.topics",
			fallback: offsetsTopic,
			usage:    "regular expression for the topics that -enableAutoWhitelist skips",
		},
		{
			name:     "enableSrcKafkaValidation",
			key:      "controller.enable.src.kafka.validation",
			fallback: "false",
			usage:    "compare the mirrored topics with the topics of the source cluster",
		},
		{
			name:     "maxWorkingInstances",
			key:      "controller.max.working.instances",
			fallback: "0",
			usage:    "maximum number of workers that own partitions; 0 = no limit",
		},
		{
			name:     "autoRebalanceDelayInSeconds",
			key:      "controller.auto.rebalance.delay.in.seconds",
			fallback: "120",
			usage:    "delay before a rebalance after a worker joins or leaves",
		},
		{
			name:     "refreshTimeInSeconds",
			key:      "controller.refresh.time.in.seconds",
			fallback: "600",
			usage:    "interval of topic discovery",
		},
		{
			name:     "initWaitTimeInSeconds",
			key:      "controller.init.wait.time.in.seconds",
			fallback: "120",
			usage:    "delay before the first topic discovery",
		},
		{
			name:     "autoRebalancePeriodInSeconds",
			key:      "controller.auto.rebalance.period.in.seconds",
			fallback: "0",
			usage:    "interval between checks of the load balance; 0 = never",
		},
		{
			name:     "autoRebalanceMinIntervalInSeconds",
			key:      "controller.auto.rebalance.min.interval.in.seconds",
			fallback: "600",
			usage:    "minimum time between two rebalances for load",
		},
		{
			name:     "autoRebalanceMinLagTimeInSeconds",
			key:      "controller.auto.rebalance.min.lag.in.seconds",
			fallback: "900",
			usage:    "minimum lag, in seconds, for a partition to count as lagging",
		},
		{
			name:     "autoRebalanceMinLagOffset",
			key:      "controller.auto.rebalance.min.lag.offset",
			fallback: "100000",
			usage:    "minimum lag, in offsets, for a partition to count as lagging",
		},
		{
			name:     "autoRebalanceMaxOffsetInfoValidInSeconds",
			key:      "controller.auto.rebalance.max.offset.valid.in.seconds",
			fallback: "1800",
			usage:    "maximum age of a lag measurement that is used for rebalancing",
		},
		{
			name:     "autoRebalanceWorkloadRatioThreshold",
			key:      "controller.auto.rebalance.workload.ratio.threshold",
			fallback: "1.2",
			usage:    "ratio of a worker's load to the average load that triggers a rebalance",
		},
		{
			name:     "workloadRefreshPeriodInSeconds",
			key:      "controller.workload.refresh.period.in.seconds",
			fallback: "600",
			usage:    "interval between load measurements",
		},
		{
			name:     "maxDedicatedLaggingInstancesRatio",
			key:      "controller.auto.rebalance.max.dedicated.ratio",
			fallback: "0.5",
			usage:    "maximum fraction of the workers to reserve for lagging partitions",
		},
		{
			name:     "maxStuckPartitionMovements",
			key:      "controller.max.stuck.partition.movements",
			fallback: "3",
			usage:    "maximum number of times that a stuck partition is moved; 0 = never move",
		},
		{
			name:     "moveStuckPartitionAfterMinutes",
			key:      "controller.move.stuck.partition.after.minutes",
			fallback: "20",
			usage:    "time without progress after which a partition is moved to another worker",
		},
		{
			name:     "offsetRefreshIntervalInSec",
			key:      "controller.offset.refresh.interval.in.sec",
			fallback: "300",
			usage:    "interval between lag measurements; 0 = never",
		},
		{
			name:     "localBackupFilePath",
			key:      "controller.local.backup.file.path",
			fallback: defaultBackupDir,
			usage:    "directory for backups",
		},
		{
			name:     "maxWorkloadPerWorkerByteWithinRegion",
			key:      "controller.max.workload.per.worker.byte.within.region",
			fallback: "8388608",
			usage:    "capacity of a worker in bytes per second, if both cluster names start with the same three characters",
		},
		{
			name:     "maxWorkloadPerWorkerByteCrossRegion",
			key:      "controller.max.workload.per.worker.byte.cross.region",
			fallback: "8388608",
			usage:    "capacity of a worker in bytes per second, if the clusters are in different regions",
		},
		ignored("mode", "controller.mode", noEffect),
		ignored("numOffsetThread", "controller.num.offset.thread", noEffect),
		ignored("blockingQueueSize", "controller.blocking.queue.size", noEffect),
		ignored("backUpToGit", "controller.backup.to.git", noGitBackup),
		ignored("remoteBackupRepo", "controller.remote.backup.git", noGitBackup),
		ignored("localGitRepoClonePath", "controller.local.git.repo", noGitBackup),
	}
}

func convertController(v *values, f *config.File) (federation.Process, error) {
	if path := v.text("config"); filepath.Ext(path) == ".yaml" || filepath.Ext(path) == ".yml" {
		return nil, fmt.Errorf("-config %s can be combined only with --listen and --id: %w", path, program.ErrUsage)
	}
	if err := readConfigOption(v); err != nil {
		return nil, err
	}
	v.file = withExamples(v, v.file)
	if v.boolean("enableFederated") {
		warnNotFederated(v)
		return convertManager(v, f, "port", "deploymentName", true)
	}
	return nil, convertRouteController(v, f)
}

// withExamples returns the properties from the file. The options -example1 and -example2 each select a built-in example
// configuration, which supplies defaults for missing properties.
func withExamples(v *values, file map[string]string) map[string]string {
	example := map[string]string{}
	if v.isSet("example1") || v.isSet("example2") {
		example = map[string]string{
			"controller.port":                            "9000",
			"controller.zk.str":                          "localhost:2181",
			"controller.helix.cluster.name":              exampleCluster,
			"controller.auto.rebalance.delay.in.seconds": "120",
		}
	}
	if v.isSet("example2") {
		maps.Copy(example, map[string]string{
			"controller.enable.auto.whitelist":       "true",
			"controller.enable.auto.topic.expansion": "true",
			"controller.srckafka.zkStr":              "localhost:2181/cluster1",
			"controller.destkafka.zkStr":             "localhost:2181/cluster2",
			"controller.init.wait.time.in.seconds":   "10",
			"controller.refresh.time.in.seconds":     "20",
		})
	}
	maps.Copy(example, file)
	return example
}

// convertRouteController converts the options of a controller that has one route.
func convertRouteController(v *values, file *config.File) error {
	for _, name := range []string{"deploymentName", "srcClusters", "destClusters", "secureConfig", "secureClusters"} {
		if v.isSet(name) {
			v.warn("-%s has no effect: it applies only to federated mode", name)
		}
	}
	file.Compat = config.Compat{NoCatalog: true, MappingUnknown: true, ClustersOnly: true}
	file.Coordination.ZooKeeper = v.address("zookeeper")
	file.Coordination.ZooKeeperSite = v.text("zookeeperSite")
	file.Coordination.Cluster = v.text("helixClusterName")
	file.Route.Topics.Shared = v.boolean(sharedTopics)
	readCheckpoints(v, file)
	err := errors.Join(v.require("helixClusterName", "zookeeper", "port"), readServer(v, "port", file),
		readClusters(v, file), readTuning(v, file))
	if err != nil {
		return err
	}
	// The validation of a YAML file is too strict here, because an interval of 0 turns the measurement of lag off.
	return errors.Join(file.ValidateCoordination(), file.ValidateOffsets(),
		config.PrefixEach(controlplane.ControllerConfig(file.SectionRoute(), nil).Validate(), "controller."))
}

// readCheckpoints reads the location of the committed offsets.
func readCheckpoints(v *values, f *config.File) {
	group := v.text("groupId")
	address := cmp.Or(v.text("consumerCommitZkPath"), v.text("srcKafkaZkPath"))
	f.Compat.NoCheckpoints = group == "" || address == ""
	switch {
	case !f.Compat.NoCheckpoints:
		f.Offsets.Group = group
		f.Offsets.ZooKeeper = address
	case group != "":
		v.warn("-groupId %s: lag is not measured; set -consumerCommitZkPath or -srcKafkaZkPath to the ZooKeeper address of the committed offsets", group)
	}
}

// readClusters reads the addresses of the Kafka clusters. A cluster without bootstrap servers is looked up in its
// ZooKeeper. A cluster without either is unknown to the controller.
func readClusters(given *values, f *config.File) error {
	security, err := readZooKeeperSecurity(given, "zookeeperSecurityConfig", f)
	errs := []error{err}
	read := func(role, brokers, ensemble string, own config.ZooKeeperSecurity) cluster.Config {
		address := given.text(ensemble)
		c := cluster.Config{Name: clusterName(address, role), Bootstrap: given.list(brokers)}
		if len(c.Bootstrap) == 0 && address != "" && err == nil {
			resolved, resolveErr := zookeeper.ResolveSecurity(own, role, address, f.Coordination)
			c.Lookup = zkconn.BrokerLookup{Address: address, Security: resolved}
			errs = append(errs, resolveErr)
		}
		return c
	}
	f.Route.Source = read(cluster.RoleSource, "srcBootstrapServers", "srcKafkaZkPath", security.Source)
	f.Route.Target = read(cluster.RoleTarget, "destBootstrapServers", "destKafkaZkPath", security.Target)
	if usesSource(given) && given.text("srcBootstrapServers")+given.text("srcKafkaZkPath") == "" {
		errs = append(errs, invalid("srcKafkaZkPath", "",
			"is required for -enableSrcKafkaValidation and -enableAutoWhitelist, unless -srcBootstrapServers is set"))
	}
	if given.boolean("enableAutoWhitelist") && given.text("destBootstrapServers")+given.text("destKafkaZkPath") == "" {
		errs = append(errs, invalid("destKafkaZkPath", "",
			"is required for -enableAutoWhitelist, unless -destBootstrapServers is set"))
	}
	return errors.Join(errs...)
}

// usesSource reports whether uReplicator's controller would connect to the source cluster.
func usesSource(v *values) bool {
	return v.boolean("enableSrcKafkaValidation") || v.boolean("enableAutoWhitelist")
}

// clusterName derives a cluster's name from the last element of its ZooKeeper chroot. Without a chroot, it returns
// fallback.
func clusterName(address, fallback string) string {
	_, chroot, _ := strings.Cut(strings.TrimSuffix(address, "/"), "/")
	if name := chroot[strings.LastIndex(chroot, "/")+1:]; name != "" {
		return name
	}
	return fallback
}

// readTuning reads the options for rebalancing, lag measurement, backups and topic discovery. It needs the clusters.
func readTuning(given *values, file *config.File) error {
	c := &file.Controller
	c.Rebalance.Delay = yamlconf.Duration(given.seconds("autoRebalanceDelayInSeconds"))
	c.Rebalance.SettleTime = 0
	c.Rebalance.MinInterval = yamlconf.Duration(given.seconds("autoRebalanceMinIntervalInSeconds"))
	c.Rebalance.Threshold = given.number("autoRebalanceWorkloadRatioThreshold")
	c.LagInterval = yamlconf.Duration(given.seconds("offsetRefreshIntervalInSec"))
	c.Stuck.After = yamlconf.Duration(time.Duration(given.integer("moveStuckPartitionAfterMinutes")) * time.Minute)
	c.Stuck.MaxMoves = given.integer("maxStuckPartitionMovements")
	c.Backup.Dir = given.text("localBackupFilePath")
	discovery, err := readDiscovery(given)
	file.Compat.Tuning = &config.Tuning{
		Discovery:        discovery,
		RebalancePeriod:  given.seconds("autoRebalancePeriodInSeconds"),
		MaxActiveWorkers: given.integer("maxWorkingInstances"),
		MinLagRecords:    int64(given.integer("autoRebalanceMinLagOffset")),
		MinLagTime:       given.seconds("autoRebalanceMinLagTimeInSeconds"),
		MaxLagAge:        given.seconds("autoRebalanceMaxOffsetInfoValidInSeconds"),
		WeighInterval:    max(time.Second, given.seconds("workloadRefreshPeriodInSeconds")),
		BackupName:       given.text("env") + "-" + given.text("helixClusterName"),
		WorkerCapacity:   workerCapacity(given, file.Route.Source, file.Route.Target),
		DedicatedRatio:   given.number("maxDedicatedLaggingInstancesRatio"),
		UseSource:        usesSource(given),
	}
	return err
}

// workerCapacity returns the assumed capacity of a worker in bytes per second. As in uReplicator, two clusters are in
// the same region if their names start with the same three characters.
func workerCapacity(v *values, source, target cluster.Config) float64 {
	const region = 3
	a := source.Name
	b := target.Name
	if source.Known() && target.Known() && len(a) >= region && len(b) >= region && a[:region] == b[:region] {
		return v.number("maxWorkloadPerWorkerByteWithinRegion")
	}
	return v.number("maxWorkloadPerWorkerByteCrossRegion")
}

// readDiscovery reads the options that add topics and partitions automatically.
func readDiscovery(v *values) (config.AutoWhitelist, error) {
	whitelist := config.AutoWhitelist{
		Interval: v.seconds("refreshTimeInSeconds"),
		Expand:   v.boolean("enableAutoTopicExpansion"),
	}
	whitelist.First = min(whitelist.Interval, v.seconds("initWaitTimeInSeconds"))
	if !v.boolean("enableAutoWhitelist") {
		if v.isSet("patternToExcludeTopics") {
			v.warn("-patternToExcludeTopics has no effect without -enableAutoWhitelist true")
		}
		return whitelist, nil
	}
	text := v.text("patternToExcludeTopics")
	if text != "" {
		if _, err := selection.TopicNames.Compile(text); err != nil {
			return whitelist, invalid("patternToExcludeTopics", text, err.Error())
		}
	}
	if !strings.Contains(text, offsetsTopic) {
		text += "|" + offsetsTopic
	}
	exclude, err := regexp.Compile("^(?:" + text + ")$")
	if err != nil {
		return whitelist, invalid("patternToExcludeTopics", text, "not a regular expression (RE2): "+err.Error())
	}
	whitelist.Lists.Exclude = selection.Entries("-patternToExcludeTopics", text)
	whitelist.SkipReason = func(topic string) string {
		if exclude.MatchString(topic) {
			return "matches the exclude pattern " + text
		}
		return ""
	}
	return whitelist, nil
}
