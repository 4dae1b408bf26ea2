package takeover

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// State is a state of the state machine that decides when a partition may produce.
//
//	                 the target has no records after the checkpoint
//	               ┌─────────────────────────────────┐
//	               │                                 ▼
//	start ──► Querying ──► Reconciling ────────► Confirming ── acknowledged ──► Replicating
//	           ▲   ▲                                 │                              │
//	           │   └─ retriable ── Failing ◄─────────┴──────── a batch failed ──────┘
//	           │                      │ not retriable
//	           └─ retry ── Halted ◄───┘
//
// The diagram omits two kinds of transitions. Reconciling, Confirming and Replicating return to Querying when the
// target's last sequence may have changed, for example after a pause. Querying and Reconciling enter Halted when the
// target contradicts the checkpoint or the source.
type State int8

// The states. A lane produces only in Confirming and Replicating.
const (
	Querying    State = iota // the target's last sequence is unknown; a query is due, in flight or backing off
	Reconciling              // the target has records after the checkpoint; the lane skips the matching source records
	Confirming               // one batch is sent alone with acks=all to verify the target's last sequence
	Replicating              // the target has acknowledged the first batch, so batches are pipelined
	Failing                  // a batch failed; the lane waits for the responses to the other batches in flight
	Halted                   // the lane waits for its retry timer or for an operator
)

// Config does not change while a Machine is in use.
type Config struct {
	Route  string          // for error messages
	Target route.Partition // for error messages
	// CreateTime is true if the target keeps the timestamps of the records, and false for LogAppendTime.
	CreateTime bool
	// Markers is true if the lane fills holes with markers.
	Markers bool
	// IDExpiration is the target's producer.id.expiration.ms; 0 = unknown.
	IDExpiration time.Duration
	// RecheckAfter is the idle time after which the target is queried before the next batch; 0 = never.
	RecheckAfter time.Duration
	// FetchResumed is described in mirror.Plan. It may be nil.
	FetchResumed func() time.Time
	// KeepFor, RetryInterval, DataLossGracePeriod and LateWriteWindow are described in mirror.Config.
	KeepFor, RetryInterval, DataLossGracePeriod, LateWriteWindow time.Duration
	// Jitter returns a random duration below its argument. It is the only source of randomness.
	Jitter func(time.Duration) time.Duration
}

// View is a copy of the lane's state that a decision depends on.
type View struct {
	Checkpoint offsets.Checkpoint
	Head       int32 // the first sequence number in the queue
	Incomplete bool  // records after the checkpoint were dropped from the queue; only the source has them
	Large      bool  // the queue is large enough that freeing it would help other partitions

	HasSent bool    // the lane has sent a batch since it last discarded its queue
	Sent    []Batch // the queued batches that the lane has sent

	discarded bool
}

// discard notes that the lane must discard its queued batches and fetch them again (Decision.Refetch). It also updates
// the view to show an empty queue.
func (v *View) discard() {
	v.Head = v.Checkpoint.Sequence
	v.Incomplete = false
	v.discarded = true
}

// Action is what the lane must do after a transition.
type Action int8

// The actions that a lane can be asked to take.
const (
	Wait       Action = iota // do nothing; in state Querying, NextQuery returns the time of the next query
	Query                    // query the target again; first refetch if records after the checkpoint were freed
	Reconcile                // search the queue for the target's last record and call Machine.Reconcile
	Confirm                  // send one batch alone with acks=all to verify the target's last sequence
	NewEpoch                 // the broker will never accept the sequence: restart the partition in a new producer epoch
	Halt                     // report Err and free the lane's memory
	TargetLost               // report Reason as data loss, apply the route.on.target_lost policy, and halt
)

// Decision is the output of a transition. The zero value means that there is nothing to do.
type Decision struct {
	Action             Action
	Err                *route.PartitionError // set for Halt and TargetLost
	Reason             string                // if not empty, replaces the last error in the partition's status
	Refetch            bool                  // before the action, discard the queue and fetch from the checkpoint again
	ReloadCheckpoint   bool                  // another owner may have stored a newer checkpoint
	DuplicatesPossible bool                  // the target cannot show whether it stored the batches that were in flight
	LostOffsets        route.Offset          // for TargetLost: the value for Checkpoint.LostOffsets, or 0 if unknown
}

// Machine is the takeover state of one lane. It is not safe for concurrent use.
type Machine struct {
	cfg Config

	state   State
	entered time.Time // when the current state was entered; Retry does not update it

	queryStarted  time.Time // when the latest query began
	queryAt       time.Time // the earliest time at which the next query may begin
	queryInFlight bool      // between NextQuery and HandleResult; there is never more than one query
	readLog       bool      // the next query must read the log, because DescribeProducers is not enough
	logDenied     bool      // a read of the log failed for lack of an ACL; never reset

	// expected is the sequence number that the target expects next, according to the latest query. In the states
	// Reconciling and Confirming, no acks=all response has verified this number yet. In every other state the number is
	// out of date.
	expected int32
	last     lastBatch // the target's last batch, from the latest query that returned a sequence
	// appendTime is true if the latest log scan that found the last batch has shown LogAppendTime.
	appendTime bool
	// noResend forbids verifying the sequence number by resending the target's last batch. It is set if the broker
	// would not recognize the resent batch as a duplicate: the broker would reject the batch because its first or last
	// sequence differs, or would store it twice. The flag is cleared when the target's last sequence changes, and in
	// state Replicating.
	noResend bool

	contact   time.Time // when the latest successful query began, or the latest batch was acknowledged
	timestamp int64     // timestamp in ms of the target's last batch, which decides when the producer ID expires; 0 or -1 = unknown
	lateUntil time.Time // until this time, the target may still append a batch from a closed connection or an earlier owner

	errs     *errorState // nil means the zero value, which most idle lanes have; use the method errorState
	failedAt time.Time   // when the first batch of the current series of failures failed
}

// errorState records the failures since the last acknowledged batch. Each acknowledgement resets it.
type errorState struct {
	failures int                   // number of failed batches and queries, which determines the backoff
	err      *route.PartitionError // the latest failure; never nil in state Failing
	logReads int                   // consecutive reads of the target's log that did not find the producer's last batch
	rejected rejection
	// interleaved is set by an unexpected sequence or offset while the lane could have several batches in flight. Another
	// owner's batches may then precede the target's last batch, even if that batch is the lane's own.
	interleaved bool

	lossSince, lossSeen time.Time    // times of the first and the latest sign of data loss; lossSince is zero if there is none
	shortSince          time.Time    // when the source was first seen to have fewer records than the target; otherwise zero
	shortAt             route.Offset // the source's end offset at the time shortSince
}

// New returns a machine in Querying for a lane that starts at checkpoint c.
func New(cfg Config, now time.Time, c *offsets.Checkpoint) Machine {
	m := Machine{cfg: cfg}
	if !c.Clean { // the previous owner may have left batches in flight, or may still be producing
		m.lateUntil = now.Add(cfg.LateWriteWindow)
		if !c.HasProducerID() { // the previous owner may send until its lease ends
			m.lateUntil = m.lateUntil.Add(LeaseTerm)
		}
	}
	return m
}

// State returns the current state.
func (m *Machine) State() State { return m.state }

// Producing reports whether the state allows the lane to send.
func (m *Machine) Producing() bool { return m.state == Confirming || m.state == Replicating }

// StoredFrom returns how many records the target has, starting at the given sequence number. It is negative if the
// target's records end before that sequence.
func (m *Machine) StoredFrom(sequence int32) int64 { return offsets.Ahead(sequence, m.expected) }

// Failures counts the failed batches and queries since the last acknowledgement.
func (m *Machine) Failures() int {
	if m.errs == nil {
		return 0
	}
	return m.errs.failures
}

// Err returns the latest failure since the last acknowledgement, or nil.
func (m *Machine) Err() *route.PartitionError {
	if m.errs == nil {
		return nil
	}
	return m.errs.err
}

// errorState returns the state of the failures, which the caller may change.
func (m *Machine) errorState() *errorState {
	if m.errs == nil {
		m.errs = &errorState{}
	}
	return m.errs
}

// FreeMemory releases what an idle lane does not need. It does not change the state.
func (m *Machine) FreeMemory() {
	if m.errs != nil && *m.errs == (errorState{}) {
		m.errs = nil
	}
}

// Stuck reports whether requests to the target have been failing for so long that the partition should free its memory.
func (m *Machine) Stuck(now time.Time) bool {
	return m.Failures() > 0 && now.Sub(m.failedAt) > m.cfg.KeepFor
}

// Restart returns to the state Querying, in which the worker asks the target for its last sequence number. No batch may
// be in flight.
func (m *Machine) Restart(now time.Time) { m.enter(now, Querying) }

// Postpone sets the earliest time of the next query.
func (m *Machine) Postpone(until time.Time) { m.queryAt = until }

// Halt stops the lane until Retry.
func (m *Machine) Halt(now time.Time) { m.enter(now, Halted) }

// Retry moves a halted partition to the state Querying.
func (m *Machine) Retry() { m.state = Querying }

func (m *Machine) enter(now time.Time, s State) {
	m.state = s
	m.entered = now
}

func (m *Machine) halt(now time.Time, err *route.PartitionError) Decision {
	m.Halt(now)
	return Decision{Action: Halt, Err: err}
}

// backOff schedules the next query. The argument free is the number of failures that are retried immediately; later
// failures wait for a growing delay. The delay is random, because two workers that copy the same partition would
// otherwise keep making each other's query results out of date.
func (m *Machine) backOff(now time.Time, free int, base time.Duration) {
	m.queryAt = now
	if n := m.Failures() - free; n > 0 {
		span := min(base<<min(n-1, 6), 2*time.Second)
		m.queryAt = now.Add(span/2 + m.cfg.Jitter(span))
	}
}
