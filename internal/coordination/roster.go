package coordination

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// participant is the record in which a node describes itself. It is trusted as far as the store is.
type participant struct {
	ID      string    `json:"id"`
	Session string    `json:"session"` // random; distinguishes processes with the same ID
	Started time.Time `json:"started"` // the start of the process, by its own clock
	Address string    `json:"address,omitempty"`
	Host    string    `json:"host,omitempty"`
	// Routes describes the routes of the process's file whose state is in this store, by route name.
	Routes map[string]route.Digests `json:"routes,omitempty"`
	// Worker and Candidate are the node's roles. A worker and a controller may have the same ID.
	Worker    bool `json:"worker,omitempty"`
	Candidate bool `json:"candidate,omitempty"`
	// Admitted is true if a roster of any group has ever listed the process.
	Admitted bool `json:"admitted,omitempty"`
	// Omits lists the sessions that the node's own roster omits; see roster.decides.
	Omits []string `json:"omits,omitempty"`
}

// conflicts reports whether two processes have the same ID in the same role.
func (p participant) conflicts(other participant) bool {
	return p.ID == other.ID && (p.Worker && other.Worker || p.Candidate && other.Candidate)
}

// compareAge sorts the oldest process first.
func compareAge(a, b participant) int {
	return cmp.Or(a.Started.Compare(b.Started), cmp.Compare(a.Session, b.Session))
}

// roster lists the live processes. Nodes that know the same members and the same records compute the same roster.
type roster struct {
	Nodes   []participant    // one for each process
	Leader  string           // the session of the leading node; empty if no node is a candidate
	Omitted map[string]error // by session: why a live process is not in Nodes
}

// newRoster omits each process that conflicts with another, and chooses the oldest candidate as the leader. That choice
// needs no history, so groups with the same processes have the same leader. In a conflict, a process that was admitted
// takes precedence, so a starting process displaces no running one even if its clock is wrong.
func newRoster(joined []participant) *roster {
	r := &roster{Omitted: map[string]error{}}
	joined = slices.SortedStableFunc(slices.Values(joined), compareAge)
	for _, admitted := range []bool{true, false} {
		for _, p := range joined {
			if p.Admitted == admitted {
				r.add(p)
			}
		}
	}
	return r
}

func (r *roster) add(entry participant) {
	// A process has two nodes in a group if two cluster names lead to one cluster. Each node describes its own routes.
	if i := slices.IndexFunc(r.Nodes, func(other participant) bool { return other.Session == entry.Session }); i >= 0 {
		routes := map[string]route.Digests{} // the records keep their maps
		maps.Copy(routes, r.Nodes[i].Routes)
		maps.Copy(routes, entry.Routes)
		r.Nodes[i].Routes = routes
		return
	}
	if err := r.refusal(entry); err != nil {
		r.Omitted[entry.Session] = err
		return
	}
	r.Nodes = append(r.Nodes, entry)
	if leader, found := r.find(r.Leader); entry.Candidate && (!found || compareAge(entry, leader) < 0) {
		r.Leader = entry.Session
	}
}

// refusal returns the reason why a node cannot be added to the roster, or nil.
func (r *roster) refusal(p participant) error {
	for _, other := range r.Nodes {
		if p.conflicts(other) {
			return fmt.Errorf("%w: the processes on hosts %q and %q are both called %q; give each process its own ID",
				ErrDuplicateID, other.Host, p.Host, p.ID)
		}
	}
	return nil
}

// decides reports whether the roster lists a process, or omits it because of a process that is known to run.
//
// Membership does not prove that. A process that crashes while its JoinGroup request is pending is a member of the next
// generation until its session expires, and its successor must not exit because of it. Only a running process can have
// stored the session of the new process.
func (r *roster) decides(p participant) bool {
	confirms := func(other participant) bool { return p.conflicts(other) && slices.Contains(other.Omits, p.Session) }
	return r.has(p.Session) || r.Omitted[p.Session] != nil && slices.ContainsFunc(r.Nodes, confirms)
}

// warnings lists the problems in the configuration of an admitted node.
func (r *roster) warnings(p participant) (all []string) {
	if isLoopback(p.Address) && slices.ContainsFunc(r.Nodes, func(other participant) bool { return other.Host != p.Host }) {
		all = append(all, "processes on other hosts cannot reach the API at "+p.Address+"; "+
			"set server.listen (--listen) to an address that they can reach")
	}
	return all
}

func isLoopback(address string) bool {
	u, err := url.Parse(address)
	if err != nil {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // the zero value for a host name
	return ip.IsLoopback() || u.Hostname() == "localhost"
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
