package clients

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/status"
)

const (
	// probeInterval is the time between two probes. After a failed probe, the next one follows after probeRetry.
	probeInterval = 2 * time.Second
	probeRetry    = 500 * time.Millisecond
	// probeTimeout is how long a probe waits for one broker before it tries the next. It doubles after each timeout, so a
	// probe passes two hanging brokers within unreachableAfter.
	probeTimeout = 1500 * time.Millisecond
	// unreachableAfter is how long no broker may respond before the cluster is unreachable.
	unreachableAfter = 5 * time.Second
	// probeValidity is how long a result counts. A result expires only if Watch is not running, because Status reports a
	// probe that hangs as an outage.
	probeValidity = 30 * time.Second
)

// probeState is what the probes have shown so far.
type probeState struct {
	responded time.Time // when a broker last responded
	waiting   time.Time // when the first probe without a response started; zero if there is none
	err       error     // the latest error since then
	rejected  time.Time // when a broker last rejected a probe since then; see errclass.Rejected
}

// fail records the error of a probe. A rejection is a response, so it counts for unreachableAfter: a broker that rejects a
// certificate closes the connection at once, and some probes get only the reset instead of the TLS alert.
func (p *probeState) fail(err error, now time.Time) {
	if errclass.Rejected(err) {
		p.err = err
		p.rejected = now
	} else if now.Sub(p.rejected) >= unreachableAfter {
		p.err = err
	}
}

// Watch sends a Metadata request without topics every few seconds, until ctx ends. The other requests of a route do not
// show whether a cluster responds: an idle route sends nothing to the target, and a paused route fetches nothing from
// the source. On a nil Set, Watch returns at once.
func (s *Set) Watch(ctx context.Context) {
	for s != nil && ctx.Err() == nil {
		s.mu.Lock()
		if s.state.waiting.IsZero() {
			s.state.waiting = time.Now()
		}
		s.mu.Unlock()
		_, err := s.probe.Brokers(ctx)
		// The probes of all routes start at the same instants, so that an idle process rarely wakes up.
		pause := probeInterval - time.Duration(time.Now().UnixNano())%probeInterval
		if err != nil {
			pause = probeRetry
		}

		s.mu.Lock()
		if err == nil {
			s.state = probeState{responded: time.Now()}
		} else if ctx.Err() == nil && namesCause(err) {
			s.state.fail(err, time.Now())
		}
		s.mu.Unlock()
		backoff.Sleep(ctx, pause)
	}
}

// namesCause is false if the probe has tried no broker, because each has yet to respond to an earlier probe.
func namesCause(err error) bool {
	link, ok := errors.AsType[*wire.LinkError](err)
	return !ok || link.Addr != ""
}

// Replaced reports whether the latest probe has found another cluster at the address. It does no I/O, and returns false
// on a nil Set.
func (s *Set) Replaced() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, replaced := errors.AsType[*wire.ClusterError](s.state.err)
	return replaced
}

// Status reports whether the cluster responds to Watch. The result is unknown until a broker has responded or the probes
// have failed for unreachableAfter, and on a nil Set. It does no I/O.
func (s *Set) Status() status.Observation {
	if s == nil {
		return status.Observation{}
	}
	s.mu.Lock()
	state := s.state
	s.mu.Unlock()

	now := time.Now()
	failing := !state.waiting.IsZero() && now.Sub(state.waiting) >= unreachableAfter
	switch {
	case failing && errclass.Rejected(state.err):
		return status.Observed(now.Add(probeValidity), s.rejecting.OfRoute(state.err.Error()).From(state.waiting))
	case failing:
		message := strings.TrimSpace(s.Config.Label()+" "+strings.Join(s.Config.Bootstrap, ",")) + ": no broker responds"
		if state.err != nil {
			message = state.err.Error()
		}
		// In a tunnel that is already open, a proxy that hangs looks like a broker that hangs.
		if proxy := s.Config.Proxy.Name(); proxy != "" && !strings.Contains(message, proxy) {
			message += "; also check proxy " + proxy + ", through which the brokers are reached"
		}
		return status.Observed(now.Add(probeValidity), s.unreachable.OfRoute(message).From(state.waiting))
	case state.responded.IsZero():
		return status.Observation{}
	}
	return status.Observed(state.responded.Add(probeValidity))
}

// AcceptsWrites reports whether each existing partition of the topics has a leader and enough in-sync replicas for a
// write with acks=all. It returns false if a request fails, and true without topics.
func (s *Set) AcceptsWrites(ctx context.Context, topics []string) bool {
	if len(topics) == 0 { // a request without names would list all topics
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, DataTimeout)
	defer cancel()
	m, err := s.Control.Metadata(ctx, topics...)
	if err != nil {
		return false
	}
	minISRs, err := s.Control.MinISRs(ctx, m)
	if err != nil {
		return false
	}

	for name, topic := range m.Topics {
		for _, p := range topic.Partitions {
			if p.Leader < 0 || p.BelowMinISR(minISRs[name]) {
				return false
			}
		}
	}
	return true
}
