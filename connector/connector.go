package connector

import (
	"context"
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/purgatory"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/internal/spill"
	"github.com/causeway-mirror/causeway/internal/writers"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/producer"
)

// Deps are the dependencies of a Connector.
type Deps struct {
	Log            hclog.Logger
	Registerer     prometheus.Registerer
	Route          route.Route
	Worker         string
	Source, Target *clients.Set // the caller runs their Watch, and closes them after Run has returned
	Store          offsets.Store
	Events         *events.Log
	Handler        *handler.Handler
	Admit          AdmitFunc        // nil admits every topic
	Owners         *ownership.Table // nil if no other route can write to the target
	// Buffers and SpillSpace are the route's shares of the limits of a process with several routes. If they are nil, the
	// route has Config.MemoryBytes and Config.Spill.MaxBytes to itself.
	Buffers    *slab.Pool
	SpillSpace *slab.Budget
}

// AdmitFunc decides which topics may start, before their target topics are created or written to. Its arguments are the
// IDs of both clusters and the target topic of each source topic. The partitions of a rejected topic halt. If the
// function returns an error, it is called again later for all topics.
type AdmitFunc func(ctx context.Context, sourceID, targetID string, targets map[string]string) (rejected map[string]error, err error)

// Connector is one route on one worker.
type Connector struct {
	cfg  Config
	deps Deps

	// The Kafka clients and the data path.
	source, target *wire.Client
	pool           *slab.Pool
	fetchers       *fetcher.Fetchers
	spill          *spill.Manager // nil if spill is off; OpenSpill sets it with mu held
	mirror         *mirror.Mirror
	producer       *producer.Producer

	// The components that decide when and from which offset partitions start.
	claims       *claims
	recovery     *recovery.Resolver
	padder       *padding.Padder
	topics       *topics.Manager
	conflicts    *topics.ConflictMonitor
	loops        *loops.Watch
	loopCheck    *loops.Checker
	targetLoss   recovery.LossChecker
	transactions *transactionMonitor

	startRequests chan struct{}                // wakes startLoop
	drains        sync.WaitGroup               // the partitions that are being drained in the background
	shutdownStart atomic.Pointer[time.Time]    // nil until BeginShutdown is called
	waits         *purgatory.Purgatory[string] // callers of WaitCaughtUp, by source topic

	// mu guards the fields below and the partitions. It is taken before the locks of lanes, the fetcher and the producer.
	mu        sync.Mutex
	parts     map[route.Partition]*partition
	suspended bool
	settings  map[string]route.TopicSettings // pauses and rate limits that operators have set, by topic
	// disagreement returns the config keys that keep this worker from copying a topic. It is nil until SetAgreement is called.
	disagreement func(handler.Topic) []string

	limiting         sync.Mutex // makes limitTopic atomic; taken before mu
	configuredLimits []string   // the topics that had limits in the Handler at the last Reconfigure
}

// requestTimeout limits the lookups of the background checks.
const requestTimeout = clients.DataTimeout

// New builds a Connector. It does no I/O.
func New(cfg Config, deps Deps) *Connector {
	c := &Connector{
		cfg:           cfg,
		deps:          deps,
		startRequests: make(chan struct{}, 1),
		source:        deps.Source.Data,
		target:        deps.Target.Data,
		parts:         map[route.Partition]*partition{},
		settings:      map[string]route.TopicSettings{},
	}
	c.buildDataPath()
	c.buildComponents()
	c.registerMetrics()
	return c
}

func (c *Connector) buildDataPath() {
	log := c.deps.Log
	registerer := c.deps.Registerer
	label := c.deps.Route.Key()
	c.pool = c.deps.Buffers
	if c.pool == nil {
		c.pool = slab.NewPool(slab.NewBudget(c.cfg.bufferBytes()), IdleBytes(c.cfg.MemoryBytes))
	}
	c.waits = purgatory.New[string]("positions", label, registerer)
	c.mirror = mirror.New(c.cfg.mirror(), mirror.Deps{
		Saver:      c.deps.Store,
		Events:     c.deps.Events,
		Pool:       c.pool,
		Log:        log.Named("mirror"),
		Registerer: registerer,
		Route:      label,
		Worker:     c.deps.Worker,
		Moved:      func(p route.Partition) { c.waits.Signal(p.Topic) },
	})
	c.mirror.SetLimits(c.cfg.Limits)
	c.limitConfiguredTopics()
	c.producer = producer.New(c.cfg.producer(), producer.Deps{
		Client:     c.target,
		Log:        log.Named("producer"),
		Registerer: registerer,
		Route:      label,
	})
	c.fetchers = fetcher.New(c.cfg.fetcher(c.deps.Source.Config.ClientRack), fetcher.Deps{
		Client:     c.source,
		Pool:       c.pool,
		Log:        log.Named("fetcher"),
		Registerer: registerer,
		Route:      label,
		Purged:     c.deps.Source.Groups.Purged,
	})
}

func (c *Connector) buildComponents() {
	cfg := c.cfg
	deps := c.deps
	c.loops = loops.NewWatch(loops.Config{Route: deps.Route.String(), Selection: &cfg.Selection, Drop: cfg.DropLoops},
		deps.Source.Groups, deps.Target.Groups, deps.Log.Named("loops"), deps.Events)
	c.claims = newClaims(deps.Store, deps.Worker)
	c.topics = topics.NewManager(cfg.topics(), topics.Deps{
		Log:         deps.Log,
		Events:      deps.Events,
		Handler:     deps.Handler,
		Store:       deps.Store,
		Source:      c.source,
		Target:      c.target,
		SourceAdmin: deps.Source.DataAdmin,
		TargetAdmin: deps.Target.DataAdmin,
		Writers:     writers.NewRegistry(deps.Route, deps.Source.Config.Bootstrap, deps.Target.Groups, deps.Store),
	})
	c.conflicts = topics.NewConflictMonitor(c.topics, c.topicAssignment)
	c.padder = padding.New(cfg.Padding, padding.Deps{
		Log:      deps.Log.Named("padding"),
		Source:   c.source,
		Target:   c.target,
		Policies: c.topics,
		Codecs:   cfg.TargetCodecs,
		Held:     c.held,
		Wake:     c.requestStart,
		Limiter:  func(p route.Partition) padding.Limiter { return c.mirror.RateLimiter(p) },
	})
	c.recovery = recovery.New(cfg.recovery(deps), recovery.Deps{
		Log:             deps.Log,
		Events:          deps.Events,
		Store:           deps.Store,
		Source:          c.source,
		Target:          c.target,
		Topics:          c.topics,
		MarkedProducers: c.loops.Producers,
		DiscardSource:   c.discardSource,
		Padder:          c.padder,
		Wake:            c.requestStart,
	})
	c.loopCheck = loops.NewChecker(loops.CheckerConfig{
		Interval: cfg.LoopInterval,
		Wait:     cfg.LoopWait,
		Drop:     cfg.DropLoops,
	}, loops.CheckerDeps{
		Watch:        c.loops,
		Store:        deps.Store,
		ProducerID:   c.recovery.ProducerID,
		Assigned:     c.SourceTopics,
		StopRejected: c.stopLooping,
		Wake:         c.requestStart,
	})
	c.targetLoss = recovery.LossChecker{
		Route:         deps.Route.Key(),
		Source:        c.source,
		Target:        c.target,
		Store:         deps.Store,
		Handler:       deps.Handler,
		Topics:        c.topics,
		Replaced:      c.recovery.Replaced,
		ReadCommitted: cfg.readCommitted(),
		DropLoops:     cfg.DropLoops,
	}
	c.transactions = &transactionMonitor{stallTimeout: cfg.TransactionStallTimeout, events: deps.Events}
}

// Run mirrors until ctx ends. It then drains and commits all partitions. An error means that the store has failed or
// that an invariant was violated.
func (c *Connector) Run(ctx context.Context) error {
	if err := c.OpenSpill(); err != nil {
		return err
	}
	if c.cfg.AtLeastOnce { // stored, because the controller lists only stored events
		c.deps.Events.EmitStored(events.Event{
			Type:     events.DeliveryDegraded,
			Severity: events.Warning,
			Reason:   "route.delivery is " + route.AtLeastOnce,
			Message:  "delivery is at least once: records can be stored twice after a lost connection or a crash",
		})
	}
	// Fetching and producing continue after ctx ends, because the partitions must still be drained.
	work, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer c.waits.Close()
	g, work := errgroup.WithContext(work)
	g.Go(func() error { return c.mirror.Run(work) })
	g.Go(func() error { return c.producer.Run(work) })
	g.Go(func() error { return c.fetchers.Run(work) })
	if c.spill != nil {
		g.Go(func() error { return c.spill.Run(work) })
	}
	background, endBackground := context.WithCancel(ctx)
	context.AfterFunc(work, endBackground) // stop the background checks if the fetcher, mirror or producer fails
	monitors := c.startMonitors(background)
	err := c.startLoop(background)
	endBackground()
	monitors.Wait()
	err = errors.Join(err, c.drainAll(work))
	c.drains.Wait() // each drain has its own deadline
	c.recovery.Wait()
	c.padder.Wait()
	stop()
	err = errors.Join(g.Wait(), err)
	if c.spill != nil {
		err = errors.Join(err, c.spill.Close())
	}
	return c.reportStoreFailure(err)
}

// reportStoreFailure emits an event if err wraps an *offsets.StorageError, and then returns only that error.
func (c *Connector) reportStoreFailure(err error) error {
	storeFailure, ok := errors.AsType[*offsets.StorageError](err)
	if !ok {
		return err
	}
	kind := events.DiskFull
	message := "stopped because checkpoints cannot be stored; no records are lost"
	if errors.Is(storeFailure, fs.ErrPermission) { // such as NoAuth from ZooKeeper
		kind = events.RouteDegraded
		message = "stopped because the checkpoint store denies access"
	}
	c.deps.Events.Emit(events.Event{Type: kind, Severity: events.Error, Message: message, Reason: storeFailure.Error()})
	// Return the store error only once. err contains a copy of it for every component that uses the store.
	return storeFailure
}

// startMonitors starts the background checks, which run until ctx ends. Each check has its own goroutine, so that a
// check that waits for an unreachable cluster does not delay the others.
func (c *Connector) startMonitors(ctx context.Context) *sync.WaitGroup {
	var monitors sync.WaitGroup
	every := func(interval time.Duration, check func(context.Context)) {
		monitors.Go(func() {
			// The checks of all routes tick at the same instants, so that an idle process wakes up only a few times a second.
			grid := min(interval, reloadTick)
			if backoff.Sleep(ctx, interval+grid-time.Duration(time.Now().UnixNano())%grid) {
				backoff.Every(ctx, interval, func() { check(ctx) })
			}
		})
	}
	timers := c.cfg.Timers
	reloads := &checkpointReloads{due: map[route.Partition]laneCheckpoint{}}
	every(timers.RestartInterval, c.restartStale)
	every(reloadTick, func(ctx context.Context) { c.reloadCheckpoints(ctx, reloads, time.Now()) })
	every(timers.PollInterval, c.checkSizeLimits)
	every(timers.PollInterval, c.checkTruncation)
	every(timers.PollInterval, c.refreshLag)
	every(c.cfg.LoopInterval, c.checkTargets)
	if c.cfg.PreserveOffsets {
		every(timers.PollInterval, c.checkOffsets)
	}
	if c.cfg.readCommitted() {
		every(min(timers.PollInterval, c.cfg.TransactionStallTimeout), func(ctx context.Context) {
			c.transactions.update(c.sourceLogOffsets(ctx), time.Now())
		})
	}
	monitors.Go(func() { c.conflicts.Run(ctx, c.cfg.LoopInterval, timers.RestartInterval) })
	monitors.Go(func() { c.loopCheck.Run(ctx) })
	monitors.Go(func() { c.loops.RunLookups(ctx) })
	return &monitors
}
