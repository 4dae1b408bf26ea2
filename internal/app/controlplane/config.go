package controlplane

import (
	"time"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// spillDelay is how long the partitions of a worker that may have spill files wait for it. The workers rejoin at different
// times after an outage of the state, and a new leader does not know yet which of them have the only copy of some records.
const spillDelay = time.Minute

// ControllerConfig returns the configuration of the route's controller. cfg must be validated. mapping is nil if the
// process does not know the topic mapping.
func ControllerConfig(cfg *config.Route, mapping *handler.Handler) controller.Config {
	out := controller.DefaultConfig()
	rebalance := cfg.Controller.Rebalance
	out.Discovery = discoveryConfig(cfg, mapping)
	out.PauseAsSetting = !cfg.Coordination.OnZooKeeper()
	out.Rebalance.Delay = rebalance.Delay.Duration()
	out.Rebalance.MinInterval = rebalance.MinInterval.Duration()
	out.Rebalance.SettleTime = rebalance.SettleTime.Duration()
	if cfg.Worker.Spill.MaxBytes > 0 && !cfg.Coordination.OnDisk() {
		out.Rebalance.DownDelay = spillDelay
		out.Rebalance.SettleTime = max(out.Rebalance.SettleTime, spillDelay)
	}
	out.Rebalance.Threshold = rebalance.Threshold
	out.Rebalance.Spares = cfg.Controller.StandbyWorkers
	out.Lag.Interval = cfg.Controller.LagInterval.Duration()
	out.ValidateInterval = cfg.Controller.ValidateInterval.Duration()
	out.Stuck = lag.StuckConfig{After: cfg.Controller.Stuck.After.Duration(), MaxMoves: cfg.Controller.Stuck.MaxMoves}
	out.StartAtTarget = cfg.Start == connector.StartTarget
	out.AwaitRestore = cfg.Controller.AwaitRestore
	out.Backup.Dir = cfg.Controller.Backup.Dir
	out.Backup.Name = cfg.Coordination.ClusterName()

	if tuning := cfg.Compat.Tuning; tuning != nil {
		out.Discovery = controller.Discovery{
			Interval:   tuning.Discovery.Interval,
			First:      tuning.Discovery.First,
			Expand:     tuning.Discovery.Expand,
			Lists:      tuning.Discovery.Lists,
			SkipReason: tuning.Discovery.SkipReason,
			NeedTarget: true,
		}
		out.WeighInterval = tuning.WeighInterval
		out.Backup.Name = tuning.BackupName
		out.Rebalance.Period = tuning.RebalancePeriod
		out.Rebalance.MaxActive = tuning.MaxActiveWorkers
		out.Lag.MinRecords = tuning.MinLagRecords
		out.Lag.MinTime = tuning.MinLagTime
		out.Lag.Valid = tuning.MaxLagAge
	}
	out.Discovery.DropDeleted = mirror.PoliciesOf(cfg.On).Deleted == mirror.Stop
	return out
}

// discoveryConfig returns the topic selection of a route. mapping is nil if the process does not know the topic mapping.
func discoveryConfig(cfg *config.Route, mapping *handler.Handler) controller.Discovery {
	discovery := controller.DefaultConfig().Discovery
	topics := &cfg.Topics
	discovery.Interval = topics.CheckInterval()
	// With spilling, discovery must still expand topics while the target is down, so it does not list the target's topics. A
	// new topic waits for the target in any case (package foreign). The workers halt a topic that the target does not have.
	discovery.NeedTarget = !topics.Create && cfg.Worker.Spill.MaxBytes == 0
	discovery.SameCluster = config.SameCluster(cfg.Source, cfg.Target)
	filter, _ := cfg.Filter() // ValidateRoute has already reported any error
	discovery.Lists = filter.Lists()
	discovery.Exclusion = filter.Exclusion
	discovery.Permit = filter.Permit
	known := mapping
	if mapping != nil {
		discovery.TargetName = mapping.TargetName
	} else {
		known = cfg.HandlerWithoutFile()
	}
	if mapping != nil && topics.RulesRename() && !topics.Reversed() { // a reverse direction has one source for each target
		discovery.Merged = mapping.Merged
	}
	discovery.CopyOnly = func(topic string) bool {
		return cfg.Copying(known, topic, route.PartitionCounts{}).CopyOnly() != ""
	}
	discovery.Reversed = topics.Reversed()
	if len(topics.Include) > 0 {
		discovery.SkipReason = func(topic string) string {
			return filter.DiscoverySkipReason(topic, known.TargetName)
		}
	}
	discovery.Fingerprints = agreement.Fingerprints(cfg, mapping)
	discovery.TopicFingerprint = agreement.TopicFingerprints(known)
	discovery.Decisive = agreement.DecisiveKeys()
	return discovery
}
