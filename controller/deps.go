package controller

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/backup"
	"github.com/causeway-mirror/causeway/offsets"
)

// Deps are the dependencies of a controller. Source, Target, Checkpoints, Workload and Liveness may be nil, which
// disables the features that need them.
type Deps struct {
	Log            hclog.Logger
	Registerer     prometheus.Registerer
	Route          route.Route
	ID             string // instance name
	Coordinator    coordination.Coordinator
	Source, Target Kafka
	Checkpoints    Checkpoints
	Workload       Workload
	Liveness       Liveness
	Events         *events.Log
	Jobs           FeatureJobs
	// Differences returns the config keys whose values differ from those of this process, by the ID of each other live
	// process. It does no I/O, and may be nil.
	Differences func() map[string][]string
	// StartedAfterReload is true if the process had reloaded its configuration before it started this direction.
	StartedAfterReload bool
	// Owners may be nil if no other route can write to the target.
	Owners *ownership.Table
	// Promoted returns those of the topics that are promoted, and must therefore not be mirrored. It may be nil.
	Promoted func(ctx context.Context, topics []string) (map[string]bool, error)
	// Records may be nil if the route has no cutovers.
	Records Records
	// LineagePromoted returns the topics that the route's lineage records on the target list as promoted. It may be nil.
	LineagePromoted func(ctx context.Context) ([]string, error)
	// Backup holds the optional dependencies of backups and restores.
	Backup backup.Features
	// CheckAuthority returns an error while the route must not get new topics. It does no I/O, and may be nil.
	CheckAuthority func() error
	// Pool is shared by the controllers of all routes in the process. If it is nil, the route is balanced alone.
	Pool *Pool
}

// Records connects discovery and the topic commands with the records of the topics (see package topicstate).
// *cutover.Manager implements it and documents the methods.
type Records interface {
	Activity(ctx context.Context) (route.Activity, error)
	Discovered(ctx context.Context, standbys, copyOnly []string) (admitted []string, blocked map[string]error, err error)
	CheckTarget(ctx context.Context, topic string) error
	Adding(ctx context.Context, topic string) error
	Added(ctx context.Context)
	Delete(ctx context.Context, manual map[string]bool) (deleted []string, err error)
	Deleted(ctx context.Context) (map[string]route.DeletedTopic, error)
	FormerlyManual() map[string]bool
	Resuming() map[string]bool
	RetiredByOpposite(topics []string) []string
}

// noRecords implements Records for a route without cutovers.
type noRecords struct{}

// Activity implements Records.
func (noRecords) Activity(context.Context) (route.Activity, error) { return route.Activity{}, nil }

// Discovered implements Records.
func (noRecords) Discovered(_ context.Context, standbys, copyOnly []string) ([]string, map[string]error, error) {
	return slices.Concat(standbys, copyOnly), map[string]error{}, nil
}

// CheckTarget implements Records.
func (noRecords) CheckTarget(context.Context, string) error { return nil }

// Adding implements Records.
func (noRecords) Adding(context.Context, string) error { return nil }

// Added implements Records.
func (noRecords) Added(context.Context) {}

// Delete implements Records.
func (noRecords) Delete(context.Context, map[string]bool) ([]string, error) { return nil, nil }

// Deleted implements Records.
func (noRecords) Deleted(context.Context) (none map[string]route.DeletedTopic, _ error) {
	return none, nil
}

// FormerlyManual implements Records.
func (noRecords) FormerlyManual() map[string]bool { return nil }

// Resuming implements Records.
func (noRecords) Resuming() map[string]bool { return nil }

// RetiredByOpposite implements Records.
func (noRecords) RetiredByOpposite([]string) []string { return nil }

// Checkpoints reads the stored checkpoints, and reads and writes the route's metadata in the same store. offsets.Store
// implements it.
type Checkpoints interface {
	offsets.RouteStore
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
}

// Rate is the throughput of a partition or a topic.
type Rate struct {
	Bytes    float64 // per second
	Messages float64 // per second
}

// Workload measures the throughput of partitions.
type Workload interface {
	// Rates returns the recent rates, as measured by the workers or by another source. It omits partitions whose rate
	// is unknown.
	Rates(ctx context.Context) (map[route.Partition]Rate, error)
}

// Liveness polls the workers and reports which of them respond.
type Liveness interface {
	// Poll queries all workers now and returns within a few seconds. An error means that no worker could be queried.
	Poll(ctx context.Context) error
	// Silent returns the workers that have stopped responding, each with the time of its last response. These workers
	// responded to an earlier poll but not to the latest poll. It does no I/O.
	Silent() map[string]time.Time
	// Spilled returns, by worker, the partitions that had spilled records at the latest poll. These records are on the
	// worker's disk and not yet on the target. It does no I/O.
	Spilled() map[string][]route.Partition
	// Degraded reports two results of the latest poll. The first is whether any worker could not reach the source or
	// the target cluster. The second is whether all workers with partitions had that problem. It does no I/O.
	Degraded() (some, all bool)
}
