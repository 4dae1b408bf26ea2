package config

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/lines"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// File is the configuration of all Causeway programs. docs/configuration.md is generated from the comments on its
// fields and on the fields of its sections.
type File struct {
	Route Route `yaml:"route"`
	// The named clusters of a deployment with [several routes](routes.md). Each has the same keys as route.source.
	Clusters map[string]cluster.Config `yaml:"clusters,omitempty"`
	// The routes between the named clusters. Each also has all other keys of the section route.
	Routes       []NamedRoute `yaml:"routes,omitempty"`
	Worker       Worker       `yaml:"worker"`
	Coordination Coordination `yaml:"coordination"`
	Offsets      Offsets      `yaml:"offsets"`
	Controller   Controller   `yaml:"controller"`
	Server       Server       `yaml:"server"`
	Log          Log          `yaml:"log"`

	routeName string // set by ForRoute, except for the default route
}

// Route defines the source cluster, the target cluster and the topics to mirror.
type Route struct {
	ID     string         `yaml:"id"`     // distinguishes several routes between the same two clusters
	Source cluster.Config `yaml:"source"` // the cluster to read from
	Target cluster.Config `yaml:"target"` // the cluster to write to

	RouteSettings `yaml:",inline"`
}

// RouteSettings are the settings of a route other than its identity.
type RouteSettings struct {
	Topics Topics `yaml:"topics"`
	Sync   Sync   `yaml:"sync"`
	// The start position of the topics that are found at the first start: earliest, latest, a time (RFC 3339) or a
	// duration ago, such as 24h. With `target`, every partition without a checkpoint resumes after the last record of
	// its target partition.
	Start      string            `yaml:"start"`
	Isolation  string            `yaml:"isolation"` // read_committed, or read_uncommitted to also copy open and aborted transactions
	Delivery   string            `yaml:"delivery"`  // exactly-once, or [at-least-once](restricted-targets.md) for a target that has no idempotent producers or denies Read
	On         map[string]string `yaml:"on"`        // the policy for each kind of failure
	DeadLetter DeadLetter        `yaml:"dead_letter"`
	// The compression codecs that the target accepts: none, gzip, snappy, lz4 or zstd. Other batches are recompressed
	// with the first codec in the list. An empty list accepts all codecs.
	TargetCodecs []string `yaml:"target_codecs"`
	// How to handle a replication loop: `refuse` does not mirror the topic, and `drop` skips the records that the
	// opposite route wrote.
	Loops  string `yaml:"loops"`
	Limits Limits `yaml:"limits"`

	// Give records the [same offsets](preserve-offsets.md) on the target as on the source, by padding each empty target
	// partition before its first record.
	PreserveOffsets bool `yaml:"preserve_offsets"`
	// How long an open transaction on the source may hold back records before the partition is reported as at risk.
	TransactionStallTimeout conf.Duration `yaml:"transaction_stall_timeout"`
	// A consumer group on the source to which the mirror [commits its progress](lag.md#show-the-lag-in-kafkas-tools), so
	// that Kafka's tools show its lag. No consumer may use the group. Empty disables the commits.
	ProgressGroup string `yaml:"progress_group"`
}

// Sync defines what the route copies in addition to records.
type Sync struct {
	Groups  GroupSync          `yaml:"groups"`
	Configs topicconfig.Policy `yaml:"configs"` // which [topic configs](topic-configs.md) are copied, synced and compared
	ACLs    ACLSync            `yaml:"acls"`
}

// ACLSync configures [ACL sync](acl-sync.md).
type ACLSync struct {
	Enabled bool `yaml:"enabled"` // whether to copy the ACLs of mirrored topics and of consumer groups to the target
}

// GroupSync selects the consumer groups whose [offsets are synced](consumer-groups.md) to the target.
type GroupSync struct {
	Include  []string      `yaml:"include"`  // patterns (RE2) of the groups to sync; a pattern must match the whole name; if empty, group sync is off
	Exclude  []string      `yaml:"exclude"`  // patterns of groups that are not synced, even if they are included
	Interval conf.Duration `yaml:"interval"` // how often the offsets are synced; at least 100ms
}

// DeadLetter defines where rejected records are written if a policy in route.on is dead-letter.
type DeadLetter struct {
	Topic string `yaml:"topic"` // the name of the dead-letter topic on the target; {topic} is the source topic
}

// Limits sets the maximum rate at which each worker reads from the source. 0 means no limit.
type Limits struct {
	RecordsPerSecond float64    `yaml:"records_per_second"` // records per second, for all partitions of a worker together
	BytesPerSecond   conf.Bytes `yaml:"bytes_per_second"`   // bytes per second, for all partitions of a worker together
}

// Topics selects the topics to mirror and defines their names on the target.
type Topics struct {
	// Patterns (RE2) of the topics to mirror. A pattern must match the whole name. A topic that starts with __ must be
	// listed by its literal name.
	Include          []string      `yaml:"include"`
	Exclude          []string      `yaml:"exclude"`           // patterns of topics that are not mirrored, even if they are included
	Create           bool          `yaml:"create"`            // whether to create missing topics on the target
	DiscoverInterval conf.Duration `yaml:"discover_interval"` // how often to check the source for new topics and partitions

	ReplicationFactor int `yaml:"replication_factor"` // replication factor of created topics; 0 uses the target's default.replication.factor

	handler.Config `yaml:",inline"`
}

// Worker configures the process that copies records.
type Worker struct {
	ID              string        `yaml:"id"`       // the worker's ID; defaults to the host name, plus a random suffix with the kafka backend
	Streams         int           `yaml:"streams"`  // number of streams that mirror partitions in parallel
	Fetchers        int           `yaml:"fetchers"` // number of fetchers per source broker
	Memory          conf.Bytes    `yaml:"memory"`   // memory limit for the process; at least 64MiB, and 4MiB for each route
	Spill           Spill         `yaml:"spill"`
	InFlight        string        `yaml:"in_flight"`        // maximum in-flight bytes per target broker, or auto to tune it automatically
	MaxRequestSize  conf.Bytes    `yaml:"max_request_size"` // maximum size of a Produce request, including all headers; larger batches are split; 0 uses only the broker's limit
	MergeBatches    bool          `yaml:"merge_batches"`    // merge consecutive small batches; false keeps the batch boundaries of the source
	Linger          conf.Duration `yaml:"linger"`           // how long records may wait to share a request; higher values cost latency and save CPU; at most 500ms
	CommitInterval  conf.Duration `yaml:"commit_interval"`  // how often checkpoints are committed
	ShutdownTimeout conf.Duration `yaml:"shutdown_timeout"` // how long to wait for in-flight batches at shutdown
}

// Spill configures the buffering of batches on disk while the target is unavailable.
type Spill struct {
	Dir      string     `yaml:"dir"`       // the spill directory; with offsets.store file, it defaults to the subdirectory spill of offsets.dir
	MaxBytes conf.Bytes `yaml:"max_bytes"` // maximum total size of the spill files of all routes, at least 64MiB; 0 disables spilling

	MemoryFirst                   bool          `yaml:"memory_first"`                    // a stalled partition refills memory_capacity before it writes to disk; a restart refetches those batches
	MemoryCapacity                int           `yaml:"memory_capacity"`                 // maximum batches in memory per partition; 0 sends every batch through the disk
	ByteCapacity                  conf.Bytes    `yaml:"byte_capacity"`                   // maximum bytes in memory per partition; 0 is limited only by worker.memory
	ByteCapacityBufferPercentage  int           `yaml:"byte_capacity_buffer_percentage"` // percentage of byte_capacity that is kept free
	AvgItemSize                   conf.Bytes    `yaml:"avg_item_size"`                   // assumed batch size; at most byte_capacity / avg_item_size batches stay in memory
	OverflowCapacity              int64         `yaml:"overflow_capacity"`               // maximum batches on disk per partition; 0 disables spilling
	OverflowTimeout               conf.Duration `yaml:"overflow_timeout"`                // how long the target must accept no data before its partitions spill
	OverflowDeactivationThreshold int           `yaml:"overflow_deactivation_threshold"` // a partition stops spilling when this percentage of its memory is free
}

// Coordination configures how workers and controllers coordinate.
type Coordination struct {
	// [kafka](run.md), zookeeper or local. If empty, it is kafka for `causeway run`, local for `causeway standalone`,
	// and zookeeper for the other programs.
	Backend        string        `yaml:"backend"`
	Name           string        `yaml:"name"` // the name of the deployment with the kafka backend; each deployment needs its own
	Kafka          KafkaBackend  `yaml:"kafka"`
	ZooKeeper      string        `yaml:"zookeeper"`       // the connection string, HOST:PORT,... with an optional /chroot; required with the zookeeper backend
	Cluster        string        `yaml:"cluster"`         // the name of the Helix cluster; each deployment needs its own; a named route uses CLUSTER-NAME
	SessionTimeout conf.Duration `yaml:"session_timeout"` // the time after which a silent worker or leader is considered lost; defaults to 10s with the kafka backend

	ZooKeeperSecurity `yaml:",inline"`
}

// KafkaBackend configures the state topic of the kafka backend.
type KafkaBackend struct {
	Cluster           string `yaml:"cluster"`            // the cluster that holds the state topic and the group: the name of a cluster, or source or target for a cluster of the section route
	ReplicationFactor int    `yaml:"replication_factor"` // replication factor of a new state topic; 0 uses 3, or the number of brokers if that is lower
}

// Offsets defines where checkpoints are stored.
type Offsets struct {
	Store     string `yaml:"store"`     // zookeeper or file; causeway standalone always uses file, and the kafka backend always uses kafka
	ZooKeeper string `yaml:"zookeeper"` // the connection string for checkpoints; defaults to coordination.zookeeper
	Group     string `yaml:"group"`     // the consumer group name for the checkpoints; defaults to causeway-SOURCE-TARGET, with the cluster names
	Dir       string `yaml:"dir"`       // the state directory, if the store is file
	// The connection string for checkpoints by the name of the source cluster, as in
	// [federated uReplicator](migrate-federated.md). It overrides offsets.zookeeper for the routes from that cluster.
	BySource map[string]string `yaml:"zookeeper_by_source,omitempty"`

	ZooKeeperSecurity `yaml:",inline"`
}

// Controller configures how partitions are assigned to workers.
type Controller struct {
	ID               string        `yaml:"id"` // the controller's ID; defaults to the host name
	Rebalance        Rebalance     `yaml:"rebalance"`
	ValidateInterval conf.Duration `yaml:"validate_interval"` // how often to compare the Helix ideal states with the states that workers report
	LagInterval      conf.Duration `yaml:"lag_interval"`      // how often to measure the lag
	StandbyWorkers   int           `yaml:"standby_workers"`   // number of spare workers, which get partitions only when another worker is lost
	Stuck            Stuck         `yaml:"stuck"`
	Backup           Backup        `yaml:"backup"`
}

// Rebalance defines when partitions move between workers.
type Rebalance struct {
	Delay       conf.Duration `yaml:"delay"`        // how long to wait before reassigning partitions after a worker is lost or joins
	SettleTime  conf.Duration `yaml:"settle_time"`  // how long balancing waits for the next worker during a rolling restart; defaults to 0s with the kafka backend
	MinInterval conf.Duration `yaml:"min_interval"` // minimum time between two moves that balance the load
	Threshold   float64       `yaml:"threshold"`    // maximum ratio of a worker's load to its fair share; at least 1
}

// Stuck defines how partitions that make no progress are handled.
type Stuck struct {
	After    conf.Duration `yaml:"after"`     // how long a partition may make no progress before it moves to another worker
	MaxMoves int           `yaml:"max_moves"` // maximum number of such moves; 0 disables them
}

// Backup defines where the controller saves copies of the assignments.
type Backup struct {
	Dir string `yaml:"dir"` // the directory that receives a backup after each change; empty disables backups
}

// Log sets the log level and format.
type Log struct {
	Level  string `yaml:"level"`  // trace, debug, info, warn, error or off
	Format string `yaml:"format"` // text or json
}

// Default returns the default configuration.
func Default() File {
	return File{
		Route: Route{
			ID:     "1",
			Source: cluster.Config{Name: "source"},
			Target: cluster.Config{Name: "target"},

			RouteSettings: defaultRouteSettings(),
		},
		Worker: Worker{
			Streams: 4, Fetchers: 4, Memory: 256 << 20, InFlight: "auto",
			MergeBatches: true, Linger: conf.Duration(20 * time.Millisecond),
			CommitInterval: seconds(5), ShutdownTimeout: seconds(30), Spill: defaultSpill(),
		},
		Coordination: Coordination{Name: "causeway", Kafka: KafkaBackend{Cluster: cluster.RoleTarget}, Cluster: "causeway", SessionTimeout: seconds(30)},
		Offsets:      Offsets{Store: StoreZooKeeper, Dir: "./causeway-state"},
		Controller: Controller{
			Rebalance:        Rebalance{SettleTime: seconds(30), MinInterval: seconds(10), Threshold: 1.2},
			ValidateInterval: seconds(60), LagInterval: seconds(10), Stuck: Stuck{After: seconds(20 * 60), MaxMoves: 3},
		},
		Server: defaultServer(),
		Log:    Log{Level: "info", Format: "text"},
	}
}

func defaultRouteSettings() RouteSettings {
	return RouteSettings{
		Topics: Topics{Create: true, DiscoverInterval: seconds(30), Config: handler.DefaultConfig()},
		Start:  "earliest", Isolation: "read_committed", Delivery: route.ExactlyOnce, On: defaultPolicies(),
		DeadLetter: DeadLetter{Topic: route.DefaultDeadLetter}, Loops: "refuse",

		TransactionStallTimeout: seconds(30),
		Sync:                    Sync{Configs: topicconfig.Policy{Enabled: true}, Groups: GroupSync{Interval: seconds(5)}},
	}
}

func defaultSpill() Spill {
	l := queue.DefaultConfig().Limits
	return Spill{
		MemoryCapacity: l.MemoryCapacity, ByteCapacity: conf.Bytes(l.ByteCapacity), ByteCapacityBufferPercentage: l.ByteCapacityBufferPercentage,
		AvgItemSize: conf.Bytes(l.AvgItemSize), OverflowCapacity: l.OverflowCapacity, OverflowTimeout: conf.Duration(l.OverflowTimeout),
		OverflowDeactivationThreshold: l.OverflowDeactivationThreshold,
	}
}

// Spill returns the configuration of the spill queues. The spill directory is worker.spill.dir, or by default a
// subdirectory of the checkpoint directory. If there is neither, the field Dir is empty.
func (f *File) Spill() queue.Config {
	w := &f.Worker.Spill
	c := queue.DefaultConfig()
	c.Dir, c.MaxBytes, c.MemoryFirst = w.Dir, int64(w.MaxBytes), w.MemoryFirst
	if c.Dir == "" && f.Offsets.Store == StoreFile {
		c.Dir = filepath.Join(f.Offsets.Dir, "spill")
	}
	c.Limits = queue.Limits{
		MemoryCapacity: w.MemoryCapacity, ByteCapacity: int64(w.ByteCapacity), ByteCapacityBufferPercentage: w.ByteCapacityBufferPercentage,
		AvgItemSize: int64(w.AvgItemSize), OverflowCapacity: w.OverflowCapacity, OverflowTimeout: w.OverflowTimeout.Duration(),
		OverflowDeactivationThreshold: w.OverflowDeactivationThreshold,
	}
	return c
}

// Values of offsets.store.
const (
	StoreZooKeeper = "zookeeper"
	StoreFile      = "file"
	StoreKafka     = "kafka"
)

func seconds(n int) conf.Duration { return conf.Duration(time.Duration(n) * time.Second) }

// Load reads a YAML file into f. Keys that the file does not set keep their values. Each line of a parse error includes
// the file name and line number.
func (f *File) Load(path string) error {
	wasOnKafka := f.OnKafka()
	err := LoadInto(path, f)
	if f.OnKafka() && !wasOnKafka {
		f.UseKafka()
		return LoadInto(path, f) // the file overrides the defaults of its backend
	}
	return err
}

// LoadInto is like File.Load for any pointer to a struct.
func LoadInto(path string, into any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("--config %q: %w", path, err)
	}
	if err = conf.Decode(text, into, os.LookupEnv); err != nil {
		return PrefixEach(err, path+": ")
	}
	return nil
}

// Clustered reports whether the route is mirrored by workers that coordinate through ZooKeeper or Kafka.
func (f *File) Clustered() bool {
	return f.Coordination.ZooKeeper != "" || f.Coordination.Backend == BackendZooKeeper || f.OnKafka()
}

// RouteName returns the route's identity, as used in metrics and logs.
func (f *File) RouteName() route.Route {
	return route.Route{Source: f.Route.Source.Name, Target: f.Route.Target.Name, ID: f.Route.ID, Name: f.routeName}
}

// UniformRenamePattern returns the template for target topic names, with {topic} as the only placeholder. It returns ""
// if a mapping is configured, because no single template then applies to all topics.
func (f *File) UniformRenamePattern() string {
	t := &f.Route.Topics
	if len(t.Mapping) > 0 || t.MappingFile != "" {
		return ""
	}
	return f.RenamePattern()
}

// RenamePattern returns route.topics.rename with the cluster names filled in.
func (f *File) RenamePattern() string {
	return strings.NewReplacer("{source}", f.Route.Source.Name, "{target}", f.Route.Target.Name).Replace(cmp.Or(f.Route.Topics.Rename, "{topic}"))
}

// Handler compiles the route's topic mapping, filters and transforms. It reads the mapping file.
func (f *File) Handler() (*handler.Handler, error) {
	h, err := handler.New(f.Route.Topics.Config, f.Route.Source.Name, f.Route.Target.Name)
	return h, TopicErrors(err)
}

// WorkerID returns worker.id if it is set, otherwise the host name. If the host name is unknown, it returns fallback.
// With the Kafka backend, each call adds a new random suffix to the default.
func (f *File) WorkerID(fallback string) string { return f.processID(f.Worker.ID, fallback) }

// ControllerID is like WorkerID, for controller.id.
func (f *File) ControllerID(fallback string) string { return f.processID(f.Controller.ID, fallback) }

// HostName returns name if it is not empty, otherwise the name of this host. If that is unknown too, it returns
// fallback.
func HostName(name, fallback string) string {
	host, _ := os.Hostname() // empty after an error
	return cmp.Or(name, host, fallback)
}

// Group returns the consumer group name under which checkpoints are stored.
func (f *File) Group() string {
	return cmp.Or(f.Offsets.Group, "causeway-"+f.Route.Source.Name+"-"+f.Route.Target.Name)
}

// OffsetsZooKeeper returns the connection string of the ZooKeeper ensemble that stores checkpoints.
func (f *File) OffsetsZooKeeper() string {
	return cmp.Or(f.Offsets.BySource[f.Route.Source.Name], f.Offsets.ZooKeeper, f.Coordination.ZooKeeper)
}

// InFlight returns the limit of in-flight bytes per target broker. 0 means that the producer tunes the limit.
func (f *File) InFlight() (int64, error) {
	if f.Worker.InFlight == "auto" || f.Worker.InFlight == "" {
		return 0, nil
	}
	var b conf.Bytes
	if err := b.UnmarshalText([]byte(f.Worker.InFlight)); err != nil || b == 0 {
		return 0, InvalidValue("worker.in_flight", f.Worker.InFlight, "must be auto or a size such as 8MiB")
	}
	return int64(b), nil
}

// Logger returns a logger that writes to w with the configured level and format.
func (f *File) Logger(name string, w io.Writer) hclog.Logger {
	return lines.NewLogger(name, f.Log.Level, f.Log.Format, w)
}
