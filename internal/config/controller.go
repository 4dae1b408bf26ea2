package config

import (
	"time"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
)

// ControllerConfig returns the configuration of the route's controller. f must be validated. h is nil if the process
// does not know the topic mapping.
func (f *File) ControllerConfig(h *handler.Handler) controller.Config {
	c := controller.DefaultConfig()
	r := f.Controller.Rebalance
	c.Discovery, c.PauseAsSetting = f.Discovery(h), !f.OnZooKeeper()
	c.Rebalance.Delay = r.Delay.Duration()
	c.Rebalance.MinInterval = r.MinInterval.Duration()
	c.Rebalance.SettleTime = r.SettleTime.Duration()
	c.Rebalance.Threshold = r.Threshold
	c.Rebalance.Spares = f.Controller.StandbyWorkers
	c.Lag.Interval = f.Controller.LagInterval.Duration()
	c.ValidateInterval = f.Controller.ValidateInterval.Duration()
	c.Stuck = lag.StuckConfig{After: f.Controller.Stuck.After.Duration(), MaxMoves: f.Controller.Stuck.MaxMoves}
	c.StartAtTarget = f.Route.Start == connector.StartTarget
	c.AwaitRestore = f.Controller.AwaitRestore
	c.Backup.Dir, c.Backup.Name = f.Controller.Backup.Dir, f.ClusterName()
	if t := f.Compat.Tuning; t != nil {
		c.Discovery = t.Discovery
		c.WeighInterval = t.WeighInterval
		c.Backup.Name = t.BackupName
		c.Rebalance.Period = t.RebalancePeriod
		c.Rebalance.MaxActive = t.MaxActiveWorkers
		c.Lag.MinRecords = t.MinLagRecords
		c.Lag.MinTime = t.MinLagTime
		c.Lag.Valid = t.MaxLagAge
	}
	return c
}

// Discovery returns the topic selection of a validated file. h is nil if the process does not know the topic mapping.
func (f *File) Discovery(h *handler.Handler) controller.Discovery {
	d := controller.DefaultConfig().Discovery
	topics := &f.Route.Topics
	// Workers that spill must get new topics while the target is down. They halt a topic that the target does not have.
	d.Interval = topics.DiscoverInterval.Duration()
	d.NeedTarget = !topics.Create && f.Worker.Spill.MaxBytes == 0
	d.SameCluster = SameCluster(f.Route.Source.Bootstrap, f.Route.Target.Bootstrap)
	filter, _ := f.Filter() // ValidateRoute has already reported any error
	d.Lists = filter.Lists()
	d.Exclusion = filter.Exclusion
	d.Permit = filter.Permit
	targetName := f.targetName
	if h != nil {
		d.TargetName = h.TargetName
		targetName = h.TargetName
	}
	if len(topics.Include) > 0 {
		d.SkipReason = func(topic string) string {
			reason := filter.SkipReason(topic, false)
			if reason == "" && f.stored && d.Permit(topic, targetName(topic)) != nil {
				return allowKey + " does not cover it"
			}
			return reason
		}
	}
	d.Fingerprints = f.Fingerprints(h)
	d.Decisive = append(recordKeys(), route.KeyInclude, route.KeyExclude, route.KeyMapping, route.KeyOverrides, allowKey)
	return d
}

// Compat holds the settings that only uReplicator's command-line options can express. They have no YAML keys. The zero
// value selects the normal behaviour.
type Compat struct {
	Hostname string // advertised to other processes; if empty, it is derived from server.listen
	NoServer bool   // the process serves no HTTP
	// NoCatalog means that the process has exactly one route, and neither reads nor writes the deployment's list of routes.
	NoCatalog bool
	// FixedRate rejects PUT /ratelimiter. As in uReplicator, a rate limit can be changed at run time, but not added.
	FixedRate bool
	// NoCheckpoints means that the controller does not know where the checkpoints are, so it does not measure lag.
	NoCheckpoints bool
	// MappingUnknown means that only the workers know the names of the target topics. File.Handler then returns nil.
	MappingUnknown bool
	// ClustersOnly means that the controller knows at most the two clusters of its route, because only the workers have
	// the other settings. The controller then compares only cluster IDs with the recorded route, syncs no configs or
	// ACLs, and cannot fail back.
	ClustersOnly bool
	// Unrestricted means that no file limits the stored routes and topics. With uReplicator's options, ZooKeeper and the
	// REST API define all of them.
	Unrestricted bool
	Tuning       *Tuning // nil selects the defaults
}

// Tuning holds the options of uReplicator's controller that have no YAML key. See controller.Config and rest.Config.
type Tuning struct {
	Discovery        controller.Discovery // replaces the selection in route.topics
	RebalancePeriod  time.Duration
	MaxActiveWorkers int
	MinLagRecords    int64
	MinLagTime       time.Duration
	MaxLagAge        time.Duration
	WeighInterval    time.Duration
	BackupName       string

	// These fields affect only the responses of uReplicator's REST API.
	WorkerCapacity float64
	DedicatedRatio float64
	UseSource      bool
}
