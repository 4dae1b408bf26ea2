package helix

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// transition is the next state change of a partition on an instance.
type transition struct {
	instance, session   string
	resource, partition string
	from, to            State
	factory             string
	timeout             time.Duration // 0 means no timeout
	batch               bool          // may be sent in a batch message
}

// compare defines the order in which transitions are sent.
func (t transition) compare(o transition) int {
	return cmp.Or(
		cmp.Compare(t.instance, o.instance), cmp.Compare(t.resource, o.resource), cmp.Compare(t.from, o.from),
		cmp.Compare(t.to, o.to),
		comparePartitions(t.partition, o.partition),
	)
}

// comparePartitions sorts partition names numerically. The names are numbers without zero padding.
func comparePartitions(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// nextState returns the next state on the path between two states of the OnlineOffline model. It returns "" if there is
// no next state.
func nextState(from, to State) State {
	switch {
	case from == Online && (to == Offline || to == Dropped), from == Error && to == Offline:
		return Offline
	case from == Offline && (to == Online || to == Dropped), from == Error && to == Dropped:
		return to
	}
	return ""
}

// precedence returns the state model's priority of a transition. Lower values come first.
func precedence(from, to State) int {
	switch {
	case from == Offline && to == Online:
		return 0
	case from == Online && to == Offline:
		return 1
	case from == Offline && to == Dropped:
		return 2
	}
	return 3
}

// decide returns the transitions that a resource needs now, in sending order.
func (s *snapshot) decide(resource string) []transition {
	ideal := s.ideals[resource]
	holders := s.reported[resource]
	if ideal != nil && !ideal.usable || ideal == nil && len(holders) == 0 {
		return nil
	}
	partitions := map[string]bool{}
	if ideal != nil {
		for partition := range ideal.record.Map {
			partitions[partition] = true
		}
	}

	for _, h := range holders {
		for partition := range h.states {
			partitions[partition] = true
		}
	}
	busy := s.busy(resource)
	var all []transition
	for partition := range partitions {
		all = append(all, s.decidePartition(resource, partition, busy[partition])...)
	}
	slices.SortFunc(all, transition.compare)
	return all
}

// inFlightMessages maps an instance to its pending messages for one partition.
type inFlightMessages map[string][]*Message

// busy returns the in-flight messages of a resource, by partition. A message is in flight while it is in the queue of a
// live session.
func (s *snapshot) busy(resource string) map[string]inFlightMessages {
	busy := map[string]inFlightMessages{}
	for instance, ids := range s.pending[resource] {
		live := s.live[instance]
		if live == nil {
			continue
		}
		for id := range ids {
			m := s.queues[instance][id]
			if m.TargetSession != live.session && m.TargetSession != anySession {
				continue // the participant will delete this message without executing it
			}
			for _, partition := range m.Partitions {
				if busy[partition] == nil {
					busy[partition] = inFlightMessages{}
				}
				busy[partition][instance] = append(busy[partition][instance], m)
			}
		}
	}
	return busy
}

// decidePartition compares the ideal and current states of a partition and returns the transitions to send. It
// omits transitions that would put the partition ONLINE on more instances than allowed.
func (s *snapshot) decidePartition(resource, partition string, busy inFlightMessages) []transition {
	ideal := s.ideals[resource]
	instances := map[string]bool{}
	for instance, h := range s.reported[resource] {
		if _, ok := h.states[partition]; ok {
			instances[instance] = true
		}
	}

	if ideal != nil {
		for instance := range ideal.record.Map[partition] {
			instances[instance] = true
		}
	}
	var wanted []transition
	for _, instance := range slices.Sorted(maps.Keys(instances)) {
		live := s.live[instance]
		if live == nil || len(busy[instance]) > 0 { // a pending transition must finish first
			continue
		}
		current, _ := s.state(resource, partition, instance)
		to := nextState(current, s.desired(resource, partition, instance))
		if to == "" {
			continue
		}

		t := transition{
			instance:  instance,
			session:   live.session,
			resource:  resource,
			partition: partition,
			from:      current,
			to:        to,
			factory:   DefaultFactory,
		}
		s.setMessageOptions(&t)
		wanted = append(wanted, t)
	}
	return s.limitReplicas(wanted, partition, busy)
}

// setMessageOptions sets the factory, batch mode and timeout of a transition from the resource's records.
func (s *snapshot) setMessageOptions(t *transition) {
	ideal := s.ideals[t.resource]
	reported := s.reported[t.resource][t.instance]
	if reported != nil {
		t.factory = reported.factory
		t.batch = reported.batch
	}
	if ideal != nil {
		t.factory = ideal.factory
		t.batch = ideal.batch
		t.timeout = millis(ideal.record.Simple[string(t.from)+"-"+string(t.to)+"_TIMEOUT"])
	}
	// Transitions to DROPPED are not batched, because Java participants remove only one partition of a batch from their
	// current state.
	t.batch = t.batch && s.live[t.instance].batches && t.to != Dropped
}

// desired returns the target state of a partition on a live instance, or "" if its state should not change.
func (s *snapshot) desired(resource, partition, instance string) State {
	ideal := s.ideals[resource]
	config := s.configs[instance]
	current, reported := s.state(resource, partition, instance)
	if ideal == nil {
		return Dropped
	}

	state, assigned := ideal.record.Map[partition][instance]
	blocked := ideal.disabled || config.blocks(resource, partition)
	switch {
	case reported && blocked: // a disabled partition stays OFFLINE even if it is no longer assigned
		if current == Error {
			return ""
		}
		return Offline
	case !assigned:
		return Dropped
	case blocked || current == Error:
		return ""
	}

	// An instance cannot drop a partition that it does not have.
	if to := State(strings.ToUpper(state)); reported || to != Dropped {
		return to
	}
	return ""
}

// limitReplicas filters the transitions of one partition, so that at most REPLICAS instances have the partition ONLINE.
// While a transition is in flight, the partition counts as being in both the old and the new state. A new owner
// therefore goes ONLINE only after two events: the old owner has gone OFFLINE, and the old owner's transition message
// has been deleted.
func (s *snapshot) limitReplicas(wanted []transition, partition string, busy inFlightMessages) []transition {
	if len(wanted) == 0 {
		return nil
	}
	resource := wanted[0].resource
	bound := -1
	if ideal := s.ideals[resource]; ideal != nil {
		bound = ideal.replicas
		if ideal.anyLive {
			bound = len(s.live)
		}
	}
	if bound < 0 {
		return wanted
	}

	online := 0
	for _, h := range s.reported[resource] {
		if h.states[partition] == Online {
			online++
		}
	}

	for _, messages := range busy {
		for _, m := range messages {
			if m.From == Online {
				online++
			}
			if m.To == Online {
				online++
			}
		}
	}

	slices.SortStableFunc(wanted, func(a, b transition) int {
		return cmp.Compare(precedence(a.from, a.to), precedence(b.from, b.to))
	})
	accepted := wanted[:0]
	for _, t := range wanted {
		if t.to == Online {
			if online+1 > bound {
				continue
			}
			online++
		}
		accepted = append(accepted, t)
	}
	return accepted
}

// view computes the external view of a resource, or returns nil if the resource should have no view. before is the
// currently stored view. If the ideal state has been deleted, the new view keeps the simple fields of the stored view.
func (s *snapshot) view(resource string, before *Record) *Record {
	ideal := s.ideals[resource]
	holders := s.reported[resource]
	switch {
	case ideal != nil && !ideal.usable:
		return before // this controller does not manage the resource
	case ideal != nil && ideal.viewDisabled:
		return nil
	}

	record := NewRecord(resource)
	record.Simple[keyBucketSize] = "0"
	switch {
	case ideal != nil:
		maps.Copy(record.Simple, ideal.record.Simple)
	case before != nil:
		maps.Copy(record.Simple, before.Simple)
	}

	for instance, h := range holders {
		if s.live[instance] == nil {
			continue
		}
		for partition, state := range h.states {
			if record.Map[partition] == nil {
				record.Map[partition] = map[string]string{}
			}
			record.Map[partition][instance] = string(state)
		}
	}
	if ideal == nil && len(record.Map) == 0 {
		return nil
	}
	return record
}
