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
	// that write yet. unknownTransaction is the same for the requests that can open a transaction.
	unknownWrite, unknownTransaction time.Time
}

// enforce sets the policy, and closes the connections that cannot follow it.
func (g *generation) enforce(p *policy) {
	g.policy.Store(p)
	for _, s := range g.openSessions() {
		s.mu.Lock()
		moved := p.ended && !s.leaves // a held member first leaves its group over this connection
		blocked := p.Plan != "" && slices.ContainsFunc(s.inFlight, p.interrupts)
		s.mu.Unlock()
		if moved || blocked {
			s.abort()
		}
	}
}

func (g *generation) openSessions() []*session {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.sessions))
}

// describe sets the fields of a report that follow from the connections.
func (g *generation) describe(report *clientswitch.Report, cfg *Follow) {
	current := g.policy.Load()
	report.Applied = &current.directive.Version
	report.OnTarget = current.directive.OnTarget
	g.mu.Lock()
	report.HighestEpoch = g.highestEpoch
	g.mu.Unlock()

	switch {
	case current.Forced: // enforce has closed every connection with a request in flight
		report.Confirmed = true
	case current.Plan != "":
		report.Confirmed = g.confirm(current, cfg)
		describeHandOff(report, g.openSessions(), time.Now())
	}
}

// confirm reports whether no client can get an acknowledgment for a write that the policy would hold.
//
// A client can keep a write in flight for as long as it likes, for example by not reading its responses. After
// ConfirmTimeout, confirm therefore closes such connections. The client has no acknowledgment, and retries. If the
// broker stores the write before the drain, the gateway recognizes the retry. If it does so during the drain, the leader
// sees the log grow.
//
// If the broker or the link to it hangs, the write could be stored after the switch, where it would shift the offsets of
// the new standby. A connection is therefore closed only if its broker responds on another one.
func (g *generation) confirm(p *policy, cfg *Follow) bool {
	overdue := time.Since(p.applied) >= cfg.ConfirmTimeout
	waiting := false
	for _, s := range g.openSessions() {
		s.mu.Lock()
		writing := slices.ContainsFunc(s.inFlight, p.waitsFor)
		s.mu.Unlock()
		if !writing {
			continue
		}
		responds := s.follower.brokers.respondedSince(p.applied.Add(cfg.ConfirmTimeout/2), g.cluster, s.address)
		if overdue && responds {
			s.reset()
		} else {
			waiting = true
		}
	}
	if waiting {
		return false
	}
	if overdue || p.Phase == clientswitch.HoldGroups {
		return true
	}

	// A broker does not respond to a Produce request with acks=0, and it may still process a request whose connection has
	// closed. No response shows when such a write is in the log, so the gateway waits for a fixed time.
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.Phase == clientswitch.HoldTransactions {
		return time.Since(g.unknownTransaction) >= cfg.LateWriteWindow
	}
	return time.Since(g.unknownWrite) >= cfg.LateWriteWindow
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

// noteUnknownWrite records that the gateway will see no response to a write.
func (g *generation) noteUnknownWrite(t *ticket) {
	if p := g.policy.Load(); p.Phase == clientswitch.HoldAll && !p.waitsFor(t) {
		return // a client must not withdraw the confirmation with EndTxn, which still passes
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.unknownWrite = time.Now()
	if t.transaction != nil {
		g.unknownTransaction = g.unknownWrite
	}
}
