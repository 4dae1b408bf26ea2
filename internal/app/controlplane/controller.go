package controlplane

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/backup"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// pollInterval is the interval at which the workers are polled.
const pollInterval = 5 * time.Second

// Deps are the dependencies of a Controller. The caller closes them after Run and Monitor have returned.
type Deps struct {
	Log      hclog.Logger
	Registry prometheus.Registerer
	Events   *events.Log
	ID       string // the ID of this process
	// Handler is the route's topic mapping. It is nil if only the workers know the mapping.
	Handler *handler.Handler
	// Source and Target are nil if the cluster is not configured, which only uReplicator's options allow.
	Source, Target *clients.Set

	Coordinator coordination.Coordinator
	// Store is nil if uReplicator's options name no checkpoint store. Lag is then not measured, and there are no cutovers.
	Store Store
	// Backend is nil if the coordination backend reports no problems of its own.
	Backend Backend
	// Differences is controller.Deps.Differences.
	Differences func() map[string][]string
	// State returns the latest snapshot of the route, also before a term has started. It is nil on ZooKeeper.
	State func() *coordination.State

	// Transport sends the requests to the workers' APIs.
	Transport http.RoundTripper
	// Worker is the route's worker in this process, or nil. It has the same ID as the controller.
	Worker api.LocalWorker
	// ResetError, if set, disables offset resets: every request to reset a partition fails with this error.
	ResetError error
	// Routes are all routes of the deployment, including this one.
	Routes Routes
	// Owners may be nil if no other route can write to the target.
	Owners *ownership.Table
	// Binding is needed only for Controller.Rebind.
	Binding *coordination.Binding
	// Pool is shared by the controllers of all routes in the process. If it is nil, the route is balanced alone.
	Pool *controller.Pool
}

// Store is the route's checkpoint store. The stores of all backends implement it.
type Store interface {
	controller.Checkpoints
	cutover.Store
	Inventory(ctx context.Context) (offsets.Inventory, error)
}

// Backend reports the health of a coordination backend.
type Backend interface {
	// Problem returns the reason why the backend is unusable at the moment, or nil. It does no I/O.
	Problem() error
	// Conflict returns the reason why a live process is excluded from the deployment, or nil. It does no I/O.
	Conflict() error
}

// Controller is the controller of a route, together with the features that need the reports of the workers. Call Run to
// take part in the leader election, and run Monitor at the same time.
type Controller struct {
	*controller.Controller

	file        *config.Route // the configuration at the start; a reload changes none of the keys that are read from it
	deps        Deps
	reload      func(*config.Route)
	workers     *workerPool
	deadLetters *deadletter.Queue // nil without the target cluster

	cutovers  *cutover.Manager  // nil without both clusters and the checkpoint store
	groups    *groupsync.Syncer // nil if group sync is off
	configs   *metasync.Syncer  // nil with config.Compat.ClustersOnly
	inventory *inventory.Job    // nil if cutovers is nil

	stateOnSource bool       // see config.Route.StateOnSource
	lineageMu     sync.Mutex // serializes the changes of the lineage records
	created       time.Time
	recovery      lag.Monitor
	since         status.Tracker
	leader        atomic.Pointer[leaderLookup]    // never nil
	ignored       atomic.Pointer[[]status.Ignore] // never nil
	topicKeys     atomic.Pointer[config.Topics]   // route.topics after the latest reload; never nil
	draining      atomic.Bool
	pollSoon      atomic.Bool // the last status had starting or moving partitions, so the workers are polled every second
	lastVerdict   atomic.Pointer[completeVerdict]
}

// New returns the controller of the route that f describes. The caller must have validated f. New does no network
// I/O.
func New(f *config.Route, deps Deps) (*Controller, error) {
	c := &Controller{file: f, deps: deps, stateOnSource: f.StateOnSource(), created: time.Now()}
	c.leader.Store(&leaderLookup{})
	c.topicKeys.Store(&f.Topics)
	c.reload = config.Hooks(config.InController, c.reloadHooks()...)
	cfg := ControllerConfig(f, deps.Handler)
	cfg.ResetError = deps.ResetError
	c.workers = newWorkerPool(deps.Coordinator, &http.Client{Transport: deps.Transport}, route.Direction(f.RouteName().Key()), c.liveWorkers, deps.Log.Named("workers"))
	if deps.Worker != nil {
		c.workers.localID = deps.ID
		c.workers.local = deps.Worker
		cfg.LocalWorker = deps.ID
	}
	inputs := controller.Deps{
		Log:            deps.Log.Named("controller"),
		Registerer:     deps.Registry,
		Route:          f.RouteName(),
		ID:             deps.ID,
		Events:         deps.Events,
		Coordinator:    deps.Coordinator,
		Workload:       c.workers,
		Liveness:       c.workers,
		Source:         controller.NewKafka(deps.Source, c.readCommitted()),
		Target:         controller.NewKafka(deps.Target, c.readCommitted()),
		Differences:    deps.Differences,
		Pool:           deps.Pool,
		Owners:         deps.Owners,
		Backup:         backup.Features{Definition: c.definition},
		CheckAuthority: c.checkAuthority,
	}
	if deps.Store != nil {
		inputs.Checkpoints = c.workers.withAcked(deps.Store)
		inputs.Promoted = func(ctx context.Context, topics []string) (map[string]bool, error) {
			promoted, err := cutover.Promoted(ctx, deps.Store, f.RouteName(), topics)
			for _, name := range topics { // this direction may never have had such a topic
				if err == nil && c.cutovers.OppositeHas(c.targetName(name)) {
					promoted.Topics[name] = true
				}
			}
			return promoted.Topics, err
		}
	}
	if deps.Store != nil && deps.Source != nil && deps.Target != nil {
		c.buildFeatures()
		inputs.StartJobs = c.startFeatures
		inputs.Discovers = c.discovers
		inputs.LineagePromoted = c.lineagePromoted
		inputs.Backup.FailedBack = c.failedBack
		inputs.Backup.CopiedTopics = c.lineageTopics
		if !f.Coordination.OnZooKeeper() { // ZooKeeper has its own snapshots, and reading all checkpoints every minute would load it
			inputs.Backup.Store = &backup.Store{
				Checkpoints:      deps.Store,
				Source:           deps.Source.Unbound,
				Target:           deps.Target.Control,
				ReadTimeout:      cutover.DefaultConfig().ReadTimeout,
				TargetName:       c.targetName,
				Uncompacted:      c.uncompacted,
				RestoreDocuments: c.cutovers.RestoreDocuments,
			}
		}
	}
	var err error
	if c.Controller, err = controller.New(cfg, inputs); err != nil {
		return nil, err
	}
	c.deadLetters = c.newDeadLetterQueue()
	c.ignoreItems(f)
	return c, nil
}

// buildFeatures builds cutovers, group sync, config sync and the inventory.
func (c *Controller) buildFeatures() {
	if len(c.file.Sync.Groups.Include) > 0 {
		c.groups = c.newGroupSync()
	}
	if !c.file.Compat.ClustersOnly {
		c.configs = c.newConfigSync()
	}
	c.inventory = c.newInventory()
	c.cutovers = c.newCutovers()
}

// startFeatures implements controller.Deps.StartJobs.
func (c *Controller) startFeatures(ctx context.Context, t *controller.Term, jobs *sync.WaitGroup) {
	runCutovers := c.cutovers.Lead(ctx)      // first, because the other jobs need its term
	jobs.Go(func() { _ = runCutovers(ctx) }) // it returns only the error of ctx
	jobs.Go(func() { c.inventory.Run(ctx) })
	jobs.Go(func() { t.Every(ctx, "markers", pollInterval, lineageRenewalInterval, c.renewLineage) })
	if c.groups != nil {
		jobs.Go(func() { c.groups.Run(ctx) })
	}
	if c.configs == nil {
		return
	}
	round := c.configs.Lead(ctx)
	unlessEnded := func(ctx context.Context) error {
		if a, _ := c.cutovers.Activity(ctx); a.Ended {
			return nil
		}
		return round(ctx)
	}
	jobs.Go(func() { t.Every(ctx, "sync", 0, c.configs.CheckInterval(), unlessEnded) })
}

// Monitor polls the workers, measures the recovery point and commits to the progress group, until ctx ends. While
// this controller is not the leader, it only watches whether there is one.
func (c *Controller) Monitor(ctx context.Context) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	jobs.Go(func() { c.watch(ctx) })
	if c.deps.Source == nil {
		return
	}
	// The interval follows the lag interval, except that uReplicator's default of five minutes would be too long.
	interval := min(cmp.Or(c.file.Controller.LagInterval.Duration(), lag.MaxInterval), lag.MaxInterval)
	jobs.Go(func() {
		c.recovery.Run(ctx, interval, c, lag.NewSource(c.deps.Source.Control), c.deps.Log.Named("progress"))
	})
	if group := c.file.ProgressGroup; group != "" {
		publisher := lag.NewPublisher(group, c.deps.Source.Groups, c.deps.Events)
		backoff.Every(ctx, interval, func() {
			if state, ok := c.groupState(ctx); ok {
				publisher.Publish(ctx, state)
			}
		})
	}
}

// Reconfigure applies the reloadable keys of a reloaded and validated file.
func (c *Controller) Reconfigure(f *config.Route) { c.reload(f) }

// reloadHooks lists the keys that a running controller applies.
func (c *Controller) reloadHooks() []config.Hook[config.Route] {
	return []config.Hook[config.Route]{
		{
			Keys: config.TopicKeys(),
			Apply: func(f *config.Route) {
				c.topicKeys.Store(&f.Topics)
				c.SetDiscovery(ControllerConfig(f, c.deps.Handler).Discovery)
			},
		},
		{Keys: []string{"route.readiness.ignore"}, Apply: c.ignoreItems},
	}
}

func (c *Controller) ignoreItems(f *config.Route) {
	ignored, _ := f.Readiness.Ignored() // f has been validated
	c.ignored.Store(&ignored)
}

// The limits of AwaitLeader. The timeout covers the route check while a cluster is unreachable.
const (
	leaderTimeout      = coordination.ProbeTimeout + time.Second
	leaderPollInterval = 10 * time.Millisecond
)

// AwaitLeader waits briefly until this process or another one leads a route that has just started.
func (c *Controller) AwaitLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		if leader, _ := c.Leader(ctx); leader.ID != "" && leader.ID != c.deps.ID {
			return
		}
		select {
		case <-c.Elected():
			return
		case <-ctx.Done():
			return
		case <-time.After(leaderPollInterval):
		}
	}
}

func (c *Controller) liveWorkers() []string {
	if term, err := c.Term(); err == nil {
		return term.LiveWorkers()
	}
	return nil
}

// Joined reports whether this controller has seen a leader. It does no I/O.
func (c *Controller) Joined() bool {
	_, err := c.Term()
	return err == nil || c.leader.Load().seen
}

// Follows reports whether another process was the leader at the latest lookup. It does no I/O.
func (c *Controller) Follows() bool {
	_, err := c.Term()
	return err != nil && c.leader.Load().found
}

// SetDraining makes the status show that the process is shutting down.
func (c *Controller) SetDraining() { c.draining.Store(true) }

// API returns the controller's part of the API server's dependencies.
func (c *Controller) API() api.Deps {
	deps := api.Deps{
		Mirror:          c,
		OnLeaderVerdict: c.remember,
		Leadership:      api.Lead(c.Controller),
		DeadLetters:     c,
		Translator:      c,
		DescribeWorker:  c.workers.describe,
	}
	// A nil pointer in an interface would not compare equal to nil.
	if c.cutovers != nil {
		deps.Cutovers = c.cutovers
	}
	if c.groups != nil {
		deps.Groups = c.groups
	}
	if c.configs != nil {
		deps.SyncPlanner = c.configs
	}
	return deps
}

func (c *Controller) readCommitted() bool { return c.file.Isolation != "read_uncommitted" }

// targetName returns a topic's name on the target, or "" if only the workers know it.
func (c *Controller) targetName(topic string) string {
	if c.deps.Handler == nil {
		return ""
	}
	return c.deps.Handler.TargetName(topic)
}
