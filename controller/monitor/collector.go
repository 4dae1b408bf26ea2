package monitor

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/keys"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// joinGrace is how long a starting process may take to find a leader, before the cause is reported as a problem.
	joinGrace = 10 * time.Second
	// maxStall is how long the checkpoint of a lagging partition may stay unchanged while the partition counts as being
	// copied. It applies only to workers that serve no API, and is twice uReplicator's commit interval.
	maxStall = 2 * time.Minute
	// troubleInterval is the time between two evaluations of a route that has status.Trouble.
	troubleInterval = 2 * time.Second
)

// Backend reports the health of a coordination backend.
type Backend interface {
	// Problem returns the reason why the backend is unusable at the moment, or nil. It does no I/O.
	Problem() error
	// Conflict returns the reason why a live process is excluded from the deployment, or nil. It does no I/O.
	Conflict() error
}

// Deps are the dependencies of a Collector.
type Deps struct {
	RouteName string
	ID        string // the ID of this process
	Term      controller.CurrentTerm
	Leader    *LeaderWatch
	Workers   *reports.Poller
	Progress  *Progress
	// SourceCluster and TargetCluster are the names of the clusters.
	SourceCluster, TargetCluster string
	// TargetName returns a topic's name on the target, or "" if only the workers know it.
	TargetName func(topic string) string
	// CopyOnly returns status.Facts.CopyOnly, and CopyOnlyByDefault returns status.Facts.CopyOnlyByDefault.
	CopyOnly          func() map[string]route.CopyOnly
	CopyOnlyByDefault func() bool
	// Ignored returns the entries of route.readiness.ignore.
	Ignored func() []status.Ignore
	// CatalogProblem returns the reason why the list of routes may be incomplete, or nil.
	CatalogProblem func() error
	// StateLimits says why the route would or might lose its state together with its source cluster.
	StateLimits []status.Condition

	// Each of the remaining fields is nil if the route does not have that component.
	Source, Target *clients.Set
	Store          controller.Checkpoints
	Documents      offsets.DocumentStore
	Backend        Backend
	Cutovers       *cutover.Manager
	Groups         *groupsync.Syncer
	Configs        *metasync.Syncer
	Schemas        *schemasync.Syncer
	Inventory      *inventory.Job
	Keys           *keys.Job
}

// Collector collects the facts about a route, and leaves the verdict to status.Evaluate. It is safe for concurrent use.
type Collector struct {
	deps        Deps
	created     time.Time
	since       status.Tracker
	draining    atomic.Bool
	point       pointKeeper
	lastVerdict atomic.Pointer[completeVerdict]

	evaluations atomic.Uint64 // the number of evaluations that have begun
	evaluating  sync.Mutex    // allows one evaluation at a time, and guards the fields below
	latest      *status.Status
	trouble     status.Trouble
}

// completeVerdict is a verdict on all partitions, with a time at which it was true, or an earlier time.
type completeVerdict struct {
	route *status.Route
	at    time.Time
}

// NewCollector returns a Collector. It does no I/O.
func NewCollector(deps Deps) *Collector { return &Collector{deps: deps, created: time.Now()} }

// Run keeps the facts current until ctx ends. It looks up the leader and measures the progress. While this process is the
// leader, it also polls the workers.
func (c *Collector) Run(ctx context.Context) {
	// A poll blocks while the backend hangs. It must not delay the lookup, whose error names that outage.
	var running sync.WaitGroup
	running.Go(func() { c.deps.Workers.Run(ctx, c.deps.Leader.leads) })
	running.Go(func() { c.deps.Leader.run(ctx) })
	running.Go(func() { c.deps.Progress.run(ctx) })
	running.Go(func() { c.followTrouble(ctx) })
	if c.deps.Documents != nil {
		running.Go(func() { c.keepPoint(ctx) })
	}
	running.Wait()
}

// followTrouble evaluates the route often while it has trouble, until ctx ends. The regular evaluations are 10 seconds apart,
// so they cannot distinguish a recovery from a short gap between two symptoms.
func (c *Collector) followTrouble(ctx context.Context) {
	// All routes tick at the same instants, so that an idle process rarely wakes up.
	for backoff.Sleep(ctx, troubleInterval-time.Duration(time.Now().UnixNano())%troubleInterval) {
		c.evaluating.Lock()
		ongoing := c.trouble.Ongoing()
		c.evaluating.Unlock()
		if ongoing {
			c.Status()
		}
	}
}

// SetDraining makes the status show that the process is shutting down.
func (c *Collector) SetDraining() { c.draining.Store(true) }

// HandleLeaderVerdict takes the complete verdict of another process, which was true at the given time or later. If this
// process becomes the leader, or if the route has none, the grace period of a fault then does not start again.
func (c *Collector) HandleLeaderVerdict(r status.Route, at time.Time) {
	c.evaluating.Lock()
	defer c.evaluating.Unlock()
	c.trouble = c.trouble.After(&r, time.Now())
	c.remember(r, at)
}

// remember keeps a complete verdict for the time without a leader, unless a later one is known.
func (c *Collector) remember(r status.Route, at time.Time) {
	if last := c.lastVerdict.Load(); last == nil || !at.Before(last.at) {
		c.lastVerdict.Store(&completeVerdict{&r, at})
	}
}

// Status returns what this process knows about the route and its partitions. It does no I/O. Concurrent callers
// share an evaluation, which bounds its memory. The result is always from an evaluation that began after the call.
func (c *Collector) Status() *status.Status {
	before := c.evaluations.Load()
	c.evaluating.Lock()
	defer c.evaluating.Unlock()
	if c.evaluations.Load() == before {
		c.evaluations.Add(1)
		c.latest = c.evaluate()
	}
	return c.latest
}

func (c *Collector) evaluate() *status.Status {
	known := c.deps.Workers.Current()
	now := time.Now()
	facts := status.Facts{
		RouteName:         c.deps.RouteName,
		SourceName:        c.deps.SourceCluster,
		TargetName:        c.deps.TargetCluster,
		Self:              c.deps.ID,
		CopyOnlyByDefault: c.deps.CopyOnlyByDefault(),
		Process:           status.Observed(now, c.processConditions()...),
		Reports:           map[string]*status.Report{},
		Source:            reachability(c.deps.Source, now),
		Target:            reachability(c.deps.Target, now),
	}
	term, err := c.deps.Term()
	if err == nil {
		c.addLeaderFacts(&facts, term, known, now)
	} else {
		c.addOwnFacts(&facts, known, now)
	}

	c.stamp(&facts, now)

	facts.Trouble = c.trouble
	s := status.Evaluate(&facts, now)
	c.trouble = s.Trouble
	if !s.Route.Partial {
		c.point.record(term, s.Route.RecoveryPoint)
		c.remember(s.Route, now)
		c.deps.Cutovers.HandleVerdict(&s.Route)
	}
	if slices.ContainsFunc(s.Route.Conditions, startingOrMoving) {
		c.deps.Workers.PollSoon()
	}
	return s
}

// stamp sets the start times of the conditions that this process has found itself.
func (c *Collector) stamp(facts *status.Facts, now time.Time) {
	// Other components may own these slices.
	facts.Process.Conditions = slices.Clone(facts.Process.Conditions)
	facts.Topics.Conditions = slices.Clone(facts.Topics.Conditions)
	lists := [][]status.Condition{facts.Process.Conditions, facts.Topics.Conditions}
	for i := range facts.Expected {
		if conditions := facts.Expected[i].Conditions; len(conditions) > 0 {
			lists = append(lists, conditions)
		}
	}
	c.since.Stamp(now, lists...)
}

func startingOrMoving(condition status.Condition) bool {
	code := condition.Code
	return code == status.PartitionUnknown || code == status.PartitionDraining || code.Entry().State == status.StateStarting
}

// reachability returns whether a cluster responds to this process. If only the workers know the cluster, their reports
// show that.
func reachability(cluster *clients.Set, now time.Time) status.Observation {
	if cluster == nil {
		return status.Observed(now)
	}
	return cluster.Status()
}

func (c *Collector) processConditions() []status.Condition {
	all := offsets.Conditions(c.deps.Store)
	if c.draining.Load() {
		all = append(all, status.Draining.OfRoute(""))
	}
	if err := c.deps.CatalogProblem(); err != nil {
		unknown := status.RoutesUnknown.OfRoute(err.Error())
		unknown.Scope = status.ScopeDeployment
		all = append(all, unknown)
	}

	leader := c.deps.Leader.latest.Load()
	problem := leader.err
	if c.deps.Backend != nil {
		if err := c.deps.Backend.Problem(); err != nil {
			problem = err
		}
		if err := c.deps.Backend.Conflict(); err != nil {
			all = append(all, status.DuplicateProcess.OfRoute(err.Error()))
		}
	}

	leads := c.deps.Leader.leads()
	switch {
	// A process that has never seen a leader may not have joined the election, so it does not know whether there is a
	// leader.
	case !leads && !leader.seen && (problem == nil || time.Since(c.created) < joinGrace):
		message := "waiting for a leader"
		if problem != nil {
			message += ": " + problem.Error()
		}
		all = append(all, status.RouteStarting.OfRoute(message))
	case problem != nil:
		all = append(all, status.StateUnavailable.OfRoute(problem.Error()))
	case !leads && !leader.found:
		all = append(all, status.NoLeader.OfRoute(""))
	}
	return all
}

// addOwnFacts adds what a process that is not the leader knows: the partitions of its own worker.
func (c *Collector) addOwnFacts(facts *status.Facts, known *reports.Snapshot, now time.Time) {
	if last := c.lastVerdict.Load(); last != nil && last.at.Before(now) {
		facts.CompleteAt = last.at
		facts.Last = last.route
		facts.ProvenEarlier = last.route.RecoveryPoint
	}
	if _, hasWorker := c.deps.Workers.LocalID(); !hasWorker {
		return
	}

	own := &known.ByWorker[facts.Self].Report
	facts.Reports[facts.Self] = own
	facts.Expected = own.Expected(facts.Self)
	for i, reported := range own.Partitions {
		progress := known.Progress(reported.Source(), facts.Self, reported, now)
		c.deps.Progress.setRecoveryPoint(&facts.Expected[i], progress, &facts.Listed)
	}
}

// addLeaderFacts adds the assignment, the reports of all live workers, and the results of the leader's jobs.
func (c *Collector) addLeaderFacts(facts *status.Facts, term *controller.Term, known *reports.Snapshot, now time.Time) {
	facts.CompleteAt = now
	facts.Topics = term.Selection.Observation(now)
	facts.Inventory = c.observeInventory(now)
	facts.Ignore = c.deps.Ignored()
	facts.Groups = status.Observed(now) // without group sync, the inventory reports the groups
	facts.GroupTotals = &status.GroupTotals{}
	if c.deps.Groups != nil && c.deps.Groups.Enabled() {
		facts.Groups, facts.GroupTotals = c.deps.Groups.Observation()
	}

	listing := term.Selection.Listing()
	facts.Listed = listing.Listed
	state := term.State()
	facts.ProvenEarlier = c.point.follow(term, state, listing)
	if c.deps.Schemas != nil {
		facts.Schemas = new(c.deps.Schemas.Observation(state.TopicNames()))
	}
	for id, r := range known.ByWorker {
		if state.Workers[id].Live {
			facts.Reports[id] = &r.Report
		}
	}
	for _, id := range known.WithoutAPI {
		if state.Workers[id].Live && facts.Reports[id] == nil {
			facts.Reports[id] = &status.Report{Observation: status.Observed(now, status.WorkerWithoutAPI.OfRoute(""))}
		}
	}
	if state.Paused(route.AllTopics) {
		facts.Process.Conditions = append(facts.Process.Conditions, status.RoutePaused.OfRoute(""))
	}

	facts.CopyOnly = c.deps.CopyOnly()
	c.addAssigned(facts, term, state, known, now)
	c.addCutovers(facts, state.TopicNames())
	if row, loaded := c.point.current(term); loaded && c.deps.Cutovers != nil {
		facts.Returning = c.deps.Cutovers.Returning(row.Latest)
	}
}

// addAssigned adds the partitions of the assignment.
func (c *Collector) addAssigned(
	facts *status.Facts, term *controller.Term, state *coordination.State, known *reports.Snapshot, now time.Time,
) {
	facts.Expected = make([]status.Expected, 0, state.PartitionCount())
	facts.Origins = make(map[string]string, len(state.Topics))
	sourceUp := len(facts.Source.Conditions) == 0 // during an outage, the measured lag is old
	cursor := known.Cursor()
	for _, name := range state.TopicNames() {
		topic := state.Topics[name]
		facts.Origins[name] = topic.Origin
		target := c.deps.TargetName(name)
		if target == "" {
			target = known.TargetName(name)
		}

		for n := range topic.Partitions {
			id := route.Partition{Topic: name, Partition: n}
			owner := topic.Owner(n)
			reported := cursor.Find(owner, id)
			p := assigned(state, id, owner, reported != nil)
			p.TargetTopic = target
			progress := known.Progress(id, p.Worker, reported, now)
			c.deps.Progress.setRecoveryPoint(&p, progress, &facts.Listed)

			if !progress.CaughtUp { // otherwise the report is current, and shows that the partition is being copied
				sample, measured := term.Lag.Table().Latest(id)
				if measured && sourceUp {
					p.Measured = measuredLag(sample, &p)
				}
				if r := facts.Reports[p.Worker]; r != nil && status.Has(r.Conditions, status.WorkerWithoutAPI) {
					r.Partitions = append(r.Partitions, fromExternalView(&p, state.Views[name][n][p.Worker], sample.Stalled))
				}
			}
			facts.Expected = append(facts.Expected, p)
		}
	}
}

// observeInventory returns status.Facts.Inventory.
func (c *Collector) observeInventory(now time.Time) status.Observation {
	if c.deps.Inventory == nil {
		return status.Observed(now,
			status.InventoryIncomplete.OfRoute("the controller's options lack a cluster or the checkpoint store"))
	}
	o := c.deps.Inventory.Observation()
	if c.deps.Configs != nil {
		o.Conditions = append(o.Conditions, c.deps.Configs.Conditions()...)
	}
	return o
}

// addCutovers adds the promoted partitions, which have no worker. assigned lists the other topics.
func (c *Collector) addCutovers(facts *status.Facts, assigned []string) {
	if c.deps.Cutovers == nil {
		blocker := status.FailoverBlocked.OfRoute("the controller lacks the address of a cluster or of the checkpoint store")
		facts.Process.Conditions = append(facts.Process.Conditions, blocker)
		facts.Comparison.Differences = status.Observed(facts.CompleteAt)
		facts.Comparison.Blockers = status.Observed(facts.CompleteAt, blocker)
		return
	}

	c.deps.Keys.SetReports(facts.Reports, facts.CompleteAt)
	standbys := slices.DeleteFunc(slices.Clone(assigned), func(name string) bool { return facts.CopyOnly[name] != "" })
	facts.Comparison = c.deps.Cutovers.Comparison(standbys)
	promoted, ofRoute := c.deps.Cutovers.Facts(assigned)
	if len(standbys) > 0 {
		ofRoute = append(ofRoute, c.deps.StateLimits...)
	}
	facts.Expected = append(facts.Expected, promoted...)
	facts.Process.Conditions = append(facts.Process.Conditions, ofRoute...)
	if len(promoted) > 0 {
		slices.SortStableFunc(facts.Expected, func(a, b status.Expected) int {
			return strings.Compare(a.Source.Topic, b.Source.Topic)
		})
	}
}

// assigned returns what the coordination state says about a partition. A pause is shown only when the owner no longer
// runs the partition or reports the pause itself, so that no record is copied after the status says paused.
func assigned(state *coordination.State, id route.Partition, owner string, reported bool) status.Expected {
	expected := status.Expected{Source: id}
	switch {
	case owner == "":
		expected.Add(status.NoWorker, "no worker is available")
	case !state.Workers[owner].Live:
		expected.Add(status.NoWorker, "its worker "+owner+" is down")
	default:
		expected.Worker = owner
	}

	switch {
	case reported:
	case state.Topics[id.Topic].Blacklisted(id.Partition):
		expected.Add(status.PartitionPaused, "it is blacklisted")
	case state.Paused(route.AllTopics):
		expected.Add(status.PartitionPaused, "its route is paused")
	case state.Paused(id.Topic):
		expected.Add(status.PartitionPaused, "its topic is paused")
	}
	return expected
}

// measuredLag returns the lag that the controller has measured from the source and the checkpoints.
func measuredLag(sample lag.Sample, expected *status.Expected) *status.Partition {
	p := status.UnknownPartition(expected.Source)
	p.SourceLastStable = sample.End
	p.Committed = sample.Committed
	p.SourceEnd = sample.End + route.Offset(sample.HeldBack)
	p.HeldBackRecords = sample.HeldBack
	if sample.Records != 0 {
		p.LagRecords = sample.Records // only a worker knows the size of the records
		p.LagSeconds = sample.Time.Seconds()
	} else if expected.RecoveryPointSeconds <= 0 || sample.HeldBack > 0 { // the recovery point is measured more often than the lag
		p.LagRecords = 0
		p.LagBytes = 0
	}
	return &p
}

// fromExternalView returns the report of a partition whose worker serves no API, such as a worker of uReplicator.
func fromExternalView(expected *status.Expected, state string, stalled time.Duration) *status.Partition {
	p := expected.Unreported()
	switch {
	case state == coordination.Failed:
		p.Add(status.PartitionHalted, "its worker reports ERROR")
	case state != coordination.Online || p.Troubled():
	case stalled > maxStall:
		p.Add(status.PartitionUnknown, "its checkpoint does not advance, and its worker serves no API")
	default:
		p.Copying = true
	}
	return &p
}
