package groupsync

import (
	"github.com/causeway-mirror/causeway/internal/route"
)

// Nothing restores an offset that expires after a cutover. An ordinary commit does not prevent that: the target can have a
// shorter offsets.retention.minutes, and a classic group that has had members expires a fixed time after the last one has
// left, whatever is committed later (KIP-211). Group sync therefore commits with Cluster.CommitLasting.
//
// A client that commits the same offset again makes it an ordinary one. This file finds the offsets that are already
// correct, but may expire.

// trackPromoted records that clients commit on the target while a topic is promoted.
func (r *round) trackPromoted() {
	if !r.cutovers.Ended && len(r.cutovers.Promoted) == 0 {
		return
	}
	for _, remembered := range r.term.groups {
		for source := range remembered.commits {
			if r.isPromoted(source.Topic) {
				remembered.expiring[source] = true
			}
		}
	}
}

// renew commits the group's offset on the target again, unchanged, if it is correct and may expire. A client's offset gets no
// sync record, so it remains that client's. Call it after addUnsynced.
func (p *plan) renew(source route.Partition, correct bool) {
	if p.obstacle.Problem == ActiveOnTarget {
		p.memory.expiring[source] = true
	}
	if !correct {
		return
	}

	target := p.partition(source).target
	_, changes := p.commits[target]
	_, unsynced := p.unsynced[target] // a client has committed the offset, and its sync record is new or due
	if !changes && (unsynced || p.memory.expiring[source]) {
		p.commits[target] = p.onTarget[target]
	}
	delete(p.memory.expiring, source)
}
