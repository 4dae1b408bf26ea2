package connector

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/purgatory"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/producer"
)

// New builds a Connector. It does no I/O.
func New(cfg Config, deps Deps) *Connector {
	c := &Connector{cfg: cfg, deps: deps}
	// Each step uses only components that were built before it.
	c.buildDataPath()
	c.table = newPartitionTable(c.mirror.ActiveLanes)
	c.buildTopicChecks()
	c.buildDrainer()
	c.buildRecovery()
	c.buildStarter()
	c.buildMonitors()
	c.buildExported()

	registerMetrics(deps, c.pool)
	return c
}

func (c *Connector) buildDataPath() {
	log := c.deps.Log
	registerer := c.deps.Registerer
	label := c.deps.Route.ID().Name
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

	c.producer = producer.New(c.cfg.producer(), producer.Deps{
		Client:     c.deps.Target.Data,
		Log:        log.Named("producer"),
		Registerer: registerer,
		Route:      label,
	})
	c.fetchers = c.newFetchers(registerer)
}

// newFetchers returns fetchers for the source. They have no metrics if registerer is nil.
func (c *Connector) newFetchers(registerer prometheus.Registerer) *fetcher.Fetchers {
	return fetcher.New(c.cfg.fetcher(c.deps.Source.Config.ClientRack), fetcher.Deps{
		Client:     c.deps.Source.Data,
		Pool:       c.pool,
		Log:        c.deps.Log.Named("fetcher"),
		Registerer: registerer,
		Route:      c.deps.Route.ID().Name,
		Purged:     c.deps.Source.Groups.Purged,
	})
}

func (c *Connector) buildTopicChecks() {
	loopConfig := lineage.Config{Route: c.deps.Route.String(), Selection: new(c.cfg.Selection), Drop: c.cfg.DropLoops}
	c.loops = lineage.NewWatch(loopConfig, c.deps.Source.Groups, c.deps.Target.Groups,
		c.deps.Log.Named("loops"), c.deps.Events)

	c.topics = topics.NewManager(c.cfg.topics(c.deps.Target.Config.Bootstrap), topics.Deps{
		Log:         c.deps.Log,
		Events:      c.deps.Events,
		Handler:     c.deps.Handler,
		Store:       c.deps.Store,
		Source:      c.deps.Source.Data,
		Target:      c.deps.Target.Data,
		SourceAdmin: c.deps.Source.DataAdmin,
		TargetAdmin: c.deps.Target.DataAdmin,
		Lineage:     c.deps.Target.Groups,
	})
	c.conflicts = topics.NewConflictMonitor(c.topics, c.table.topicAssignment)
}

func (c *Connector) buildDrainer() {
	c.spiller = &spiller{
		overflowTimeout: c.cfg.Spill.Limits.OverflowTimeout,
		readCommitted:   c.cfg.readCommitted(),
		table:           c.table,
		fetchers:        c.fetchers,
		mirror:          c.mirror,
		source:          c.deps.Source.Data,
		store:           c.deps.Store,
		log:             c.deps.Log,
	}
	c.drainer = &drainer{
		timeout:  c.cfg.ShutdownTimeout,
		table:    c.table,
		spiller:  c.spiller,
		fetchers: c.fetchers,
		mirror:   c.mirror,
		loops:    c.loops,
		topics:   c.topics,
		events:   c.deps.Events,
	}
}

func (c *Connector) buildRecovery() {
	held := func(p route.Partition) bool {
		looping := c.loops.Rejected()[p.Topic] != nil
		return c.table.paddingHeld(p) || looping
	}
	c.padder = padding.New(c.cfg.Padding, padding.Deps{
		Log:      c.deps.Log.Named("padding"),
		Source:   c.deps.Source.Data,
		Target:   c.deps.Target.Data,
		Policies: c.topics,
		Codecs:   c.cfg.TargetCodecs,
		Held:     held,
		Wake:     c.table.requestStart,
		Limiter:  func(p route.Partition) padding.Limiter { return c.mirror.RateLimiter(p) },
	})
	c.recovery = recovery.New(c.cfg.recovery(c.deps), recovery.Deps{
		Log:              c.deps.Log,
		Events:           c.deps.Events,
		Store:            c.deps.Store,
		Source:           c.deps.Source.Data,
		Target:           c.deps.Target.Data,
		SourceGroups:     c.deps.Source.Groups,
		Topics:           c.topics,
		LineageProducers: c.loops.Producers,
		DiscardSource:    c.spiller.discardSource,
		Padder:           c.padder,
		Wake:             c.table.requestStart,
	})
}

func (c *Connector) buildStarter() {
	c.loopCheck = lineage.NewChecker(lineage.CheckerConfig{
		Interval: c.cfg.LoopInterval,
		Wait:     c.cfg.LoopWait,
	}, lineage.CheckerDeps{
		Watch:        c.loops,
		Store:        c.deps.Store,
		ProducerID:   c.recovery.ProducerID,
		Assigned:     c.table.sourceTopics,
		StopRejected: c.drainer.stopLooping,
		Wake:         c.table.requestStart,
	})
	reporter := &startReporter{
		missingTopicAfter: c.cfg.Timers.MissingTopicAfter,
		on:                c.cfg.On,
		table:             c.table,
		events:            c.deps.Events,
		log:               c.deps.Log,
	}
	lanes := &laneBuilder{
		cfg:      c.cfg,
		table:    c.table,
		drainer:  c.drainer,
		spiller:  c.spiller,
		fetchers: c.fetchers,
		mirror:   c.mirror,
		producer: c.producer,
		topics:   c.topics,
		waits:    c.waits,
		events:   c.deps.Events,
	}

	c.starter = &starter{
		maxBackoff:  c.cfg.Timers.RetryBackoffMax,
		dropLoops:   c.cfg.DropLoops,
		table:       c.table,
		reporter:    reporter,
		drainer:     c.drainer,
		store:       c.deps.Store,
		log:         c.deps.Log,
		source:      c.deps.Source,
		target:      c.deps.Target,
		handler:     c.deps.Handler,
		admit:       c.deps.Admit,
		owners:      c.deps.Owners,
		topics:      c.topics,
		conflicts:   c.conflicts,
		loops:       c.loops,
		loopCheck:   c.loopCheck,
		recovery:    c.recovery,
		workerNames: newWorkerNames(c.deps.Store, c.deps.Worker),
		spiller:     c.spiller,
		lanes:       lanes,
	}
}

func (c *Connector) buildMonitors() {
	c.reloader = &checkpointReloader{
		interval: c.cfg.Timers.ReloadInterval,
		table:    c.table,
		drainer:  c.drainer,
		store:    c.deps.Store,
		owners:   c.deps.Owners,
		handler:  c.deps.Handler,
		log:      c.deps.Log,
		due:      map[route.Partition]laneCheckpoint{},
	}

	c.transactions = &transactionMonitor{stallTimeout: c.cfg.TransactionStallTimeout, events: c.deps.Events}
	c.poller = &sourcePoller{
		readCommitted: c.cfg.readCommitted(),
		table:         c.table,
		source:        c.deps.Source.Data,
		transactions:  c.transactions,
	}

	c.targets = &targetMonitor{
		on:      c.cfg.On,
		table:   c.table,
		drainer: c.drainer,
		source:  c.deps.Source.Data,
		target:  c.deps.Target.Data,
		handler: c.deps.Handler,
		topics:  c.topics,
		loss:    recovery.LossChecker{Target: c.deps.Target.Data, Replaced: c.recovery.Replaced},
	}
}

func (c *Connector) buildExported() {
	c.Commands = &Commands{table: c.table, drainer: c.drainer, mirror: c.mirror, handler: c.deps.Handler}
	c.Assignment = &Assignment{table: c.table, workerNames: c.starter.workerNames, drainer: c.drainer, limit: c.Commands.limitNewTopic}
	c.Waiter = &Waiter{table: c.table, source: c.deps.Source.Data, targets: c.targets, waits: c.waits}
	c.Status = &Status{
		cfg:          c.cfg,
		worker:       c.deps.Worker,
		table:        c.table,
		source:       c.deps.Source,
		target:       c.deps.Target,
		store:        c.deps.Store,
		fetchers:     c.fetchers,
		producer:     c.producer,
		spiller:      c.spiller,
		padder:       c.padder,
		transactions: c.transactions,
		conflicts:    c.conflicts,
		loops:        c.loops,
	}
	c.Translator = &Translator{
		readCommitted: c.cfg.readCommitted(),
		table:         c.table,
		status:        c.Status,
		source:        c.deps.Source,
		target:        c.deps.Target,
		store:         c.deps.Store,
		handler:       c.deps.Handler,
	}
}
