package schemasync

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// interval is the pause between two rounds. With the time of two reads, a new schema is copied within 10 s.
	interval = 4 * time.Second
	// minPause applies instead if a cutover or a new topic asks for a round.
	minPause = 20 * time.Millisecond
	// validity is how long a comparison counts for the readiness.
	validity = time.Minute
)

// Deps are the dependencies of a Syncer.
type Deps struct {
	Events         *events.Log
	Registerer     prometheus.Registerer
	Route          route.Route
	Source, Target Registry
	Store          offsets.DocumentStore
	// Usage returns where the applications of the direction's topics are.
	Usage func(context.Context) (companion.Usage, error)
}

// Syncer syncs the schemas of one direction. It implements controller.Job and companion.Companion, and is safe for concurrent
// use.
type Syncer struct {
	cfg            Config
	deps           Deps
	source, target *client
	roles          *roleKeeper
	active         *activeWatch
	imported       prometheus.Counter
	wake           chan struct{}

	mu     sync.Mutex // guards the fields below
	latest *result    // nil unless this controller is the leader
	next   *request   // for the round that starts next
}

// result is what a round has found. It does not change once it is published.
type result struct {
	report Report
	// ofSubjects has those of the report's conditions that do not describe an outage.
	ofSubjects []status.Condition
	topics     map[string]string // those that the round has covered
	// complete is true if the round has read both registries, or had nothing to sync.
	complete bool
	// unfinished is true if the round has left work to the next one.
	unfinished bool
}

// request is what the callers of CatchUp need from a round.
type request struct {
	thorough bool
	done     chan struct{} // closed when the round has published its result
}

func newRequest() *request { return &request{done: make(chan struct{})} }

// New returns a Syncer. It does no I/O.
func New(cfg Config, deps Deps) *Syncer {
	s := &Syncer{
		cfg:    cfg,
		deps:   deps,
		source: newClient(deps.Source),
		target: newClient(deps.Target),
		wake:   make(chan struct{}, 1),
		next:   newRequest(),
	}
	s.roles = &roleKeeper{
		reverse: cfg.Reverse,
		source:  s.source,
		target:  s.target,
		table:   offsets.Table[storedState]{Store: deps.Store, Name: "schemas"},
		events:  deps.Events,
		usage:   deps.Usage,
	}
	s.active = &activeWatch{roles: s.roles, target: s.target}
	s.registerMetrics()
	return s
}

// Start implements controller.Job.
func (s *Syncer) Start(ctx context.Context, failed func(error)) (run func()) {
	s.publish(&result{report: s.emptyReport()})
	s.roles.forgetProblem()
	s.active.problem.Store(nil)
	return func() {
		defer s.target.HTTP.CloseIdleConnections()
		defer s.source.HTTP.CloseIdleConnections()
		defer s.publish(nil)
		s.run(ctx, failed)
	}
}

func (s *Syncer) run(ctx context.Context, failed func(error)) {
	registries := newPair(s.cfg, s.source, s.target)
	reported := "" // an error is logged once, because its condition shows that it persists
	for {
		asked := s.takeRequest()
		err := s.runRound(ctx, registries, asked.thorough)
		close(asked.done)

		message := ""
		if err != nil && ctx.Err() == nil && !errors.Is(err, errRoleChanged) {
			message = err.Error()
		}
		if message != "" && message != reported {
			failed(err)
		}
		reported = message

		if !backoff.Sleep(ctx, minPause) || !backoff.SleepOrWake(ctx, interval, s.wake) {
			return
		}
	}
}

func (s *Syncer) takeRequest() *request {
	s.mu.Lock()
	defer s.mu.Unlock()
	asked := s.next
	s.next = newRequest()
	return asked
}

// runRound lets the target follow the topics, syncs the schemas unless the applications have left the source, and publishes
// the result.
func (s *Syncer) runRound(ctx context.Context, registries *pair, thorough bool) error {
	started := time.Now()
	next := *s.result()
	next.complete = false
	defer s.publish(&next)

	now, roleErr := s.roles.follow(ctx)
	if now == nil {
		return roleErr
	}
	activeErr := s.active.check(ctx, now)
	roleErr = errors.Join(roleErr, activeErr)
	next.topics = allTopics(&now.usage)
	if now.isIdle() {
		registries.forget()
		next = result{report: s.emptyReport(), topics: next.topics, complete: true}
		next.report.Ended = now.hasMoved() && now.stored.Role == active
		return roleErr
	}

	if thorough {
		registries.failures.retryNow()
		registries.settings.since = started
	}
	current := &round{pair: registries, roles: s.roles, now: now}
	err := current.run(ctx)
	s.imported.Add(float64(current.imported))
	next.unfinished = current.unfinished
	if current.unfinished {
		backoff.Wake(s.wake)
	}

	summarized := next.update(ctx, current)
	next.complete = summarized && err == nil && registries.reachable()
	if next.complete {
		next.report.ComparedAt = started.UTC()
	}
	return errors.Join(roleErr, err, registries.source.err, registries.target.err)
}

// update takes what a round has found. If that is unknown, it keeps the subjects of the round before, and returns false.
func (r *result) update(ctx context.Context, from *round) (summarized bool) {
	if from.comparison != nil {
		found, err := from.summarize(ctx)
		summarized = err == nil
		_ = from.noteError(err) // only requests can fail
		if summarized {
			r.report.Subjects = found.subjects
			r.ofSubjects = found.conditions
		}
	}
	r.report.Ended = false
	r.report.Source = from.source.state()
	r.report.Target = from.target.state()
	r.report.Conditions = slices.Concat(from.conditions(), r.ofSubjects)
	return summarized
}

func (s *Syncer) emptyReport() Report { return emptyReport(s.source, s.target) }

func emptyReport(source, target *client) Report {
	return Report{
		Enabled:  true,
		Source:   RegistryState{Cluster: source.Cluster, URL: source.URL},
		Target:   RegistryState{Cluster: target.Cluster, URL: target.URL},
		Subjects: []Subject{},
	}
}

func (s *Syncer) publish(next *result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest = next
}

// result returns the latest result, which is empty unless this controller is the leader.
func (s *Syncer) result() *result {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil {
		return &result{report: s.emptyReport()}
	}
	return s.latest
}

// Report returns the result of the latest round. It does no I/O. The caller must not change its slices.
func (s *Syncer) Report() Report { return s.result().report }

// Observation returns what limits the readiness of the assigned topics. It has expired if a topic is newer than the latest
// round. It does no I/O.
func (s *Syncer) Observation(assigned []string) status.Observation {
	last := s.result()
	isNew := func(topic string) bool {
		_, covered := last.topics[topic]
		return !covered
	}
	switch {
	case len(assigned) == 0: // the direction mirrors nothing, so it has no readiness to limit
		return status.Observed(time.Now().Add(validity), last.report.Conditions...)
	case slices.ContainsFunc(assigned, isNew):
		backoff.Wake(s.wake)
		return status.Observation{Conditions: last.report.Conditions}
	case last.report.ComparedAt.IsZero():
		return status.Observation{Conditions: last.report.Conditions}
	}
	return status.Observed(last.report.ComparedAt.Add(validity), last.report.Conditions...)
}
