package topicstate

import (
	"fmt"
	"slices"
)

// This file has all states of a topic, and all transitions between them.
//
//	(none) --Select--> mirrored --Promote--> promoted --Retire--> retired
//	                    |  ^ |                   |                 |  ^
//	                    |  +-|--Failback, Undo---+-----------------+  |
//	                    |    +------------Retire----------------------+
//	                    +--Delete--> deleted --Select--> mirrored
//	                                    +------Promote--> promoted

// Phase says whether a topic has a standby.
type Phase string

// The phases.
const (
	None     Phase = ""         // there is no record
	Mirrored Phase = "mirrored" // the topic is copied from the active cluster to the other one
	Promoted Phase = "promoted" // the topic has moved, and the cluster that it has left is still watched
	Retired  Phase = "retired"  // the topic has moved, and the cluster that it has left is given up
	Deleted  Phase = "deleted"  // the active cluster no longer has the topic; the other cluster keeps its copy
)

// Side is one of the two clusters of a direction.
type Side string

// The sides.
const (
	Source Side = "source"
	Target Side = "target"
)

// State is the state of a topic. The zero value means that there is no record.
type State struct {
	// Generation grows with each transition. Like a leader epoch, it orders two states without a clock.
	Generation int64 `json:"generation"`
	Active     Side  `json:"active"` // the cluster that applications use
	Phase      Phase `json:"phase"`
}

// Event causes a transition.
type Event string

// The events.
const (
	Select   Event = "select"  // discovery or an operator adds a topic of the source
	Promote  Event = "promote" // a promote or a failover
	Undo     Event = "undo"
	Failback Event = "failback"
	Retire   Event = "retire"
	Delete   Event = "delete" // discovery finds that the source no longer has the topic
)

// position is a State without its generation.
type position struct {
	active Side
	phase  Phase
}

// transitions lists what each event does. The opposite direction has the same table, with the sides exchanged. A topic
// of the forward direction counts as mirrored while it has no record, so Promote and Delete apply to it. Promote
// also applies to a deleted topic, whose applications can fail over to the copy.
//
//nolint:gochecknoglobals // Go has no map constants
var transitions = map[Event]struct {
	from []position
	to   position
}{
	Select:   {from: []position{{}, {Source, Deleted}, {Target, Deleted}}, to: position{Source, Mirrored}},
	Promote:  {from: []position{{}, {Source, Mirrored}, {Source, Deleted}}, to: position{Target, Promoted}},
	Undo:     {from: []position{{Target, Promoted}, {Target, Retired}}, to: position{Source, Mirrored}},
	Failback: {from: []position{{Target, Promoted}, {Target, Retired}}, to: position{Target, Mirrored}},
	Retire:   {from: []position{{Target, Promoted}, {Target, Mirrored}, {Target, Deleted}}, to: position{Target, Retired}},
	Delete:   {from: []position{{}, {Source, Mirrored}}, to: position{Source, Deleted}},
}

// After returns the state after an event, or an error if the event does not apply. An event that has already had its
// effect changes nothing, so a step can be repeated. other is the state in the opposite direction's copy, or the zero
// value if that is unknown. A new state is newer than both.
func (s State) After(event Event, other State) (State, error) {
	transition := transitions[event]
	switch now := (position{s.Active, s.Phase}); {
	case now == transition.to:
		return s, nil
	case !slices.Contains(transition.from, now):
		return s, fmt.Errorf("%s does not apply to a topic that is %s", event, s)
	}
	generation := max(s.Generation, other.Generation) + 1
	return State{Generation: generation, Active: transition.to.active, Phase: transition.to.phase}, nil
}

// Newest returns the state of a topic according to both copies of its record. The higher generation wins. Both arguments
// and the result have the sides of the own direction.
func Newest(own, other State) State {
	switch {
	case own.Active == Target && own.Phase != Mirrored && other.Is(Source, Mirrored):
		// A failback to this direction would have changed the own copy too. The other copy therefore dates from before
		// the loss of this direction's state, whose generations have started again.
		return own
	case other.Generation > own.Generation:
		return other
	case other.Generation == own.Generation && other.Phase == Promoted && own.Phase == Retired:
		// The retirement has missed a move to the cluster that it gives up. A failback would delete that cluster's topic.
		return other
	}
	return own
}

// Is reports whether a topic is active on a cluster, and is in a phase.
func (s State) Is(active Side, phase Phase) bool { return s.Active == active && s.Phase == phase }

// Stopped reports whether a cutover has taken the topic away from the direction, which must therefore not copy it.
func (s State) Stopped() bool {
	return s.Active == Target || s.Phase == Promoted || s.Phase == Retired
}

// Flipped returns the state with the sides of the opposite direction.
func (s State) Flipped() State {
	switch s.Active {
	case Source:
		s.Active = Target
	case Target:
		s.Active = Source
	}
	return s
}

func (s State) String() string {
	if s.Phase == None {
		return "without a record"
	}
	return fmt.Sprintf("%s and active on the %s", s.Phase, s.Active)
}
