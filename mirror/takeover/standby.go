package takeover

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Ownership says whether another worker may own the partition at the same time on purpose (ADR 16).
//
// Two owners send the same sequences, so the broker acknowledges the slower one's batches as duplicates. An owner that
// lags by more than five batches gets OUT_OF_ORDER_SEQUENCE_NUMBER and becomes a standby: it stays in Querying, keeps
// fetching, and drops what the target has. It confirms when the target's sequence stops changing.
type Ownership int

// The kinds of ownership.
const (
	Exclusive  Ownership = iota // no other owner is expected
	Handover                    // the previous owner stops once this one has started
	HotStandby                  // another owner runs for as long as this one
)

const (
	// StandbyInterval is the time between the queries of a standby.
	StandbyInterval = 10 * time.Millisecond
	// CaughtUpFor is how long a standby still counts as caught up. It keeps falling behind for a moment.
	CaughtUpFor = 5 * time.Second
	// reloadInterval is how often a standby loads the other owner's checkpoint, from which it would have to refetch.
	reloadInterval = 5 * time.Second
)

// role is how a lane behaves towards the other owner.
type role int8

const (
	active    role = iota // no other owner was seen ahead of this lane; always so in Replicating
	following             // the other owner is ahead, and this lane sends nothing until the target stops moving
	joining               // this lane has caught up during a handover, and confirms while the other owner still produces
)

type standby struct {
	role     role
	joined   bool      // the lane has had its one attempt at joining; never reset
	sequence int32     // the expected sequence in the latest result
	since    time.Time // when sequence was first seen; zero before the first result
	caughtUp time.Time // when the queue last reached the sequence of the previous result; zero = never
	reloaded time.Time // when ReloadCheckpoint was last requested
}

// IsStandby reports whether another owner was ahead of this lane, and no batch of this lane was acknowledged since.
func (m *Machine) IsStandby() bool { return m.standby.role != active }

// HealthyStandby reports whether the other owner is the only reason why the lane does not produce.
func (m *Machine) HealthyStandby() bool {
	return m.IsStandby() && (m.errs.err == nil || m.errs.err.Class == route.Order)
}

// CaughtUp reports whether the lane is a standby that could take over without fetching a backlog.
func (m *Machine) CaughtUp(now time.Time) bool {
	s := &m.standby
	return !s.caughtUp.IsZero() && now.Sub(s.caughtUp) < CaughtUpFor && m.errs.failures <= 1 &&
		m.state != Halted && (m.state == Querying || !s.joined)
}

// BatchSent records that the lane has handed a batch to the producer.
func (m *Machine) BatchSent() { m.standby.joined = m.standby.joined || m.standby.role == joining }

// StopJoining returns a joining lane to Querying, and reports whether the lane was joining. The lane calls it when
// records do not match, which cannot be judged while the other owner is still producing.
func (m *Machine) StopJoining(now time.Time) bool {
	if m.standby.role != joining {
		return false
	}
	m.standby.role, m.standby.joined, m.queryAt = following, true, now.Add(StandbyInterval)
	m.Restart(now)
	return true
}

func (m *Machine) becomeStandby(now time.Time) {
	m.standby = standby{role: following, joined: m.standby.joined, reloaded: m.standby.reloaded}
	m.queryAt = now.Add(StandbyInterval)
}

// keepsFollowing records the target's sequence and reports whether the standby must still leave producing to the other
// owner. If so, it schedules the next query.
func (m *Machine) keepsFollowing(now time.Time, v *View) bool {
	s, delay := &m.standby, StandbyInterval/2
	if v.SourceEndKnown && !s.since.IsZero() && offsets.Ahead(s.sequence, v.Next) >= 0 {
		s.caughtUp = now
	}
	if s.since.IsZero() || s.sequence != m.expected {
		s.sequence, s.since, delay = m.expected, now, StandbyInterval
	}
	s.role = following
	// The other owner's batches take as long to reach the broker as the query did. If the ID may expire between two
	// owners' copies of a batch, the broker would store both, so a slow owner must not be mistaken for a stopped one.
	quiet, mayExpire := StandbyInterval+2*now.Sub(m.queryStarted), m.MayExpire(now, m.timestamp)
	if mayExpire {
		quiet = max(quiet, m.cfg.LateWriteWindow)
	}
	if m.queryStarted.Sub(s.since) >= quiet {
		if first := m.LastBatchStart(); v.Incomplete && m.noResend && first >= 0 && offsets.Ahead(first, v.Head) > 0 {
			v.discard() // RebuildLast needs records that were dropped
		}
		return false
	}
	if m.cfg.Ownership == Handover && !s.joined && !m.noResend && !mayExpire && v.SourceEndKnown && m.StoredFrom(v.Next) <= 0 {
		s.role = joining // both owners produce, so there is no pause when the previous one stops
		return false
	}
	m.queryAt = now.Add(delay)
	return true
}

func (m *Machine) follow(now time.Time) Decision {
	m.errs.failures, m.errs.err = 0, nil
	d := Decision{Action: Follow, ReloadCheckpoint: now.Sub(m.standby.reloaded) > reloadInterval}
	if d.ReloadCheckpoint {
		m.standby.reloaded = now
	}
	return d
}
