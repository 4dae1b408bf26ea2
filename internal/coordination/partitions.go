package coordination

import (
	"maps"
	"slices"
	"sync"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// maxTransitions is the maximum number of concurrent state transitions of a route on a worker. Each uses a goroutine.
const maxTransitions = 1000

// partitions holds the states of a route's partitions on one worker, and decides on their transitions. It does no I/O.
//
// A worker starts a partition in two steps. It first reports the state starting, which is its claim. After it has read
// the claim back, it checks the assignment again. The store orders all writes, so if the partition is reassigned at
// the same time, either this worker sees the new assignment or the new owner sees the claim and waits.
type partitions struct {
	worker     string
	session    string
	finished   chan struct{} // signals that plan may return more transitions
	unreported chan struct{} // signals that views has a new result

	mu      sync.Mutex
	states  map[route.Partition]*partition // a partition without an entry is Offline
	running int                            // the number of running transitions
}

type partition struct {
	state string
	claim *claim // non-nil from the decision to start the partition until the end of that transition
	busy  bool   // a transition is running
	reset bool   // the leader has requested the transition from Failed to Offline
}

type claim struct {
	partition route.Partition
	confirmed bool // the claim is stored, and the partition was still assigned to this worker after it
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
		states:     map[route.Partition]*partition{},
	}
}

// plan returns the transitions that can start now. The caller must call finish for each of them. Unless mayStart is
// true, no transition leads to Online.
func (ps *partitions) plan(s *snapshot, mayStart bool) (plan []transition) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, topic := range s.Topics {
		for n, workers := range topic.Assigned {
			if p := (route.Partition{Topic: name, Partition: n}); workers[ps.worker] == Online && ps.states[p] == nil {
				ps.states[p] = &partition{state: Offline}
			}
		}
	}
	for part, own := range ps.states {
		if own.busy || s.Unreadable[part.Topic] {
			continue
		}
		to := ps.next(s, part, own)
		if to == Online && !mayStart {
			to = ""
		}
		if start := to == Online; start != (own.claim != nil) {
			own.claim = nil
			if start {
				own.claim = &claim{partition: part}
			}
			backoff.Wake(ps.unreported)
		}
		if to != "" && (own.claim == nil || own.claim.confirmed) && ps.running < maxTransitions {
			own.busy = true
			own.reset = false
			ps.running++
			plan = append(plan, transition{part, own.state, to})
		}
	}
	return plan
}

// next returns the next state on a partition's path to its assigned state, or "" if there is nothing to do now.
func (ps *partitions) next(s *snapshot, p route.Partition, own *partition) string {
	assigned := s.Topics[p.Topic].Assigned[p.Partition]
	// Another process with this ID runs the partition. Two owners would compete for as long as both processes run.
	replaced := s.sessions[ps.worker] != ps.session && s.holders[p.Topic][p.Partition][ps.worker] == Online
	switch want := assigned[ps.worker]; {
	case own.state == Online && (want != Online || replaced), own.state == Failed && own.reset:
		return Offline
	case want == "":
		return Dropped
	case own.state != Offline || want != Online:
		return ""
	}
	for other, state := range s.holders[p.Topic][p.Partition] {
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
	switch {
	case err != nil:
		ps.states[t.partition] = &partition{state: Failed}
	case t.to == Dropped:
		delete(ps.states, t.partition)
	default:
		ps.states[t.partition] = &partition{state: t.to}
	}
	backoff.Wake(ps.finished)
	backoff.Wake(ps.unreported)
}

// views returns the states to report, as topic → state → partitions, and the unconfirmed claims among them.
func (ps *partitions) views() (map[string]map[string][]int32, []*claim) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	views := map[string]map[string][]int32{}
	var claims []*claim
	for p, own := range ps.states {
		state := own.state
		if own.claim != nil {
			state = starting
			if !own.claim.confirmed {
				claims = append(claims, own.claim)
			}
		}
		if views[p.Topic] == nil {
			views[p.Topic] = map[string][]int32{}
		}
		views[p.Topic][state] = append(views[p.Topic][state], p.Partition)
	}
	for _, states := range views {
		for _, partitions := range states {
			slices.Sort(partitions)
		}
	}
	return views, claims
}

// confirm allows the claimed partitions to start if they are still assigned to this worker. The snapshot must include
// the records of the claims.
func (ps *partitions) confirm(claims []*claim, s *snapshot) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, c := range claims {
		if own := ps.states[c.partition]; own != nil && ps.next(s, c.partition, own) == Online {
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
		if own := ps.states[route.Partition{Topic: topic, Partition: n}]; own != nil && own.state == Failed {
			own.reset = true
			backoff.Wake(ps.finished)
		}
	}
}

// all lists the partitions that the worker has a state for.
func (ps *partitions) all() []route.Partition {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.Collect(maps.Keys(ps.states))
}
