package coordination

import (
	"slices"
	"sync"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// maxTransitions is the maximum number of concurrent state transitions of a route on a worker. Each uses a goroutine.
const maxTransitions = 1000

// partitions holds the states of a route's partitions on one worker, and decides on their transitions. It does no I/O.
//
// A worker starts a partition in two steps. It first reports the state starting, which is its intent. After it has read
// the intent back, it checks the assignment again. The store orders all writes, so if the partition is reassigned at
// the same time, either this worker sees the new assignment or the new owner sees the intent and waits.
type partitions struct {
	worker     string
	session    string
	finished   chan struct{} // signals that plan may return more transitions
	unreported chan struct{} // signals that views has a new result

	mu sync.Mutex
	// states is grouped by topic, so that a pass over all partitions looks up each topic of the snapshot only once. A
	// partition without an entry is Offline.
	states  map[string]map[int32]*partition
	running int // the number of running transitions
}

type partition struct {
	state  string
	intent *startIntent // non-nil from the decision to start the partition until the end of that transition
	busy   bool         // a transition is running
	reset  bool         // the leader has requested the transition from Failed to Offline
}

type startIntent struct {
	partition route.Partition
	confirmed bool // the intent is stored, and the partition was still assigned to this worker after it
}

type transition struct {
	partition route.Partition
	from, to  string
}

func newPartitions(worker, session string) *partitions {
	return &partitions{
		worker:     worker,
		session:    session,
		finished:   make(chan struct{}, 1),
		unreported: make(chan struct{}, 1),
		states:     map[string]map[int32]*partition{},
	}
}

// plan returns the transitions that can start now. The caller must call finish for each of them. Unless mayStart is
// true, no transition leads to Online.
func (ps *partitions) plan(s *snapshot, mayStart bool) (plan []transition) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, topic := range s.Topics {
		ps.addAssignedLocked(name, topic.Assigned)
	}
	for name, states := range ps.states {
		if s.Unreadable[name] {
			continue
		}
		topic := ps.placementOf(s, name)
		for n, own := range states {
			if own.busy {
				continue
			}
			to := topic.next(n, own)
			if to == Online && !mayStart {
				to = ""
			}
			part := route.Partition{Topic: name, Partition: n}
			ps.setIntentLocked(own, part, to == Online)
			if to != "" && (own.intent == nil || own.intent.confirmed) && ps.running < maxTransitions {
				own.busy = true
				own.reset = false
				ps.running++
				plan = append(plan, transition{part, own.state, to})
			}
		}
	}
	return plan
}

// setIntentLocked reports the intent to start a partition that is about to start, and withdraws it for any other.
func (ps *partitions) setIntentLocked(own *partition, part route.Partition, starts bool) {
	if starts == (own.intent != nil) {
		return
	}
	own.intent = nil
	if starts {
		own.intent = &startIntent{partition: part}
	}
	backoff.Wake(ps.unreported)
}

// addAssignedLocked adds the partitions of a topic that are newly assigned to this worker.
func (ps *partitions) addAssignedLocked(topic string, assigned Assignment) {
	states := ps.states[topic]
	for n, workers := range assigned {
		if states[n] != nil || workers[ps.worker] != Online {
			continue
		}
		if states == nil {
			states = map[int32]*partition{}
			ps.states[topic] = states
		}
		states[n] = &partition{state: Offline}
	}
}

// placement is the part of a snapshot on which the transitions of one topic depend.
type placement struct {
	worker            string
	assigned, holders Assignment
	otherSession      bool // another process has the ID of this worker
}

func (ps *partitions) placementOf(s *snapshot, topic string) placement {
	return placement{
		worker:       ps.worker,
		assigned:     s.Topics[topic].Assigned,
		holders:      s.holders[topic],
		otherSession: s.sessions[ps.worker] != ps.session,
	}
}

// next returns the next state on a partition's path to its assigned state, or "" if there is nothing to do now.
func (t placement) next(n int32, own *partition) string {
	assigned := t.assigned[n]
	// Another process with this ID runs the partition. Two owners would compete for as long as both processes run.
	replaced := t.otherSession && t.holders[n][t.worker] == Online
	switch want := assigned[t.worker]; {
	case own.state == Online && (want != Online || replaced), own.state == Failed && own.reset:
		return Offline
	case want == "":
		return Dropped
	case own.state != Offline || want != Online:
		return ""
	}
	for other, state := range t.holders[n] {
		if assigned[other] != Online && (state == Online || state == starting) {
			return "" // wait until the old owner has stopped the partition
		}
	}
	return Online
}

// finish records the result of a transition.
func (ps *partitions) finish(t transition, err error) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.running--
	states := ps.states[t.partition.Topic]
	switch {
	case err != nil:
		states[t.partition.Partition] = &partition{state: Failed}
	case t.to == Dropped:
		delete(states, t.partition.Partition)
	default:
		states[t.partition.Partition] = &partition{state: t.to}
	}
	if len(states) == 0 {
		delete(ps.states, t.partition.Topic)
	}
	backoff.Wake(ps.finished)
	backoff.Wake(ps.unreported)
}

// views returns the states to report, as topic → state → partitions, and the unconfirmed intents among them.
func (ps *partitions) views() (map[string]map[string][]int32, []*startIntent) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	views := make(map[string]map[string][]int32, len(ps.states))
	var intents []*startIntent
	for topic, states := range ps.states {
		view := map[string][]int32{}
		for n, own := range states {
			state := own.state
			if own.intent != nil {
				state = starting
				if !own.intent.confirmed {
					intents = append(intents, own.intent)
				}
			}
			view[state] = append(view[state], n)
		}
		for _, partitions := range view {
			slices.Sort(partitions)
		}
		views[topic] = view
	}
	return views, intents
}

// confirm allows the partitions with a reported intent to start if they are still assigned to this worker. The snapshot must include
// the records of the intents.
func (ps *partitions) confirm(intents []*startIntent, s *snapshot) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, c := range intents {
		own := ps.states[c.partition.Topic][c.partition.Partition]
		if own != nil && ps.placementOf(s, c.partition.Topic).next(c.partition.Partition, own) == Online {
			c.confirmed = true
			backoff.Wake(ps.finished)
		}
	}
}

// reset requests the transition from Failed to Offline.
func (ps *partitions) reset(topic string, partitions []int32) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, n := range partitions {
		if own := ps.states[topic][n]; own != nil && own.state == Failed {
			own.reset = true
			backoff.Wake(ps.finished)
		}
	}
}

// all lists the partitions that the worker has a state for.
func (ps *partitions) all() (parts []route.Partition) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for topic, states := range ps.states {
		for n := range states {
			parts = append(parts, route.Partition{Topic: topic, Partition: n})
		}
	}
	return parts
}
