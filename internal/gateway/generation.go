package gateway

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// generation is the time between two switches. Each client connection belongs to one generation, and ends with it. A connection
// therefore never uses two clusters.
type generation struct {
	upstream

	mapping   *mapping
	clusterID string // of the active cluster, according to the first directive; may be empty
	started   time.Time
	policy    atomic.Pointer[policy]

	mu           sync.Mutex // guards the fields below; acquired before session.mu
	sessions     map[*session]bool
	departed     []*usage // of the connections that have closed
	topicNames   map[route.TopicID]string
	highestEpoch int32
	// unknownWrite is when the gateway last forwarded a write whose response it will not see. The broker may not have stored
	// that write yet.
	unknownWrite time.Time
}

// policy states which requests a generation forwards at the moment. It is immutable.
type policy struct {
	clientswitch.Hold // zero outside a hold

	directive *clientswitch.Directive
	since     time.Time // when the hold began
	ended     bool      // the next generation has begun
}

// ticket is a request that the gateway is about to forward, or whose response the client has not received.
type ticket struct {
	key         kmsg.Key
	transaction *clientswitch.Transaction // nil unless the request starts or continues a transaction
	received    time.Time
	admitted    bool
	revision    int64 // of the policy that admitted the request
	reserved    int64 // bytes of follower.budget
}

// handshake reports whether a broker accepts an API before the client has authenticated.
func handshake(key kmsg.Key) bool {
	return key == kmsg.ApiVersions || key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate
}

// mayWrite reports whether a request may change records, committed offsets or topics. It lists the frequent exceptions, so that a
// new API counts as a write.
func mayWrite(key kmsg.Key) bool {
	switch key {
	case kmsg.Fetch, kmsg.ShareFetch, kmsg.Metadata, kmsg.FindCoordinator, kmsg.ListOffsets, kmsg.OffsetFetch, kmsg.OffsetForLeaderEpoch,
		kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat:
		return false
	default:
		return !handshake(key)
	}
}

// holds reports whether all requests of an API wait. That includes reads, because other gateways may already have switched, and
// their clients must not get the offsets or the group state of the old cluster. In a planned switch no transaction is open any
// more, so EndTxn writes no marker. It passes with FindCoordinator, so that a client whose response was lost can learn the result
// of its commit.
func (p *policy) holds(key kmsg.Key) bool {
	return p.Phase == clientswitch.HoldAll && !handshake(key) && (key != kmsg.EndTxn && key != kmsg.FindCoordinator || p.Forced)
}

// waitsFor reports whether a request in flight delays the confirmation of the hold.
func (p *policy) waitsFor(t *ticket) bool {
	return t.revision < p.directive.Revision &&
		(p.Phase == clientswitch.HoldAll && mayWrite(t.key) || p.Phase == clientswitch.HoldTransactions && t.transaction != nil)
}

// enforce sets the policy, and closes the connections that cannot follow it.
func (g *generation) enforce(p *policy) {
	g.policy.Store(p)
	g.mu.Lock()
	sessions := slices.Collect(maps.Keys(g.sessions))
	g.mu.Unlock()
	for _, s := range sessions {
		s.mu.Lock()
		interrupt := p.ended && !s.leaves || p.Plan != "" && slices.ContainsFunc(s.inFlight, func(t *ticket) bool {
			// A coordinator delays JoinGroup and SyncGroup until the other members have sent theirs, which are now held.
			return t.key == kmsg.JoinGroup || t.key == kmsg.SyncGroup || p.Forced && !handshake(t.key)
		})
		s.mu.Unlock()
		if interrupt {
			s.abort()
		}
	}
}

// describe sets the fields of a report that follow from the connections.
func (g *generation) describe(r *clientswitch.Report, lateWrite time.Duration) {
	p := g.policy.Load()
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	r.Applied = &p.directive.Version
	r.OnTarget = p.directive.OnTarget
	r.HighestEpoch = g.highestEpoch
	if p.Plan == "" {
		return
	}
	r.Confirmed = p.Forced || p.Phase == clientswitch.HoldGroups || now.Sub(g.unknownWrite) >= lateWrite
	for s := range g.sessions {
		s.mu.Lock()
		r.Confirmed = r.Confirmed && !slices.ContainsFunc(s.inFlight, p.waitsFor)
		r.Members = append(r.Members, s.groups.Members(s.usage.clientID, now)...)
		r.Transactions = append(r.Transactions, s.transactions.Open()...)
		s.mu.Unlock()
	}
	r.Members = slices.DeleteFunc(mergeMembers(r.Members), func(m clientswitch.Member) bool {
		return m.Protocol != clientswitch.ProtocolClassic && m.Protocol != clientswitch.ProtocolConsumer
	})
	slices.SortFunc(r.Transactions, func(a, b clientswitch.Transaction) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Epoch, b.Epoch))
	})
}

// mergeMembers sorts members, and merges the entries of a member that has several connections.
func mergeMembers(all []clientswitch.Member) (merged []clientswitch.Member) {
	compare := func(a, b clientswitch.Member) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.ID, b.ID))
	}
	slices.SortFunc(all, compare)
	for _, m := range all {
		if last := len(merged) - 1; last < 0 || compare(merged[last], m) != 0 {
			merged = append(merged, m)
		} else if m.Released {
			merged[last] = m
		}
	}
	return merged
}

// learn records the topic names and the leader epochs of a broker's Metadata response.
func (g *generation) learn(resp *kmsg.MetadataResponse) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range resp.Topics {
		if t.Topic != nil && t.ErrorCode == 0 && len(g.topicNames) < maxTracked {
			g.topicNames[t.TopicID] = *t.Topic
		}
		for i := range t.Partitions {
			g.highestEpoch = max(g.highestEpoch, g.mapping.clientEpoch(t.Partitions[i].LeaderEpoch))
		}
	}
}

func (g *generation) noteUnknownWrite() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.unknownWrite = time.Now()
}
