package align

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// MaxMarkersAfterLoss replaces offsets.MaxMarkers if retention has deleted records before they were copied. Retention
	// is about to delete the next records too, so they may wait only about ten seconds.
	MaxMarkersAfterLoss = 300_000
	// MarkersPerRequest take a broker about 30 ms, during which the other requests of the connection wait.
	MarkersPerRequest = 1000
	// RetryAfter is how long a lane copies without markers after the target has refused them.
	RetryAfter = time.Minute

	maxFailures     = 5 // consecutive failed requests that count as a refusal; a proxy may just close the connection
	replicationPoll = 100 * time.Millisecond
	// maxEndAge limits the age of the log end offset for the first markers in a coordinator epoch. Until they are stored,
	// another owner can choose the same epoch, and would then not fence this one.
	maxEndAge = 3 * time.Second
	// epochOrigin is the Unix time from which the coordinator epoch counts seconds.
	epochOrigin = 1_700_000_000
)

// state says whether the lane may append markers.
//
//	      ┌────────── the broker appended a batch ───────────┐
//	      │                                                  ▼
//	  following ── a hole ─► waiting ── the log is idle ──► starting ── markers stored ──► filling
//	      ▲                                                  ▲
//	a sign of another owner,                                 └── RetryAfter ── off ◄── a refusal, or too many offsets
//	or an unknown outcome
type state int8

const (
	following state = iota // markers of another owner, or of a closed connection, may be in flight
	waiting                // the lane waits for such markers
	starting               // markers are sent alone: if the broker rejected them, a pipelined batch would take their offsets
	filling                // the next batch is pipelined after the markers, so that a hole costs one round trip
	off                    // records are copied without markers
)

// Step is what a lane must do before it copies the record at a source offset.
type Step int8

// The results of Machine.Next.
const (
	Send  Step = iota // no markers are needed or possible
	Hold              // wait for the responses to the requests in flight
	Fill              // send the result of Machine.Take
	Query             // run a takeover, not before Machine.QueryAt
)

// Config does not change while a Machine is in use.
type Config struct {
	MaxMarkers route.Offset
	// LateWriteWindow and Jitter are described in takeover.Config.
	LateWriteWindow time.Duration
	Jitter          func(time.Duration) time.Duration
}

// Machine is the alignment state of one lane. It is not safe for concurrent use.
type Machine struct {
	cfg   Config
	state state
	until time.Time // the end of the state waiting or off

	end      route.Offset // the target's log is known to be replicated up to this offset
	logEnd   route.Offset // the leader's log end offset in the latest query; it includes unreplicated markers
	expected route.Offset // the highest log end offset that this lane's own markers can explain
	seen     time.Time    // when end was last confirmed
	// rechecked is set after a query because of maxEndAge. On a congested connection, every result would be too old.
	rechecked bool
	// unconfirmed counts the markers after end. Only an offset in a later response proves that they are stored: a
	// WriteTxnMarkers response has no offsets, and only one error code for all markers of a partition.
	unconfirmed int64
	// follows is the source offset of a batch that may be pipelined after the latest request, or NoOffset.
	follows route.Offset

	epoch    int32 // the coordinator epoch
	failures int
	refusal  string // why the machine last entered the state off; empty once markers are stored
}

// New returns a machine for a lane that starts at checkpoint c. Call Queried before Next.
func New(cfg Config, c *offsets.Checkpoint) *Machine {
	m := &Machine{cfg: cfg, expected: c.TargetOffset}
	sameProducer := func(o offsets.Owner) bool { return o.ProducerID == c.ProducerID }
	if c.Clean || !c.Opened && !slices.ContainsFunc(c.Owners.List(), sameProducer) {
		// The previous owner has stopped, or there was none.
		m.state = starting
	}
	return m
}

// Off reports whether the lane copies without markers at the moment.
func (m *Machine) Off() bool { return m.state == off }

// Waiting reports whether the lane waits for late markers, which lasts until QueryAt.
func (m *Machine) Waiting() bool { return m.state == waiting }

// Refusal returns why holes are not being filled, or "".
func (m *Machine) Refusal() string { return m.refusal }

// Missing returns the number of offsets that the lane has yet to fill before a source offset.
func (m *Machine) Missing(want route.Offset) int64 {
	if m.state == off {
		return 0
	}
	return max(0, int64(want-m.end))
}

// Filled reports whether the target's log is known to reach a source offset. Next then returns Send for that offset.
func (m *Machine) Filled(want route.Offset) bool { return want <= m.end }

// Delay describes a noticeable wait before a source offset, or returns "". No batch may be in flight.
func (m *Machine) Delay(want route.Offset) string {
	switch n := m.Missing(want); {
	case m.state == waiting:
		return "waiting until the target can no longer append the markers of an earlier request"
	case n > 0 && m.logEnd > m.end:
		return "waiting until the end of the target's log is replicated"
	case n > MarkersPerRequest && m.state == filling:
		return human.Count(n) + " markers remain before offset " + human.Count(want)
	}
	return ""
}

// Next returns the step for the source offset of the next batch, or for the end of a hole that no batch follows yet.
// busy is true if a request of the lane is in flight.
func (m *Machine) Next(now time.Time, want route.Offset, busy bool) Step {
	switch missing := want - m.end; {
	case missing <= 0, want == m.follows && (busy || m.unconfirmed > 0):
		return Send
	case m.state == off && (now.Before(m.until) || missing > m.cfg.MaxMarkers):
		return Send
	case busy:
		return Hold
	case missing > m.cfg.MaxMarkers:
		m.turnOff(now, fmt.Sprintf("%s offsets are missing, and markers fill at most %s",
			human.Count(missing), human.Count(m.cfg.MaxMarkers)))
	case m.state == off:
		m.state = starting
	case m.state == following: // the jitter keeps two waiting owners from starting together
		m.state = waiting
		m.until = now.Add(m.cfg.LateWriteWindow + m.cfg.Jitter(m.cfg.LateWriteWindow/5+1))
	case m.logEnd > m.end, m.unconfirmed > 0, m.state == waiting:
	case m.state == starting && now.Sub(m.seen) > maxEndAge && !m.rechecked:
		m.rechecked = true
	default:
		return Fill
	}
	return Query
}

// QueryAt returns the time for the query of the step Query.
func (m *Machine) QueryAt(now time.Time) time.Time {
	if m.state == waiting {
		return m.until
	}
	return now.Add(replicationPoll)
}

// Take returns the markers of the step Fill, without a producer ID. hasBatch is true if a batch starts at want, and the
// takeover allows the lane to pipeline it.
func (m *Machine) Take(want route.Offset, hasBatch bool) offsets.Markers {
	m.unconfirmed = min(int64(want-m.end), MarkersPerRequest)
	m.follows = route.NoOffset
	m.expected = m.end + route.Offset(m.unconfirmed)
	m.rechecked = false
	if hasBatch && m.state == filling && m.expected == want {
		m.follows = want
	}
	return offsets.Markers{Count: int(m.unconfirmed), CoordinatorEpoch: m.epoch, ListEnd: m.follows != want}
}

// Sent records that a batch is in flight. first is the source offset of its first record.
func (m *Machine) Sent(first route.Offset, records int32) {
	m.follows = first + route.Offset(records)
}

// Observe processes the base offset of an acknowledged batch, or the high watermark that was listed after markers. It
// returns the markers that this offset proves, if any. ok is false if the lane's own requests do not explain the offset.
func (m *Machine) Observe(at route.Offset) (markers route.Range, ok bool) {
	markers = route.Range{From: m.end, To: m.end + route.Offset(m.unconfirmed)}
	if m.unconfirmed == 0 {
		return markers, at <= m.end // a duplicate has a lower offset
	}
	m.unconfirmed = 0
	if at != markers.To {
		return route.Range{}, false
	}
	m.end = at
	m.state = filling
	m.failures = 0
	m.refusal = ""
	return markers, true
}

// Stored processes the target offset after an acknowledged batch, which is negative if it is unknown. duplicate is true if
// the broker already had the batch.
func (m *Machine) Stored(now time.Time, end route.Offset, duplicate bool) {
	switch {
	case end < 0, end > m.end && duplicate:
		m.OtherOwnerDetected()
	case end > m.end:
		m.state = max(m.state, starting)
		m.seen = now
	}
	m.end = max(m.end, end)
}

// OtherOwnerDetected processes a sign that another owner is writing to the partition.
func (m *Machine) OtherOwnerDetected() {
	if m.state != off {
		m.state = following
	}
}

// Failed processes the error of a request with markers. The lane must run a takeover.
func (m *Machine) Failed(now time.Time, err *route.PartitionError) {
	if err.Class == route.Moved || err.Class == route.Busy || err.Class == route.Unreachable {
		return // no marker is still in flight, so the next query shows all that were appended
	}
	m.failures++
	if err.Class == route.Rejected || m.failures >= maxFailures {
		m.turnOff(now, "the target does not accept the abort markers that fill holes in the offsets: "+err.Error())
	}
	m.OtherOwnerDetected()
}

// Queried processes the query result with which a takeover continues.
func (m *Machine) Queried(now time.Time, result *offsets.QueryResult) {
	logEnd := max(result.LogEnd, result.End)
	if m.unconfirmed > 0 && logEnd >= m.expected { // the request failed after the append, so the target accepts markers
		m.failures = 0
	}
	switch grown := logEnd > max(m.expected, m.end); { // even an unacknowledged batch may have been appended for another owner
	case grown && m.state == waiting && result.OtherRecords: // the log may never become idle
		m.turnOff(now, "another producer is writing to the target partition")
	case grown:
		m.OtherOwnerDetected()
	case m.state == filling, m.state == waiting && !now.Before(m.until):
		m.state = starting
	}
	m.end = result.End
	m.logEnd = logEnd
	m.expected = logEnd
	m.unconfirmed = 0
	m.follows = route.NoOffset
	m.seen = now
	// The clock orders the owners that have not written a marker yet, and those on a broker without DescribeProducers.
	m.epoch = int32(min(max(int64(result.CoordinatorEpoch)+1, int64(m.epoch)+1, now.Unix()-epochOrigin), math.MaxInt32))
}

func (m *Machine) turnOff(now time.Time, reason string) {
	m.state = off
	m.until = now.Add(RetryAfter)
	m.refusal = reason
}
