package controlplane

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// watchInterval is the time between two lookups of the leader, and between two polls while partitions are starting.
	watchInterval = time.Second
	// earlyPollFactor is the minimum ratio of the pause before such a poll to the duration of the last poll. When thousands of
	// partitions start, their reports would otherwise take the CPU time that the start needs.
	earlyPollFactor = 10
	// leaderLookupTimeout is the timeout for looking up the current leader.
	leaderLookupTimeout = 2 * time.Second
	// joinGrace is how long a starting process may take to find a leader, before the cause is reported as a problem.
	joinGrace = 10 * time.Second
	// maxStall is how long the checkpoint of a lagging partition may stay unchanged while the partition counts as being
	// copied. It applies only to workers that serve no API, and is twice uReplicator's commit interval.
	maxStall = 2 * time.Minute
)

// The methods in this file collect the facts about the whole route, and leave the verdict to status.Evaluate.

// completeVerdict is a verdict on all partitions, with a time at which it was true, or an earlier time.
type completeVerdict struct {
	route *status.Route
	at    time.Time
}

// remember keeps a complete verdict for the time without a leader, unless a later one is known.
func (c *Controller) remember(r status.Route, at time.Time) {
	if last := c.lastVerdict.Load(); last == nil || !at.Before(last.at) {
		c.lastVerdict.Store(&completeVerdict{&r, at})
	}
}

// leaderLookup is the result of looking up the leader.
type leaderLookup struct {
	found bool
	err   error
	seen  bool // the process has found a leader at least once
}

// watch looks up the leader, and polls the workers while this controller is the leader, until ctx ends.
func (c *Controller) watch(ctx context.Context) {
	var polls sync.WaitGroup
	defer polls.Wait()
	// A poll blocks while the backend hangs. It must not delay the lookup, whose error names that outage.
	polls.Go(func() {
		var took time.Duration
		backoff.Every(ctx, watchInterval, func() {
			start := time.Now()
			age := time.Since(c.workers.last.Load().at)
			if _, err := c.Term(); err == nil && (age >= earlyPollFactor*took && c.pollSoon.Swap(false) || age >= pollInterval-watchInterval/2) {
				_ = c.workers.poll(ctx) // the reports show which workers do not respond
				took = time.Since(start)
			}
		})
	})
	backoff.Every(ctx, watchInterval, func() {
		next := leaderLookup{found: true, seen: true}
		if _, notLeading := c.Term(); notLeading != nil {
			lookup, cancel := context.WithTimeout(ctx, leaderLookupTimeout)
			defer cancel()
			leader, err := c.Leader(lookup)
			next.found = err == nil && leader.ID != ""
			next.err = err
			if !next.found {
				next.seen = c.leader.Load().seen
			}
		}
		c.leader.Store(&next)
	})
}

// Status implements api.Mirror.
func (c *Controller) Status() *status.Status {
	known := c.workers.current()
	now := time.Now()
	f := status.Facts{
		Self:    c.deps.ID,
		Process: status.Observed(now, c.processConditions()...),
		Reports: map[string]*status.Report{},
		Source:  reachability(c.deps.Source, now),
		Target:  reachability(c.deps.Target, now),
	}
	if t, err := c.Term(); err == nil {
		c.addLeaderFacts(&f, t, known, now)
	} else {
		c.addOwnFacts(&f, known, now)
	}
	stamped := slices.Concat(f.Process.Conditions, f.Topics.Conditions)
	n := len(f.Process.Conditions)
	c.since.Stamp(now, stamped, f.Expected)
	f.Process.Conditions, f.Topics.Conditions = stamped[:n], stamped[n:]
	s := status.Evaluate(&f, now)
	if !s.Route.Partial {
		c.remember(s.Route, now)
	}
	if slices.ContainsFunc(s.Route.Conditions, func(one status.Condition) bool {
		return one.Code == status.PartitionUnknown || one.Code == status.PartitionDraining || one.Code.Entry().State == status.StateStarting
	}) {
		c.pollSoon.Store(true)
	}
	return s
}

// reachability returns whether a cluster responds to this process. If only the workers know the cluster, their reports
// show that.
func reachability(cluster *clients.Set, now time.Time) status.Observation {
	if cluster == nil {
		return status.Observed(now)
	}
	return cluster.Status()
}

func (c *Controller) processConditions() []status.Condition {
	all := offsets.Conditions(c.deps.Store)
	if c.draining.Load() {
		all = append(all, status.Draining.OfRoute(""))
	}
	if c.deps.Routes != nil {
		if err := c.deps.Routes.CatalogProblem(c.file.Target.Name); err != nil {
			all = append(all, status.Condition{
				Code:    status.RoutesUnknown,
				Scope:   status.ScopeDeployment,
				Message: err.Error(),
			})
		}
	}
	leader := c.leader.Load()
	problem := leader.err
	if c.deps.Backend != nil {
		problem = cmp.Or(c.deps.Backend.Problem(), problem)
		if err := c.deps.Backend.Conflict(); err != nil {
			all = append(all, status.DuplicateProcess.OfRoute(err.Error()))
		}
	}
	_, notLeading := c.Term()
	switch {
	// A process that has never seen a leader may not have joined the election, so it does not know whether there is a leader.
	case notLeading != nil && !leader.seen && (problem == nil || time.Since(c.created) < joinGrace):
		message := "waiting for a leader"
		if problem != nil {
			message += ": " + problem.Error()
		}
		all = append(all, status.RouteStarting.OfRoute(message))
	case problem != nil:
		all = append(all, status.StateUnavailable.OfRoute(problem.Error()))
	case notLeading != nil && !leader.found:
		all = append(all, status.NoLeader.OfRoute(""))
	}
	return all
}

// addOwnFacts adds what a process that is not the leader knows: the partitions of its own worker.
func (c *Controller) addOwnFacts(f *status.Facts, known *reports, now time.Time) {
	if last := c.lastVerdict.Load(); last != nil && last.at.Before(now) {
		f.CompleteAt = last.at
		f.Last = last.route
	}
	if c.workers.local == nil {
		return
	}
	own := &known.byWorker[f.Self].Report
	f.Reports[f.Self], f.Expected = own, own.Expected(f.Self)
	for i := range f.Expected {
		p := &f.Expected[i]
		p.RecoveryPointSeconds = c.recoveryPointSeconds(known.progress(p.Source(), f.Self, now))
	}
}

// addLeaderFacts adds the assignment, the reports of all live workers, and the results of the leader's jobs.
func (c *Controller) addLeaderFacts(f *status.Facts, t *controller.Term, known *reports, now time.Time) {
	f.CompleteAt = now
	f.Topics = t.TopicsObservation(now)
	f.Inventory = c.observeInventory(now)
	f.Ignore = *c.ignored.Load()
	f.Groups = status.Observed(now) // without group sync, the inventory reports the groups
	if c.groups != nil {
		f.Groups = c.groups.Observation()
	}
	s := t.State()
	for id, r := range known.byWorker {
		if s.Workers[id].Live {
			f.Reports[id] = &r.Report
		}
	}
	for _, id := range known.withoutAPI {
		if s.Workers[id].Live && f.Reports[id] == nil {
			f.Reports[id] = &status.Report{Observation: status.Observed(now, status.WorkerWithoutAPI.OfRoute(""))}
		}
	}
	if s.Paused(route.AllTopics) {
		f.Process.Conditions = append(f.Process.Conditions, status.RoutePaused.OfRoute(""))
	}
	f.Expected = make([]status.Partition, 0, s.PartitionCount())
	for _, name := range s.TopicNames() {
		topic := s.Topics[name]
		target := cmp.Or(c.targetName(name), known.targetName(name))
		for n := range topic.Partitions {
			id := route.Partition{Topic: name, Partition: n}
			p := assigned(s, id, known.of(topic.Owner(n), id) != nil)
			p.TargetTopic, p.RecoveryPointSeconds = target, c.recoveryPointSeconds(known.progress(id, p.Worker, now))
			sample, measured := t.Lags().Latest(id)
			if measured && len(f.Source.Conditions) == 0 { // during an outage, the measurement is old
				addMeasuredLag(sample, &p)
			}
			if r := f.Reports[p.Worker]; r != nil && status.Has(r.Conditions, status.WorkerWithoutAPI) {
				r.Partitions = append(r.Partitions, fromExternalView(&p, s.Views[name][n][p.Worker], sample.Stalled))
			}
			f.Expected = append(f.Expected, p)
		}
	}
	c.addCutovers(f, s.TopicNames())
}

// assigned returns what the coordination state says about a partition. A pause is shown only when the owner no longer
// runs the partition or reports the pause itself, so that no record is copied after the status says paused.
func assigned(s *coordination.State, id route.Partition, reported bool) status.Partition {
	p := status.UnknownPartition(id)
	topic := s.Topics[id.Topic]
	p.TopicOrigin = cmp.Or(topic.Origin, "unknown")
	switch owner := topic.Owner(id.Partition); {
	case owner == "":
		p.Add(status.NoWorker, "no worker is available")
	case !s.Workers[owner].Live:
		p.Add(status.NoWorker, "its worker "+owner+" is down")
	default:
		p.Worker = owner
	}
	switch {
	case reported:
	case topic.Blacklisted(id.Partition):
		p.Add(status.PartitionPaused, "it is blacklisted")
	case s.Paused(route.AllTopics):
		p.Add(status.PartitionPaused, "its route is paused")
	case s.Paused(id.Topic):
		p.Add(status.PartitionPaused, "its topic is paused")
	}
	return p
}

// addMeasuredLag fills in the lag that the controller has measured from the source and the checkpoints.
func addMeasuredLag(sample lag.Sample, p *status.Partition) {
	p.SourceLastStable = sample.End
	p.Committed = sample.Committed
	p.SourceEnd = sample.End + route.Offset(sample.HeldBack)
	p.HeldBackRecords = sample.HeldBack
	if sample.Records != 0 {
		p.LagRecords, p.LagSeconds = sample.Records, sample.Time.Seconds() // only a worker knows the size of the records
	} else if p.RecoveryPointSeconds <= 0 || sample.HeldBack > 0 { // the recovery point is measured more often than the lag
		p.LagRecords = 0
		p.LagBytes = 0
	}
}

// fromExternalView returns the report of a partition whose worker serves no API, such as a worker of uReplicator.
func fromExternalView(expected *status.Partition, state string, stalled time.Duration) status.Partition {
	p := *expected
	p.Conditions = slices.Clone(p.Conditions)
	switch {
	case state == coordination.Failed:
		p.Add(status.PartitionHalted, "its worker reports ERROR")
	case state != coordination.Online || p.Troubled():
	case stalled > maxStall:
		p.Add(status.PartitionUnknown, "its checkpoint does not advance, and its worker serves no API")
	default:
		p.Copying = true
	}
	return p
}

// Excluded implements api.Mirror. It lists the topics that discovery skips, and the assigned topics that the workers do
// not copy.
func (c *Controller) Excluded() []status.Excluded {
	reasons := c.workers.excluded()
	if t, err := c.Term(); err == nil {
		maps.Copy(reasons, t.Excluded())
	}
	out := make([]status.Excluded, 0, len(reasons))
	for _, topic := range slices.Sorted(maps.Keys(reasons)) {
		out = append(out, status.Excluded{Topic: topic, Reason: reasons[topic]})
	}
	return out
}

// WaitCaughtUp implements api.Mirror.
func (c *Controller) WaitCaughtUp(ctx context.Context, topic string, limit int64) (present int64, ok bool, err error) {
	t, err := c.Term()
	if err != nil {
		return 0, false, err
	}
	if promoted, err := c.onlyPromoted(ctx, topic); promoted || err != nil {
		return 0, err == nil, err // the status has the stranded records
	}
	waiting, endWait := context.WithCancel(ctx)
	var commits sync.WaitGroup
	commits.Go(func() { c.workers.requestCommits(waiting) })
	present, ok, err = t.CaughtUp(ctx, topic, limit)
	endWait()
	commits.Wait()
	if ok {
		_ = c.workers.poll(ctx) // the reports show which workers do not respond
		err = cmp.Or(ctx.Err(), t.MeasureLag(ctx))
	}
	return present, ok && err == nil, err
}

// ConfirmTarget implements api.Mirror. It asks the owners of the topic's partitions.
func (c *Controller) ConfirmTarget(ctx context.Context, topic string) error {
	t, err := c.Term()
	if err != nil {
		return err
	}
	owners := map[string]bool{}
	for name, mirrored := range t.State().Topics {
		for p := range mirrored.Partitions {
			if topic == "" || topic == name {
				owners[mirrored.Owner(p)] = true
			}
		}
	}
	return c.workers.confirmTargets(ctx, owners, topic)
}

// addCutovers adds the promoted partitions, which have no worker. assigned lists the other topics.
func (c *Controller) addCutovers(f *status.Facts, assigned []string) {
	if c.cutovers == nil {
		f.Process.Conditions = append(f.Process.Conditions, status.FailoverBlocked.OfRoute("the controller lacks the address of a cluster or of the checkpoint store"))
		return
	}
	promoted, ofRoute := c.cutovers.Facts(assigned)
	if c.stateOnSource && len(assigned) > 0 {
		ofRoute = append(ofRoute, status.StateOnSource.OfRoute(""))
	}
	f.Expected = append(f.Expected, promoted...)
	f.Process.Conditions = append(f.Process.Conditions, ofRoute...)
	if len(promoted) > 0 {
		slices.SortStableFunc(f.Expected, func(a, b status.Partition) int { return strings.Compare(a.Topic, b.Topic) })
	}
}

// onlyPromoted reports whether a topic ("" means the whole route) has only promoted partitions. If it has any, their
// stranded tails are measured again.
func (c *Controller) onlyPromoted(ctx context.Context, topic string) (bool, error) {
	if !c.hasPromoted(func(p cutover.Promotion) bool { return !p.FailedBack && (topic == "" || p.Topic == topic) }) {
		return false, nil
	}
	if err := c.cutovers.CheckSource(ctx); err != nil || topic != "" {
		return true, err
	}
	return !slices.ContainsFunc(c.Status().Partitions, func(p status.Partition) bool { return !p.Promoted() }), nil
}

// hasPromoted reports whether one of the promoted topics matches. It does no I/O.
func (c *Controller) hasPromoted(matches func(cutover.Promotion) bool) bool {
	if c.cutovers == nil {
		return false
	}
	all, _ := c.cutovers.Promotions()
	return slices.ContainsFunc(all, matches)
}
