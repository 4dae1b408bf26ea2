package coordination

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// Group reports to the nodes of a deployment which nodes are live, and which of them leads. It is a [KafkaGroup] or a
// [LocalGroup].
type Group interface {
	// String names the group for an operator.
	fmt.Stringer

	// keep keeps a node in the group and updates its status, until ctx ends or the node is refused.
	keep(ctx context.Context, n *Node)
}

// LocalGroup is a group of nodes in one process. It needs no timeouts, because its nodes cannot outlive each other. A
// restarted process therefore leads at once, even after a crash. The zero value is an empty group.
type LocalGroup struct {
	mu    sync.Mutex
	nodes []*Node
}

// String implements Group.
func (*LocalGroup) String() string { return "the local group" }

func (g *LocalGroup) keep(ctx context.Context, n *Node) {
	g.change(func(nodes []*Node) []*Node { return append(nodes, n) })
	<-ctx.Done()
	g.change(func(nodes []*Node) []*Node {
		n.update(func(s *status) { s.expired = true })
		return slices.DeleteFunc(nodes, func(other *Node) bool { return other == n })
	})
}

// change changes the list of nodes, and passes the new roster to each of them.
func (g *LocalGroup) change(change func([]*Node) []*Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.nodes = change(g.nodes)
	joined := make([]participant, len(g.nodes))
	for i, n := range g.nodes {
		joined[i] = n.participant()
	}
	next := newRoster(joined)
	g.nodes = slices.DeleteFunc(g.nodes, func(n *Node) bool {
		err := n.accept(&next, n.participant())
		if err != nil {
			n.refuse(err)
		}
		return err != nil
	})
}

// The protocol type is not "consumer", so consumer tools and group sync do not treat the group as a consumer group.
const protocolType, protocolName = "causeway", "roster-v1"

// KafkaGroup is a Kafka group whose only result is the roster. A group rebalance moves no partition and pauses nothing.
type KafkaGroup struct {
	Cluster cluster.Config // the cluster that holds the state topic
	Name    string
	// SessionTimeout is how long the group waits for a silent node. Brokers accept 6 s to 30 min by default
	// (group.min.session.timeout.ms and group.max.session.timeout.ms).
	SessionTimeout time.Duration
	// HeartbeatInterval is also the longest time until a node notices that another node has joined or left.
	HeartbeatInterval time.Duration
}

// DefaultKafkaGroup returns a group that has only the timeouts.
func DefaultKafkaGroup() KafkaGroup {
	return KafkaGroup{SessionTimeout: 10 * time.Second, HeartbeatInterval: 250 * time.Millisecond}
}

// String implements Group.
func (KafkaGroup) String() string { return "the Kafka group coordinator" }

func (g KafkaGroup) keep(ctx context.Context, n *Node) {
	m := &groupMember{Node: n, group: g}
	var err error
	if m.client, err = clients.NewFranz(g.Cluster, "state"); err != nil {
		n.refuse(m.explain(err))
		return
	}
	defer m.client.Close()
	m.run(ctx)
}

// groupMember runs the group protocol for one node, in one goroutine.
type groupMember struct {
	*Node

	group    KafkaGroup
	client   *kgo.Client
	memberID string // assigned by the group coordinator
}

// run keeps the node in the group until ctx ends or the node is refused.
func (m *groupMember) run(ctx context.Context) {
	defer m.leave(ctx)
	expiry := time.AfterFunc(m.group.SessionTimeout, func() { m.update(func(s *status) { s.expired = true }) })
	defer expiry.Stop()
	retry := backoff.New(50*time.Millisecond, time.Second)
	for ctx.Err() == nil {
		generation, err := m.rebalance(ctx)
		if err == nil {
			retry.Reset()
			expiry.Reset(m.group.SessionTimeout)
			err = m.heartbeat(ctx, generation, expiry)
		}
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, kerr.RebalanceInProgress):
			expiry.Reset(2 * m.group.SessionTimeout) // a rebalance waits up to one session timeout for a dead node
		case errors.Is(err, kerr.MemberIDRequired): // KIP-394: join again with the ID from the response
		case errors.Is(err, kerr.UnknownMemberID):
			m.memberID = ""
			m.update(func(s *status) { s.expired = true })
		case errors.Is(err, ErrDuplicateID), errors.Is(err, ErrOtherTopics),
			errors.Is(err, kerr.InvalidSessionTimeout), errors.Is(err, kerr.InconsistentGroupProtocol):
			m.refuse(m.explain(err))
			return
		default:
			m.update(func(s *status) { s.problem = m.explain(err) })
			_ = retry.Wait(ctx) // the loop checks ctx
		}
	}
}

// explain adds the group, the cluster and a hint to an error of the group protocol.
func (m *groupMember) explain(err error) error {
	switch {
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return m.group.Cluster.Identity().Denied(cluster.GroupACL("Read", m.group.Name), err)
	case errors.Is(err, kerr.InvalidSessionTimeout):
		err = fmt.Errorf("coordination.session_timeout %s is outside the brokers' group.min.session.timeout.ms and "+
			"group.max.session.timeout.ms: %w", m.group.SessionTimeout, err)
	case errors.Is(err, kerr.InconsistentGroupProtocol):
		err = fmt.Errorf("another application uses this group; choose another coordination.name: %w", err)
	}
	return fmt.Errorf("cannot join group %s on %s: %w", m.group.Name, m.group.Cluster.Label(), err)
}

// rebalance sends JoinGroup and SyncGroup, publishes the new roster, and returns the group's generation.
func (m *groupMember) rebalance(ctx context.Context) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*m.group.SessionTimeout)
	defer cancel()
	self := m.participant()
	joined, err := m.joinGroup(ctx, self)
	if err != nil {
		return 0, err
	}
	request := kmsg.NewPtrSyncGroupRequest()
	request.Group, request.Generation, request.MemberID = m.group.Name, joined.Generation, m.memberID
	request.ProtocolType, request.Protocol = new(protocolType), new(protocolName)
	if request.GroupAssignment, err = assign(joined.Members); err != nil {
		return 0, err
	}
	synced, err := request.RequestWith(ctx, m.client)
	if err == nil {
		err = kerr.ErrorForCode(synced.ErrorCode)
	}
	if err != nil {
		return 0, err
	}
	next := &roster{}
	if err := json.Unmarshal(synced.MemberAssignment, next); err != nil {
		return 0, fmt.Errorf("decode the group assignment: %w", err)
	}
	return joined.Generation, m.accept(next, self)
}

func (m *groupMember) joinGroup(ctx context.Context, self participant) (*kmsg.JoinGroupResponse, error) {
	metadata, err := json.Marshal(self)
	if err != nil {
		return nil, err
	}
	request := kmsg.NewPtrJoinGroupRequest()
	request.Group, request.MemberID, request.ProtocolType = m.group.Name, m.memberID, protocolType
	request.SessionTimeoutMillis = int32(m.group.SessionTimeout.Milliseconds())
	request.RebalanceTimeoutMillis = request.SessionTimeoutMillis
	request.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: protocolName, Metadata: metadata}}
	response, err := request.RequestWith(ctx, m.client)
	if err != nil {
		return nil, err
	}
	if err = kerr.ErrorForCode(response.ErrorCode); err == nil || errors.Is(err, kerr.MemberIDRequired) {
		m.memberID = response.MemberID
	}
	return response, err
}

// assign gives every group member the same roster. Only the member that the group coordinator has chosen to compute
// the assignment receives the list of members.
func assign(members []kmsg.JoinGroupResponseMember) ([]kmsg.SyncGroupRequestGroupAssignment, error) {
	joined := make([]participant, len(members))
	for i, other := range members {
		if err := json.Unmarshal(other.ProtocolMetadata, &joined[i]); err != nil {
			return nil, fmt.Errorf("decode the metadata of group member %s: %w", other.MemberID, err)
		}
	}
	text, err := json.Marshal(newRoster(joined))
	assignments := make([]kmsg.SyncGroupRequestGroupAssignment, len(members))
	for i, other := range members {
		assignments[i] = kmsg.SyncGroupRequestGroupAssignment{MemberID: other.MemberID, MemberAssignment: text}
	}
	return assignments, err
}

// heartbeat keeps the session alive, and returns when the node must join again. A connection failure is no reason to
// join again, because that would start a rebalance.
func (m *groupMember) heartbeat(ctx context.Context, generation int32, expiry *time.Timer) error {
	for backoff.Sleep(ctx, m.group.HeartbeatInterval) {
		request := kmsg.NewPtrHeartbeatRequest()
		request.Group, request.Generation, request.MemberID = m.group.Name, generation, m.memberID
		sent := time.Now()
		attempt, cancel := context.WithTimeout(ctx, m.group.SessionTimeout/3)
		response, err := request.RequestWith(attempt, m.client)
		cancel()
		if err == nil {
			if err = kerr.ErrorForCode(response.ErrorCode); err != nil && !kerr.IsRetriable(err) {
				return err
			}
		}
		if err != nil {
			m.update(func(s *status) { s.problem = m.explain(err) })
			continue
		}
		expiry.Reset(m.group.SessionTimeout - time.Since(sent))
		m.update(func(s *status) { s.expired, s.problem = false, nil })
		s, _ := m.snapshot()
		if self, _ := s.roster.find(m.session); !slices.Equal(self.Topics, *m.topics.Load()) || !slices.Equal(self.Routes, *m.routes.Load()) {
			return kerr.RebalanceInProgress // a JoinGroup request with new metadata starts the rebalance
		}
	}
	return ctx.Err()
}

// leave notifies the group that the node has stopped, so that the other nodes need not wait for its session to expire.
func (m *groupMember) leave(ctx context.Context) {
	m.update(func(s *status) { s.expired = true })
	if m.memberID == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.MemberID = m.group.Name, m.memberID
	request.Members = []kmsg.LeaveGroupRequestMember{{MemberID: m.memberID}}
	if _, err := request.RequestWith(ctx, m.client); err != nil {
		m.log.Warn("failed to leave the group; the other processes continue after the session timeout", "group", m.group.Name, "error", err)
	}
}
