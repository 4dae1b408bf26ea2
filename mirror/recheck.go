package mirror

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A Produce request names its topic by name, and a broker that does not know a producer ID accepts any sequence from
// it. A recreated target topic therefore causes no error. An idle lane sends nothing and cannot notice the change, and
// its next batch is stored at the start of the new topic. This file holds the checks that cover these cases.

// Fault codes for a target that does not hold what it acknowledged.
const (
	codeTargetLost    = "TARGET_LOST"    // takeover found records missing
	codeTargetChanged = "TARGET_CHANGED" // a batch was acknowledged below the checkpoint's target offset
)

// RecheckTarget starts a takeover because the target may have lost records. The takeover decides whether it has, and
// applies the target_lost policy. A lane that is already in a takeover, or that waits for a response, ignores the call.
func (l *Lane) RecheckTarget() {
	l.lock()
	defer l.mu.Unlock()
	if o := &l.out; (o.phase == open || o.phase == certifying) && o.flying.len() == 0 && !l.closing {
		l.askAgainLocked()
		l.wake.Sink()
	}
}

// recheckBeforeSendLocked starts a takeover if entry i arrived after an idle period, and reports whether it did.
//
// The idle period ends when the entry was fetched, not now. An entry therefore causes at most one takeover, however
// long it waits for its connection afterwards.
func (l *Lane) recheckBeforeSendLocked(i uint64) bool {
	o := &l.out
	fetched, after := o.queue.at(i).fetched, l.plan.RecheckAfter
	if after <= 0 || o.holed || fetched.Sub(o.heard) <= after || fetched.Sub(o.since) <= after {
		return false
	}
	l.askAgainLocked()
	o.routineCheck = true
	return true
}

// misplacedLocked reports whether the target's last batch of this producer follows the checkpoint by its sequence, but
// precedes it by its offset. The batch was then written to a recreated topic, and the process stopped before it acted
// on the acknowledgement.
func (l *Lane) misplacedLocked(h offsets.Hint) bool {
	c := &l.pos.checkpoint
	if !c.Opened || h.First < 0 || h.After <= 0 || offsets.Ahead(c.Sequence, h.First) < 0 {
		return false
	}
	return h.After-route.Offset(offsets.Ahead(h.First, h.Last)+1) < c.TargetOffset
}

// targetMissingLocked handles a takeover that did not find the target partition. A broker that has just started reports
// this for every topic, so it counts as a loss only after the grace period.
func (l *Lane) targetMissingLocked() {
	if l.stream.now().Sub(l.out.since) > l.stream.cfg.HoldFor && l.in.held > minFetch {
		l.resetLocked() // other lanes can use the memory
	}
	l.doubtLocked(codeNoTopic, fmt.Sprintf("target partition %s does not exist", l.plan.Target))
}

// targetSuspectLocked reports whether repeated takeovers have found the target partition missing, recreated or too short.
func (l *Lane) targetSuspectLocked() bool {
	o := &l.out
	if o.phase != asking && o.phase != halted || o.fault == nil {
		return false
	}
	switch o.fault.Code {
	case codeTargetLost, codeOtherTopic, codeNoTopic:
		return o.failures > 2
	}
	return o.fault.Code == codeTargetChanged
}
