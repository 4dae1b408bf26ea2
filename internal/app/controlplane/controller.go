package controlplane

import (
	"context"
	"net/http"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/keys"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/mirrored"
	"github.com/causeway-mirror/causeway/controller/monitor"
	"github.com/causeway-mirror/causeway/controller/promotioncopy"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/controller/topology"
	"github.com/causeway-mirror/causeway/controller/translate"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/backup"
	"github.com/causeway-mirror/causeway/offsets"
)

// Deps are the dependencies of a Controller. The caller closes them after Run and Monitor.Run have returned.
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
	// Store is nil if uReplicator's options name no checkpoint store. Lag is then not measured, and there are no
	// cutovers.
	Store Store
	// Backend is nil if the coordination backend reports no problems of its own.
	Backend monitor.Backend
	// Differences is controller.Deps.Differences.
	Differences func() map[string][]string
	// StartedAfterReload is controller.Deps.StartedAfterReload.
	StartedAfterReload bool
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
	// Binding is needed only for Controller.Rebinder.
	Binding *coordination.Binding
	// Pool is shared by the controllers of all routes in the process. If it is nil, the route is balanced alone.
	Pool *controller.Pool
	// KeyBudget limits the key comparisons of all routes in the process.
	KeyBudget *keys.Budget
}

// Store is the route's checkpoint store. The stores of all backends implement it.
type Store interface {
	controller.Checkpoints
	cutover.Store
	Inventory(ctx context.Context) (offsets.Inventory, error)
}

// Controller is the controller of a route, together with its features. Call Run to take part in the leader election, and
// Monitor.Run at the same time.
type Controller struct {
	*controller.Controller

	Monitor     *monitor.Collector
	LeaderWatch *monitor.LeaderWatch
	Rebinder    *topology.Rebinder // nil if cutovers is nil

	file     *config.Route // the configuration at the start; a reload changes none of the keys that are read from it
	deps     Deps
	reload   func(*config.Route)
	reloaded reloadedKeys

	workers     *reports.Poller
	topics      *mirrored.Topics
	neighbors   *topology.Neighbors
	translator  *translate.Translator
	deadLetters *deadLetters

	cutovers  *cutover.Manager       // nil without both clusters and the checkpoint store
	lineage   *promotioncopy.Lineage // nil if cutovers is nil
	inventory *inventory.Job         // nil if cutovers is nil
	keys      *keys.Job              // nil if cutovers is nil
	groups    *groupsync.Syncer      // nil if cutovers is nil
	configs   *metasync.Syncer       // nil with config.Compat.ClustersOnly
	schemas   *schemasync.Syncer     // nil if schema sync is off
}

// New returns the controller of the route that f describes. The caller must have validated f. New does no network
// I/O.
//
// Some components need one that is built later. They get a closure that reads the field when it is called, because a
// method value would bind the nil pointer.
func New(f *config.Route, deps Deps) (*Controller, error) {
	ctrl := &Controller{file: f, deps: deps}
	ctrl.reloaded.setTopics(f, deps.Handler)
	ctrl.reloaded.setIgnored(f)
	ctrl.reload = config.Hooks(config.InController, ctrl.reloadHooks()...)

	// 1. The views that all features share.
	ctrl.workers = ctrl.newPoller()
	ctrl.topics = ctrl.newTopics()
	ctrl.neighbors = ctrl.newNeighbors()

	// 2. The features.
	ctrl.translator = ctrl.newTranslator()
	ctrl.deadLetters = newDeadLetters(f, deps.Target, ctrl.currentTerm, deps.Log.Named("letters"))
	if deps.Store != nil && deps.Source != nil && deps.Target != nil {
		ctrl.buildFeatures()
	}

	// 3. The controller, which runs the jobs of the features while it is the leader.
	var err error
	if ctrl.Controller, err = ctrl.newController(); err != nil {
		return nil, err
	}

	// 4. The status, which reads all of the above.
	ctrl.LeaderWatch = monitor.NewLeaderWatch(deps.ID, ctrl.Controller)
	ctrl.Monitor = ctrl.newMonitor()
	return ctrl, nil
}

// currentTerm is Term for the components that are built before the embedded controller.
func (c *Controller) currentTerm() (*controller.Term, error) { return c.Term() }

func (c *Controller) newPoller() *reports.Poller {
	deps := reports.Deps{
		Log:       c.deps.Log.Named("workers"),
		Directory: c.deps.Coordinator,
		NewClient: workerClients(&http.Client{Transport: c.deps.Transport}, c.file.RouteName().ID()),
		LiveWorkers: func() []string {
			if term, err := c.Term(); err == nil {
				return term.Workers.LiveWorkers()
			}
			return nil
		},
	}
	if c.deps.Worker != nil {
		deps.Local = c.deps.Worker
		deps.LocalID = c.deps.ID
	}
	return reports.NewPoller(deps)
}

func (c *Controller) newTopics() *mirrored.Topics {
	deps := mirrored.Deps{
		Term:     c.currentTerm,
		Workers:  c.workers,
		Store:    c.deps.Store,
		Patterns: c.reloaded.patterns,
		Reloads:  c.reloaded.count.Load,
		Permit:   func(topic, target string) error { return c.Permit(topic, target) },
		Copying: func(topic string) route.Copying {
			return c.file.Copying(c.reloaded.rules.Load(), topic, route.PartitionCounts{})
		},

		MayMergePartitions: c.file.Topics.PartitionMismatch == handler.Modulo,
	}
	if c.deps.Handler != nil {
		deps.Mapping = topicMapping{c.deps.Handler}
	}
	return mirrored.New(deps)
}

func (c *Controller) newNeighbors() *topology.Neighbors {
	own := &topology.Direction{
		Name:      c.file.RouteName(),
		Source:    &c.file.Source,
		Target:    &c.file.Target,
		Term:      c.currentTerm,
		Topics:    c.topics,
		Documents: c.deps.Store,
	}
	if c.deps.State != nil {
		own.Outdated = func() bool { return c.Outdated(c.deps.State()) }
	}
	return &topology.Neighbors{
		ProcessID:   c.deps.ID,
		Own:         own,
		Catalog:     c.deps.Routes,
		Running:     runningDirections(c.deps.Routes),
		SameCluster: sameCluster,
	}
}

func (c *Controller) newController() (*controller.Controller, error) {
	deps := &c.deps
	cfg := ControllerConfig(c.file, deps.Handler)
	cfg.ResetError = deps.ResetError
	if deps.Worker != nil {
		cfg.LocalWorker = deps.ID
	}

	inputs := controller.Deps{
		Log:            deps.Log.Named("controller"),
		Registerer:     deps.Registry,
		Route:          c.file.RouteName(),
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
		Backup:         backup.Features{Definition: c.neighbors.Definition},
		CheckAuthority: c.neighbors.CheckAuthority,

		StartedAfterReload: deps.StartedAfterReload,
	}

	effects := cutoverEffects{store: deps.Store, cutovers: c.cutovers}
	if deps.Store != nil {
		inputs.Checkpoints = c.workers.WithAcked(deps.Store)
		inputs.Promoted = effects.promoted
	}
	if c.cutovers != nil {
		inputs.Jobs = c.featureJobs()
		inputs.Records = c.cutovers
		inputs.Backup.FailedBack = effects.failedBack
		inputs.LineagePromoted = c.lineage.Promoted
		inputs.Backup.CopiedTopics = c.lineage.Copied
		// ZooKeeper has its own snapshots, and reading all checkpoints every minute would load it.
		if !c.file.Coordination.OnZooKeeper() {
			inputs.Backup.Store = &backup.Store{
				Checkpoints:      deps.Store,
				Source:           deps.Source.Unbound,
				Target:           deps.Target.Control,
				ReadTimeout:      cutover.DefaultConfig().ReadTimeout,
				TargetName:       c.topics.TargetName,
				Uncompacted:      uncompactedOn(deps.Source),
				RestoreDocuments: c.cutovers.RestoreDocuments,
			}
		}
	}
	return controller.New(cfg, inputs)
}

func (c *Controller) newMonitor() *monitor.Collector {
	cfg := monitor.ProgressConfig{
		LagInterval: c.file.Controller.LagInterval.Duration(),
		Group:       c.file.ProgressGroup,
	}
	progress := monitor.NewProgress(cfg, monitor.ProgressDeps{
		Log:     c.deps.Log.Named("progress"),
		Events:  c.deps.Events,
		Route:   c.file.RouteName(),
		Term:    c.Term,
		Leader:  c.LeaderWatch,
		Workers: c.workers,
		Source:  c.deps.Source,
		Store:   c.deps.Store,
	})

	return monitor.NewCollector(monitor.Deps{
		RouteName:         c.file.RouteName().ID().Name,
		ID:                c.deps.ID,
		Term:              c.Term,
		Leader:            c.LeaderWatch,
		Workers:           c.workers,
		Progress:          progress,
		SourceCluster:     c.file.Source.Name,
		TargetCluster:     c.file.Target.Name,
		TargetName:        c.topics.TargetName,
		CopyOnly:          c.topics.CopyOnly,
		CopyOnlyByDefault: func() bool { return c.file.CopyingWithoutRules(c.reloaded.topics.Load().Shared).CopyOnly() != "" },
		Ignored:           c.reloaded.ignoredItems,
		CatalogProblem:    func() error { return c.deps.Routes.CatalogProblem(c.file.Target.Name) },
		StateLimits:       c.file.StateLimits(),
		Source:            c.deps.Source,
		Target:            c.deps.Target,
		Store:             c.deps.Store,
		Documents:         c.deps.Store,
		Backend:           c.deps.Backend,
		Cutovers:          c.cutovers,
		Groups:            c.groups,
		Configs:           c.configs,
		Schemas:           c.schemas,
		Inventory:         c.inventory,
		Keys:              c.keys,
	})
}

// Reconfigure applies the reloadable keys of a reloaded and validated file.
func (c *Controller) Reconfigure(f *config.Route) {
	c.reload(f)
	c.reloaded.count.Add(1)
}

// reloadHooks lists the keys that a running controller applies.
func (c *Controller) reloadHooks() []config.Hook[config.Route] {
	return []config.Hook[config.Route]{
		{
			Keys: config.TopicKeys(),
			Apply: func(f *config.Route) {
				c.reloaded.setTopics(f, c.deps.Handler)
				c.SetDiscovery(ControllerConfig(f, c.deps.Handler).Discovery)
			},
		},
		{Keys: []string{"route.readiness.ignore"}, Apply: c.reloaded.setIgnored},
		{Keys: []string{"route.sync.groups.include", "route.sync.groups.exclude"}, Apply: c.selectGroups},
	}
}

func (c *Controller) selectGroups(f *config.Route) {
	if c.cutovers != nil {
		c.groups.Select(f.Sync.Groups.Selection())
		c.inventory.Select(f.Sync.Groups.Selection())
	}
}

// Cutovers returns the manager of the cutovers, or nil if the controller has none.
func (c *Controller) Cutovers() *cutover.Manager { return c.cutovers }

// apiMirror implements api.Mirror.
type apiMirror struct {
	*monitor.Collector
	*monitor.CatchUp
	*mirrored.Topics
}

// API returns the controller's part of the API server's dependencies.
func (c *Controller) API() api.RouteDeps {
	catchUp := &monitor.CatchUp{Term: c.Term, Workers: c.workers, Collector: c.Monitor, Cutovers: c.cutovers}
	deps := api.RouteDeps{
		Mirror:          apiMirror{c.Monitor, catchUp, c.topics},
		OnLeaderVerdict: c.Monitor.HandleLeaderVerdict,
		Leadership:      api.Lead(c.Controller),
		DeadLetters:     c.deadLetters,
		Translator:      c.translator,
		DescribeWorker:  c.workers.Describe,
		MeasuredLag:     c.measuredLag,
	}

	if c.file.Coordination.OnZooKeeper() && c.deps.Backend != nil { // the other stores fail a request themselves
		deps.Outage = c.deps.Backend.Problem
	}

	// A nil pointer in an interface would not compare equal to nil.
	if c.cutovers != nil {
		deps.Cutovers = c.cutovers
		deps.Gaps = c.cutovers.Gaps()
		deps.Gateways = c.cutovers.Gateways()
	}
	if c.groups != nil {
		deps.Groups = c.groups
	}
	if c.configs != nil {
		deps.SyncPlanner = c.configs
	}
	if c.schemas != nil {
		deps.Schemas = c.schemas
	}
	return deps
}

// measuredLag implements api.RouteDeps.MeasuredLag.
func (c *Controller) measuredLag() map[route.Partition]int64 {
	term, err := c.Term()
	if err != nil {
		return nil
	}
	return term.Lag.Table().Known()
}

func (c *Controller) readCommitted() bool { return c.file.Isolation != "read_uncommitted" }
