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

// Config converts the configuration of a route to a connector configuration. A duration in route.start is subtracted
// from the given current time to get the start time.
func Config(settings *config.Route, now time.Time) (connector.Config, error) {
	inFlight, err := settings.Worker.InFlightBytes()
	if err != nil {
		return connector.Config{}, err
	}
	cfg := connector.DefaultConfig()
	cfg.AtLeastOnce = settings.AtLeastOnce()
	if cfg.TargetCodecs, err = settings.Codecs(); err != nil {
		return connector.Config{}, err
	}
	if shortTimers != "" {
		cfg.Timers.HaltRetryInterval /= 10
		cfg.Timers.MissingTopicAfter /= 10
		cfg.DataLossGracePeriod /= 10
	}

	cfg.Streams = settings.Worker.Streams
	cfg.Fetchers = settings.Worker.Fetchers
	cfg.MemoryBytes = int64(settings.Worker.Memory)
	cfg.InFlightBytes = inFlight
	cfg.MaxRequestBytes = int(settings.Worker.MaxRequestSize)
	cfg.Merge = settings.Worker.MergeBatches
	cfg.Linger = settings.Worker.Linger.Duration()
	cfg.CommitInterval = settings.Worker.CommitInterval.Duration()
	cfg.ShutdownTimeout = settings.Worker.ShutdownTimeout.Duration()

	cfg.Isolation = settings.Isolation
	cfg.CreateTopics = settings.Topics.Create
	cfg.AddPartitions = settings.Topics.AddsPartitions()
	cfg.ReplicationFactor = int16(settings.Topics.ReplicationFactor)
	cfg.TopicConfigs = settings.Sync.Configs
	cfg.Limits = mirror.Limits{
		RecordsPerSecond: settings.Limits.RecordsPerSecond,
		BytesPerSecond:   float64(settings.Limits.BytesPerSecond),
	}
	cfg.Selection = Selection(settings)
	cfg.DropLoops = settings.Loops == config.LoopsDrop
	cfg.LoopInterval = settings.Topics.CheckInterval()
	cfg.TransactionStallTimeout = settings.TransactionStallTimeout.Duration()
	cfg.On = mirror.PoliciesOf(settings.On)
	cfg.Spill = SpillConfig(settings)
	cfg.DeadLetter = settings.DeadLetter.Topic
	cfg.Start = settings.Start
	cfg.PreserveOffsets = settings.PreserveOffsets
	if back, err := time.ParseDuration(settings.Start); err == nil {
		cfg.Start = now.Add(-back).UTC().Format(time.RFC3339)
	}
	return cfg, nil
}

// Selection returns the topic patterns and the rename rule of the route.
func Selection(settings *config.Route) lineage.Selection {
	return lineage.Selection{
		Include: settings.Topics.Include,
		Exclude: settings.Topics.Exclude,
		Rename:  settings.UniformRenamePattern(),
	}
}

// SpillConfig returns the configuration of the route's spill queues. Its Dir is empty if there is no spill directory.
func SpillConfig(settings *config.Route) queue.Config {
	spill := queue.DefaultConfig()
	spill.Dir = settings.SpillDir()
	spill.MaxBytes = int64(settings.Worker.Spill.MaxBytes)
	spill.MemoryFirst = settings.Worker.Spill.MemoryFirst
	spill.Limits = settings.Worker.Spill.Limits()
	return spill
}
