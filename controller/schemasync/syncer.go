package schemasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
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
	Sampler        Sampler // of the source cluster
	Store          offsets.DocumentStore
	// Usage returns the direction's topics.
	Usage func(context.Context) (companion.Usage, error)
}

// Syncer syncs the schemas of one direction. It implements controller.Job and companion.Companion, and is safe for concurrent
// use.
type Syncer struct {
	cfg            Config
	deps           Deps
	source, target *client
	store          stateStore
	reserver       *reserver
	active         *activeWatch
	imported       prometheus.Counter
	wholeImport    *importEnder
	wake           chan struct{}

	moves     atomic.Int64                     // counts the calls of Follow
	stuckMode atomic.Pointer[status.Condition] // set while a subject cannot leave IMPORT mode

	mu     sync.Mutex // guards the fields below
	latest *result    // nil unless this controller is the leader
	next   *request   // for the round that starts next
}

// result is what a round has found. It does not change once it is published.
type result struct {
	report Report
	topics map[string]string // those that the round has covered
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
	s.store = stateStore{offsets.Table[storedState]{Store: deps.Store, Name: "schemas"}}
	s.reserver = &reserver{events: deps.Events}
	s.active = &activeWatch{source: s.source, target: s.target, store: s.store, reserver: s.reserver}
	s.wholeImport = &importEnder{
		source:   s.source,
		target:   s.target,
		pending:  offsets.Table[wholeImport]{Store: deps.Store, Name: "registry-import"},
		store:    s.store,
		reserver: s.reserver,
	}
	s.registerMetrics()
	return s
}

// Start implements controller.Job.
func (s *Syncer) Start(ctx context.Context, failed func(error)) (run func()) {
	s.publish(&result{report: s.emptyReport()})
	s.stuckMode.Store(nil)
	s.active.problem.Store(nil)
	return func() {
		defer s.target.HTTP.CloseIdleConnections()
		defer s.source.HTTP.CloseIdleConnections()
		defer s.publish(nil)

		var sampling sync.WaitGroup
		defer sampling.Wait()
		sampling.Go(func() { s.deps.Sampler.Run(ctx, func() { backoff.Wake(s.wake) }) })
		s.run(ctx, failed)
	}
}

func (s *Syncer) run(ctx context.Context, failed func(error)) {
	registries := newContextPairs(s.cfg, s.source, s.target)
	reported := "" // an error is logged once, because its condition shows that it persists
	for {
		asked := s.takeRequest()
		err := s.runRound(ctx, registries, asked.thorough)
		close(asked.done)

		message := ""
		if err != nil && ctx.Err() == nil {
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

// runRound syncs the schemas of the mirrored topics, and publishes the result.
func (s *Syncer) runRound(ctx context.Context, registries *contextPairs, thorough bool) error {
	started := time.Now()
	moves := s.moves.Load()
	next := *s.result()
	next.complete = false
	defer s.publish(&next)

	usage, err := s.deps.Usage(ctx)
	if err != nil {
		return err
	}
	_, activeErr := s.prepareTarget(ctx, usage)
	stored, err := s.store.load(ctx)
	if err != nil {
		return err
	}
	modeErr := s.restoreModes(ctx, stored.Modes)

	sampled := takeSamples(ctx, s.deps.Sampler, usage.Mirrored)
	next.topics = usage.Mirrored
	if len(usage.Mirrored) == 0 {
		registries.forget()
		next = result{report: s.emptyReport(), complete: true}
		next.report.Ended = usage.HasPromoted
		return errors.Join(activeErr, modeErr)
	}

	if thorough {
		registries.beThorough(started)
	}
	var changes *writer
	if modeErr == nil { // an import would replace the stored modes
		changes = &writer{store: s.store, reserver: s.reserver, reservedID: stored.ReservedID, separated: stored.Separated}
		changes.interrupted = func() bool { return s.moves.Load() != moves }
	}
	done, err := registries.sync(ctx, &usage, sampled, changes)
	s.imported.Add(float64(done.imported))
	if done.unfinished {
		backoff.Wake(s.wake)
	}

	previous := next.report
	next.report = registries.report()
	next.report.ComparedAt = previous.ComparedAt
	next.report.Conditions = append(next.report.Conditions, sampled.unknown()...)
	s.emitConflicts(previous.Conditions, next.report.Conditions)
	next.unfinished = done.unfinished
	next.complete = done.complete && modeErr == nil
	if next.complete {
		next.report.ComparedAt = started.UTC()
	}
	source, target := registries.worstViews()
	return errors.Join(activeErr, modeErr, err, source.err, target.err)
}

// prepareTarget makes the target fit for producers, as far as that does not need the source. It returns the ID of a new
// placeholder, or 0.
func (s *Syncer) prepareTarget(ctx context.Context, usage companion.Usage) (reservedID int, err error) {
	importErr := s.wholeImport.finish(ctx)
	reservedID, err = s.active.check(ctx, usage) // also after an error, because it reports a target without a range
	return reservedID, errors.Join(importErr, err)
}

// emitConflicts emits one event for the topics and the subjects that had no conflict in the round before.
func (s *Syncer) emitConflicts(before, now []status.Condition) {
	known := map[string]bool{}
	for i := range before {
		if before[i].Code == status.SchemaConflict {
			known[before[i].Subjects[0]] = true
		}
	}

	var names []string
	reason := ""
	for i := range now {
		if conflict := &now[i]; conflict.Code == status.SchemaConflict && !known[conflict.Subjects[0]] {
			names = append(names, conflict.Subjects[0])
			reason = cmp.Or(reason, conflict.Message)
		}
	}
	if len(names) > 0 {
		s.deps.Events.Emit(events.Event{
			Type:     events.SchemaConflict,
			Severity: events.Error,
			Message: fmt.Sprintf("consumers on cluster %s can decode the records of %s with a wrong schema",
				s.target.Cluster, human.FirstNames(names)),
			Reason: reason,
		})
	}
}

// restoreModes reports a target that rejects the end of an import. The outage of a target has its own condition.
func (s *Syncer) restoreModes(ctx context.Context, modes []subjectMode) error {
	err := restoreModes(ctx, s.target, s.store, modes)
	switch {
	case err == nil:
		s.stuckMode.Store(nil)
	case rejected(err):
		s.stuckMode.Store(new(status.SchemaImportFailed.OfRoute("a subject stays in IMPORT mode: " + err.Error())))
	}
	return err
}

func (s *Syncer) emptyReport() Report {
	return Report{
		Enabled:  true,
		Source:   RegistryState{Cluster: s.source.Cluster, URL: s.source.URL},
		Target:   RegistryState{Cluster: s.target.Cluster, URL: s.target.URL},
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
