package takeover

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// State is the step of the takeover that a lane is in.
type State int8

// The states. A lane produces only in Confirming and Replicating.
const (
	Querying    State = iota // the target's last sequence is unknown; a query is due, in flight or backing off
	Reconciling              // the target has records after the checkpoint; the lane skips the matching source records
	Confirming               // one batch may be in flight, alone and with acks=all
	Replicating              // the sequence is confirmed; batches are pipelined
	Failing                  // a batch failed; the lane waits for the responses to the other batches in flight
	Halted                   // the lane waits for its retry timer or for an operator
)

// Config does not change while a Machine is in use.
type Config struct {
	Target    route.Partition // for error messages
	Ownership Ownership
	// CreateTime is true if the target keeps the timestamps of the records, and false for LogAppendTime.
	CreateTime bool
	// IDExpiration is the target's producer.id.expiration.ms; 0 = unknown.
	IDExpiration time.Duration
	// RecheckAfter is the idle time after which the target is queried before the next batch; 0 = never.
	RecheckAfter time.Duration
	// HoldFor, RetryInterval, DataLossGracePeriod and LateWriteWindow are described in mirror.Config.
	HoldFor, RetryInterval, DataLossGracePeriod, LateWriteWindow time.Duration
	// Jitter returns a random duration below its argument. It is the only source of randomness.
	Jitter func(time.Duration) time.Duration
}

// View is a copy of the lane's state that a decision depends on.
type View struct {
	Checkpoint     offsets.Checkpoint
	Head, Next     int32 // the queue holds the sequences from Head up to, not including, Next
	Incomplete     bool  // records after the checkpoint were dropped from the queue; only the source has them
	Rebuilt        bool  // a queued batch was rebuilt with another owner's boundaries; implies Incomplete
	Large          bool  // the lane holds enough memory that other lanes would benefit from it
	SourceEndKnown bool  // the source has responded at least once

	discarded bool
}

// discard requests Decision.Refetch, and changes the view to what the queue will be afterwards.
func (v *View) discard() {
	v.Head, v.Next, v.Incomplete, v.discarded = v.Checkpoint.Sequence, v.Checkpoint.Sequence, false, true
}

// Action is what the lane must do after a transition.
type Action int8

// The actions.
const (
	Wait       Action = iota // nothing; in Querying, NextQuery returns the time of the next query
	Query                    // refetch if the queue is incomplete, then wake the producer for another query
	Reconcile                // search the queue for the target's last record and call Machine.Reconcile
	Confirm                  // send the confirming batch
	Follow                   // another owner is producing: drop the batches that the target has
	NewEpoch                 // the broker will never accept the sequence: restart the partition in a new producer epoch
	Halt                     // report Err and free the lane's memory
	TargetLost               // as Halt, but first report Reason as data loss and apply the target_lost policy
)

// Decision is the output of a transition. The zero value means that there is nothing to do.
type Decision struct {
	Action             Action
	Err                *route.PartitionError // set for Halt and TargetLost
	Reason             string                // if not empty, the lane's new last error
	Refetch            bool                  // before the action, discard the queue and fetch from the checkpoint again
	ReloadCheckpoint   bool                  // another owner may have stored a newer checkpoint
	DuplicatesPossible bool                  // the target cannot show whether it stored the batches that were in flight
}

// Machine is the takeover state of one lane. It is not safe for concurrent use.
type Machine struct {
	cfg Config

	state   State
	entered time.Time // when state was entered; Retry keeps it
	routine bool      // the lane is in Querying only because it was idle; false in every other state

	queryInFlight bool      // between NextQuery and HandleResult; there is never more than one query
	queryStarted  time.Time // when the latest query began
	queryAt       time.Time // no query begins earlier
	readLog       bool      // the next query must read the log, because DescribeProducers is not enough
	logDenied     bool      // a read of the log failed for lack of an ACL; never reset

	// expected is the sequence after the target's last record. It is unconfirmed in Reconciling and Confirming, and out of
	// date in every other state.
	expected int32
	last     lastBatch // replaced by every result that reports a sequence
	// noResend is set if the lane's own copy of the last stored batch cannot confirm expected, because the broker would
	// reject its boundaries or store it again. It is reset when expected changes and in Replicating.
	noResend bool

	contact   time.Time // when the latest successful query began, or the latest batch was acknowledged
	timestamp int64     // of the target's last batch in ms, from which the broker expires the ID; 0 or -1 = unknown
	lateUntil time.Time // until then, a batch from a closed connection or an earlier owner may still be appended

	errs     errorState
	failedAt time.Time // when a batch last failed while errs.failures was 0
	standby  standby
}

// errorState is everything that has gone wrong since the last acknowledgement, which resets it.
type errorState struct {
	failures int                   // failed batches and queries; the backoff grows with it
	err      *route.PartitionError // the latest of them; never nil in Failing
	logReads int                   // consecutive reads of the log that did not show the last batch
	rejected rejection

	lossSince, lossSeen time.Time    // first and latest result that suggested data loss; lossSince is zero if none does
	shortSince          time.Time    // since when the source has fewer records than the target; zero if it has not
	shortAt             route.Offset // the source's end at shortSince
}

// New returns a machine in Querying for a lane that starts at checkpoint c.
func New(cfg Config, now time.Time, c *offsets.Checkpoint) Machine {
	m := Machine{cfg: cfg}
	if !c.Clean { // the previous owner may have left batches in flight, or may still be producing
		m.lateUntil = now.Add(cfg.LateWriteWindow)
		if cfg.Ownership != Exclusive && c.Opened {
			m.standby.role = following
		}
	}
	return m
}

// State returns the current state.
func (m *Machine) State() State { return m.state }

// Producing reports whether the state allows the lane to send.
func (m *Machine) Producing() bool { return m.state == Confirming || m.state == Replicating }

// StoredFrom returns how many records the target has from sequence on. It is negative if the target ends earlier.
func (m *Machine) StoredFrom(sequence int32) int64 { return offsets.Ahead(sequence, m.expected) }

// Failures counts the failed batches and queries since the last acknowledgement.
func (m *Machine) Failures() int { return m.errs.failures }

// Err returns the latest failure since the last acknowledgement, or nil.
func (m *Machine) Err() *route.PartitionError { return m.errs.err }

// Routine reports whether the takeover is only a check after an idle period, and has found no problem so far.
func (m *Machine) Routine() bool { return m.routine && m.errs.failures == 0 }

// Stuck reports whether the target has accepted nothing for so long that other lanes should get the lane's memory.
func (m *Machine) Stuck(now time.Time) bool {
	return m.errs.failures > 0 && now.Sub(m.failedAt) > m.cfg.HoldFor
}

// Restart begins a new takeover. No batch may be in flight.
func (m *Machine) Restart(now time.Time) { m.enter(now, Querying) }

// Halt stops the lane until Retry.
func (m *Machine) Halt(now time.Time) { m.enter(now, Halted) }

// Retry leaves Halted for Querying.
func (m *Machine) Retry() { m.state = Querying }

func (m *Machine) enter(now time.Time, s State) { m.state, m.entered, m.routine = s, now, false }

func (m *Machine) halt(now time.Time, err *route.PartitionError) Decision {
	m.Halt(now)
	return Decision{Action: Halt, Err: err}
}

// backOff schedules the next query: immediately for the first free failures, then after a growing delay. The delay is
// random, because two owners of one partition would otherwise keep invalidating each other's sequences.
func (m *Machine) backOff(now time.Time, free int, base time.Duration) {
	m.queryAt = now
	if n := m.errs.failures - free; n > 0 {
		span := min(base<<min(n-1, 6), 2*time.Second)
		m.queryAt = now.Add(span/2 + m.cfg.Jitter(span))
	}
}
