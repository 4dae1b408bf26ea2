package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// Manager runs the cutovers of one direction of a route. It is safe for concurrent use. Its methods fail with
// route.ErrNotLeader unless this controller is the leader.
type Manager struct {
	cfg    Config
	deps   Deps
	latest atomic.Pointer[leader] // nil before the first term
}

// New returns a Manager. It does no I/O.
func New(cfg Config, deps Deps) *Manager {
	m := &Manager{cfg: cfg, deps: deps}
	deps.Registerer.MustRegister(newCollector(deps.Route, m.loaded))
	return m
}

// Lead starts a term of leadership, which ends with ctx. The returned function does the work of the term, and returns
// when ctx has ended.
func (m *Manager) Lead(ctx context.Context) func(context.Context) error {
	current := newLeader(ctx, m.cfg, m.deps, m.active)
	m.latest.Store(current)
	return current.run
}

func isClosed(signal <-chan struct{}) bool {
	select {
	case <-signal:
		return true
	default:
		return false
	}
}

// active returns the current term, or nil. m may be nil.
func (m *Manager) active() *leader {
	if m == nil {
		return nil
	}
	if current := m.latest.Load(); current != nil && !isClosed(current.done) {
		return current
	}
	return nil
}

// loaded is like active, but returns nil until the stored state has been read.
func (m *Manager) loaded() *leader {
	if current := m.active(); current != nil && isClosed(current.loaded) {
		return current
	}
	return nil
}

// leading returns the current term, once its state has been read.
func (m *Manager) leading(ctx context.Context) (*leader, error) {
	current := m.active()
	if current == nil {
		return nil, route.ErrNotLeader
	}
	if isClosed(current.loaded) {
		return current, nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.ReadTimeout)
	defer cancel()
	select {
	case <-current.loaded:
		return current, nil
	case <-current.done:
		return nil, route.ErrNotLeader
	case <-ctx.Done():
		return nil, fmt.Errorf("read the promoted topics from the checkpoint store: %w", ctx.Err())
	}
}

// Start starts a cutover and returns its plan, without waiting for it. If the cutover is running or done already, Start
// returns that plan. Errors: *finding.RefusedError and *route.InvalidError.
func (m *Manager) Start(ctx context.Context, req Request) (Plan, error) {
	if err := req.Validate(); err != nil {
		return Plan{}, err
	}
	if target := m.deps.Route.Target; req.To != "" && req.To != target {
		return Plan{}, &route.InvalidError{Key: "to", Value: req.To, Reason: "must be " + target + " in this direction"}
	}
	if req.To == "" && req.Kind.HasDestination() && m.deps.Route.ID().Direction == route.Reverse {
		return Plan{}, m.destinationRequired()
	}
	current, err := m.leading(ctx)
	if err != nil {
		return Plan{}, err
	}
	return start(ctx, current, &req)
}

// urgentTime is how long every plan is urgent. A plan that takes longer is waiting for records or for an operator.
const urgentTime = time.Minute

// Urgent reports whether a plan is running that the requests of viewers must not delay. A failover, and a plan that moves
// clients, are urgent until they end. It does no I/O.
func (m *Manager) Urgent() bool {
	current := m.loaded()
	return current != nil && slices.ContainsFunc(current.plans.List().Running(), func(running *storedPlan) bool {
		return running.Data.Kind == Failover || running.Data.movesClients() || time.Since(running.Started) < urgentTime
	})
}

// destinationRequired returns the refusal of a reverse direction, whose target is never the default destination.
func (m *Manager) destinationRequired() error {
	var found finding.Set
	found.Add(finding.Of(status.DestinationRequired), "")
	blockers := found.List(finding.Context{Target: m.deps.Route.Source}, finding.Refuses, finding.Fails)
	blockers[0].Remedy = fmt.Sprintf("To move the topics back, set `to` to %q.", m.deps.Route.Target)
	return &finding.RefusedError{Blockers: blockers}
}

// Cancel ends a plan for the topics that are at a step that does not commit. It continues for the other topics. Errors:
// *route.NotFoundError and *finding.RefusedError.
func (m *Manager) Cancel(ctx context.Context, id string) (Plan, error) {
	current, err := m.holderOf(ctx, id)
	if err != nil {
		return Plan{}, err
	}
	return current.cancel(ctx, id, "an operator canceled it")
}

// AbandonRebuild removes a topic that an interrupted rebuild has stopped, and reports whether the topic was in that state.
// Such a topic is already unassigned and excluded from discovery, so only its stored rebuild keeps it in the direction.
func (m *Manager) AbandonRebuild(ctx context.Context, topic string) (bool, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return false, err
	}
	return current.rebuilds.abandon(ctx, topic)
}

// Plans lists the stored plans, oldest first, without their reports. From the start of a failback, they include the
// plans of the opposite direction.
func (m *Manager) Plans(ctx context.Context) ([]Plan, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	// The originals are read first, because a failback ends only after it has copied them.
	originals := m.plansToInherit()
	stored := slices.Concat(originals, current.plans.List().All())
	slices.SortStableFunc(stored, func(a, b *storedPlan) int { return cmp.Compare(a.ID, b.ID) })
	stored = slices.CompactFunc(stored, func(a, b *storedPlan) bool { return a.ID == b.ID })

	all := make([]Plan, len(stored))
	for i := range stored {
		all[i] = describe(stored[i])
		all[i].Report = Report{}
	}
	return all, nil
}

// plansToInherit returns the plans of the opposite direction while it hands topics to this one. The route's name selects
// this direction as soon as it has the topics, but driver.copyPlans runs only at the end of the plan.
func (m *Manager) plansToInherit() []*storedPlan {
	manager, _ := m.deps.Opposite.Manager()
	opposite := manager.loaded()
	if opposite == nil {
		return nil
	}
	plans := opposite.plans.List()
	if !slices.ContainsFunc(plans.Running(), reverses) {
		return nil
	}
	return plans.All()
}

// Plan returns the progress and the report of a plan. It returns *route.NotFoundError for an unknown ID.
func (m *Manager) Plan(ctx context.Context, id string) (Plan, error) {
	current, err := m.holderOf(ctx, id)
	if err != nil {
		return Plan{}, err
	}
	return current.report(ctx, id)
}

// holderOf returns the term that has a plan. The route's name selects this direction before the failback of the
// opposite direction has ended. This direction also gets its copy of the finished plan just before the original ends, and
// would refuse the next cutover until then.
func (m *Manager) holderOf(ctx context.Context, id string) (*leader, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	manager, _ := m.deps.Opposite.Manager()
	opposite := manager.loaded()
	if opposite == nil {
		return current, nil
	}
	original := opposite.plans.List().Get(id)
	if current.plans.List().Get(id) == nil || original != nil && original.State == planstate.Running {
		return opposite, nil
	}
	return current, nil
}

// Placement lists the mirrored and the promoted topics. It contacts the source only if discover is true, and then
// includes the topics that were created since the latest discovery.
func (m *Manager) Placement(ctx context.Context, discover bool) (Placement, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return Placement{}, err
	}

	var discoveryErr error
	if discover {
		discoveryErr = current.observer.Discover(ctx)
	}
	if err = current.own.listTopics(ctx); err != nil {
		return Placement{}, err
	}

	lost, err := current.selection.LostPromotions(ctx)
	if err != nil {
		return Placement{}, err
	}

	placement := placementOf(current.own.snapshot(), lost, m.deps.Route.Direction)
	placement.Healthy = current.mirror.LastStatus().Route.Healthy
	if discoveryErr != nil { // a promote can be repeated after its source was shut down
		placement.DiscoveryError = discoveryErr.Error()
	}
	return placement, nil
}

// TopicHistory returns which direction has a topic name, as far as this direction knows.
func (m *Manager) TopicHistory(ctx context.Context, name string) (TopicHistory, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return TopicHistory{}, err
	}
	own := current.own.snapshot()
	if current.deletions.claims(name) { // the generation is the one that the addition of the topic stores
		last := current.pair.directions().stateOf(name)
		return TopicHistory{Known: true, Direction: own.direction, Generation: last.Generation + 1}, nil
	}
	if found, recorded := historyOf(own, name); recorded || own.direction == route.Reverse {
		return found, nil
	}

	checkpoints, err := m.deps.Store.Load(ctx, []route.Partition{{Topic: name}})
	if err != nil {
		return TopicHistory{}, fmt.Errorf("load the checkpoint of topic %s: %w", name, err)
	}
	if len(checkpoints) > 0 || own.excluded(name) {
		return TopicHistory{Known: true, Direction: route.Forward}, nil
	}

	topic, err := current.own.newTopics().describeOne(ctx, name, m.deps.TargetName(name))
	if topic.activeSide() == topicstate.Target {
		return TopicHistory{Known: true, Direction: route.Reverse}, nil
	}
	return TopicHistory{}, err
}

// Promotions lists the promoted topics, sorted. It does no I/O, and returns false until the leader has read them.
func (m *Manager) Promotions() ([]Promotion, bool) {
	if current := m.loaded(); current != nil {
		return listPromotions(current.records.Table()), true
	}
	return nil, false
}

// DescribePromotions is like Promotions, but waits until a new leader has read them, and adds their StandbySettings.
func (m *Manager) DescribePromotions(ctx context.Context) ([]Promotion, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}

	all := listPromotions(current.records.Table())
	var failedBack []string
	for i := range all {
		if all[i].FailedBack {
			failedBack = append(failedBack, all[i].TargetTopic)
		}
	}

	records, err := topicconfig.Records(current.state).Get(ctx, failedBack)
	if err != nil {
		return nil, fmt.Errorf("read the original configs of the topics: %w", err)
	}
	for i := range all {
		all[i].StandbySettings = records[all[i].TargetTopic].Original.Configs
	}
	return all, nil
}

// Readiness describes what a failover of the topics that match the patterns would leave behind. It changes nothing,
// apart from running discovery and the inventory early, so that the verdict is current. It returns *route.InvalidError
// for a pattern that is invalid or matches no topic.
func (m *Manager) Readiness(ctx context.Context, patterns []string) (Readiness, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return Readiness{}, err
	}
	return readiness(ctx, current, patterns)
}

// Facts returns what the cutovers contribute to the status: the promoted partitions, sorted, and the other conditions.
// assigned lists the topics of the assignment, sorted. A promoted topic that is still assigned is omitted, because its
// worker reports it. So is a topic that the opposite direction reports. Facts does no I/O.
func (m *Manager) Facts(assigned []string) (promoted []status.Expected, conditions []status.Condition) {
	current := m.loaded()
	if current == nil {
		return nil, []status.Condition{status.PromotionsUnknown.OfRoute("")}
	}
	return facts(current, assigned)
}

// Returning returns status.Facts.Returning: the topics that a failback has given to this direction after a time. It does no I/O.
func (m *Manager) Returning(after time.Time) map[string]time.Time {
	current := m.loaded()
	if current == nil {
		return nil
	}
	return current.pair.directions().returning(after)
}

// Comparison returns what the rules of a failover find in the latest observation. assigned lists the topics of the
// assignment. It does no I/O.
func (m *Manager) Comparison(assigned []string) status.Comparison {
	current := m.loaded()
	if current == nil {
		return status.Comparison{}
	}
	return current.comparer.Comparison(assigned, failoverConflicts(current.pair.directions()))
}

// Compare renews the observation of Comparison. It also repeats a round of group sync that has found a partition starting.
// It does nothing unless this controller is the leader.
func (m *Manager) Compare(ctx context.Context) {
	current := m.loaded()
	if current == nil {
		return
	}
	current.comparer.Refresh(ctx)

	starting := func(group groupsync.Group) bool { return group.Problem == groupsync.NotMirroring && !group.Stale() }
	if synced := current.groups.last(); synced != nil && slices.ContainsFunc(synced.Groups, starting) {
		_, _ = current.groups.SyncNow(ctx, groupsync.Request{}) // after an error, the previous round stays in the status
	}
}

// HandleVerdict renews the observation of Comparison soon if a verdict differs from the previous one. It does no I/O,
// and m may be nil.
func (m *Manager) HandleVerdict(verdict *status.Route) {
	if current := m.loaded(); current != nil {
		current.comparer.HandleVerdict(verdict)
	}
}

// Gaps returns the service for the known gaps of the direction.
func (m *Manager) Gaps() *gaps.Service {
	return &gaps.Service{Leading: func(ctx context.Context) (*gaps.Watcher, error) {
		current, err := m.leading(ctx)
		if err != nil {
			return nil, err
		}
		return current.watcher, nil
	}}
}

// Gateways returns the service for the gateways of the route.
func (m *Manager) Gateways() *gateways.Service {
	return &gateways.Service{
		Route: m.deps.Route,
		Store: m.deps.Store,
		Poll:  m.cfg.Poll,
		Leading: func(ctx context.Context) (*gateways.Direction, error) {
			current, err := m.leading(ctx)
			if err != nil {
				return nil, err
			}
			return current.own.gatewaySide(), nil
		},
		Current: m.currentGateways,
	}
}

func (m *Manager) currentGateways() *gateways.Direction {
	if current := m.loaded(); current != nil {
		return current.own.gatewaySide()
	}
	return nil
}

// GroupRules returns the effects of the cutovers on group sync.
func (m *Manager) GroupRules(ctx context.Context) (groupsync.Cutovers, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return groupsync.Cutovers{}, err
	}
	now := current.own.snapshot()
	rules := groupsync.Cutovers{
		Promoted:   map[string]bool{},
		Settled:    map[string]bool{},
		FailedBack: map[string]bool{},
		Resuming:   m.Resuming(),
		Ended:      now.copiesNothing(),
		Gaps:       now.gaps,
		Returned: func(source route.Partition, target route.TopicID) route.Offset {
			return now.Returned[source.Topic].Start(target, source.Partition)
		},
	}
	for name, record := range now.Promoted {
		rules.Promoted[name] = true
		rules.Settled[name] = record.Settled()
	}
	for name := range now.Returned {
		rules.FailedBack[name] = true
	}
	return rules, nil
}

// Activity returns what the direction still does. It waits until the promoted topics have been read.
func (m *Manager) Activity(ctx context.Context) (route.Activity, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return route.Activity{}, err
	}
	both := current.pair.directions()
	hasAll := both.own.direction == route.Forward || both.opposite != nil && both.opposite.idle() && !both.own.ended()
	return route.Activity{Ended: both.own.copiesNothing(), Idle: both.own.idle(), Partial: !hasAll}, nil
}

// Usage lists the topics again, and describes them for Deps.Companion.
func (m *Manager) Usage(ctx context.Context) (companion.Usage, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return companion.Usage{}, err
	}
	if err = current.own.listTopics(ctx); err != nil {
		return companion.Usage{}, err
	}
	return current.pair.directions().usage(), nil
}

// Resuming returns the topics that may be unassigned only because a rebuild or a failback has not finished. Facts
// describes them, so no other component reports them as not mirrored. It does no I/O.
func (m *Manager) Resuming() map[string]bool {
	if current := m.loaded(); current != nil {
		return current.pair.directions().resuming()
	}
	return nil
}

// Discovered returns those of the selected source topics that the direction must add, and stores the records of the
// standbys. blocked has the result of Deps.Foreign for the topics that must not start.
func (m *Manager) Discovered(
	ctx context.Context, standbys, copyOnly []string,
) (admitted []string, blocked map[string]error, err error) {
	current, err := m.leading(ctx)
	if err != nil {
		return nil, nil, err
	}
	current.awaitBothTerms(ctx)
	return current.admission.discovered(ctx, standbys, copyOnly)
}

// CheckTarget returns an error if the target topic of a source topic that an operator has named may have another owner.
func (m *Manager) CheckTarget(ctx context.Context, topic string) error {
	current, err := m.leading(ctx)
	if err != nil {
		return err
	}
	return current.admission.checkNamed(ctx, topic)
}

// Adding stores the record of a source topic that an operator is about to add.
func (m *Manager) Adding(ctx context.Context, topic string) error {
	current, err := m.leading(ctx)
	if err != nil {
		return err
	}
	return current.admission.record(ctx, []string{topic})
}

// Delete stores that the source has deleted topics, and returns those that may leave the assignment now. The others wait for a
// running plan, or until the workers have written the records that they hold. manual tells whether an operator had added a topic.
func (m *Manager) Delete(ctx context.Context, manual map[string]bool) ([]string, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	return current.deletions.record(ctx, manual)
}

// Deleted returns the topics that were deleted on their active cluster, by their names on the source.
func (m *Manager) Deleted(ctx context.Context) (map[string]route.DeletedTopic, error) {
	current, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	both := current.pair.directions()
	all := map[string]route.DeletedTopic{}
	for name := range both.deletedOn(topicstate.Source) {
		all[name] = route.DeletedTopic{}
	}
	for name := range both.deletedOn(topicstate.Target) {
		all[name] = route.DeletedTopic{OnTarget: true}
	}
	return all, nil
}

// FormerlyManual returns the topics that an operator had added before the source deleted them. It does no I/O.
func (m *Manager) FormerlyManual() map[string]bool {
	current := m.loaded()
	if current == nil {
		return nil
	}
	both := current.pair.directions()
	manual := map[string]bool{}
	for name := range both.own.Records {
		if both.wasManual(name) {
			manual[name] = true
		}
	}
	return manual
}

// Added lists the direction in the status of the route, after it has got new topics. The leader repeats that after an error.
func (m *Manager) Added(ctx context.Context) {
	current := m.loaded()
	if current == nil {
		return
	}
	if _, exists := current.pair.opposite(); !exists && len(current.records.Table().Records) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.ReadTimeout)
	defer cancel()
	if current.own.listTopics(ctx) == nil {
		_ = current.pair.publish(ctx)
	}
}

// MirroredBack reports whether the opposite direction is known to mirror a target topic. It does no I/O.
func (m *Manager) MirroredBack(target string) bool {
	current := m.loaded()
	return current != nil && current.pair.directions().mirrorsBack(target)
}

// OppositeHas reports whether the opposite direction is known to mirror a source topic's copy, or to have a newer record that
// stops the topic. Only a cutover may then give the topic to this direction. It does no I/O.
func (m *Manager) OppositeHas(topic string) bool {
	current := m.loaded()
	if current == nil {
		return false
	}
	both := current.pair.directions()
	if state := both.stateOf(topic); state.Phase != topicstate.None {
		return state.Stopped()
	}
	return both.mirrorsBack(m.deps.TargetName(topic))
}

// RetiredByOpposite returns those of the topics that the opposite direction has retired. It does no I/O.
func (m *Manager) RetiredByOpposite(topics []string) []string {
	current := m.loaded()
	if current == nil {
		return nil
	}
	both := current.pair.directions()
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		return !both.stateOf(name).Is(topicstate.Source, topicstate.Retired)
	})
}

// OppositeCopiesTo reports whether a source topic is known to be the copy of a copy-only topic of the opposite direction.
// It does no I/O.
func (m *Manager) OppositeCopiesTo(topic string) bool {
	if m == nil {
		return false
	}
	opposite, _ := m.deps.Opposite.Manager()
	return opposite != nil && opposite.deps.Selection.IsCopyOnlyTarget(topic)
}

// RestoreDocuments adds the missing documents of a backup to the store, and reloads the cutovers that the term keeps in
// memory. Documents are never deleted, so a row that was deleted after the backup, such as a promotion that has ended,
// does not return. The lineage records outlast the state, so they decide about the promotions that they list.
//
// promoted reports whether a topic is promoted at the time of its call. It does no I/O.
func (m *Manager) RestoreDocuments(
	ctx context.Context, saved offsets.Documents,
) (promoted func(topic string) bool, err error) {
	current, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	listed, err := m.deps.Lineage.All(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the promoted topics from the route's group __causeway.* on the target: %w", err)
	}
	if err = current.restore(ctx, maps.Clone(saved), listed); err != nil {
		return nil, fmt.Errorf("restore the promotions and the other tables: %w", err)
	}
	return func(topic string) bool { return current.records.Table().Promoted[topic] != nil }, nil
}
