package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/backoff"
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
	// Owners may be nil if no other route can write to the target.
	Owners *ownership.Table
	// Promoted returns those of the topics that are promoted, and must therefore not be mirrored. It may be nil.
	Promoted func(ctx context.Context, topics []string) (map[string]bool, error)
	// LineagePromoted returns the topics that the route's lineage records on the target list as promoted. It may be nil.
	LineagePromoted func(ctx context.Context) ([]string, error)
	// Backup holds the optional dependencies of backups and restores.
	Backup backup.Features
	// CheckAuthority returns an error while the route must not get new topics. It does no I/O, and may be nil.
	CheckAuthority func() error
	// Discovers reports whether discovery may add topics, which ends with a cutover of the whole route. If idle is true too,
	// the route no longer needs its source. Discovers may be nil.
	Discovers func(ctx context.Context) (discovers, idle bool, err error)
	// Pool is shared by the controllers of all routes in the process. If it is nil, the route is balanced alone.
	Pool *Pool
}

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

// Controller takes part in leader election and manages the route while it is the leader.
type Controller struct {
	cfg     Config
	deps    Deps
	metrics *metrics
	term    atomic.Pointer[Term]

	elected   chan struct{} // closed when this controller first becomes the leader
	first     sync.Once
	discovery atomic.Pointer[Discovery] // the current discovery configuration; use it instead of cfg.Discovery
}

// New validates the configuration and returns a controller. It opens no connections.
func New(cfg Config, deps Deps) (*Controller, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if deps.Pool == nil {
		deps.Pool = &Pool{}
	}
	if deps.Differences == nil {
		deps.Differences = func() map[string][]string { return nil }
	}
	c := &Controller{cfg: cfg, deps: deps, elected: make(chan struct{})}
	c.metrics = newMetrics(deps.Registerer, deps.Route.Key(), &c.term)
	c.SetDiscovery(cfg.Discovery)
	return c, nil
}

// Run takes part in leader election until ctx ends. It returns an error only if a retry cannot help.
func (c *Controller) Run(ctx context.Context) error {
	c.deps.Pool.running.Add(1)
	defer c.deps.Pool.running.Add(-1)
	if err := c.deps.Coordinator.Campaign(ctx, c.lead); err != nil && ctx.Err() == nil {
		return fmt.Errorf("run the controller: %w", err)
	}
	return nil
}

// CurrentTerm is the type of Controller.Term. Components that outlive a term use it to find the current one.
type CurrentTerm func() (*Term, error)

// Term returns the current term of leadership, or route.ErrNotLeader.
func (c *Controller) Term() (*Term, error) {
	if t := c.term.Load(); t != nil {
		return t, nil
	}
	return nil, route.ErrNotLeader
}

// Elected returns a channel that is closed when this controller first becomes the leader.
func (c *Controller) Elected() <-chan struct{} { return c.elected }

// Leader returns the current leader.
func (c *Controller) Leader(ctx context.Context) (coordination.Leader, error) {
	return c.deps.Coordinator.Leader(ctx)
}

// lead does the leader's work, from the election until ctx ends.
func (c *Controller) lead(ctx context.Context, cluster coordination.Cluster) error {
	t := newTerm(c, cluster)
	t.reportChange(c.discovery.Load())
	_ = t.publish(ctx) // each discovery repeats the call and reports the error, and no topic is added before it succeeds
	// The stored assignment may list topics that the configuration no longer selects. They are removed before the term
	// assigns partitions and before Elected is closed, because a worker would copy their records in the meantime.
	if d := c.discovery.Load(); c.deps.Source != nil && d.Interval > 0 {
		_ = t.stopDeselected(ctx, d) // the first discovery repeats the call, and reports the error
	}
	if len(t.Topics()) > 0 { // the same applies to a promotion that an outdated state lacks
		_ = t.checkLineage(ctx)
	}
	c.deps.Pool.enter(t)
	defer c.deps.Pool.leave(t)
	c.term.Store(t)
	c.first.Do(func() { close(c.elected) })
	c.deps.Log.Info("elected as leader", "id", c.deps.ID)
	defer c.deps.Log.Info("no longer the leader", "id", c.deps.ID)
	c.deps.Events.Emit(events.Event{
		Type:     events.LeaderChanged,
		Severity: events.Info,
		Message:  c.deps.ID + " is now the leading controller of the route",
	})
	runJobs(ctx, t.jobs(), c.deps.Log, c.metrics.jobErrors)
	c.term.Store(nil)
	c.metrics.forget()
	return nil
}

// Term is one term of leadership. Its methods are safe for concurrent use. After the term has ended, writes fail with
// route.ErrNotLeader or with an error from the backend.
type Term struct {
	// Backups takes and restores the backups of the route.
	Backups *backup.Service

	cfg     Config
	deps    Deps
	metrics *metrics
	cluster coordination.Cluster
	start   time.Time
	writing backoff.Mutex // a lock on the ideal states
	kick    chan struct{} // wakes the watch goroutine
	lag     *lag.Table
	loads   *loadTable
	lastRun atomic.Int64 // time of the last load-based rebalance, in Unix nanoseconds

	schedule  *schedule
	discovery discoveryState
	lineage   lineageState
}

func newTerm(c *Controller, cluster coordination.Cluster) *Term {
	now := time.Now()
	t := &Term{
		cfg:       c.cfg,
		deps:      c.deps,
		metrics:   c.metrics,
		cluster:   cluster,
		start:     now,
		kick:      make(chan struct{}, 1),
		discovery: discoveryState{config: &c.discovery, wake: make(chan struct{}, 1)},
		schedule:  &schedule{cfg: c.cfg.Rebalance},
		loads:     newLoadTable(c.cfg),
		lag:       lag.NewTable(c.cfg.Lag, c.cfg.Stuck, c.deps.Log),
	}
	t.Backups = newBackups(t)
	t.loads.distort(now.Add(warmUpTime)) // The previous leader may just have moved partitions.
	t.discovery.report.Store(&discoveryReport{})
	return t
}

// maxConflictAttempts limits the attempts at a change that conflicts with another writer.
const maxConflictAttempts = 5

// change calls do with exclusive access to the ideal states. If do returns route.ErrConflict, change calls it again
// with the new state, which by then includes the other writer's change.
func (t *Term) change(ctx context.Context, do func(s *coordination.State) error) (err error) {
	if err := t.writing.Lock(ctx); err != nil {
		return err
	}
	defer t.writing.Unlock()
	defer t.deps.Pool.written(t)
	for range maxConflictAttempts {
		if err = do(t.cluster.State()); !errors.Is(err, route.ErrConflict) {
			return err
		}
	}
	return err
}

// wake makes the watch goroutine check the state again.
func (t *Term) wake() { backoff.Wake(t.kick) }
