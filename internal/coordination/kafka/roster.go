package kafka

import (
	"cmp"
	"slices"
)

// participant is the metadata that a node sends in its JoinGroup request.
type participant struct {
	ID      string `json:"id"`
	Session string `json:"session"` // random; tells processes with the same ID apart
	Address string `json:"address,omitempty"`
	// Worker and Candidate are the node's roles. A worker and a controller may have the same ID.
	Worker    bool `json:"worker,omitempty"`
	Candidate bool `json:"candidate,omitempty"`
	// Admitted and Leading are true if the node's previous roster listed it, or named it as the leader.
	Admitted bool `json:"admitted,omitempty"`
	Leading  bool `json:"leading,omitempty"`
}

// roster is the result of a group rebalance. Every node receives the same roster in its SyncGroup response.
type roster struct {
	Nodes  []participant `json:"nodes"`
	Leader string        `json:"leader,omitempty"` // the session of the leading node; empty if no node is a candidate
}

// newRoster chooses the leader, and leaves out each node whose ID another node already uses in the same role. The
// current leader and the current members take precedence, so a starting process disturbs no running one.
func newRoster(joined []participant) roster {
	first := func(a, b bool) int {
		switch {
		case a == b:
			return 0
		case a:
			return -1
		}
		return 1
	}
	joined = slices.SortedFunc(slices.Values(joined), func(a, b participant) int {
		return cmp.Or(first(a.Leading, b.Leading), first(a.Admitted, b.Admitted), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Session, b.Session))
	})
	var r roster
	for _, p := range joined {
		if slices.ContainsFunc(r.Nodes, p.conflicts) {
			continue
		}
		r.Nodes = append(r.Nodes, p)
		if r.Leader == "" && p.Candidate {
			r.Leader = p.Session
		}
	}
	return r
}

func (p participant) conflicts(other participant) bool {
	return p.ID == other.ID && (p.Worker && other.Worker || p.Candidate && other.Candidate)
}

// find returns the node with the given session.
func (r *roster) find(session string) (participant, bool) {
	i := slices.IndexFunc(r.Nodes, func(p participant) bool { return p.Session == session })
	if i < 0 {
		return participant{}, false
	}
	return r.Nodes[i], true
}

func (r *roster) has(session string) bool {
	_, ok := r.find(session)
	return ok
}
