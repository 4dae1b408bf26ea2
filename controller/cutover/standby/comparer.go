package standby

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

const (
	// The interval between two observations grows with the route, because each one loads all checkpoints. It is one minute
	// for 10,000 partitions.
	minInterval          = 5 * time.Second
	intervalPerPartition = 6 * time.Millisecond
	// earlyPerPartition is the shorter interval after an error, or after a change of the status.
	earlyPerPartition = time.Millisecond
	// tick is the interval at which Run looks for new topics, and minPause is its pause before it accepts a signal.
	tick     = time.Second
	minPause = 50 * time.Millisecond
	// tolerance is how long reads of the target may fail before the status shows it. The election of a partition leader
	// during a rolling restart ends sooner.
	tolerance = 3 * time.Second
	// outageTolerance applies if no broker of the target responds. The probes of the process report that sooner, and a
	// route must not be healthy while its failover is blocked by an outage.
	outageTolerance = 10 * time.Second
	// observeTimeout limits one observation. Each cluster has a shorter limit.
	observeTimeout = time.Minute
	// grace is added to the validity of an observation. It covers the timeouts of a cluster that does not respond.
	grace = 20 * time.Second
)

// Deps are the dependencies of a Comparer. The functions do no I/O, except Search.
type Deps struct {
	Log        hclog.Logger
	Route      route.Route
	Observer   *observe.Observer
	Inspector  *gateways.Inspector
	Promotions func() *topicstate.Table
	// Groups returns the latest round of group sync, or nil.
	Groups func() *groupsync.Status
	// Ignored returns the entries of route.readiness.ignore.
	Ignored func() []status.Ignore
	// Search stores the gaps that must be known before the status uses an observation.
	Search func(context.Context, *observe.Observation)
}

// Comparer compares the clusters of one direction during one term of leadership. It is safe for concurrent use.
type Comparer struct {
	deps  Deps
	since status.Tracker
	wake  chan struct{}
	early atomic.Bool // the next observation is due before the interval has passed

	recording sync.Mutex
	known     atomic.Pointer[evidence]      // never nil
	limits    atomic.Pointer[[]status.Code] // of the latest verdict
	assessed  atomic.Pointer[assessment]
}

// assessment is the result of the rules that read every partition. Each verdict would otherwise repeat them.
type assessment struct {
	known       *evidence
	observed    *observe.Observation // the result of Observer.Updated
	differences finding.Set
	ofFailover  finding.Set
	changedLogs []string // see status.Comparison
	notCovered  []string
}

// NewComparer returns a Comparer. It does no I/O.
func NewComparer(deps Deps) *Comparer {
	c := &Comparer{deps: deps, wake: make(chan struct{}, 1)}
	c.known.Store(&evidence{})
	return c
}

func intervalFor(observed *observe.Observation) time.Duration {
	return max(minInterval, time.Duration(len(observed.Partitions))*intervalPerPartition)
}

// Run keeps the observation recent until ctx ends.
func (c *Comparer) Run(ctx context.Context) {
	var failingSince time.Time // of the reads of the target
	for ; backoff.Sleep(ctx, minPause); backoff.SleepOrWake(ctx, tick, c.wake) {
		if !c.due(ctx) {
			continue
		}
		c.early.Store(false)
		began := time.Now()
		observed, err := c.observe(ctx)
		if err != nil {
			c.deps.Log.Debug("failed to compare the clusters; retrying", "error", err)
			c.early.Store(true)
			backoff.Sleep(ctx, tick)
			continue
		}

		if len(observed.Unread()) > 0 && observed.Status.Route.CutOffFrom() == "" {
			c.early.Store(true)
		}
		if observed.Target.Err == nil && len(check.TargetLeaders(observed)) == 0 {
			failingSince = time.Time{}
		} else if failingSince.IsZero() {
			failingSince = began
		}
		limit := tolerance
		if observed.Target.Err != nil {
			limit = outageTolerance
		}
		if failingSince.IsZero() || time.Since(failingSince) >= limit {
			c.Record(observed)
		}
	}
}

// due reports whether the latest observation is too old, or has other topics than the direction.
func (c *Comparer) due(ctx context.Context) bool {
	latest := c.known.Load().latest
	if latest == nil {
		return true
	}
	age := time.Since(latest.StatusAt)
	switch {
	case age >= intervalFor(latest):
		return true
	case c.deps.Inspector.Registry.View().Hold != nil: // the reads would delay the switch
		return false
	case c.early.Load() && age >= time.Duration(len(latest.Partitions))*earlyPerPartition:
		return true
	case latest.Source.Err != nil && len(latest.Topics) > 0: // without the source, a listing may read all checkpoints
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	topics, err := c.deps.Observer.Topics(ctx)
	return err == nil && !maps.Equal(c.unpromoted(topics), latest.Topics)
}

func (c *Comparer) unpromoted(topics map[string]observe.Topic) map[string]observe.Topic {
	promoted := c.deps.Promotions().Promoted
	topics = maps.Clone(topics)
	maps.DeleteFunc(topics, func(name string, _ observe.Topic) bool { return promoted[name] != nil })
	return topics
}

func (c *Comparer) observe(ctx context.Context) (*observe.Observation, error) {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	topics, err := c.deps.Observer.Topics(ctx)
	if err != nil {
		return nil, err
	}
	observed, err := c.deps.Observer.Background(ctx, c.unpromoted(topics), c.known.Load().latest)
	if err != nil {
		return nil, err
	}
	c.deps.Search(ctx, observed)
	return observed, nil
}

// Refresh observes the clusters now. After an error, the previous observation stays until it expires.
func (c *Comparer) Refresh(ctx context.Context) {
	if observed, err := c.observe(ctx); err == nil {
		c.Record(observed)
	}
}

// Record updates the status with an observation of some or all mirrored topics. It does no I/O.
func (c *Comparer) Record(observed *observe.Observation) {
	c.recording.Lock()
	defer c.recording.Unlock()
	known := c.known.Load()
	if known.latest != nil && observed.StatusAt.Before(known.latest.StatusAt) {
		return
	}

	mirrored, _ := c.deps.Observer.LastTopics()
	validUntil := time.Now().Add(2*intervalFor(observed) + grace)
	if validUntil.Before(known.validUntil) { // the interval is that of all topics
		validUntil = known.validUntil
	}
	next := known.with(observed, c.unpromoted(mirrored), validUntil)
	c.known.Store(next)
	if next.latest != observed {
		c.observeSoon()
	}
}

func (c *Comparer) observeSoon() {
	c.early.Store(true)
	backoff.Wake(c.wake)
}

// HandleVerdict requests an observation if the limits of the readiness have changed. For example, partitions have
// started, or an outage has ended. It does no I/O.
func (c *Comparer) HandleVerdict(verdict *status.Route) {
	var codes []status.Code
	for i := range verdict.Conditions {
		if condition := &verdict.Conditions[i]; condition.Failover != "" {
			codes = append(codes, condition.Code)
		}
	}
	previous := c.limits.Swap(&codes)
	if previous == nil || !slices.Equal(*previous, codes) {
		c.observeSoon()
	}
}

// Earlier returns the known differences of the topics that an observation could not read. It does no I/O.
func (c *Comparer) Earlier(observed *observe.Observation) finding.Set {
	return c.known.Load().earlier(observed)
}

// Comparison applies the rules to the latest observation. assigned lists the topics of the assignment, and refusals has
// the findings about the request itself. It does no I/O.
func (c *Comparer) Comparison(assigned []string, refusals finding.Set) (result status.Comparison) {
	known := c.known.Load()
	if known.latest == nil {
		return result
	}
	assessed := c.assess(known)
	observed := assessed.observed.WithGroups(c.deps.Groups())

	result.ChangedLogs = assessed.changedLogs
	result.NotCovered = assessed.notCovered
	result.Blockers.ValidUntil = known.validUntil
	result.Differences.ValidUntil = known.validUntil
	for _, name := range slices.Concat(assigned, observed.Names()) {
		if observed.Promotions.Promoted[name] != nil {
			continue
		}
		if !observed.Selects(name) {
			result.Blockers.ValidUntil = time.Time{}
		}
		if until := known.comparedUntil[name]; until.Before(result.Differences.ValidUntil) {
			result.Differences.ValidUntil = until
		}
	}

	texts := finding.Context{Policy: c.policy(), Source: c.deps.Route.Source, Target: c.deps.Route.Target}
	differences := slices.Clip(assessed.differences)
	ofFailover := c.blockers(observed, assessed.ofFailover)
	for _, item := range ofFailover {
		stopsClients := item.Code == status.TopicNotMoved || item.Code == status.ProtocolUnsupported
		if stopsClients && texts.EffectOf(&item) == finding.Warns {
			differences = append(differences, item)
		}
	}
	result.Differences.Conditions = differences.Conditions(texts)
	c.since.Stamp(time.Now(), result.Differences.Conditions)

	texts.Procedures = []status.Procedure{status.InFailover}
	blockers := slices.Concat(refusals, ofFailover)
	for _, blocker := range blockers.List(texts, finding.Delays, finding.Fails) {
		result.Blockers.Conditions = append(result.Blockers.Conditions, blocker.Condition)
	}
	return result
}

// policy is that of the dry run of a failover that accepts no risk.
func (c *Comparer) policy() finding.Policy {
	return finding.Policy{Procedure: status.InFailover, Ignored: c.deps.Ignored()}
}

// assess applies the rules to the latest observation, unless their inputs are those of the previous call.
func (c *Comparer) assess(known *evidence) *assessment {
	observed := c.deps.Observer.Updated(known.latest)
	if last := c.assessed.Load(); last != nil && last.known == known && last.observed == observed {
		return last
	}

	// gaps.Watcher reports the gaps, because promoted topics have them too.
	differences := check.Differences(observed)
	next := &assessment{
		known:       known,
		observed:    observed,
		differences: append(differences, except(known.earlier(observed), differences)...),
		ofFailover:  check.FailoverOfLogs(observed, c.policy(), false),
	}
	for _, p := range observed.Partitions {
		if observed.LogChanged(p) {
			next.changedLogs = append(next.changedLogs, p.Topic)
		}
		next.notCovered = append(next.notCovered, check.NotCovered(observed, p)...)
	}
	slices.Sort(next.notCovered)
	next.notCovered = slices.Clone(slices.Compact(next.notCovered))
	next.changedLogs = slices.Compact(next.changedLogs)
	c.assessed.Store(next)
	return next
}

func (c *Comparer) blockers(observed *observe.Observation, ofLogs finding.Set) (found finding.Set) {
	if len(observed.Topics) == 0 {
		found.Add(finding.Of(status.NothingMirrored), "")
		return found
	}
	found = check.WithFailoverOfGroups(ofLogs, observed, c.policy())
	if check.Unreachable(found) {
		return found
	}
	if observed.Groups != nil && observed.Groups.Tolerated {
		found = slices.DeleteFunc(found, func(item finding.Fact) bool {
			return item.Scope == status.ScopeGroup && item.Case == status.CaseTemporary
		})
	}
	return append(found, c.deps.Inspector.CheckFailover(observed, found.Delayed(c.policy()), c.policy())...)
}
