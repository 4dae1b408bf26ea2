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
	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// generation is the time between two switches. Each client connection belongs to one generation, and ends with it. A
// connection therefore never uses two clusters.
type generation struct {
	upstream

	mapping   *mapping
	clusterID string // of the active cluster, according to the first directive; may be empty
	started   time.Time
	policy    atomic.Pointer[policy]

	ledger *usage.Ledger
	// sawOffline is set by a Metadata response with a partition that has no leader. See expireClients for both fields.
	sawOffline, outage atomic.Bool

	mu             sync.Mutex // guards the fields below; acquired before session.mu
	sessions       map[*session]bool
	topicNames     map[route.TopicID]string
	topicNameBytes int // the memory that is left for topicNames
	highestEpoch   int32
	// unknownWrite is when the gateway last forwarded a write whose response it will not see. The broker may not have stored
	// that write yet.
	unknownWrite time.Time
}

// enforce sets the policy, and closes the connections that cannot follow it.
func (g *generation) enforce(p *policy) {
	g.policy.Store(p)
	g.mu.Lock()
	sessions := slices.Collect(maps.Keys(g.sessions))
	g.mu.Unlock()
	for _, s := range sessions {
		s.mu.Lock()
		moved := p.ended && !s.leaves // a held member first leaves its group over this connection
		blocked := p.Plan != "" && slices.ContainsFunc(s.inFlight, p.interrupts)
		s.mu.Unlock()
		if moved || blocked {
			s.abort()
		}
	}
}

// describe sets the fields of a report that follow from the connections.
func (g *generation) describe(report *clientswitch.Report, lateWrite time.Duration) {
	current := g.policy.Load()
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	report.Applied = &current.directive.Version
	report.OnTarget = current.directive.OnTarget
	report.HighestEpoch = g.highestEpoch
	if current.Plan == "" {
		return
	}

	// A broker does not respond to a Produce request with acks=0, and it may still process a request whose connection has
	// closed. No response shows when such a write is in the log, so the gateway waits for a fixed time.
	report.Confirmed = current.Forced || current.Phase == clientswitch.HoldGroups || now.Sub(g.unknownWrite) >= lateWrite
	for s := range g.sessions {
		s.mu.Lock()
		report.Confirmed = report.Confirmed && !slices.ContainsFunc(s.inFlight, current.waitsFor)
		report.Members = append(report.Members, s.groups.Members(s.usage.ClientID(), now)...)
		report.Transactions = append(report.Transactions, s.transactions.Open()...)
		s.mu.Unlock()
	}
	report.Members = slices.DeleteFunc(mergeMembers(report.Members), func(m clientswitch.Member) bool {
		return m.Protocol != clientswitch.ProtocolClassic && m.Protocol != clientswitch.ProtocolConsumer
	})
	slices.SortFunc(report.Transactions, func(a, b clientswitch.Transaction) int {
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
	const entryBytes = 80
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range resp.Topics {
		if t.Topic != nil && t.ErrorCode == 0 && g.topicNameBytes > 0 && g.topicNames[t.TopicID] == "" {
			g.topicNameBytes -= entryBytes + len(*t.Topic)
			g.topicNames[t.TopicID] = *t.Topic
		}
		for i := range t.Partitions {
			g.highestEpoch = max(g.highestEpoch, g.mapping.clientEpoch(t.Partitions[i].LeaderEpoch))
			if t.Partitions[i].Leader < 0 {
				g.sawOffline.Store(true)
			}
		}
	}
}

func (g *generation) noteUnknownWrite() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.unknownWrite = time.Now()
}
