package controller

import (
	"cmp"
	"context"
	"time"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/state/backup"
)

// Term is one term of leadership. It consists of components that have one responsibility each, and that exist only for
// this term. All of them are safe for concurrent use. After the term has ended, writes fail with route.ErrNotLeader or
// with an error from the backend.
type Term struct {
	Topics     *TopicCommands
	Partitions *PartitionCommands
	Workers    *WorkerCommands
	Backups    *backup.Service
	Selection  *Selection
	Discoverer *Discoverer
	Promotions *PromotionGuard
	Rebalancer *Rebalancer
	Lag        *LagMeter
	Validator  *Validator

	cluster       coordination.Cluster
	start         time.Time
	wakeDiscovery chan struct{}

	schedule  *schedule
	meter     *loadMeter
	share     *share
	writer    *writer
	agreement *agreement
	planner   *planner
	owners    *topicOwners
	assigner  *assigner
	restore   *restoreGate
	starts    *startPositions
	repairer  *repairer
}

// State returns the latest snapshot of the cluster.
func (t *Term) State() *coordination.State { return t.cluster.State() }

// StartTime returns the time at which this controller became the leader.
func (t *Term) StartTime() time.Time { return t.start }

// prepare corrects the stored state before the term assigns partitions, and before Controller.Elected is closed. Each
// discovery repeats these steps and reports their errors, and no topic is added before the fingerprints are published.
func (t *Term) prepare(ctx context.Context) {
	t.agreement.reportChange()
	_ = t.agreement.publish(ctx)

	// The stored assignment may list topics that the configuration no longer selects. A worker would copy their records
	// until the first discovery.
	if t.Discoverer.enabled() {
		_ = t.Discoverer.stopDeselected(ctx, t.Discoverer.config.Load())
	}
	// The same applies to a promotion that an outdated state lacks.
	if len(t.State().Topics) > 0 {
		_ = t.Promotions.checkLineage(ctx)
	}
}

// newTerm builds the components of a term. Each component uses only those that are built before it.
func newTerm(c *Controller, cluster coordination.Cluster) *Term {
	t := &Term{cluster: cluster, start: time.Now(), wakeDiscovery: make(chan struct{}, 1)}
	t.buildAssignment(c)
	t.buildSelection(c)
	t.buildCommands(c)
	t.buildJobs(c)
	return t
}

// buildAssignment builds the components that compute and write the assignment.
func (t *Term) buildAssignment(ctrl *Controller) {
	deps := &ctrl.deps
	t.schedule = &schedule{cfg: ctrl.cfg.Rebalance, woken: make(chan struct{}, 1)}
	t.meter = &loadMeter{
		workload: deps.Workload,
		liveness: deps.Liveness,
		schedule: t.schedule,
		loads:    newLoadTable(ctrl.cfg),
		lags:     lag.NewTable(ctrl.cfg.Lag, ctrl.cfg.Stuck, deps.Log),
	}
	t.meter.loads.distort(t.start.Add(warmUpTime)) // The previous leader may just have moved partitions.

	t.share = &share{cluster: t.cluster, schedule: t.schedule, meter: t.meter, liveness: deps.Liveness}
	t.writer = &writer{cluster: t.cluster, pool: deps.Pool, share: t.share}
	t.owners = &topicOwners{table: deps.Owners, config: &ctrl.discovery}
	t.agreement = &agreement{
		id:          deps.ID,
		events:      deps.Events,
		cluster:     t.cluster,
		config:      &ctrl.discovery,
		differences: deps.Differences,
		afterReload: deps.StartedAfterReload,
		writer:      t.writer,
	}
	t.planner = &planner{
		cfg:       ctrl.cfg.Rebalance,
		catchUp:   ctrl.cfg.Lag.MinTime,
		liveness:  deps.Liveness,
		pool:      deps.Pool,
		share:     t.share,
		schedule:  t.schedule,
		meter:     t.meter,
		agreement: t.agreement,
	}
	t.assigner = &assigner{
		events:         deps.Events,
		cluster:        t.cluster,
		writer:         t.writer,
		planner:        t.planner,
		agreement:      t.agreement,
		owners:         t.owners,
		checkAuthority: deps.CheckAuthority,
	}
}

// buildSelection builds the components that decide whether a topic may be mirrored, and where it starts.
func (t *Term) buildSelection(ctrl *Controller) {
	deps := &ctrl.deps
	t.restore = &restoreGate{
		enabled:     ctrl.cfg.AwaitRestore,
		cluster:     t.cluster,
		config:      &ctrl.discovery,
		checkpoints: deps.Checkpoints,
		promoted:    deps.Promoted,
	}
	t.Promotions = &PromotionGuard{
		routeName:   deps.Route.ID().Name,
		events:      deps.Events,
		cluster:     t.cluster,
		config:      &ctrl.discovery,
		writer:      t.writer,
		assigner:    t.assigner,
		owners:      t.owners,
		restore:     t.restore,
		promoted:    deps.Promoted,
		readLineage: deps.LineagePromoted,
	}
	t.Selection = &Selection{
		events:    deps.Events,
		cluster:   t.cluster,
		config:    &ctrl.discovery,
		source:    deps.Source,
		agreement: t.agreement,
		guard:     t.Promotions,
	}
	t.Selection.report.Store(&discoveryReport{})

	t.Backups = newBackups(ctrl, t)
	renamed := &predecessors{
		events:        deps.Events,
		config:        &ctrl.discovery,
		owners:        t.owners,
		assigner:      t.assigner,
		backups:       t.Backups,
		wakeDiscovery: t.wakeDiscovery,
	}
	t.starts = &startPositions{
		cluster:      t.cluster,
		config:       &ctrl.discovery,
		source:       deps.Source,
		target:       deps.Target,
		checkpoints:  deps.Checkpoints,
		owners:       t.owners,
		predecessors: renamed,
	}
}

// buildCommands builds the components that execute admin commands.
func (t *Term) buildCommands(ctrl *Controller) {
	deps := &ctrl.deps
	t.Topics = &TopicCommands{
		records:       cmp.Or[Records](deps.Records, noRecords{}),
		startAtTarget: ctrl.cfg.StartAtTarget,
		log:           deps.Log,
		cluster:       t.cluster,
		config:        &ctrl.discovery,
		source:        deps.Source,
		writer:        t.writer,
		planner:       t.planner,
		assigner:      t.assigner,
		owners:        t.owners,
		restore:       t.restore,
		guard:         t.Promotions,
		starts:        t.starts,
	}
	t.Partitions = &PartitionCommands{
		pauseAsSetting: ctrl.cfg.PauseAsSetting,
		resetError:     ctrl.cfg.ResetError,
		cluster:        t.cluster,
		source:         deps.Source,
		writer:         t.writer,
		planner:        t.planner,
		guard:          t.Promotions,
	}
	t.Workers = &WorkerCommands{
		cluster: t.cluster,
		pool:    deps.Pool,
		share:   t.share,
		writer:  t.writer,
		planner: t.planner,
		loads:   t.meter.loads,
	}
}

// buildJobs builds the components that run in the background.
func (t *Term) buildJobs(ctrl *Controller) {
	deps := &ctrl.deps
	t.Discoverer = &Discoverer{
		startAtTarget: ctrl.cfg.StartAtTarget,
		log:           deps.Log,
		events:        deps.Events,
		metrics:       ctrl.metrics,
		cluster:       t.cluster,
		config:        &ctrl.discovery,
		source:        deps.Source,
		target:        deps.Target,
		checkpoints:   deps.Checkpoints,
		promoted:      deps.Promoted,
		records:       cmp.Or[Records](deps.Records, noRecords{}),
		writer:        t.writer,
		agreement:     t.agreement,
		assigner:      t.assigner,
		owners:        t.owners,
		restore:       t.restore,
		guard:         t.Promotions,
		starts:        t.starts,
		commands:      t.Topics,
		selection:     t.Selection,
		wake:          t.wakeDiscovery,
	}
	t.Rebalancer = &Rebalancer{
		minInterval:   ctrl.cfg.Rebalance.MinInterval,
		localWorker:   ctrl.cfg.LocalWorker,
		start:         t.start,
		log:           deps.Log,
		events:        deps.Events,
		metrics:       ctrl.metrics,
		cluster:       t.cluster,
		liveness:      deps.Liveness,
		differences:   deps.Differences,
		schedule:      t.schedule,
		meter:         t.meter,
		writer:        t.writer,
		planner:       t.planner,
		wakeDiscovery: t.wakeDiscovery,
	}
	t.Lag = &LagMeter{
		cluster:     t.cluster,
		source:      deps.Source,
		checkpoints: deps.Checkpoints,
		lags:        t.meter.lags,
		schedule:    t.schedule,
		discoverer:  t.Discoverer,
	}
	t.Validator = &Validator{log: deps.Log, metrics: ctrl.metrics, cluster: t.cluster, source: deps.Source}
	t.repairer = &repairer{log: deps.Log, cluster: t.cluster}
}
