package worker

import (
	"time"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/mirror"
)

// shortTimers shortens timers in end-to-end tests. Only a linker flag sets it (see testkit.ShortTimers), so it cannot
// be enabled in a release binary.
var shortTimers string

// Config converts the configuration of a route to a connector configuration. A duration in route.start is subtracted from the
// given current time to get the start time.
func Config(f *config.Route, now time.Time) (connector.Config, error) {
	inFlight, err := f.Worker.InFlightBytes()
	if err != nil {
		return connector.Config{}, err
	}
	cfg := connector.DefaultConfig()
	cfg.AtLeastOnce = f.AtLeastOnce()
	if cfg.TargetCodecs, err = f.Codecs(); err != nil {
		return connector.Config{}, err
	}
	if shortTimers != "" {
		cfg.Timers.HaltRetryInterval /= 10
		cfg.Timers.MissingTopicAfter /= 10
		cfg.DataLossGracePeriod /= 10
	}
	cfg.Streams = f.Worker.Streams
	cfg.Fetchers = f.Worker.Fetchers
	cfg.MemoryBytes = int64(f.Worker.Memory)
	cfg.InFlightBytes = inFlight
	cfg.MaxRequestBytes = int(f.Worker.MaxRequestSize)
	cfg.Merge = f.Worker.MergeBatches
	cfg.Linger = f.Worker.Linger.Duration()
	cfg.CommitInterval = f.Worker.CommitInterval.Duration()
	cfg.ShutdownTimeout = f.Worker.ShutdownTimeout.Duration()
	cfg.Isolation = f.Isolation
	cfg.CreateTopics = f.Topics.Create
	cfg.AddPartitions = f.Topics.AddsPartitions()
	cfg.ReplicationFactor = int16(f.Topics.ReplicationFactor)
	cfg.TopicConfigs = f.Sync.Configs
	cfg.Limits = mirror.Limits{
		RecordsPerSecond: f.Limits.RecordsPerSecond,
		BytesPerSecond:   float64(f.Limits.BytesPerSecond),
	}
	cfg.Selection = Selection(f)
	cfg.DropLoops = f.Loops == config.LoopsDrop
	cfg.LoopInterval = f.Topics.DiscoverInterval.Duration()
	cfg.TransactionStallTimeout = f.TransactionStallTimeout.Duration()
	cfg.On = mirror.PoliciesOf(f.On)
	cfg.Spill = SpillConfig(f)
	cfg.DeadLetter = f.DeadLetter.Topic
	cfg.Start = f.Start
	cfg.PreserveOffsets = f.PreserveOffsets
	if back, err := time.ParseDuration(f.Start); err == nil {
		cfg.Start = now.Add(-back).UTC().Format(time.RFC3339)
	}
	return cfg, nil
}

// Selection returns the topic patterns and the rename rule of the route.
func Selection(f *config.Route) lineage.Selection {
	return lineage.Selection{
		Include: f.Topics.Include,
		Exclude: f.Topics.Exclude,
		Rename:  f.UniformRenamePattern(),
	}
}

// SpillConfig returns the configuration of the route's spill queues. Its Dir is empty if there is no spill directory.
func SpillConfig(f *config.Route) queue.Config {
	spill := queue.DefaultConfig()
	spill.Dir = f.SpillDir()
	spill.MaxBytes = int64(f.Worker.Spill.MaxBytes)
	spill.MemoryFirst = f.Worker.Spill.MemoryFirst
	spill.Limits = f.Worker.Spill.Limits()
	return spill
}
