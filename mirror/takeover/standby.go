package takeover

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Ownership specifies whether a second worker is expected to copy the partition at the same time (ADR 16).
//
// Both workers send the same sequences, so the broker acknowledges the slower worker's batches as duplicates. A worker
// that lags by more than five batches gets OUT_OF_ORDER_SEQUENCE_NUMBER and becomes a standby. A standby keeps
// fetching, polls the target's last sequence, and frees the batches that the target has. It starts to produce when that
// sequence stops changing.
type Ownership int

// The kinds of ownership.
const (
	Exclusive  Ownership = iota // no other owner is expected
	Handover                    // the previous owner stops once this one has started
	HotStandby                  // a second worker copies the partition permanently
)

const (
	// StandbyInterval is how often a standby queries the target for its last sequence.
	StandbyInterval = 10 * time.Millisecond
	// CaughtUpFor is how long a standby is still reported as caught up after it starts to lag. Without this delay the
	// status would flap, because each new batch makes the standby lag briefly.
	CaughtUpFor = 5 * time.Second
	// reloadInterval is how often a standby loads the active worker's checkpoint. If the standby has to fetch its
	// records again, it can then start at a recent offset.
	reloadInterval = 5 * time.Second
)

// role says whether a lane is producing or is a standby for another worker that copies the same partition.
type role int8

const (
	active    role = iota // no other worker is known to be ahead, so this worker produces
	following             // another worker is ahead; send nothing until the target's last sequence stops changing
	joining               // this worker has caught up in a handover, and starts to produce before the previous one stops
)

type standby struct {
	role     role
	joined   bool      // this worker has made its single attempt to produce alongside the previous owner; never reset
	sequence int32     // the sequence after the target's last record, from the latest query
	since    time.Time // when the target first reported that sequence; zero before the first query result
	caughtUp time.Time // when the standby was last caught up with the target; zero = never
	reloaded time.Time // when ReloadCheckpoint was last requested
}

// IsStandby reports whether this worker is a standby for the partition. A worker becomes a standby when another worker
// is ahead of it. It stays a standby until one of its own batches is acknowledged.
func (m *Machine) IsStandby() bool { return m.standby.role != active }

// HealthyStandby reports whether the lane is a standby that has no errors, and waits only because another worker is
// producing.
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

// StopJoining is used while a partition moves between workers. It cancels the new worker's attempt to produce at the
// same time as the previous worker, and reports whether there was such an attempt. It is called when source and target
// records do not match, because that comparison is unreliable while the previous worker is still producing.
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

// keepsFollowing records the target's last sequence, and reports whether the standby must keep waiting because the
// other worker is still producing. If so, it schedules the next query.
func (m *Machine) keepsFollowing(now time.Time, v *View) bool {
	s, delay := &m.standby, StandbyInterval/2
	if v.SourceEndKnown && !s.since.IsZero() && offsets.Ahead(s.sequence, v.Next) >= 0 {
		s.caughtUp = now
	}
	if s.since.IsZero() || s.sequence != m.expected {
		s.sequence, s.since, delay = m.expected, now, StandbyInterval
	}
	s.role = following
	// The other worker is considered stopped once the target's last sequence is unchanged for long enough. The wait
	// includes the query's round-trip time, because the other worker's batches have a similar latency. It also
	// includes the linger interval, because the other worker produces only once per interval. The wait is
	// longer if the producer ID may expire, because the broker could then store the same batch from both workers.
	quiet, mayExpire := StandbyInterval+m.cfg.Linger+2*now.Sub(m.queryStarted), m.MayExpire(now, m.timestamp)
	if mayExpire {
		quiet = max(quiet, m.cfg.LateWriteWindow)
	}
	if m.queryStarted.Sub(s.since) >= quiet {
		if first := m.LastBatchStart(); v.Incomplete && m.noResend && first >= 0 && offsets.Ahead(first, v.Head) > 0 {
			v.discard() // resending the target's last batch needs records that were already freed, so fetch them again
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
