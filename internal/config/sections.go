package config

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// RouteSection defines the source cluster, the target cluster and the topics to mirror.
type RouteSection struct {
	ID     string         `yaml:"id" default:"1"` // distinguishes several routes between the same two clusters
	Source cluster.Config `yaml:"source"`         // the cluster to read from
	Target cluster.Config `yaml:"target"`         // the cluster to write to

	RouteSettings `yaml:",inline"`
}

// RouteSettings are the settings of a route other than its identity.
type RouteSettings struct {
	Topics    Topics    `yaml:"topics"`
	Sync      Sync      `yaml:"sync"`
	Readiness Readiness `yaml:"readiness"`
	// The start position of the topics that are found at the first start: earliest, latest, a time (RFC 3339) or a
	// duration ago, such as 24h. With `target`, every partition without a checkpoint resumes after the last record of
	// its target partition. With `group:NAME`, partitions start at the committed offsets of that group on the source, to
	// replace a mirror such as MirrorMaker 1.
	Start string `yaml:"start" fingerprint:"true" default:"earliest" suggest:"earliest latest" flag:"start POSITION" help:"start POSITION of the topics found at the first start: earliest, latest, a time (RFC 3339) or a duration ago (24h); group:NAME starts at the committed offsets of a source group; \"target\" resumes every partition that has no checkpoint after the last record of its target partition"`
	// The isolation level for reading the source. With `read_uncommitted`, open and aborted transactions are copied too.
	Isolation string `yaml:"isolation" fingerprint:"true" default:"read_committed" oneof:"read_committed read_uncommitted" flag:"isolation LEVEL" help:"isolation LEVEL for reading the source: read_committed or read_uncommitted"`
	// The delivery guarantee. Use [at-least-once](../guides/hosted.md#at-least-once-delivery) for a target that has no
	// idempotent producers or denies Read.
	Delivery string `yaml:"delivery" fingerprint:"true" default:"exactly-once" oneof:"exactly-once at-least-once" flag:"delivery GUARANTEE" help:"delivery GUARANTEE: exactly-once, or at-least-once for a target that has no idempotent producers or denies Read"`
	// The policy for each kind of failure.
	On         map[string]string `yaml:"on" fingerprint:"true"`
	DeadLetter DeadLetter        `yaml:"dead_letter"`
	// The compression codecs that the target accepts: none, gzip, snappy, lz4 or zstd. Other batches are recompressed
	// with the first codec in the list. An empty list accepts all codecs.
	TargetCodecs []string `yaml:"target_codecs" flag:"target-codecs CODEC,..." help:"compression codecs that the target accepts, as CODEC,...; other batches are recompressed with the first one"`
	// How to handle a replication loop: `refuse` does not mirror the topic, and `drop` adds a
	// [header](../guides/routes.md#use-the-same-topic-name) to each record, and skips those that came from the target.
	Loops  string `yaml:"loops" fingerprint:"true" default:"refuse" oneof:"refuse drop"`
	Limits Limits `yaml:"limits"`

	// Give records the [same offsets](../guides/standby.md#identical-offsets) on the target as on the source. A topic with
	// transactions, compaction or a filter needs an ACL on the target cluster.
	PreserveOffsets bool `yaml:"preserve_offsets" fingerprint:"true" flag:"preserve-offsets" help:"give records the same offsets on the target as on the source"`
	// How long an open transaction on the source may hold back records before the partition is reported as at risk.
	TransactionStallTimeout yamlconf.Duration `yaml:"transaction_stall_timeout" default:"30s" above:"0s" reload:"worker"`
	// A consumer group on the source to which the mirror [commits its
	// progress](../guides/monitoring.md#show-the-lag-in-kafkas-tools), so that Kafka's tools show its lag. No consumer may use
	// the group. Empty disables the commits.
	ProgressGroup string `yaml:"progress_group" flag:"progress-group GROUP" help:"commit the mirror's progress to this consumer GROUP on the source, so that Kafka's tools show its lag"`
}

// LoopsDrop is the value of route.loops that lets two routes mirror a topic in both directions under the same name.
// Each route skips the records that the other route wrote.
const LoopsDrop = "drop"

// Sync defines what the route copies in addition to records.
type Sync struct {
	Groups  GroupSync          `yaml:"groups"`
	Configs topicconfig.Policy `yaml:"configs"` // which [topic configs](../guides/standby.md#topic-configs) are copied, synced and compared
	ACLs    ACLSync            `yaml:"acls"`
	Schemas SchemaSync         `yaml:"schemas"`
}

// Readiness configures the [failover readiness](../guides/standby.md#see-that-the-standby-is-ready).
type Readiness struct {
	// Items of the inventory that a failover need not cover, each as a [condition](runbook.md) or as
	// `CONDITION:PATTERN`, such as `group_not_selected:test-.*`. A pattern (RE2) must match the whole subject.
	Ignore []string `yaml:"ignore" reload:"controller"`
}

// Ignored parses the entries.
func (r Readiness) Ignored() ([]status.Ignore, error) {
	var all []status.Ignore
	var errs []error
	for i, text := range r.Ignore {
		entry, err := status.ParseIgnore(text)
		if _, pattern, limited := strings.Cut(text, ":"); err == nil && limited {
			names := selection.GroupNames // like those of principals, they can have any character
			if entry.OfTopics() {
				names = selection.TopicNames
			}
			_, err = names.Compile(pattern)
		}
		if err != nil {
			errs = append(errs, InvalidValue(fmt.Sprintf("route.readiness.ignore[%d]", i), text, err.Error()))
			continue
		}
		all = append(all, entry)
	}
	return all, errors.Join(errs...)
}

// ACLSync configures [ACL sync](../guides/standby.md#acls).
type ACLSync struct {
	// Whether to copy the ACLs of mirrored topics and of consumer groups to the target. A cutover adds those of
	// transactional IDs.
	Enabled bool `yaml:"enabled" flag:"sync-acls" help:"copy topic and group ACLs to the target; write permissions are withheld"`
}

// GroupSync selects the consumer groups whose [offsets are synced](../guides/standby.md#consumer-groups) to the target.
type GroupSync struct {
	// Patterns (RE2) of the groups to sync; a pattern must match the whole name; if empty, group sync is off.
	Include []string `yaml:"include" reload:"controller" flag:"groups REGEX,..." help:"consumer groups whose offsets are synced to the target, as REGEX,... (RE2; must match the whole name)"`
	// Patterns of groups that [stay at their site](../guides/standby.md#groups-that-stay-at-their-site). They are not
	// synced, even if they are included, and neither the status nor a cutover reports them.
	Exclude []string `yaml:"exclude" reload:"controller"`
	// The topics that groups write, as {GROUP_PATTERN: [TOPIC_PATTERN]}. A commit of such a group is synced only after these
	// topics are [mirrored up to the time of the commit](../guides/applications.md#groups-that-write-topics).
	Outputs map[string][]string `yaml:"outputs"`
	// How often the offsets are synced. The minimum keeps a typo from overloading the group coordinators.
	Interval yamlconf.Duration `yaml:"interval" default:"5s" min:"100ms" flag:"sync-interval" help:"how often the offsets of consumer groups are synced"`
}

// DeadLetter defines where rejected records are written if a policy in route.on is dead-letter.
type DeadLetter struct {
	Topic string `yaml:"topic" fingerprint:"true"` // the name of the dead-letter topic on the target; {topic} is the source topic
}

// Limits sets the maximum rate at which each worker reads from the source. 0 means no limit.
type Limits struct {
	// The rate in records, for all partitions of a worker together.
	RecordsPerSecond float64 `yaml:"records_per_second" min:"0" reload:"worker"`
	// The rate in bytes, for all partitions of a worker together.
	BytesPerSecond yamlconf.Bytes `yaml:"bytes_per_second" reload:"worker"`
}

// Topics selects the topics to mirror and defines their names on the target.
type Topics struct {
	// Patterns (RE2) of the topics to mirror. A pattern must match the whole name. A topic that starts with __ must be
	// listed by its literal name.
	Include []string `yaml:"include" reload:"process worker controller" flag:"topics REGEX,..." help:"topics to mirror, as REGEX,... (RE2; must match the whole name)"`
	// Patterns of topics that are not mirrored, even if they are included.
	Exclude []string `yaml:"exclude" reload:"worker controller" flag:"exclude REGEX,..." help:"topics to exclude, as REGEX,... (RE2; must match the whole name)"`
	// Whether to create missing topics on the target, and to add missing partitions to existing ones (see
	// partition_mismatch). If false, the mirror does neither, and discovery skips missing topics unless the workers spill.
	Create bool `yaml:"create" default:"true" flag:"create-topics" help:"create missing topics on the target"`
	// How often to check the source for new topics and partitions, and to sync configs and ACLs. A value above 30s counts
	// as 30s.
	DiscoverInterval yamlconf.Duration `yaml:"discover_interval" default:"30s" above:"0s"`

	// The replication factor of created topics, unless a rule has one. 0 uses that of the source topic or the target's
	// default, whichever is higher, as far as the target has brokers; -1 uses the target's default. It does not apply to the
	// source after a failback.
	ReplicationFactor int `yaml:"replication_factor" min:"-1" max:"32767"`

	handler.Config `yaml:",inline"`

	// ModuloAsFallback is set by uReplicator's options. Their workers add partitions, and use modulo only if that fails.
	ModuloAsFallback bool `yaml:"-"`
}

// Reversed reports whether the section belongs to the reverse direction of a route.
func (t Topics) Reversed() bool { return t.Reverse != nil }

// CheckInterval returns DiscoverInterval with an upper limit. A route stays ready until a check finds a new topic, a
// revoked ACL, or an idle target topic that has lost records.
func (t Topics) CheckInterval() time.Duration {
	const limit = 30 * time.Second
	return min(t.DiscoverInterval.Duration(), limit)
}

// AddsPartitions reports whether the route adds partitions to an existing target topic that has fewer than its source
// topic. Kafka cannot remove a partition, and the topic's other producers then map their keys to other partitions. With
// modulo, the operator has declared that the target topic has fewer partitions on purpose.
func (t Topics) AddsPartitions() bool {
	return t.Create && (t.PartitionMismatch != handler.Modulo || t.ModuloAsFallback)
}

// RuntimeRoutes limits the routes that are added at run time.
type RuntimeRoutes struct {
	// The clusters and topics that [routes added at run time](../guides/security.md#stored-state) may use. If unset,
	// these are the directions of the file's routes without their excluded topics, and the failback of promoted topics.
	// An empty list allows nothing.
	Allow AllowList `yaml:"allow,omitempty" reload:"process"`
}

// AllowList is the value of runtime_routes.allow. It is nil if the key is not set.
type AllowList []AllowedRoute

// IsZero implements yaml.IsZeroer. Without it, an empty list would be omitted, and would then be read as the default.
func (l AllowList) IsZero() bool { return l == nil }

// AllowedRoute is one entry of runtime_routes.allow.
type AllowedRoute struct {
	Source   string   `yaml:"source"`              // the name of the cluster to read from
	Target   string   `yaml:"target"`              // the name of the cluster to write to
	Topics   []string `yaml:"topics,omitempty"`    // patterns (RE2) of the allowed topics; if empty, all topics are allowed
	Exclude  []string `yaml:"exclude,omitempty"`   // patterns of topics that are not allowed, even if they match topics
	SyncACLs bool     `yaml:"sync_acls,omitempty"` // whether the routes may sync ACLs

	excludeTargets []string // like Exclude, but for the target topics
}

// Worker configures the process that copies records.
type Worker struct {
	// The name of the worker; defaults to the host name, plus a random suffix with the kafka backend, and to local
	// with a state directory.
	ID string `yaml:"id" flag:"id ID" help:"ID of the process in its deployment (default: the host name and a random suffix; local with --state)"`
	// Number of streams that mirror partitions in parallel.
	Streams int `yaml:"streams" default:"4" min:"1" flag:"streams" help:"number of streams that mirror partitions in parallel"`
	// Number of fetchers per source broker.
	Fetchers int `yaml:"fetchers" default:"4" min:"1" flag:"fetchers" help:"number of fetchers per source broker"`
	// The memory limit for the process. One large batch needs the minimum, and each route needs 4MiB.
	Memory yamlconf.Bytes `yaml:"memory" default:"256MiB" min:"64MiB" flag:"memory SIZE" help:"memory limit for the process, as a SIZE such as 512MiB"`
	Spill  Spill          `yaml:"spill"`
	// Maximum in-flight bytes per target broker, or auto to tune it automatically.
	InFlight string `yaml:"in_flight" default:"auto"`
	// Maximum size of a Produce request, including all headers; larger batches are split; 0 uses only the broker's
	// limit.
	MaxRequestSize yamlconf.Bytes `yaml:"max_request_size" min:"16KiB" max:"64MiB" flag:"max-request-size SIZE" help:"maximum SIZE of a Produce request, including all headers; 0 uses only the broker's limit"`
	// Whether to merge consecutive small batches; false keeps the batch boundaries of the source.
	MergeBatches bool `yaml:"merge_batches" default:"true" flag:"merge-batches" help:"merge consecutive small batches; false keeps the batch boundaries of the source"`
	// How long records may wait to share a request; higher values cost latency and save CPU. The maximum is below
	// the one second after which a fetcher treats a partition as idle.
	Linger yamlconf.Duration `yaml:"linger" default:"20ms" min:"0" max:"500ms" flag:"linger" help:"how long records may wait to share a request; 0 gives the lowest latency"`
	// How often checkpoints are committed.
	CommitInterval yamlconf.Duration `yaml:"commit_interval" default:"5s" min:"10ms" flag:"commit-interval" help:"how often checkpoints are committed"`
	// How long to wait for in-flight batches at shutdown.
	ShutdownTimeout yamlconf.Duration `yaml:"shutdown_timeout" default:"30s" above:"0s"`
}

// InFlightBytes returns the limit of in-flight bytes per target broker. 0 means that the producer tunes the limit.
func (w *Worker) InFlightBytes() (int64, error) {
	if w.InFlight == "auto" || w.InFlight == "" {
		return 0, nil
	}
	var b yamlconf.Bytes
	if err := b.UnmarshalText([]byte(w.InFlight)); err != nil || b == 0 {
		return 0, InvalidValue("worker.in_flight", w.InFlight, "must be auto or a size such as 8MiB")
	}
	return int64(b), nil
}

// memoryPerRoute is how much of worker.memory each route needs: its connections, goroutines and metrics, and a
// guaranteed minimum of buffers that is worth a Fetch request.
const memoryPerRoute = 4 << 20

// CheckMemory returns an error if worker.memory is too small for a number of routes.
func (w *Worker) CheckMemory(routes int) error {
	needed := int64(routes) * memoryPerRoute
	if int64(w.Memory) >= needed {
		return nil
	}
	return InvalidValue("worker.memory", w.Memory.String(), fmt.Sprintf(
		"is too small for %d routes, because each route needs %dMiB; raise it to at least %dMiB in every process, or remove a route",
		routes, memoryPerRoute>>20, needed>>20,
	))
}

// Spill configures the buffering of batches on disk while the target is unavailable.
type Spill struct {
	// The spill directory; with a state directory, it defaults to the subdirectory spill of offsets.dir.
	Dir string `yaml:"dir"`
	// Maximum total size of the spill files of all routes; 0 disables spilling.
	MaxBytes yamlconf.Bytes `yaml:"max_bytes" min:"64MiB" flag:"spill-max SIZE" help:"maximum SIZE of the data buffered on disk while the target is unavailable; 0 disables spilling"`

	// A stalled partition refills memory_capacity before it writes to disk; a restart refetches those batches.
	MemoryFirst bool `yaml:"memory_first"`
	// Maximum batches in memory per partition; 0 sends every batch through the disk.
	MemoryCapacity int `yaml:"memory_capacity" advanced:"true"`
	// Maximum bytes in memory per partition; 0 is limited only by worker.memory.
	ByteCapacity yamlconf.Bytes `yaml:"byte_capacity" advanced:"true"`
	// Percentage of byte_capacity that is kept free.
	ByteCapacityBufferPercentage int `yaml:"byte_capacity_buffer_percentage" advanced:"true"`
	// Assumed batch size; at most byte_capacity / avg_item_size batches stay in memory.
	AvgItemSize yamlconf.Bytes `yaml:"avg_item_size" advanced:"true"`
	// Maximum batches on disk per partition; 0 disables spilling.
	OverflowCapacity int64 `yaml:"overflow_capacity" advanced:"true"`
	// How long a partition waits for the target, after a request has failed or its buffer is full, before it spills.
	OverflowTimeout yamlconf.Duration `yaml:"overflow_timeout" advanced:"true"`
	// A partition stops spilling when this percentage of its memory is free.
	OverflowDeactivationThreshold int `yaml:"overflow_deactivation_threshold" advanced:"true"`
}

// Limits returns the limits of the spill queue of one partition.
func (s *Spill) Limits() queue.Limits {
	return queue.Limits{
		MemoryCapacity:                s.MemoryCapacity,
		ByteCapacity:                  int64(s.ByteCapacity),
		ByteCapacityBufferPercentage:  s.ByteCapacityBufferPercentage,
		AvgItemSize:                   int64(s.AvgItemSize),
		OverflowCapacity:              s.OverflowCapacity,
		OverflowTimeout:               s.OverflowTimeout.Duration(),
		OverflowDeactivationThreshold: s.OverflowDeactivationThreshold,
	}
}

// Coordination configures how workers and controllers coordinate.
type Coordination struct {
	// [kafka](../guides/deploy.md), zookeeper or local. If empty, `causeway run` uses local if offsets.dir is set, and otherwise
	// kafka. The other programs use zookeeper.
	Backend string `yaml:"backend"`
	// The name of the deployment with the kafka backend; each deployment needs its own.
	Name  string       `yaml:"name" default:"causeway" flag:"name NAME" help:"NAME of the deployment of \"causeway run\"; processes with the same name share the work and the state topic"`
	Kafka KafkaBackend `yaml:"kafka"`
	// The connection string, HOST:PORT,... with an optional /chroot; required with the zookeeper backend.
	ZooKeeper string `yaml:"zookeeper"`
	// The name of the cluster at whose site [ZooKeeper runs](../guides/zookeeper.md#where-zookeeper-must-run), or independent.
	// Without it, a route on ZooKeeper is at best `ready with limits`.
	ZooKeeperSite string `yaml:"zookeeper_site,omitempty"`
	// The name of the Helix cluster; each deployment needs its own; a named route uses CLUSTER-NAME.
	Cluster string `yaml:"cluster" default:"causeway"`
	// The time after which a silent worker or leader is considered lost; defaults to 10s with the kafka backend.
	SessionTimeout yamlconf.Duration `yaml:"session_timeout" default:"30s" min:"1s"`

	ZooKeeperSecurity `yaml:",inline"`
}

// KafkaBackend configures the state topic of the kafka backend.
type KafkaBackend struct {
	// If empty, each route keeps its state on its own target. Otherwise the cluster that holds the state of all routes: the
	// name of a cluster, or source or target for a cluster of the section route.
	Cluster string `yaml:"cluster"`
	// Replication factor of a new state topic; 0 uses 3, or the number of brokers if that is lower.
	ReplicationFactor int `yaml:"replication_factor" min:"0" max:"32767"`
}

// Offsets defines where checkpoints are stored.
type Offsets struct {
	// Follows from coordination.backend: zookeeper, kafka, or file for the local backend.
	Store string `yaml:"store" default:"zookeeper"`
	// The connection string for checkpoints; defaults to coordination.zookeeper.
	ZooKeeper string `yaml:"zookeeper"`
	// The consumer group name for the checkpoints; defaults to causeway-SOURCE-TARGET, with the cluster names.
	Group string `yaml:"group"`
	// The [state directory](../guides/deploy.md#keep-the-state-in-a-directory) of `causeway run`. Setting it selects the
	// local backend, with which it defaults to ./causeway-state.
	Dir string `yaml:"dir" flag:"state DIR" help:"local directory DIR that holds the state of a single process (default: the state is in Kafka)"`
	// The connection string for checkpoints by the name of the source cluster, as in
	// [federated uReplicator](../guides/migrate-from-ureplicator.md#federated-mode). It overrides offsets.zookeeper for the routes from that
	// cluster.
	BySource map[string]string `yaml:"zookeeper_by_source,omitempty"`

	ZooKeeperSecurity `yaml:",inline"`
}

// Controller configures how partitions are assigned to workers.
type Controller struct {
	// The name of the controller; defaults to the host name.
	ID        string    `yaml:"id"`
	Rebalance Rebalance `yaml:"rebalance"`
	// How often to compare the Helix ideal states with the states that workers report.
	ValidateInterval yamlconf.Duration `yaml:"validate_interval" default:"1m" above:"0s"`
	// How often to measure the lag.
	LagInterval yamlconf.Duration `yaml:"lag_interval" default:"10s" above:"0s"`
	// Number of spare workers, which get partitions only when another worker is lost.
	StandbyWorkers int    `yaml:"standby_workers" min:"0"`
	Stuck          Stuck  `yaml:"stuck"`
	Backup         Backup `yaml:"backup"`
	// Whether a route that has no stored state mirrors nothing until `causeway restore` has run.
	AwaitRestore bool `yaml:"await_restore" flag:"await-restore" help:"after the state was lost: a route without state mirrors nothing until \"causeway restore\" has run"`
}

// Validate validates the controller section.
func (c *Controller) Validate() error { return validateKeys("controller", c) }

// Rebalance defines when partitions move between workers.
type Rebalance struct {
	// How long to wait before reassigning partitions after a worker is lost or joins.
	Delay yamlconf.Duration `yaml:"delay" min:"0s"`
	// How long balancing waits for the next worker during a rolling restart; defaults to 0s with the kafka backend.
	SettleTime yamlconf.Duration `yaml:"settle_time" default:"30s" min:"0s"`
	// Minimum time between two moves that balance the load.
	MinInterval yamlconf.Duration `yaml:"min_interval" default:"10s" min:"0s"`
	// Maximum ratio of a worker's load to its fair share.
	Threshold float64 `yaml:"threshold" default:"1.2" min:"1"`
}

// Stuck defines how partitions that make no progress are handled.
type Stuck struct {
	// How long a partition may make no progress before it moves to another worker.
	After yamlconf.Duration `yaml:"after" default:"20m" min:"0s"`
	// Maximum number of such moves; 0 disables them.
	MaxMoves int `yaml:"max_moves" default:"3" min:"0"`
}

// Backup defines where the controller saves the backups that `causeway restore` reads.
type Backup struct {
	Dir string `yaml:"dir"` // the directory that receives a backup every minute, if anything has changed; empty disables backups
}

// Log sets the log level and format.
type Log struct {
	// The lowest level that is logged: trace, debug, info, warn, error or off.
	Level string `yaml:"level" default:"info" suggest:"trace debug info warn error off" reload:"process route" flag:"log-level LEVEL" help:"log LEVEL: trace, debug, info, warn, error or off"`
	// The format of log lines.
	Format string `yaml:"format" default:"text" oneof:"text json" flag:"log-format FORMAT" help:"log FORMAT: text or json"`
}

// Validate validates the log section.
func (l *Log) Validate() error {
	var levelErr error
	if hclog.LevelFromString(l.Level) == hclog.NoLevel {
		levelErr = InvalidValue("log.level", l.Level, "must be trace, debug, info, warn, error or off")
	}
	return errors.Join(levelErr, validateKeys("log", l))
}

// Logger returns a logger that writes to w with the configured level and format.
func (l *Log) Logger(name string, w io.Writer) hclog.Logger {
	return program.NewLogger(name, l.Level, l.Format, w)
}
