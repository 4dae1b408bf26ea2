package config

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// Compat holds the settings that only uReplicator's programs and their options need. They have no YAML keys. The zero
// value selects the normal behaviour.
type Compat struct {
	Hostname string // advertised to other processes; if empty, it is derived from server.listen
	NoServer bool   // the process serves no HTTP
	// TokenOptional lets the process listen on all interfaces without a token, as uReplicator does. Other hosts then get
	// only uReplicator's REST API, the probes and the metrics.
	TokenOptional bool
	// NoCatalog means that the process has exactly one route, and neither reads nor writes the deployment's list of routes.
	NoCatalog bool
	// FixedRate rejects PUT /ratelimiter. As in uReplicator, a rate limit can be changed at run time, but not added.
	FixedRate bool
	// NoCheckpoints means that the controller does not know where the checkpoints are, so it does not measure lag.
	NoCheckpoints bool
	// MappingUnknown means that only the workers know the names of the target topics. Route.Handler then returns nil.
	MappingUnknown bool
	// ClustersOnly means that the controller knows at most the two clusters of its route, because only the workers have
	// the other settings. The controller then compares only cluster IDs with the recorded route, syncs no configs or
	// ACLs, and cannot fail back.
	ClustersOnly bool
	// Unrestricted means that no file limits the stored routes and topics. With uReplicator's options, ZooKeeper and the
	// REST API define all of them.
	Unrestricted bool
	// NoFlags means that the program is a separate worker or controller, which lacks the flags of `causeway run`. It is
	// set with a YAML file too.
	NoFlags bool
	Tuning  *Tuning // nil selects the defaults
}

// Mention returns a key for the advice in a message, with its flag if the program has one.
func (c *Compat) Mention(key string) Setting {
	if c.NoFlags {
		return Setting{Key: key}
	}
	return SettingOf(key)
}

// Tuning holds the options of uReplicator's controller that have no YAML key. See controller.Config and rest.Config.
type Tuning struct {
	Discovery        AutoWhitelist // replaces the selection in route.topics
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

// AutoWhitelist holds the options with which uReplicator's controller adds topics and partitions automatically. The
// fields have the same meaning as in controller.Discovery.
type AutoWhitelist struct {
	Interval   time.Duration
	First      time.Duration
	Expand     bool
	Lists      selection.Lists
	SkipReason func(topic string) string // nil unless -enableAutoWhitelist is true
}
