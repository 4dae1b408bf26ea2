package cutover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/cutover/standby"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// leader is one term of leadership of a direction. It builds the components, and runs their loops.
type leader struct {
	cfg       Config
	log       hclog.Logger
	route     route.Route
	state     Store
	mirror    observe.Mirror
	selection Selection
	groups    groupSync
	configs   ConfigSyncer
	inventory Inventory
	began     time.Time // the start of the term

	// The stored state.
	plans    *plan.Store[planData]
	records  *topicstate.Store
	gaps     *gaps.Table
	registry *gateways.Registry

	// The components that read the clusters.
	observer  *observe.Observer
	comparer  *standby.Comparer
	finder    *gaps.Finder
	watcher   *gaps.Watcher
	scanner   *copyscan.Scanner
	inspector *gateways.Inspector
	consumers *consumerWatcher

	// The components that change the state of topics.
	own       direction
	pair      *directionPair
	admission admission
	deletions *deletions
	rebuilds  rebuildWatcher
	steps     *steps
	engine    *plan.Engine[planData]

	done      <-chan struct{}
	loaded    chan struct{} // closed when the stored state has been read
	planEnded chan struct{}
	starting  backoff.Mutex // allows one start of a plan at a time
}

// newLeader returns a term that ends with ctx. active returns the term that may store changes. It does no I/O.
func newLeader(ctx context.Context, cfg Config, deps Deps, active func() *leader) *leader {
	deps.Companion = cmp.Or[companion.Companion](deps.Companion, noCompanion{})
	l := &leader{
		cfg:       cfg,
		log:       deps.Log,
		route:     deps.Route,
		state:     deps.Store,
		mirror:    deps.Mirror,
		selection: deps.Selection,
		groups:    groupSync{deps.Groups},
		configs:   deps.Configs,
		inventory: deps.Inventory,
		began:     time.Now(),
		pair: &directionPair{
			isForward:     deps.Route.Direction == route.Forward,
			opposite:      deps.loadedOpposite,
			awaitOpposite: deps.awaitOpposite,
		},
		done:      ctx.Done(),
		loaded:    make(chan struct{}),
		planEnded: make(chan struct{}, 1),
	}

	leading := func() bool { return active() == l }
	l.plans = plan.NewStore[planData](deps.Store, deps.Log, leading)
	l.records = topicstate.NewStore(deps.Store, leading)
	l.gaps = gaps.NewTable(deps.Store)
	l.registry = gateways.New(deps.Store, deps.Route, gateways.Deps{Log: deps.Log, Events: deps.Events, Secret: deps.Secret})
	l.scanner = copyscan.NewScanner(ctx, deps.Source, deps.Target)
	l.buildObservers(&deps)

	l.own = l.newDirection(&deps)
	l.pair.own = l.own
	l.consumers = newConsumerWatcher(&deps, l.own)
	l.rebuilds = rebuildWatcher{own: l.own, observer: l.observer, records: l.records}
	l.deletions = &deletions{
		route:      deps.Route,
		events:     deps.Events,
		observer:   l.observer,
		gaps:       l.gaps,
		pair:       l.pair,
		targetName: deps.TargetName,
	}
	l.admission = admission{pair: l.pair, targetName: deps.TargetName, observer: l.observer, deletions: l.deletions}

	l.steps = newSteps(cfg, &deps, l)
	l.engine = plan.NewEngine(cfg.Poll, deps.Log, l.plans, &driver{
		log:         deps.Log,
		readTimeout: cfg.ReadTimeout,
		readOnly:    cfg.ReadOnly,
		steps:       l.steps,
		pair:        l.pair,
		registry:    l.registry,
		plans:       l.plans,
		ended:       l.planEnded,
	})
	return l
}

// buildObservers sets the components that read the clusters.
func (l *leader) buildObservers(deps *Deps) {
	starts := gaps.NewStartComparer(l.gaps, &gaps.Expiry{
		Source:        deps.Source,
		Target:        deps.Target,
		SourceConfigs: deps.SourceAdmin,
		TargetConfigs: deps.TargetAdmin,
		Policy:        l.cfg.TopicConfigs,
		Store:         deps.Store,
	})
	l.observer = observe.New(l.cfg.ReadTimeout, observe.Deps{
		Log:        deps.Log,
		Keys:       deps.Keys,
		Mirror:     deps.Mirror,
		Store:      deps.Store,
		Source:     deps.Source,
		Target:     deps.Target,
		Promotions: l.records.Table,
		Gaps:       l.gaps,

		AddsPartitions:   l.cfg.AddsPartitions,
		IntendedReplicas: l.cfg.IntendedReplicas,
		Search:           func(observed *observe.Observation) observe.Search { return l.watcher.Foreign.Search(observed) },
		SearchRevision:   func() uint64 { return l.watcher.Foreign.SearchRevision() },
		CompareStarts:    starts.Compare,
	})

	l.finder = &gaps.Finder{
		Source:       deps.Source,
		Target:       deps.Target,
		Checkpoints:  deps.Store,
		Promotions:   l.records,
		Table:        l.gaps,
		MirroredBack: func(target string) bool { return l.pair.directions().mirrorsBack(target) },
	}
	l.watcher = gaps.NewWatcher(gaps.Deps{
		Route:            deps.Route,
		Events:           deps.Events,
		Observer:         l.observer,
		Finder:           l.finder,
		Selection:        deps.Selection,
		TargetName:       deps.TargetName,
		EqualKeys:        deps.Keys.Equal,
		Busy:             func(topic string) bool { return l.plans.List().Busy(topic) },
		HandedOver:       func(record *topicstate.Promotion) bool { return l.pair.directions().handedOver(record) },
		ListedByRebuild:  l.scanner.HasListed,
		NotInOtherRoutes: func(topics []string) []string { return notInOtherRoutes(deps, l.own, topics) },
	})

	l.inspector = &gateways.Inspector{
		Registry:    l.registry,
		Source:      deps.Source,
		Target:      deps.Target,
		ReadTimeout: l.cfg.ReadTimeout,
		SyncsGroup:  func(group string) bool { return deps.GroupSelection.Selects(group) },

		MayHaveOldCopy: func(topic string) bool { return l.pair.directions().mayHaveOldCopy(topic) },
	}
	if deps.Inventory != nil {
		l.inspector.Access = deps.Inventory.Access()
	}
	l.comparer = standby.NewComparer(standby.Deps{
		Log:        deps.Log,
		Route:      deps.Route,
		Observer:   l.observer,
		Inspector:  l.inspector,
		Promotions: l.records.Table,
		Groups:     l.groups.last,
		Ignored:    deps.Ignored,
		Search:     l.searchStarted,
	})
}

func (l *leader) newDirection(deps *Deps) *localDirection {
	gatewaySide := &gateways.Direction{
		Registry: l.registry,
		Route:    deps.Route,
		Store:    deps.Store,
		Cutovers: gatewayCutovers{lineage: deps.Lineage, records: l.records, registry: l.registry, pair: l.pair},
		Starting: &l.starting,
	}
	return &localDirection{
		readTimeout: l.cfg.ReadTimeout,
		poll:        l.cfg.Poll,
		route:       deps.Route,
		state:       deps.Store,
		source:      deps.Source,
		target:      deps.Target,
		selection:   deps.Selection,
		assignment:  deps.Assignment,
		groups:      l.groups,
		configs:     deps.Configs,
		inventory:   deps.Inventory,
		companion:   deps.Companion,
		targetName:  deps.TargetName,
		observer:    l.observer,
		comparer:    l.comparer,
		records:     l.records,
		gaps:        l.gaps,
		finder:      l.finder,
		mirror:      deps.Mirror,
		plans:       l.plans,
		admission:   gatewaySide,
		created: &newTopics{
			route:      deps.Route,
			timeout:    l.cfg.ReadTimeout,
			target:     deps.Target,
			observer:   l.observer,
			lineage:    deps.Lineage,
			topology:   deps.Opposite,
			directions: l.pair.directions,
			targetName: deps.TargetName,
			foreign:    deps.Foreign,
			earlier:    offsets.Table[bool]{Store: deps.Store, Name: "topics-before-move"},
		},
		listed: &listing{
			cfg:        l.cfg,
			source:     deps.Source,
			topology:   deps.Opposite,
			own:        gatewaySide,
			opposite:   l.pair.opposite,
			directions: l.pair.directions,
		},
	}
}

// loadBackoff is the pause after the stored state could not be read.
const loadBackoff = time.Second

// The pause of watchStandby is a multiple of Config.WatchInterval, because that check never ends. It is longer for a large
// route, because each check loads all checkpoints.
const (
	standbyWatchFactor       = 3
	standbyPausePerPartition = 6 * time.Millisecond
)

// run does the work of the term, until ctx ends.
func (l *leader) run(ctx context.Context) error {
	for logged := false; ; logged = true {
		err := l.load(ctx)
		if err == nil {
			break
		}
		if !logged && ctx.Err() == nil {
			l.log.Warn("failed to read the promoted topics; retrying", "error", err, "backoff", loadBackoff)
		}
		if !backoff.Sleep(ctx, loadBackoff) {
			return ctx.Err()
		}
	}

	defer l.scanner.Wait()
	var loops sync.WaitGroup
	defer loops.Wait()
	interval := l.cfg.WatchInterval
	loops.Go(func() { l.limitHolds(ctx) })
	loops.Go(func() { repeat(ctx, interval, l.planEnded, l.checkPromoted) })
	loops.Go(func() { l.comparer.Run(ctx) })
	loops.Go(func() { backoff.Every(ctx, interval, func() { l.readClusterIDs(ctx) }) })
	loops.Go(func() { backoff.Every(ctx, interval, func() { l.consumers.refresh(ctx) }) })
	loops.Go(func() { l.watchStandby(ctx) })
	loops.Go(func() { backoff.Every(ctx, rebuildPoll, func() { l.checkRebuilds(ctx) }) })
	return l.engine.Run(ctx)
}

// repeat calls do now, and then after each pause or signal, until ctx ends.
func repeat(ctx context.Context, pause time.Duration, wake chan struct{}, do func(context.Context)) {
	do(ctx)
	for backoff.SleepOrWake(ctx, pause, wake) {
		do(ctx)
	}
}

// load reads the stored state, in the opposite order of a step's writes.
func (l *leader) load(ctx context.Context) error {
	if err := l.plans.Load(ctx); err != nil {
		return err
	}
	if err := l.records.Load(ctx); err != nil {
		return err
	}
	if err := l.gaps.Read(ctx); err != nil {
		return err
	}
	if err := l.registry.Load(ctx); err != nil {
		return err
	}
	_ = l.watcher.Foreign.LoadProgress(ctx) // a failover does not need it, and watchStandby repeats a failed read

	stored := l.own.snapshot()
	hasHistory := len(stored.plans.All())+len(stored.Records) > 0
	if hasHistory || l.route.Direction == route.Reverse {
		// The first status and the first group sync need the topics. checkPromoted repeats a failed call.
		_ = l.own.listTopics(ctx)
	}
	close(l.loaded)
	return nil
}

// checkPromoted updates what the status shows about the promoted topics.
func (l *leader) checkPromoted(ctx context.Context) {
	// The parts are independent, so all run even if one fails.
	parts := []func(context.Context) error{
		l.own.listTopics,
		l.gaps.Read,
		l.admission.completeCopies,
		l.updateListing,
		l.watcher.CheckSource,
	}
	for _, part := range parts {
		if err := part(ctx); err != nil {
			l.log.Debug("failed to check the promoted topics; retrying", "error", err)
		}
	}
	l.watcher.ReportWrites()
}

func (l *leader) checkRebuilds(ctx context.Context) {
	if err := l.rebuilds.update(ctx); err != nil {
		l.log.Debug("failed to check the progress of the rebuilt topics; retrying", "error", err)
	}
}

// watchStandby looks for foreign records and duplicates on the target, until ctx ends.
func (l *leader) watchStandby(ctx context.Context) {
	for pause := time.Duration(0); backoff.Sleep(ctx, max(pause, standbyWatchFactor*l.cfg.WatchInterval)); {
		if err := l.watcher.Foreign.Check(ctx, false); err != nil {
			l.log.Debug("failed to check the standby for records of applications; retrying", "error", err)
		}

		pause = 0
		mirrored, _ := l.observer.LastTopics()
		for _, topic := range mirrored {
			pause += time.Duration(topic.Partitions) * standbyPausePerPartition
		}
	}
}

// searchStarted runs the first search of watchStandby for the partitions that have started.
func (l *leader) searchStarted(ctx context.Context, observed *observe.Observation) {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.ReadTimeout)
	defer cancel()
	if err := l.watcher.Foreign.CheckStarted(ctx, observed); err != nil {
		l.log.Debug("failed the first search of the standby; the periodic search retries", "error", err)
	}
}

// readClusterIDs updates the cluster IDs that the gateways get. The status reports a failure with another condition.
func (l *leader) readClusterIDs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.ReadTimeout)
	defer cancel()
	_ = l.own.gatewaySide().ReadClusterIDs(ctx)
}

// limitHolds aborts each hold that is overdue, until ctx ends. It does not depend on the plan, whose attempt may hang.
func (l *leader) limitHolds(ctx context.Context) {
	for logged := ""; backoff.Sleep(ctx, l.cfg.Poll); {
		v := l.registry.Await(ctx, time.Hour, func(v *gateways.View) bool { return v.Hold != nil })
		abort := v.Overdue()
		if abort == nil {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, l.cfg.ReadTimeout)
		err := l.registry.Abort(limited, v.Generation, *abort)
		if err != nil && abort.Plan != logged {
			logged = abort.Plan
			l.log.Warn("failed to resume the clients that the gateways have paused; retrying",
				"plan", abort.Plan, "error", err)
		}
		cancel()
		l.engine.Interrupt(abort.Plan)
	}
}

// updateListing publishes the changes that no step has made, such as the removal of a direction's last topic.
func (l *leader) updateListing(ctx context.Context) error {
	if l.route.Direction == route.Reverse {
		return nil
	}
	return l.own.listing().settle(ctx, "")
}

func (l *leader) cancel(ctx context.Context, id, reason string) (Plan, error) {
	canceled, err := l.engine.Cancel(ctx, id, reason)
	if errors.Is(err, plan.ErrCommitted) {
		return Plan{}, finding.Refusal(l.route.ID().Name, status.CutoverInProgress, id, status.InCancel)
	}
	if err != nil {
		return Plan{}, err
	}
	return describe(canceled), nil
}

// report returns a plan with its report.
func (l *leader) report(ctx context.Context, id string) (Plan, error) {
	stored := l.plans.List().Get(id)
	if stored == nil {
		return Plan{}, &route.NotFoundError{What: "cutover", Name: id}
	}
	complete, err := l.plans.Complete(ctx, stored)
	return describe(complete), err
}

// restore stores the missing documents of a backup, and reloads the state. It omits a plan that was running during the
// backup. That plan has probably ended since, and a failback that ran again would move the checkpoints of the opposite
// direction back.
func (l *leader) restore(ctx context.Context, documents offsets.Documents, listed map[string]lineage.Promotion) error {
	if err := plan.OmitRunning[planData](ctx, documents); err != nil {
		return err
	}
	err := l.records.Restore(ctx, documents, listed, func() error {
		var writes errgroup.Group
		for name, text := range documents {
			writes.Go(func() error {
				if err := l.state.SwapDocument(ctx, name, nil, text); !errors.Is(err, offsets.ErrConflict) {
					return err
				}
				return nil
			})
		}
		return writes.Wait()
	})
	if err != nil {
		return err
	}

	// The documents are stored, so each component must read them even if another one fails.
	plansErr := l.plans.Reload(ctx)
	gapsErr := l.gaps.Read(ctx)
	gatewaysErr := l.registry.Load(ctx)
	return errors.Join(plansErr, gapsErr, gatewaysErr)
}

// gatewayCutovers implements gateways.Cutovers.
type gatewayCutovers struct {
	lineage  Lineage
	records  *topicstate.Store
	registry *gateways.Registry
	pair     *directionPair
}

// Opposite implements gateways.Cutovers.
func (c gatewayCutovers) Opposite() (other *gateways.Direction, exists bool) {
	opposite, exists := c.pair.opposite()
	if opposite == nil {
		return nil, exists
	}
	return opposite.gatewaySide(), exists
}

// HasPlans implements gateways.Cutovers.
func (c gatewayCutovers) HasPlans() bool { return len(c.pair.own.snapshot().plans.All()) > 0 }

// WithoutGateways implements gateways.Cutovers.
func (c gatewayCutovers) WithoutGateways() string {
	for _, running := range c.pair.own.snapshot().plans.Running() {
		used := running.Data.procedure()
		skipsSwitch := used.WithGateways != nil && !c.registry.View().Moved()
		if skipsSwitch || used.Move.Back {
			return running.ID
		}
	}
	return ""
}

// LostPromotions implements gateways.Cutovers.
func (c gatewayCutovers) LostPromotions(ctx context.Context, allRoutes bool) ([]string, error) {
	listed, err := c.lineage.SelectedPromoted(ctx, allRoutes)
	stored := c.records.Table().Promoted
	return slices.DeleteFunc(listed, func(name string) bool { return stored[name] != nil }), err
}

// awaitBothTerms waits until this process also leads the opposite direction, if there is one. The two terms begin a moment apart, and
// the first discovery could not tell which direction a new topic belongs to. The wait ends soon after the start of the term,
// because the state of the opposite direction may be on a lost cluster.
func (l *leader) awaitBothTerms(ctx context.Context) {
	ctx, cancel := context.WithDeadline(ctx, l.began.Add(2*time.Second))
	defer cancel()
	for {
		other, exists := l.pair.opposite()
		if other != nil || !exists || !backoff.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}
