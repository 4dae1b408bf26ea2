package cutover

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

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
	log       hclog.Logger
	mirror    observe.Mirror
	env       *environment
	plans     *plan.Store[planData]
	engine    *plan.Engine[planData]
	admission admission
	deletions *deletions

	done      <-chan struct{}
	loaded    chan struct{} // closed when the stored state has been read
	planEnded chan struct{}
	starting  backoff.Mutex // allows one start of a plan at a time
}

// newLeader returns a term that ends with ctx. active returns the term that may store changes. It does no I/O.
func newLeader(ctx context.Context, cfg Config, deps Deps, active func() *leader) *leader {
	env := newEnvironment(cfg, deps)
	created := &leader{
		log:       deps.Log,
		mirror:    deps.Mirror,
		env:       env,
		done:      ctx.Done(),
		loaded:    make(chan struct{}),
		planEnded: make(chan struct{}, 1),
	}
	leading := func() bool { return active() == created }

	created.plans = plan.NewStore[planData](deps.Store, deps.Log, leading)
	steps := &driver{deps.Log, env, created.plans, created.planEnded}
	created.engine = plan.NewEngine(cfg.Poll, deps.Log, created.plans, steps)
	env.promotions = topicstate.NewStore(deps.Store, leading)
	env.gaps = gaps.NewTable(deps.Store)
	env.scanner = copyscan.NewScanner(ctx, deps.Source, deps.Target)
	starts := gaps.NewStartComparer(env.gaps, &gaps.Expiry{
		Source:        deps.Source,
		Target:        deps.Target,
		SourceConfigs: deps.SourceAdmin,
		TargetConfigs: deps.TargetAdmin,
		Policy:        cfg.TopicConfigs,
		Store:         deps.Store,
	})
	env.observer = observe.New(cfg.ReadTimeout, observe.Deps{
		Log:        deps.Log,
		Keys:       deps.Keys,
		Mirror:     deps.Mirror,
		Store:      deps.Store,
		Source:     deps.Source,
		Target:     deps.Target,
		Promotions: env.promotions.Table,
		Gaps:       env.gaps,

		AddsPartitions: cfg.AddsPartitions,
		Search:         func(observed *observe.Observation) observe.Search { return env.watcher.Foreign.Search(observed) },
		SearchRevision: func() uint64 { return env.watcher.Foreign.SearchRevision() },
		CompareStarts:  starts.Compare,
	})

	env.finder = &gaps.Finder{
		Source:       deps.Source,
		Target:       deps.Target,
		Checkpoints:  deps.Store,
		Promotions:   env.promotions,
		Table:        env.gaps,
		MirroredBack: func(target string) bool { return env.directions().mirrorsBack(target) },
	}
	env.watcher = gaps.NewWatcher(gaps.Deps{
		Route:            deps.Route,
		Events:           deps.Events,
		Observer:         env.observer,
		Finder:           env.finder,
		Selection:        deps.Selection,
		TargetName:       deps.TargetName,
		EqualKeys:        deps.Keys.Equal,
		Busy:             func(topic string) bool { return created.plans.List().Busy(topic) },
		HandedOver:       func(record *topicstate.Promotion) bool { return env.directions().handedOver(record) },
		ListedByRebuild:  env.scanner.HasListed,
		NotInOtherRoutes: func(topics []string) []string { return notInOtherRoutes(env, topics) },
	})

	env.consumers = newConsumerWatcher(env, deps.SyncsGroup)

	env.registry = gateways.New(deps.Store, deps.Route, gateways.Deps{Log: deps.Log, Events: deps.Events, Secret: deps.Secret})
	env.inspector = &gateways.Inspector{
		Registry:    env.registry,
		Source:      deps.Source,
		Target:      deps.Target,
		ReadTimeout: cfg.ReadTimeout,
		SyncsGroup:  deps.SyncsGroup,
		Ignored:     deps.Ignored,

		MayHaveOldCopy: func(topic string) bool { return env.directions().mayHaveOldCopy(topic) },
	}
	if deps.Inventory != nil {
		env.inspector.Access = deps.Inventory.Access()
	}
	env.comparer = standby.NewComparer(standby.Deps{
		Log:        deps.Log,
		Route:      deps.Route,
		Observer:   env.observer,
		Inspector:  env.inspector,
		Promotions: env.promotions.Table,
		Groups:     env.lastSync,
		Ignored:    deps.Ignored,
		Search:     created.searchStarted,
	})
	gatewaySide := &gateways.Direction{
		Registry: env.registry,
		Route:    deps.Route,
		Store:    deps.Store,
		Cutovers: gatewayCutovers{env},
		Starting: &created.starting,
	}
	env.own = &localDirection{
		env:       env,
		mirror:    deps.Mirror,
		plans:     created.plans,
		admission: gatewaySide,
		created: &newTopics{
			route:      deps.Route,
			timeout:    cfg.ReadTimeout,
			target:     deps.Target,
			observer:   env.observer,
			lineage:    deps.Lineage,
			topology:   deps.Opposite,
			directions: env.directions,
			earlier:    offsets.Table[bool]{Store: deps.Store, Name: "topics-before-move"},
		},
		listed: &listing{
			cfg:        cfg,
			source:     deps.Source,
			topology:   deps.Opposite,
			own:        gatewaySide,
			opposite:   env.opposite,
			directions: env.directions,
		},
	}
	created.deletions = &deletions{
		route:      deps.Route,
		events:     deps.Events,
		observer:   env.observer,
		gaps:       env.gaps,
		own:        env.own,
		opposite:   env.opposite,
		directions: env.directions,
		targetName: deps.TargetName,
	}
	created.admission = admission{
		own:        env.own,
		opposite:   env.opposite,
		directions: env.directions,
		targetName: deps.TargetName,
		observer:   env.observer,
		deletions:  created.deletions,
	}
	return created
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
	env := l.env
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

	defer env.scanner.Wait()
	var loops sync.WaitGroup
	defer loops.Wait()
	interval := env.cfg.WatchInterval
	loops.Go(func() { l.limitHolds(ctx) })
	loops.Go(func() { repeat(ctx, interval, l.planEnded, l.checkPromoted) })
	loops.Go(func() { env.comparer.Run(ctx) })
	loops.Go(func() { backoff.Every(ctx, interval, func() { l.readClusterIDs(ctx) }) })
	loops.Go(func() { backoff.Every(ctx, interval, func() { env.consumers.refresh(ctx) }) })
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
	if err := l.env.promotions.Load(ctx); err != nil {
		return err
	}
	if err := l.env.gaps.Read(ctx); err != nil {
		return err
	}
	if err := l.env.registry.Load(ctx); err != nil {
		return err
	}
	_ = l.env.watcher.Foreign.LoadProgress(ctx) // a failover does not need it, and watchStandby repeats a failed read

	stored := l.env.own.snapshot()
	hasHistory := len(stored.plans.All())+len(stored.Records) > 0
	if hasHistory || l.env.Route.Direction == route.Reverse {
		// The first status and the first group sync need the topics. checkPromoted repeats a failed call.
		_ = l.env.own.listTopics(ctx)
	}
	close(l.loaded)
	return nil
}

// checkPromoted updates what the status shows about the promoted topics.
func (l *leader) checkPromoted(ctx context.Context) {
	// The parts are independent, so all run even if one fails.
	parts := []func(context.Context) error{l.env.own.listTopics, l.env.gaps.Read, l.updateListing, l.env.watcher.CheckSource}
	for _, part := range parts {
		if err := part(ctx); err != nil {
			l.log.Debug("failed to check the promoted topics; retrying", "error", err)
		}
	}
	l.env.watcher.ReportWrites()
}

func (l *leader) checkRebuilds(ctx context.Context) {
	if err := (rebuildWatcher{l.env}).update(ctx); err != nil {
		l.log.Debug("failed to check the progress of the rebuilt topics; retrying", "error", err)
	}
}

// watchStandby looks for foreign records and duplicates on the target, until ctx ends.
func (l *leader) watchStandby(ctx context.Context) {
	for pause := time.Duration(0); backoff.Sleep(ctx, max(pause, standbyWatchFactor*l.env.cfg.WatchInterval)); {
		if err := l.env.watcher.Foreign.Check(ctx, false); err != nil {
			l.log.Debug("failed to check the standby for records of applications; retrying", "error", err)
		}

		pause = 0
		mirrored, _ := l.env.observer.LastTopics()
		for _, topic := range mirrored {
			pause += time.Duration(topic.Partitions) * standbyPausePerPartition
		}
	}
}

// searchStarted runs the first search of watchStandby for the partitions that have started.
func (l *leader) searchStarted(ctx context.Context, observed *observe.Observation) {
	ctx, cancel := context.WithTimeout(ctx, l.env.cfg.ReadTimeout)
	defer cancel()
	if err := l.env.watcher.Foreign.CheckStarted(ctx, observed); err != nil {
		l.log.Debug("failed the first search of the standby; the periodic search retries", "error", err)
	}
}

// readClusterIDs updates the cluster IDs that the gateways get. The status reports a failure with another condition.
func (l *leader) readClusterIDs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.env.cfg.ReadTimeout)
	defer cancel()
	_ = l.env.own.gatewaySide().ReadClusterIDs(ctx)
}

// limitHolds aborts each hold that is overdue, until ctx ends. It does not depend on the plan, whose attempt may hang.
func (l *leader) limitHolds(ctx context.Context) {
	for logged := ""; backoff.Sleep(ctx, l.env.cfg.Poll); {
		v := l.env.registry.Await(ctx, time.Hour, func(v *gateways.View) bool { return v.Hold != nil })
		abort := v.Overdue()
		if abort == nil {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, l.env.cfg.ReadTimeout)
		err := l.env.registry.Abort(limited, v.Generation, *abort)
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
	if l.env.Route.Direction == route.Reverse {
		return nil
	}
	return l.env.own.listing().settle(ctx, "")
}

func (l *leader) cancel(ctx context.Context, id, reason string) (Plan, error) {
	canceled, err := l.engine.Cancel(ctx, id, reason)
	if errors.Is(err, plan.ErrCommitted) {
		return Plan{}, finding.Refusal(l.env.Route.ID().Name, status.CutoverInProgress, id, status.InCancel)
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
	err := l.env.promotions.Restore(ctx, documents, listed, func() error {
		var writes errgroup.Group
		for name, text := range documents {
			writes.Go(func() error {
				if err := l.env.Store.SwapDocument(ctx, name, nil, text); !errors.Is(err, offsets.ErrConflict) {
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
	gapsErr := l.env.gaps.Read(ctx)
	gatewaysErr := l.env.registry.Load(ctx)
	return errors.Join(plansErr, gapsErr, gatewaysErr)
}

// gatewayCutovers implements gateways.Cutovers.
type gatewayCutovers struct{ env *environment }

// Opposite implements gateways.Cutovers.
func (c gatewayCutovers) Opposite() (other *gateways.Direction, exists bool) {
	opposite, exists := c.env.opposite()
	if opposite == nil {
		return nil, exists
	}
	return opposite.gatewaySide(), exists
}

// HasPlans implements gateways.Cutovers.
func (c gatewayCutovers) HasPlans() bool { return len(c.env.own.snapshot().plans.All()) > 0 }

// WithoutGateways implements gateways.Cutovers.
func (c gatewayCutovers) WithoutGateways() string {
	for _, running := range c.env.own.snapshot().plans.Running() {
		used := running.Data.procedure()
		skipsSwitch := used.WithGateways != nil && !c.env.registry.View().Moved()
		if skipsSwitch || used.Move.Back {
			return running.ID
		}
	}
	return ""
}

// LostPromotions implements gateways.Cutovers.
func (c gatewayCutovers) LostPromotions(ctx context.Context, allRoutes bool) ([]string, error) {
	listed, err := c.env.Lineage.SelectedPromoted(ctx, allRoutes)
	stored := c.env.promotions.Table().Promoted
	return slices.DeleteFunc(listed, func(name string) bool { return stored[name] != nil }), err
}
