package connector

import (
	"context"
	"errors"
	"io/fs"
	"sync"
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
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/purgatory"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/internal/spill"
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

// Connector is one route on one worker. It runs the route's components, and stops them in the right order. Callers use
// the exported components directly. No component refers to the Connector.
type Connector struct {
	Assignment *Assignment
	Commands   *Commands
	Status     *Status
	Translator *Translator
	Waiter     *Waiter

	cfg  Config
	deps Deps

	// The data path.
	pool     *slab.Pool
	fetchers *fetcher.Fetchers
	mirror   *mirror.Mirror
	producer *producer.Producer
	waits    *purgatory.Purgatory[string]

	// The components that decide when and from which offset partitions start.
	topics    *topics.Manager
	loops     *lineage.Watch
	loopCheck *lineage.Checker
	padder    *padding.Padder
	recovery  *recovery.Resolver

	// The partitions, and the components that start and stop them.
	table   *partitionTable
	starter *starter
	drainer *drainer
	spiller *spiller

	// The periodic checks.
	conflicts    *topics.ConflictMonitor
	reloader     *checkpointReloader
	poller       *sourcePoller
	transactions *transactionMonitor
	targets      *targetMonitor
}

// requestTimeout limits the lookups of the background checks.
const requestTimeout = clients.DataTimeout

// OpenSpill opens and locks the spill directory, if spill is on. Run calls it if necessary, and closes the directory.
func (c *Connector) OpenSpill() error {
	if !c.cfg.spills() {
		return nil
	}
	return c.spiller.open(spill.Config{Spill: c.cfg.Spill, Retry: c.cfg.Timers.SpillRetryInterval}, spill.Deps{
		Events:     c.deps.Events,
		Pool:       c.pool,
		Space:      c.deps.SpillSpace,
		Log:        c.deps.Log.Named("spill"),
		Registerer: c.deps.Registerer,
		Route:      c.deps.Route.ID().Name,
	})
}

// CloseSpill closes the spill directory, if it is open. Call it only if Run is not called.
func (c *Connector) CloseSpill() error {
	if c.spiller.manager == nil {
		return nil
	}
	return c.spiller.manager.Close()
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
	dataPath, work := errgroup.WithContext(work)
	dataPath.Go(func() error { return c.mirror.Run(work) })
	dataPath.Go(func() error { return c.producer.Run(work) })
	dataPath.Go(func() error { return c.fetchers.Run(work) })
	if c.spiller.manager != nil {
		dataPath.Go(func() error { return c.spiller.manager.Run(work) })
	}

	background, endBackground := context.WithCancel(ctx)
	context.AfterFunc(work, endBackground) // stop the background checks if the fetcher, mirror or producer fails
	monitors := c.startMonitors(background)
	err := c.starter.run(background)

	// Every step of the shutdown runs after an error too, so that as many checkpoints as possible are committed.
	endBackground()
	monitors.Wait()
	err = errors.Join(err, c.drainer.drainAll(work))
	c.drainer.background.Wait() // each drain has its own deadline
	c.recovery.Wait()
	c.padder.Wait()

	stop()
	err = errors.Join(dataPath.Wait(), err)
	err = errors.Join(err, c.CloseSpill())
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
			// The checks of all routes tick at the same instants, so that an idle process wakes up only a few times a
			// second.
			grid := min(interval, reloadTick)
			if backoff.Sleep(ctx, interval+grid-time.Duration(time.Now().UnixNano())%grid) {
				backoff.Every(ctx, interval, func() { check(ctx) })
			}
		})
	}
	timers := c.cfg.Timers
	every(timers.RestartInterval, c.drainer.restartStale)
	every(reloadTick, func(ctx context.Context) { c.reloader.tick(ctx, time.Now()) })
	every(timers.PollInterval, c.targets.checkSizeLimits)
	every(timers.PollInterval, c.poller.checkTruncation)
	every(timers.PollInterval, c.poller.finishRecopies)
	every(timers.PollInterval, c.poller.refreshLag)

	// Two checks read the same topic configs. They share the requests, but a slow check does not delay the other.
	conflictsDue := make(chan admin.Moment, 1)
	targetsDue := make(chan admin.Moment, 1)
	every(c.cfg.LoopInterval, func(context.Context) {
		due := admin.Now()
		sendLatest(conflictsDue, due)
		sendLatest(targetsDue, due)
	})
	monitors.Go(func() { c.conflicts.Run(ctx, conflictsDue, min(c.cfg.LoopInterval, timers.RestartInterval)) })
	monitors.Go(func() { c.targets.run(ctx, targetsDue) })

	writers := &writerMonitor{table: c.table, target: c.deps.Target.Data, readCommitted: c.cfg.readCommitted()}
	every(timers.PollInterval, writers.check)
	if c.cfg.PreserveOffsets {
		alignment := &alignmentMonitor{table: c.table, events: c.deps.Events}
		every(timers.PollInterval, alignment.check)
	}
	if c.cfg.readCommitted() {
		every(min(timers.PollInterval, c.cfg.TransactionStallTimeout), c.poller.checkTransactions)
	}
	if c.spiller.manager != nil {
		every(c.cfg.CommitInterval, c.saveSpillPositions)
		every(timers.ReloadInterval, c.deleteCopiedSpill)
	}
	monitors.Go(func() { c.loopCheck.Run(ctx) })
	return &monitors
}

func (c *Connector) saveSpillPositions(context.Context) {
	if c.drainer.shutdownStart.Load() != nil {
		return // the worker releases its partitions, but the next process needs their positions
	}
	if err := c.spiller.savePositions(); err != nil {
		c.deps.Log.Warn("failed to save the positions in the spill directory; retrying", "error", err)
	}
}

func (c *Connector) deleteCopiedSpill(ctx context.Context) {
	if err := c.spiller.deleteCopied(ctx); err != nil && ctx.Err() == nil {
		c.deps.Log.Warn("failed to delete the spill files of unassigned partitions; retrying", "error", err)
	}
}

// sendLatest replaces the value in a channel that has a capacity of 1 and no other sender. It does not block.
func sendLatest(to chan admin.Moment, latest admin.Moment) {
	select {
	case <-to:
	default:
	}
	to <- latest
}

// BeginShutdown starts the shutdown timeout for all later drains. A worker first releases its partitions, and then stops
// Run. If the store is unavailable, each of these steps would otherwise wait for a full timeout of its own.
func (c *Connector) BeginShutdown() { c.drainer.shutdownStart.CompareAndSwap(nil, new(time.Now())) }

// Reconfigure applies a reloaded configuration. It updates the topic selection, which is used for loop detection and
// for merged topics, and applies the Handler's current rate limits and `shared` settings. Calls must not overlap.
func (c *Connector) Reconfigure(selection lineage.Selection) {
	c.loops.SetSelection(&selection)
	c.topics.SetSelection(&selection)
	c.Commands.limitAssignedTopics()
	c.Commands.updateShared()
}

// SetTransactionStallTimeout changes Config.TransactionStallTimeout. The new value also applies to the transactions that
// are already open, from the next check on.
func (c *Connector) SetTransactionStallTimeout(d time.Duration) {
	c.transactions.setStallTimeout(d)
}
