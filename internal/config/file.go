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
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// File is everything that the programs can be told. The comments of its fields, and of theirs, are the text of docs/configuration.md.
type File struct {
	Route        Route        `yaml:"route"`
	Worker       Worker       `yaml:"worker"`
	Coordination Coordination `yaml:"coordination"`
	Offsets      Offsets      `yaml:"offsets"`
	Controller   Controller   `yaml:"controller"`
	Server       Server       `yaml:"server"`
	Log          Log          `yaml:"log"`
}

// Route is what is copied from where to where.
type Route struct {
	ID         string            `yaml:"id"`     // tells routes between the same clusters apart
	Source     cluster.Config    `yaml:"source"` // the cluster that is read
	Target     cluster.Config    `yaml:"target"` // the cluster that is written to
	Topics     Topics            `yaml:"topics"`
	Sync       Sync              `yaml:"sync"`
	Start      string            `yaml:"start"`     // where the first discovery's topics begin: earliest, latest, a time (RFC 3339) or a duration back. With target, every partition without a checkpoint resumes after the last record of its target partition
	Isolation  string            `yaml:"isolation"` // read_committed, or read_uncommitted, which copies open and aborted transactions too
	Delivery   string            `yaml:"delivery"`  // exactly-once; there is nothing else
	On         map[string]string `yaml:"on"`        // what follows on each kind of trouble
	DeadLetter DeadLetter        `yaml:"dead_letter"`
	Loops      string            `yaml:"loops"` // of topics that would go in a circle: refuse, or drop what the other route brought
	Limits     Limits            `yaml:"limits"`

	TransactionStallTimeout conf.Duration `yaml:"transaction_stall_timeout"` // how long an open transaction on the source may hold back records before the partition is at risk
}

// Sync is what the route copies in addition to records.
type Sync struct {
	Configs topicconfig.Policy `yaml:"configs"` // exceptions to the [topic configs](topic-configs.md) that are copied and compared
}

// DeadLetter is where records go that the target refuses, if route.on says so.
type DeadLetter struct {
	Topic string `yaml:"topic"` // its name on the target; {topic} stands for the source topic
}

// Limits are what each worker takes from the source at most; 0 = no limit.
type Limits struct {
	RecordsPerSecond float64    `yaml:"records_per_second"` // records of all its partitions together
	BytesPerSecond   conf.Bytes `yaml:"bytes_per_second"`   // bytes of all its partitions together
}

// Topics is which topics, under which names.
type Topics struct {
	Include          []string      `yaml:"include"`           // patterns (RE2, whole name) of the topics to copy; a topic that starts with __ must be named literally
	Exclude          []string      `yaml:"exclude"`           // patterns of those among them that are not copied
	Create           bool          `yaml:"create"`            // whether topics that the target lacks are created
	DiscoverInterval conf.Duration `yaml:"discover_interval"` // how often new topics and partitions are looked for

	ReplicationFactor int `yaml:"replication_factor"` // replicas of each created topic; 0 = the target's default.replication.factor

	handler.Config `yaml:",inline"`
}

// Worker is how one process copies.
type Worker struct {
	ID              string        `yaml:"id"`       // name of the process; empty: the host's
	Streams         int           `yaml:"streams"`  // how many mirror loops share the partitions
	Fetchers        int           `yaml:"fetchers"` // fetchers per source broker
	Memory          conf.Bytes    `yaml:"memory"`   // of the whole process; at least 64MiB
	Spill           Spill         `yaml:"spill"`
	InFlight        string        `yaml:"in_flight"`        // unanswered bytes per target broker: a size, or auto, which measures
	MaxRequestSize  conf.Bytes    `yaml:"max_request_size"` // largest Produce request; larger batches are split; 0: only the broker's limit applies
	AckWindow       int           `yaml:"ack_window"`       // batches of which only the last is sent with acks=all; 1 = each
	CommitInterval  conf.Duration `yaml:"commit_interval"`  // how often positions are stored
	ShutdownTimeout conf.Duration `yaml:"shutdown_timeout"` // how long draining may take at the end
}

// Spill is what may go to disk while a target takes nothing, and when it does.
type Spill struct {
	Dir      string     `yaml:"dir"`       // the folder; empty: spill below offsets.dir, where that keeps the positions
	MaxBytes conf.Bytes `yaml:"max_bytes"` // of all files, at least 64MiB; 0 = nothing goes to disk

	MemoryFirst                   bool          `yaml:"memory_first"`                    // a stalled partition fills memory_capacity again before it writes to disk; a restart refetches those batches
	MemoryCapacity                int           `yaml:"memory_capacity"`                 // batches of a partition in memory; 0 = everything goes over the disk
	ByteCapacity                  conf.Bytes    `yaml:"byte_capacity"`                   // bytes of a partition in memory; 0 = as worker.memory allows
	ByteCapacityBufferPercentage  int           `yaml:"byte_capacity_buffer_percentage"` // percent of byte_capacity that is kept free
	AvgItemSize                   conf.Bytes    `yaml:"avg_item_size"`                   // memory holds no more batches than fit into byte_capacity at this size
	OverflowCapacity              int64         `yaml:"overflow_capacity"`               // batches of a partition on disk; 0 = nothing goes to disk
	OverflowTimeout               conf.Duration `yaml:"overflow_timeout"`                // how long a target takes nothing before its partitions spill
	OverflowDeactivationThreshold int           `yaml:"overflow_deactivation_threshold"` // percent of a partition's memory that is free before it spills no more
}

// Coordination is where workers and controllers meet.
type Coordination struct {
	ZooKeeper      string        `yaml:"zookeeper"`       // HOST:PORT,…/chroot; required in a cluster
	Cluster        string        `yaml:"cluster"`         // the Helix cluster; one a route
	SessionTimeout conf.Duration `yaml:"session_timeout"` // after how long without a sign a worker or a leader is lost

	ZooKeeperSecurity `yaml:",inline"`
}

// Offsets is where positions are kept.
type Offsets struct {
	Store     string `yaml:"store"`     // zookeeper or file; causeway standalone has file
	ZooKeeper string `yaml:"zookeeper"` // of the offsets, if not that of the coordination
	Group     string `yaml:"group"`     // the name under which they are kept; empty: causeway-SOURCE-TARGET, by the clusters' names
	Dir       string `yaml:"dir"`       // the folder, where the store is file

	ZooKeeperSecurity `yaml:",inline"`
}

// Controller is how assignments are made.
type Controller struct {
	ID               string        `yaml:"id"` // name of the process; empty: the host's
	Rebalance        Rebalance     `yaml:"rebalance"`
	ValidateInterval conf.Duration `yaml:"validate_interval"` // how often ideal states are compared with what workers report
	LagInterval      conf.Duration `yaml:"lag_interval"`      // how often lag is measured
	StandbyWorkers   int           `yaml:"standby_workers"`   // workers that hold nothing until another is lost
	Stuck            Stuck         `yaml:"stuck"`
	Backup           Backup        `yaml:"backup"`
}

// Rebalance is when partitions move.
type Rebalance struct {
	Delay       conf.Duration `yaml:"delay"`        // how long a lost worker's partitions wait for it, and a new worker for its share
	SettleTime  conf.Duration `yaml:"settle_time"`  // how long balancing waits for the next worker of a rolling restart
	MinInterval conf.Duration `yaml:"min_interval"` // between two moves for the sake of load
	Threshold   float64       `yaml:"threshold"`    // how many times its share a worker may carry; at least 1
	Handover    string        `yaml:"handover"`     // sequential, or overlap: the new owner begins before the old one has ended; workers need it too
}

// Stuck is what happens to partitions that do not advance.
type Stuck struct {
	After    conf.Duration `yaml:"after"`     // for how long one makes no progress before it tries another worker
	MaxMoves int           `yaml:"max_moves"` // how often it does; 0 = never
}

// Backup is where assignments are copied to.
type Backup struct {
	Dir string `yaml:"dir"` // the folder that they are written to when they change; empty: none
	Git string `yaml:"git"` // the repository that they are pushed to, of which dir is a clone
}

// MarshalYAML masks the credentials in the repository's URL.
func (b Backup) MarshalYAML() (any, error) {
	type masked Backup // has no methods, which prevents endless recursion
	b.Git = redact.Text(b.Git)
	return masked(b), nil
}

// Log is how much is logged, and in which form.
type Log struct {
	Level  string `yaml:"level"`  // trace, debug, info, warn, error or off
	Format string `yaml:"format"` // text or json
}

// Default is what holds where a file says nothing.
func Default() File {
	return File{
		Route: Route{
			ID:     "1",
			Source: cluster.Config{Name: "source"},
			Target: cluster.Config{Name: "target"},
			Topics: Topics{Create: true, DiscoverInterval: seconds(30), Config: handler.DefaultConfig()},
			Start:  "earliest", Isolation: "read_committed", Delivery: deliveryExactlyOnce, On: defaultPolicies(), DeadLetter: DeadLetter{Topic: route.DefaultDeadLetter}, Loops: "refuse",

			TransactionStallTimeout: seconds(30),
		},
		Worker: Worker{
			Streams: 4, Fetchers: 4, Memory: 256 << 20, InFlight: "auto", AckWindow: 1,
			CommitInterval: seconds(5), ShutdownTimeout: seconds(30), Spill: defaultSpill(),
		},
		Coordination: Coordination{Cluster: "causeway", SessionTimeout: seconds(30)},
		Offsets:      Offsets{Store: StoreZooKeeper, Dir: "./causeway-state"},
		Controller: Controller{
			Rebalance:        Rebalance{SettleTime: seconds(30), MinInterval: seconds(10), Threshold: 1.2, Handover: "sequential"},
			ValidateInterval: seconds(60), LagInterval: seconds(10), Stuck: Stuck{After: seconds(20 * 60), MaxMoves: 3},
		},
		Server: defaultServer(),
		Log:    Log{Level: "info", Format: "text"},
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

// HandoverOverlap is the value of controller.rebalance.handover that lets a new owner begin before the old one has ended.
const HandoverOverlap = "overlap"

// Replicas is how many workers mirror each partition of a topic at once.
func (f *File) Replicas(topic string) int { return max(1, f.Route.Topics.Overrides[topic].Replicas) }

// Spill is where a worker spills to and when. Its folder is empty if none is named and none follows from where the positions are.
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
)

func seconds(n int) conf.Duration { return conf.Duration(time.Duration(n) * time.Second) }

// Load reads a YAML file over f; keys that it does not name stay as they are. Every line of the error names file and line.
func (f *File) Load(path string) error {
	return LoadInto(path, f)
}

// LoadInto reads a YAML file over a struct that holds a File.
func LoadInto(path string, into any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("--config %q: %w", path, err)
	}
	if err = conf.Decode(text, into, os.LookupEnv); err != nil {
		return Prefixed(err, path+": ")
	}
	return nil
}

// Clustered reports whether the route is mirrored by workers that coordinate through ZooKeeper.
func (f *File) Clustered() bool { return f.Coordination.ZooKeeper != "" }

// RouteName is the route as metrics and logs write it.
func (f *File) RouteName() route.Route {
	return route.Route{Source: f.Route.Source.Name, Target: f.Route.Target.Name, ID: f.Route.ID}
}

// Renamed is what a topic is called on the target, with {topic} for its own name; empty where that is not one pattern for all.
func (f *File) Renamed() string {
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
	return h, TopicFaults(err)
}

// WorkerID is the name under which a worker appears: the host's if none is given, and otherwise if that is not known.
func (f *File) WorkerID(otherwise string) string { return HostName(f.Worker.ID, otherwise) }

// ControllerID is the same for a controller.
func (f *File) ControllerID(otherwise string) string { return HostName(f.Controller.ID, otherwise) }

// HostName returns name if it is not empty, else the name of this host, else fallback.
func HostName(name, fallback string) string {
	host, _ := os.Hostname() // empty after an error
	return cmp.Or(name, host, fallback)
}

// Group is the consumer group under which positions are kept.
func (f *File) Group() string {
	return cmp.Or(f.Offsets.Group, "causeway-"+f.Route.Source.Name+"-"+f.Route.Target.Name)
}

// OffsetsZooKeeper is the ZooKeeper that keeps positions.
func (f *File) OffsetsZooKeeper() string {
	return cmp.Or(f.Offsets.ZooKeeper, f.Coordination.ZooKeeper)
}

// InFlight is the bound of unanswered bytes per target broker; 0 lets the producer find it.
func (f *File) InFlight() (int64, error) {
	if f.Worker.InFlight == "auto" || f.Worker.InFlight == "" {
		return 0, nil
	}
	var b conf.Bytes
	if err := b.UnmarshalText([]byte(f.Worker.InFlight)); err != nil || b == 0 {
		return 0, Fault("worker.in_flight", f.Worker.InFlight, "must be auto or a size such as 8MiB")
	}
	return int64(b), nil
}

// Logger writes to w as the file says.
func (f *File) Logger(name string, w io.Writer) hclog.Logger {
	return lines.NewLogger(name, f.Log.Level, f.Log.Format, w)
}
