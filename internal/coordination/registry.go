package coordination

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kv"
)

// keyNode is the prefix of the plain keys that describe the members of the group. The value is a participant.
const keyNode = "nodes/"

// memberName returns the part of a member's key that follows keyNode. A member ID can contain any character.
func memberName(member string) string { return url.PathEscape(member) }

// registry connects the member IDs of a group to the records in the store. Only Node.follow uses it.
type registry struct {
	*Node

	watch   kv.Watch
	records map[string]participant // by memberName
	members *[]string              // the member IDs from which the roster is computed
	earlier []string               // the records that existed at the previous rebalance, by memberName
}

// follow keeps the node's record stored and its roster current, until ctx ends. It is separate from the group protocol,
// so that an outage of the store does not get the node evicted.
func (n *Node) follow(ctx context.Context) {
	members := &registry{Node: n, watch: n.state.Watch(keyNode), records: map[string]participant{}}
	defer members.watch.Close()
	for ctx.Err() == nil {
		s, changed := n.snapshot()
		if err := members.reconcile(ctx, s); err != nil {
			if errors.Is(err, kv.ErrRejected) { // the store reports its other errors itself
				n.update(func(s *status) {
					s.rejected = fmt.Errorf("cannot store the description of the process: %w", err)
				})
			}
			backoff.Sleep(ctx, retryDelay)
			continue
		}
		select {
		case <-changed:
		case <-members.watch.Ready():
		case <-n.altered:
		case <-ctx.Done():
		}
	}
}

func (r *registry) reconcile(ctx context.Context, current *status) error {
	rebalanced := current.members != r.members
	if rebalanced {
		// Members write their record before they join. Without those records, this node could take itself for the oldest.
		if _, err := r.state.Get(ctx); err != nil {
			return err
		}
		r.members = current.members
	}
	for name, value := range r.watch.Take() {
		if err := decodeInto(r.records, name, value); err != nil {
			r.log.Error("the stored state has unreadable records", "store", r.state.String(),
				"key", keyNode+name, "error", err)
		}
	}
	next := r.publish(current)
	writes := map[string][]byte{}
	if rebalanced {
		if next.Leader == r.session {
			writes = r.tombstones()
		}
		r.earlier = slices.Collect(maps.Keys(r.records))
	}
	own := encode(r.describe())
	name := memberName(current.member)
	if name != "" && !bytes.Equal(own, encode(r.records[name])) {
		writes[keyNode+name] = own
	}
	if len(writes) > 0 {
		if err := r.state.Put(ctx, writes); err != nil {
			return err
		}
	}
	r.update(func(latest *status) {
		latest.recorded = current.member
		latest.rejected = nil
	})
	return nil
}

// publish computes the roster and returns it. It also admits or refuses a new process.
func (r *registry) publish(current *status) *roster {
	var joined []participant
	for _, member := range *r.members {
		if p, ok := r.records[memberName(member)]; ok { // Read on the group is not enough to take part
			joined = append(joined, p)
		}
	}
	next := newRoster(joined)
	if !slices.Contains(*r.members, current.member) {
		next.Leader = "" // the node was evicted, and does not know who has joined since then
	}
	if reflect.DeepEqual(next, current.roster) { //nolint:govet // newRoster creates new errors, so their contents count
		return current.roster
	}
	self := r.describe()
	if next.decides(self) && !r.decide(next.Omitted[r.session]) {
		return current.roster
	}
	for _, warning := range next.warnings(self) {
		if !slices.Contains(current.roster.warnings(self), warning) {
			r.log.Warn("the processes of the deployment are configured inconsistently", "problem", warning)
		}
	}
	r.update(func(s *status) { s.roster = next })
	return next
}

// tombstones returns the deletions of the records of former members. A record that is newer than the previous rebalance
// is kept, because its node may be about to join. If a live node loses its record, the node writes it again.
func (r *registry) tombstones() map[string][]byte {
	deleted := map[string][]byte{}
	for _, name := range r.earlier {
		if _, stored := r.records[name]; stored {
			deleted[keyNode+name] = nil
		}
	}
	for _, member := range *r.members {
		delete(deleted, keyNode+memberName(member))
	}
	return deleted
}

// register sets the node's member ID, and waits until the node's record is stored, so that the other nodes find it after
// the rebalance. A record that takes longer than the timeout changes their rosters when it arrives.
func (n *Node) register(ctx context.Context, member string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	n.update(func(s *status) { s.member = member })
	for s, changed := n.snapshot(); s.recorded != member && ctx.Err() == nil; s, changed = n.snapshot() {
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
