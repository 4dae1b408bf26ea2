package helix

import "time"

// action is what a participant does with a message.
type action int8

const (
	// leave keeps the message in the queue, because it is not for this participant or is already being processed.
	leave action = iota
	// discard deletes the message without executing it.
	discard
	// stale deletes a message that is addressed to another session. If the message was created after this session
	// started, the participant also asks the controller to read the live instances again.
	stale
	// cancel cancels a transition that has not started.
	cancel
	// run starts the transitions of the message.
	run
)

func (v action) String() string {
	return [...]string{leave: "left", discard: "discarded", stale: "discarded", cancel: "discarded", run: "run"}[v]
}

// participantState is the part of a participant's state that is needed to decide what to do with a message.
type participantState struct {
	instance, session string
	now               time.Time
	state             func(Partition) State // returns OFFLINE for an unknown partition
	busy              func(Partition) bool  // reports whether the partition has an unfinished transition
}

// decision is what a participant should do with a message, and why. The fields valid and invalid are set only if the
// message is to be executed.
type decision struct {
	action       action
	reason       string
	valid        []Partition // partitions to move to the message's to-state
	invalid      []Partition // partitions whose transition is not in the state model; they go to ERROR
	resendStates bool        // the sender assumed an outdated state, so write the current states again
}

// isValidTransition reports whether the OnlineOffline model, including ERROR and DROPPED, allows a transition.
func isValidTransition(from, to State) bool { return to != "" && nextState(from, to) == to }

// decide returns the action to take for a message. Where Helix versions differ, it follows the newer ones. If the
// from-state of a message does not match the partition's state, the participant deletes the message. It also writes its
// current state again, in case the earlier write was lost. The controller then sends a new message if one is still
// needed.
func (b participantState) decide(message *Message) decision {
	switch {
	case message.Type == msgNoOp:
		return decision{action: discard, reason: "no operation"}
	case message.TargetSession != b.session && message.TargetSession != anySession:
		return decision{action: stale, reason: "the message is addressed to another session"}
	case message.Target != "" && message.Target != b.instance:
		return decision{action: leave, reason: "the message is addressed to another instance"}
	case message.Status != msgNew && message.Status != "":
		return decision{action: leave, reason: "state " + message.Status}
	case message.Expiry > 0 && b.now.After(message.Created.Add(message.Expiry)):
		return decision{action: discard, reason: "expired"}
	case message.Type == msgCancellation:
		return decision{action: cancel, reason: "cancellation"}
	case message.Type != msgTransition:
		return decision{action: discard, reason: "unknown type"}
	case len(message.invalidFields()) > 0:
		return decision{action: discard, reason: "incomplete"}
	case message.StateModel != OnlineOffline || message.Factory != DefaultFactory:
		return decision{action: leave, reason: "unknown state model"}
	}
	return b.decideTransition(message)
}

func (b participantState) decideTransition(m *Message) decision {
	result := decision{action: discard, reason: "the message's FROM_STATE does not match the partition's current state"}
	seen := make(map[string]bool, len(m.Partitions))
	for _, name := range m.Partitions {
		p := Partition{m.Resource, name}
		if seen[name] || b.busy(p) {
			continue
		}
		if b.state(p) != m.From {
			result.resendStates = true
			continue
		}
		seen[name] = true
		if isValidTransition(m.From, m.To) {
			result.valid = append(result.valid, p)
		} else {
			result.invalid = append(result.invalid, p)
		}
	}

	if len(result.valid)+len(result.invalid) > 0 { // the current states are written after the transition anyway
		result.action = run
		result.reason = ""
		result.resendStates = false
	}
	return result
}

// expected reports whether this decision is part of normal operation. No warning is logged for such a decision.
func (d decision) expected() bool {
	switch d.reason {
	case "", "no operation", "the message is addressed to another session",
		"the message's FROM_STATE does not match the partition's current state",
		"cancellation", "expired":
		return true
	}
	return false
}
