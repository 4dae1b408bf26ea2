package metasync

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/status"
)

// maxEvents limits the events of one type in one round, so that a change to thousands of topics does not push all other
// events out of the event list. The remaining changes are logged.
const maxEvents = 100

// eventTemplates returns the event for an applied change and the event for a problem.
func eventTemplates(kind Kind) (synced, failed events.Event) {
	if kind == Configs {
		return events.OfSyncedConfig(""),
			events.Event{Type: events.ConfigConflict, Severity: events.Warning, Message: "topic configs cannot be synced"}
	}
	return events.Event{Type: events.ACLSynced, Severity: events.Info, Message: "an ACL on the target was changed"},
		events.Event{Type: events.ACLSyncFailed, Severity: events.Warning, Message: "ACLs cannot be synced"}
}

// reportChanges emits an event for each applied change and for each new problem. Changes with the same problem share
// one event. It returns result.counts and result.warnings.
func (s *Syncer) reportChanges(
	kind Kind, changes []Change, reported map[string]string,
) (map[Status]int, map[string]string) {
	synced, failed := eventTemplates(kind)
	counts := map[Status]int{}
	warnings := map[string]string{}
	var done, problems []events.Event
	affected := map[string]int{} // by reason
	var examples []*Change
	for i := range changes {
		c := &changes[i]
		counts[c.Status]++
		switch id := c.ID(); {
		case c.Status == Applied:
			synced.Topic = c.source
			done = append(done, synced.Because(c.String()))
		case c.warn:
			warnings[id] = c.Reason
			if reported[id] != c.Reason {
				affected[c.Reason]++
				if affected[c.Reason] == 1 {
					examples = append(examples, c)
				}
			}
		case c.Status == Pending && reported[id] != "": // the change was not tried, so its problem may still exist
			warnings[id] = reported[id]
		}
	}
	for _, c := range examples {
		problem := failed
		problem.Topic = c.source
		if c.dropped {
			problem = events.OfUnappliedConfig(c.source)
		}
		subject := human.AndMore(c.String(), affected[c.Reason]-1)
		problems = append(problems, problem.Because(fmt.Sprintf("did not %s: %s", subject, c.Reason)))
	}
	s.emit(done)
	s.emit(problems)
	s.metrics.changes.WithLabelValues(string(kind)).Add(float64(len(done)))
	return counts, warnings
}

func (s *Syncer) emit(all []events.Event) {
	for i, e := range all {
		switch {
		case i < maxEvents:
			s.deps.Events.Emit(e)
		case i == len(all)-1:
			e.Topic = ""
			s.deps.Events.Emit(e.Because(fmt.Sprintf("%d more events of this round are only in the log",
				len(all)-maxEvents)))
			fallthrough
		default:
			s.deps.Log.Info("event: "+all[i].Message, "type", string(e.Type), "topic", all[i].Topic,
				"reason", all[i].Reason)
		}
	}
}

// reportError counts a failed round, and reports its error unless that has been done. It returns result.problem.
func (s *Syncer) reportError(kind Kind, err error, reported string) string {
	if err == nil {
		return ""
	}
	s.metrics.failures.WithLabelValues(string(kind)).Inc()
	problem := err.Error()
	if !needsOperator(err) { // the text of a network error changes with every attempt
		problem = errclass.Of(err).String()
	}
	switch _, failed := eventTemplates(kind); {
	case problem == reported:
	case needsOperator(err):
		s.deps.Events.Emit(failed.Because(problem))
	default: // the route reports an unreachable cluster itself
		s.deps.Log.Warn("sync failed; retrying", "kind", kind, "error", err)
	}
	return problem
}

// setFailure records whether a round has left something that needs an operator. A retriable error counts only if the
// round before has failed too, because a rolling restart of the brokers causes single failures.
func (r *result) setFailure(changes []Change, err error) {
	blocked := slices.IndexFunc(changes, func(c Change) bool { return c.Status == Blocked })
	switch {
	case err != nil && (r.failing || needsOperator(err)):
		r.failure = err.Error()
	case err != nil:
	case blocked >= 0:
		r.failure = fmt.Sprintf("cannot %s: %s", &changes[blocked], changes[blocked].Reason)
	default:
		r.failure = ""
	}
	r.failing = err != nil
}

// Conditions returns the failures and the held changes of the latest rounds. It does no I/O.
func (s *Syncer) Conditions() (conditions []status.Condition) {
	results := s.leaderResults()
	if results != nil {
		conditions = s.recreated.conditions()
	}
	for _, kind := range []Kind{Configs, ACLs} {
		if failure := results[kind].failure; failure != "" {
			conditions = append(conditions, status.SyncFailed.Of(status.ScopeResource, string(kind), failure))
		}
	}
	return append(conditions, results[Configs].notes...)
}

// metrics are the counters of a Syncer.
type metrics struct {
	changes, failures *prometheus.CounterVec
}

func newMetrics(syncer *Syncer) *metrics {
	with := promauto.With(syncer.deps.Registerer)
	labels := prometheus.Labels{"route": syncer.deps.Route.ID().Name}
	created := &metrics{
		changes: with.NewCounterVec(prometheus.CounterOpts{
			Name:        "causeway_sync_changes_total",
			Help:        "Topic configs and ACLs that were changed on the target.",
			ConstLabels: labels,
		}, []string{"kind"}),
		failures: with.NewCounterVec(prometheus.CounterOpts{
			Name:        "causeway_sync_failures_total",
			Help:        "Failed rounds of topic config sync and ACL sync.",
			ConstLabels: labels,
		}, []string{"kind"}),
	}
	for _, kind := range []Kind{Configs, ACLs} { // create the counters at 0, so that increase() detects the first change
		created.changes.WithLabelValues(string(kind))
		created.failures.WithLabelValues(string(kind))
	}
	if syncer.deps.Registerer != nil {
		syncer.deps.Registerer.MustRegister(syncer.gauges(labels))
	}
	return created
}

// gauges computes the gauges when they are scraped. Only the leader reports them.
func (s *Syncer) gauges(labels prometheus.Labels) prometheus.CollectorFunc {
	age := prometheus.NewDesc("causeway_sync_age_seconds",
		"Time since the last successful round, or since the election of the leader.",
		[]string{"kind"}, labels)
	pending := prometheus.NewDesc("causeway_sync_pending_changes",
		"Differences in topic configs or ACLs that remained after the last round, by status.",
		[]string{"kind", "status"}, labels)
	return func(to chan<- prometheus.Metric) {
		for kind, r := range s.leaderResults() {
			since := cmp.Or(r.lastSync, r.termStart)
			to <- prometheus.MustNewConstMetric(age, prometheus.GaugeValue, time.Since(since).Seconds(), string(kind))
			for _, state := range []Status{Pending, Waiting, Withheld, Held, Skipped, Blocked} {
				to <- prometheus.MustNewConstMetric(pending, prometheus.GaugeValue, float64(r.counts[state]),
					string(kind), string(state))
			}
		}
	}
}

// leaderResults returns the results of the current term, or nil if this controller is not the leader.
func (s *Syncer) leaderResults() map[Kind]result {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.term:
		return nil
	default:
		return maps.Clone(s.results)
	}
}
