package mirror

import (
	"errors"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// errSuspended is the status reason of a suspended lane.
var errSuspended = errors.New("no contact with the coordinator; the partition may have been assigned to another worker")

// errHeld is the error for batches that are still in flight when a paused or suspended partition resumes. It makes the
// lane query the target's last sequence again before it sends.
var errHeld = errors.New("the partition was paused or suspended, and another worker may have produced in the meantime")

// Suspend stops the lane's fetches, sends and queries until Resume. Responses to batches in flight are still processed.
// It is idempotent.
func (l *Lane) Suspend() {
	l.lock()
	defer l.mu.Unlock()
	l.suspended = true
}

// Resume undoes Suspend. Another worker may have produced in the meantime, so the target is queried for its last
// sequence number before the next batch is sent.
func (l *Lane) Resume() {
	l.lock()
	defer l.mu.Unlock()
	if l.suspended {
		l.suspended = false
		l.resumeLocked()
	}
}

// Pause stops the lane's fetches, sends and queries at an operator's request, or resumes them if on is false. Responses
// to batches in flight are still processed. It is idempotent.
func (l *Lane) Pause(on bool) {
	l.lock()
	defer l.mu.Unlock()
	if l.paused == on {
		return
	}
	l.paused = on
	if on {
		l.freeIfPausedLocked()
	} else {
		l.resumeLocked() // the target may have expired the producer ID in the meantime
	}
}

// freeIfPausedLocked frees the batches of a paused lane once none is in flight, because a pause can last for days. The
// lane fetches them again when it resumes.
func (l *Lane) freeIfPausedLocked() {
	if l.paused && l.in.held > 0 && l.out.inFlight.len() == 0 && l.in.gap == 0 {
		l.setBacklogLocked(false)
		l.resetLocked()
	}
}

// resumeLocked resumes the partition, starting with a query for the target's last sequence number. It does nothing if
// the partition is still paused or suspended.
func (l *Lane) resumeLocked() {
	if l.heldLocked() {
		return
	}
	switch l.takeover.State() {
	case takeover.Replicating, takeover.Confirming, takeover.Reconciling:
		if l.out.inFlight.len() > 0 {
			l.failedLocked(&route.PartitionError{Class: route.Moved, Code: "HELD", Err: errHeld})
		} else {
			l.restartTakeoverLocked()
		}
	case takeover.Querying, takeover.Failing, takeover.Halted: // in these states the target is queried before the next batch anyway
	}
	l.in.withheld = false
	l.wake.Source()
	l.wake.Sink()
}

// heldLocked reports whether the lane is paused or suspended.
func (l *Lane) heldLocked() bool { return l.paused || l.suspended }
