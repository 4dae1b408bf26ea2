package controller

import (
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/controller/assign"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/state/backup"
)

// Config configures the controller of one route. Start from DefaultConfig.
type Config struct {
	Discovery Discovery
	Rebalance Rebalance
	Lag       lag.Config
	Stuck     lag.StuckConfig
	Backup    backup.Config
	// LocalWorker is the ID of the worker in this process, or empty. That worker leaves only when the process shuts
	// down, which is no reason for a warning.
	LocalWorker string
	// PauseAsSetting makes PausePartition store a setting instead of changing the assignment. The worker then keeps the
	// partition, so resets, monitoring and offset translation still work. It must be false on ZooKeeper, because
	// uReplicator's workers and tools read the pause from the assignment.
	PauseAsSetting bool
	// StartAtTarget is true if partitions without a checkpoint resume by themselves. Discovery then adds no topic before
	// it knows the promotions in the lineage records. Otherwise such partitions halt.
	StartAtTarget bool
	// AwaitRestore keeps topics from being added to a route that has no state, until a backup has been restored.
	AwaitRestore bool
	// ResetError, if set, disables offset resets: every request to reset a partition fails with this error.
	ResetError error
	// WeighInterval is how often loads are measured.
	WeighInterval time.Duration
	// ValidateInterval is how often the desired assignment (the Helix ideal states) is compared with the states that
	// the workers report (the external views).
	ValidateInterval time.Duration
}

// Discovery configures how topics are selected and added automatically.
type Discovery struct {
	Interval time.Duration // 0 disables discovery
	First    time.Duration // delay between the election of a leader and its first discovery
	// SkipReason returns why a source topic is not selected, or "" if it is selected. If SkipReason is nil, no topics
	// are discovered.
	SkipReason func(topic string) (reason string)
	// Exclusion returns why a topic must not be mirrored, or "". An exclusion also applies to topics that were added
	// manually. If Exclusion is nil, topic patterns never stop a topic that is already mirrored, as in uReplicator.
	Exclusion func(topic string) (reason string)
	// Permit returns an error if the configuration does not allow copying a source topic to a target topic. Such a topic
	// stays in the assignment, so that the status shows it as halted. Permit may be nil.
	Permit func(topic, target string) error
	// TargetName returns the name of a topic on the target, or "" if it is unknown. It may be nil.
	TargetName func(topic string) string
	// Merged reports whether the configuration asks for copying two source topics into one target topic. It is nil if no
	// rule can give two topics one name by accident.
	Merged func(topic, other string) bool
	// CopyOnly reports whether the configuration makes a topic copy-only. It may be nil.
	CopyOnly func(topic string) bool
	// Reversed is true in the reverse direction of a route.
	Reversed bool
	// SameCluster is true if the source cluster is also the target cluster. Discovery then skips the route's own target
	// topics.
	SameCluster bool
	// Lists are the topic lists that SkipReason is based on. Entries that match nothing are reported.
	Lists selection.Lists
	// NeedTarget skips topics that do not exist on the target.
	NeedTarget bool
	// Expand mirrors the partitions that are added to a source topic.
	Expand bool
	// DropDeleted takes a topic that the source has deleted out of the assignment. Without Deps.Records, the topic stays.
	DropDeleted bool
	// Fingerprints describes the configuration of this process. It is nil if only the workers know how topics are copied.
	Fingerprints route.Fingerprints
	// TopicFingerprint returns the fingerprint of a topic, also if Fingerprints does not list the topic. It may be nil.
	TopicFingerprint func(topic string) route.Digests
	// Decisive lists the config keys that decide which topics and records may be copied, and how.
	Decisive []string

	loaded time.Time // when the controller received this configuration
}

// Rebalance configures when partitions move.
type Rebalance struct {
	// Delay is how long a worker may be down before its partitions move. A new worker also waits this long for its
	// first partitions.
	Delay time.Duration
	// DownDelay replaces a shorter Delay for a worker that is down. It has no effect on new workers.
	DownDelay time.Duration
	// SettleTime is how long load balancing pauses after a worker has left or a leader was elected. During a rolling
	// restart, each worker that joins or leaves restarts the pause. Partitions that have no owner are still assigned
	// during the pause.
	SettleTime time.Duration
	// Period is how often the load balance is checked. If it is 0, partitions move only when workers join or leave.
	Period time.Duration
	// MinInterval is the minimum time between two rebalances that are caused by uneven load.
	MinInterval time.Duration
	Threshold   float64 // see assign.Options
	// Spares is the number of usable workers that are kept without partitions. MaxActive limits the number of workers
	// that own partitions; 0 means no limit.
	Spares, MaxActive int
}

// DefaultConfig returns the defaults. The default intervals are measured in seconds, whereas uReplicator's defaults are
// minutes long.
func DefaultConfig() Config {
	return Config{
		Discovery: Discovery{Interval: 30 * time.Second, Expand: true},
		Rebalance: Rebalance{
			SettleTime:  30 * time.Second,
			Period:      time.Minute,
			MinInterval: 10 * time.Second,
			Threshold:   assign.DefaultThreshold,
		},
		Lag: lag.Config{
			Interval:   10 * time.Second,
			MinRecords: 100_000,
			MinTime:    15 * time.Minute,
			Valid:      30 * time.Minute,
		},
		Stuck:            lag.StuckConfig{After: 20 * time.Minute, MaxMoves: 3},
		Backup:           backup.Config{Interval: time.Minute},
		WeighInterval:    10 * time.Second,
		ValidateInterval: time.Minute,
	}
}

// Validate returns all configuration errors, joined.
func (c Config) Validate() error {
	var errs []error
	bad := func(key string, value any, reason string) {
		errs = append(errs, fmt.Errorf("%s: %v: %s", key, value, reason))
	}
	for key, d := range map[string]time.Duration{
		"discovery.interval":     c.Discovery.Interval,
		"discovery.first":        c.Discovery.First,
		"rebalance.delay":        c.Rebalance.Delay,
		"rebalance.settle_time":  c.Rebalance.SettleTime,
		"rebalance.period":       c.Rebalance.Period,
		"rebalance.min_interval": c.Rebalance.MinInterval,
		"lag.interval":           c.Lag.Interval,
		"lag.min_time":           c.Lag.MinTime,
		"lag.valid":              c.Lag.Valid,
		"stuck.after":            c.Stuck.After,
		"backup.interval":        c.Backup.Interval,
	} {
		if d < 0 {
			bad(key, d, "must not be negative")
		}
	}
	if c.WeighInterval <= 0 {
		bad("weigh_interval", c.WeighInterval, "must be greater than 0")
	}
	if c.ValidateInterval <= 0 {
		bad("validate_interval", c.ValidateInterval, "must be greater than 0")
	}
	if c.Rebalance.Threshold < 1 {
		bad("rebalance.threshold", c.Rebalance.Threshold,
			"must be at least 1 (the maximum ratio of a worker's load to its fair share)")
	}
	for key, n := range map[string]int{
		"rebalance.spares":     c.Rebalance.Spares,
		"rebalance.max_active": c.Rebalance.MaxActive,
		"stuck.max_moves":      c.Stuck.MaxMoves,
	} {
		if n < 0 {
			bad(key, n, "must not be negative")
		}
	}
	if c.Lag.MinRecords < 0 {
		bad("lag.min_records", c.Lag.MinRecords, "must not be negative")
	}
	return errors.Join(errs...)
}
