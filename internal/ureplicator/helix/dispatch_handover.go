package helix

import (
	"strings"
	"time"
)

const (
	// handoverPollInterval is how often the controller checks whether a new owner has started.
	handoverPollInterval = 50 * time.Millisecond
	// handoverTimeout is the longest time that a partition's old owner stays ONLINE while waiting for the new owner to
	// start. The wait is limited because both owners may be blocked by the same problem.
	handoverTimeout = 30 * time.Second
)

// handovers implements overlapping handover: it delays the old owner's ONLINE→OFFLINE transition until the new owner
// has started working. ONLINE alone does not prove that. For example, a worker reports ONLINE before it has connected
// to Kafka.
type handovers struct {
	started func(resource, partition, instance string) bool // if nil, ONLINE counts as started
	since   map[string]map[string]time.Time                 // resource → partition → start of the wait
}

// filter returns the transitions of a resource that can be sent now. It omits an old owner's transition to OFFLINE
// while the new owner has not started.
func (r *handovers) filter(s *snapshot, resource string, all []transition, now time.Time) []transition {
	waiting := map[string]time.Time{}
	due := make([]transition, 0, len(all))
	for _, t := range all {
		if t.from != Online || t.to != Offline || !r.awaitsNewOwner(s, t) {
			due = append(due, t)
			continue
		}
		since, ok := r.since[resource][t.partition]
		if !ok {
			since = now
		}
		waiting[t.partition] = since
		if now.Sub(since) >= handoverTimeout {
			due = append(due, t)
		}
	}
	if r.since[resource] = waiting; len(waiting) == 0 {
		delete(r.since, resource)
	}
	return due
}

// awaitsNewOwner reports whether the old owner of a partition, t.instance, should wait for the new owner. That is the
// case if the new owner is live and enabled, but has not started working on the partition yet.
func (r *handovers) awaitsNewOwner(s *snapshot, t transition) bool {
	ideal := s.ideals[t.resource]
	if ideal == nil || ideal.disabled {
		return false
	}
	assigned := ideal.record.Map[t.partition]
	if _, waiting := assigned[t.instance]; waiting {
		return false
	}
	for instance, state := range assigned {
		if s.live[instance] == nil || State(strings.ToUpper(state)) != Online || s.configs[instance].blocks(t.resource, t.partition) {
			continue
		}
		if now, _ := s.state(t.resource, t.partition, instance); now != Online || r.started != nil && !r.started(t.resource, t.partition, instance) {
			return true
		}
	}
	return false
}
