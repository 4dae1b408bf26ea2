package connector

import (
	"cmp"
	"time"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/producer"
)

// Values of Config.Isolation and Config.Start.
const (
	ReadCommitted   = "read_committed"
	ReadUncommitted = "read_uncommitted"

	StartEarliest = "earliest"
	StartLatest   = "latest"
	StartTarget   = "target"
)

// Config configures a route on one worker.
type Config struct {
	Streams     int   // number of goroutines that prepare batches for sending
	Fetchers    int   // fetchers per source broker
	MemoryBytes int64 // memory limit for the whole process; 60 % of it is used for buffers
	// MaxRequestBytes limits the size of Produce requests. A single record may exceed the limit. If it is 0, only the
	// broker's limit applies.
	MaxRequestBytes int
	// InFlightBytes limits the bytes in flight to each target broker; 0 means that the limit is tuned automatically.
	InFlightBytes   int64
	CommitInterval  time.Duration
	ShutdownTimeout time.Duration // how long to drain partitions at shutdown
	Isolation       string        // read_committed or read_uncommitted
	// AtLeastOnce writes without an idempotent producer and without reading the target. Records can be stored twice.
	AtLeastOnce bool
	// TargetCodecs are the compression codecs that the target accepts.
	TargetCodecs mirror.Codecs
	// Start is the start position for the partitions that exist when the route first runs: earliest, latest, or a time
	// (RFC 3339). If the value is "target", a partition without a checkpoint resumes after the last record of its
	// target partition. With "group:NAME", it starts at the committed offset of that group on the source.
	Start         string
	CreateTopics  bool // create missing topics on the target
	AddPartitions bool // add missing partitions to existing target topics
	// PreserveOffsets pads unused target partitions, so that records get the same offsets as on the source.
	PreserveOffsets bool
	// Padding has the limits of the padding. They have no config keys.
	Padding padding.Config
	// ReplicationFactor applies to created topics; see topics.Topic.
	ReplicationFactor int16
	// TopicConfigs decides which configs are set on created topics, and which config differences between source and
	// target topics are intended.
	TopicConfigs topicconfig.Policy
	// On holds the route.on policies, which define how a partition handles errors such as data loss on the target.
	On mirror.Policies
	// DeadLetter is the name of the dead-letter topic, which stores the records that the target rejects. The
	// placeholder {topic} is replaced with the name of the source topic.
	DeadLetter string
	// Merge enables merging consecutive small batches into larger ones.
	Merge bool
	// Linger is how long a partition that has caught up may wait, so that its records share requests. 0 means no delay.
	Linger time.Duration
	// Selection has the patterns that select source topics. They are published in the lineage records for replication loop
	// detection. Selection is empty if topics are added by name.
	Selection lineage.Selection
	// DropLoops adds a provenance header to each record, and drops the records that have been in the target topic before
	// (see handler.Provenance). If DropLoops is false, a topic that two routes copy in opposite directions is rejected.
	DropLoops bool
	// LoopInterval is how often the lineage records on both clusters are read, and the target topics are checked for
	// changes.
	LoopInterval time.Duration
	// LoopWait is how long a partition without a checkpoint waits for loop detection to finish. After that time, the
	// partition starts without the result.
	LoopWait time.Duration
	// DataLossGracePeriod is how long a target must appear to have lost records before the target_lost policy applies.
	DataLossGracePeriod time.Duration
	// TargetRecheckAfter is an idle time. A partition that has been idle for this long verifies that the target still
	// has the copied records before it sends the next batch. The check is disabled if the target_lost policy is halt.
	TargetRecheckAfter time.Duration
	// TransactionStallTimeout is how long an open transaction may block the source's last stable offset. After that
	// time, the partition is reported as at risk.
	TransactionStallTimeout time.Duration
	// Limits are the rate limits for all partitions of this worker together.
	Limits mirror.Limits
	// Spill buffers records on disk while the target is unavailable. It is off if MaxBytes is 0.
	Spill queue.Config
	// Timers are the intervals and grace periods that have no config key.
	Timers Timers
}

// DefaultConfig returns the defaults of the fields that have no configuration key. The caller sets the other fields
// from a validated configuration file, which declares their defaults and their valid values.
func DefaultConfig() Config {
	return Config{
		LoopWait:            10 * time.Second,
		DataLossGracePeriod: mirror.DefaultConfig().DataLossGracePeriod,
		TargetRecheckAfter:  500 * time.Millisecond,
		Timers:              DefaultTimers(),
		Padding:             padding.DefaultConfig(),
	}
}

const (
	bufferShare = 0.6
	idleShare   = 8 // 1/idleShare of the buffer memory is kept for reuse
	mergeBytes  = 512 << 10
	gatherShare = 10 // the producer waits 1/gatherShare of Linger for the responses of all fetchers

	// routeOverhead is the memory that each additional route needs besides its buffers: connections, goroutines, metrics
	// and events.
	routeOverhead = 1 << 20

	atLeastOnceCommitInterval = 250 * time.Millisecond

	minLaneBytes    = 2 << 20 // a partition's buffer must fit the data of one whole fetch
	requestOverhead = 1 << 10 // bytes reserved for the headers of a Produce request with one batch
)

// ParseStart returns the ListOffsets timestamp: -2 earliest, -1 latest, else milliseconds since 1970.
func ParseStart(start string) (int64, error) {
	// With StartTarget or a group, a partition starts at the earliest source offset if no mirror has copied it.
	if _, found := route.StartGroup(start); found {
		start = StartEarliest
	}
	spec, err := route.ParseOffsetSpec(cmp.Or(start, StartEarliest))
	return spec.Timestamp(), err
}

// BufferBytes returns how much of a process's memory limit holds record batches if the process has a number of routes.
func BufferBytes(memoryBytes int64, routes int) int64 {
	return int64(float64(memoryBytes-int64(routes-1)*routeOverhead) * bufferShare)
}

// IdleBytes returns how much of a process's memory limit may hold idle buffers, which are kept for reuse.
func IdleBytes(memoryBytes int64) int64 { return BufferBytes(memoryBytes, 1) / idleShare }

func (c Config) readCommitted() bool { return c.Isolation == ReadCommitted }
func (c Config) bufferBytes() int64  { return BufferBytes(c.MemoryBytes, 1) }
func (c Config) spills() bool        { return c.Spill.MaxBytes > 0 && c.Spill.Limits.OverflowCapacity > 0 }

func (c Config) mirror() mirror.Config {
	cfg := mirror.DefaultConfig()
	cfg.Streams = c.Streams
	cfg.CommitInterval = c.CommitInterval
	if c.AtLeastOnce { // a crash repeats the records since the last commit
		cfg.CommitInterval = min(cfg.CommitInterval, atLeastOnceCommitInterval)
	}
	cfg.MaxBatchBytes = max(0, c.MaxRequestBytes-requestOverhead)
	cfg.DataLossGracePeriod = c.DataLossGracePeriod
	cfg.RetryInterval = c.Timers.HaltRetryInterval
	cfg.FailingAfter = c.Timers.FailingAfter
	cfg.ReadUncommitted = !c.readCommitted()
	cfg.LaneBytes = min(cfg.LaneBytes, c.bufferBytes()/4)
	if c.spills() { // the spill's memory limits apply to the lane's buffer
		l := c.Spill.Limits
		cfg.LaneBatches = l.MemoryCapacity
		if l.ByteCapacity > 0 {
			free := l.ByteCapacity * int64(100-l.ByteCapacityBufferPercentage) / 100
			cfg.LaneBytes = max(min(cfg.LaneBytes, free), minLaneBytes)
			// Each batch counts as at least AvgItemSize bytes.
			cfg.LaneBatches = min(cfg.LaneBatches, max(1, int(free/l.AvgItemSize)))
		}
	}
	return cfg
}

func (c Config) fetcher(rack string) fetcher.Config {
	f := fetcher.DefaultConfig()
	f.Fetchers = c.Fetchers
	f.ReadCommitted = c.readCommitted()
	f.Rack = rack
	f.RetryMax = c.Timers.RetryBackoffMax
	f.GoneAfter = c.Timers.MissingTopicAfter
	f.RecreatedAfter = c.Timers.RecreatedTopicAfter
	f.Linger = c.Linger
	f.MaxBytes = int32(min(int64(f.MaxBytes), c.bufferBytes()/4))
	return f
}

func (c Config) topics(targetBootstrap []string) topics.Config {
	return topics.Config{
		Create:            c.CreateTopics,
		ReplicationFactor: c.ReplicationFactor,
		Policy:            c.TopicConfigs,
		Selection:         c.Selection,
		AddPartitions:     c.AddPartitions,
		RequestTimeout:    requestTimeout,
		DropLoops:         c.DropLoops,
		TargetBootstrap:   targetBootstrap,
	}
}

func (c Config) recovery(deps Deps) recovery.Config {
	startAt, _ := ParseStart(c.Start) // the configuration file has been validated
	startGroup, _ := route.StartGroup(c.Start)
	return recovery.Config{
		Route:           deps.Route.ID().Name,
		Worker:          deps.Worker,
		SourceCluster:   deps.Source.Config.Name,
		StartAt:         startAt,
		StartAtTarget:   c.Start == StartTarget,
		StartGroup:      startGroup,
		ReadCommitted:   c.readCommitted(),
		AtLeastOnce:     c.AtLeastOnce,
		DropLoops:       c.DropLoops,
		On:              c.On,
		DeadLetter:      c.DeadLetter,
		SearchValidity:  c.LoopInterval,
		SearchRetry:     c.Timers.RetryBackoffMax,
		PreserveOffsets: c.PreserveOffsets,
	}
}

func (c Config) producer() producer.Config {
	p := producer.DefaultConfig()
	p.InFlightBytes = c.InFlightBytes
	p.UnresponsiveAfter = c.Timers.FailingAfter
	p.Gather = c.Linger / gatherShare
	if c.MaxRequestBytes > 0 {
		p.MaxRequestBytes = c.MaxRequestBytes
	}
	return p
}

// Timers are the intervals and grace periods of a Connector. They have no config keys; tests shorten them.
type Timers struct {
	// RestartInterval is how often the worker restarts the partitions that need a new producer epoch.
	RestartInterval time.Duration
	// PollInterval is how often log end offsets and size limits are requested for the partitions that need them.
	PollInterval time.Duration
	// RetryBackoffMax is the longest backoff between attempts to start a partition or to fetch from a broker.
	RetryBackoffMax time.Duration
	// HaltRetryInterval is how often a halted lane is retried.
	HaltRetryInterval time.Duration
	// ReloadInterval is how often every checkpoint is reloaded. An idle partition commits nothing, so without the reload
	// it would not notice that its checkpoint was deleted or overwritten.
	ReloadInterval time.Duration
	// SpillRetryInterval is how often a spilling partition retries after an error of the source or the disk.
	SpillRetryInterval time.Duration
	// MissingTopicAfter is how long the source must report a topic as unknown before the topic counts as deleted. A
	// broker that has just started knows no topics.
	MissingTopicAfter time.Duration
	// RecreatedTopicAfter is how long the source must report a different topic ID before the topic counts as recreated.
	RecreatedTopicAfter time.Duration
	// FailingAfter is how long requests may fail or get no response before the status has a condition. A leader election
	// takes less time, and so does the detection of the outage of a whole cluster, which is then reported as such.
	FailingAfter time.Duration
}

// DefaultTimers returns the timers for production.
func DefaultTimers() Timers {
	return Timers{
		RestartInterval:     time.Second,
		PollInterval:        2 * time.Second,
		RetryBackoffMax:     5 * time.Second,
		HaltRetryInterval:   10 * time.Second,
		SpillRetryInterval:  3 * time.Second,
		MissingTopicAfter:   30 * time.Second,
		RecreatedTopicAfter: 3 * time.Second,
		FailingAfter:        mirror.DefaultConfig().FailingAfter,
		ReloadInterval:      2 * time.Minute,
	}
}
