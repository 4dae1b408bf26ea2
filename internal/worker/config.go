package worker

import (
	"time"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/mirror"
)

// shortTimers shortens timers in end-to-end tests. Only a linker flag sets it (see testkit.ShortTimers), so it cannot
// be enabled in a release binary.
var shortTimers string

// Config converts the configuration file to a connector configuration. A duration in route.start is subtracted from the
// given current time to get the start time.
func Config(f *config.File, now time.Time) (connector.Config, error) {
	inFlight, err := f.InFlight()
	if err != nil {
		return connector.Config{}, err
	}
	cfg := connector.DefaultConfig()
	cfg.AtLeastOnce = f.AtLeastOnce()
	if cfg.TargetCodecs, err = f.TargetCodecs(); err != nil {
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
	cfg.Isolation = f.Route.Isolation
	cfg.CreateTopics = f.Route.Topics.Create
	cfg.AddPartitions = f.Route.Topics.AddsPartitions()
	cfg.ReplicationFactor = int16(f.Route.Topics.ReplicationFactor)
	cfg.TopicConfigs = f.Route.Sync.Configs
	cfg.Limits = mirror.Limits{
		RecordsPerSecond: f.Route.Limits.RecordsPerSecond,
		BytesPerSecond:   float64(f.Route.Limits.BytesPerSecond),
	}
	cfg.Selection = Selection(f)
	cfg.DropLoops = f.Route.Loops == config.LoopsDrop
	cfg.LoopInterval = f.Route.Topics.DiscoverInterval.Duration()
	cfg.TransactionStallTimeout = f.Route.TransactionStallTimeout.Duration()
	cfg.On = mirror.PoliciesOf(f.Route.On)
	cfg.Spill = f.Spill()
	cfg.DeadLetter = f.Route.DeadLetter.Topic
	cfg.Start = f.Route.Start
	cfg.PreserveOffsets = f.Route.PreserveOffsets
	if back, err := time.ParseDuration(f.Route.Start); err == nil {
		cfg.Start = now.Add(-back).UTC().Format(time.RFC3339)
	}
	return cfg, nil
}

// Selection returns the topic patterns and the rename rule of the route.
func Selection(f *config.File) loops.Selection {
	return loops.Selection{
		Include: f.Route.Topics.Include,
		Exclude: f.Route.Topics.Exclude,
		Rename:  f.UniformRenamePattern(),
	}
}
