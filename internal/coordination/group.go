package coordination

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
)

// Group reports to the nodes of a deployment which member IDs are live. It proves nothing else: a node describes itself
// in the store. It is a [KafkaGroup] or a [LocalGroup].
type Group interface {
	// String names the group for an operator.
	fmt.Stringer

	// keep keeps a node in the group and updates its status, until ctx ends.
	keep(ctx context.Context, n *Node)
}

// LocalGroup is a group of nodes in one process. It needs no timeouts, because its nodes cannot outlive each other. A
// restarted process therefore leads at once, even after a crash. The zero value is an empty group.
type LocalGroup struct {
	mu      sync.Mutex
	members map[string]*Node // by member ID
}

// String implements Group.
func (*LocalGroup) String() string { return "the local group" }

func (g *LocalGroup) keep(ctx context.Context, n *Node) {
	member := rand.Text()
	n.register(ctx, member, time.Second)
	g.set(member, n)
	<-ctx.Done()
	g.set(member, nil)
	n.update(func(s *status) { s.expired = true })
}

// set adds a member, or removes it if n is nil, and passes the new member IDs to each member.
func (g *LocalGroup) set(member string, n *Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members == nil {
		g.members = map[string]*Node{}
	}
	g.members[member] = n
	if n == nil {
		delete(g.members, member)
	}
	members := slices.Sorted(maps.Keys(g.members))
	for _, other := range g.members {
		other.update(func(s *status) {
			s.members = &members
			s.expired = false
		})
	}
}

// The protocol type is not "consumer", so consumer tools and group sync do not treat the group as a consumer group.
const protocolType, protocolName = groups.ElectionProtocol, "roster-v1"

// KafkaGroup is a Kafka group whose member metadata and assignments carry no information. The group coordinator stores
// them in one record of limited size, and any client with Read on the group can forge them. A rebalance pauses nothing.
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

// Hosts returns the host of each member. It does not join the group.
func (g KafkaGroup) Hosts(ctx context.Context) (hosts []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, g.SessionTimeout)
	defer cancel()
	observer := &groupMember{group: g}
	if observer.client, err = clients.NewFranz(ctx, g.Cluster, "state"); err != nil {
		return nil, err
	}
	defer observer.client.Close()

	members, err := observer.describeGroup(ctx)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("describe group %s: %w", g.Name, err)
	}
	for id := range members {
		hosts = append(hosts, strings.TrimPrefix(members[id].ClientHost, "/"))
	}
	return hosts, nil
}

func (g KafkaGroup) keep(ctx context.Context, n *Node) {
	m := &groupMember{Node: n, group: g}
	var err error
	// The client's retries end before a request times out, because a timeout hides the cause, such as a missing
	// coordinator.
	if m.client, err = clients.NewFranz(ctx, g.Cluster, "state", kgo.RetryTimeout(g.SessionTimeout/4)); err != nil {
		m.reject(err)
		return
	}
	defer m.client.Close()
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { m.watchForeignMembers(ctx) })
	m.run(ctx)
}

// groupMember runs the group protocol for one node.
type groupMember struct {
	*Node

	group    KafkaGroup
	client   *kgo.Client
	memberID string // assigned by the group coordinator; only the goroutine of run uses it
}

// run keeps the node in the group until ctx ends.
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
		case ctx.Err() != nil, errors.Is(err, kerr.RebalanceInProgress):
		case errors.Is(err, kerr.MemberIDRequired): // KIP-394: join again with the ID from the response
		case errors.Is(err, kerr.UnknownMemberID):
			m.memberID = ""
			m.update(func(s *status) {
				s.member = ""
				s.expired = true
			})
		case errors.Is(err, kerr.InvalidSessionTimeout), errors.Is(err, kerr.InconsistentGroupProtocol):
			m.reject(err)
			_ = retry.Wait(ctx) // the loop checks ctx
		default:
			m.fail(ctx, err)
			_ = retry.Wait(ctx)
		}
	}
}

// fail reports a failed request, and refreshes the client's list of brokers. franz-go keeps a coordinator that accepts
// connections without responding, until Metadata no longer lists that broker. A client without topics rarely asks by itself.
func (m *groupMember) fail(ctx context.Context, err error) {
	m.update(func(s *status) { s.problem = m.explain(err) })
	ctx, cancel := context.WithTimeout(ctx, m.group.SessionTimeout/10) // the request may go to the same broker
	defer cancel()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would request all topics
	_, _ = request.RequestWith(ctx, m.client)      // the next failure repeats it
}

// reject handles an error that needs an operator. It ends a process that was never admitted.
func (m *groupMember) reject(err error) {
	if err = m.explain(err); m.decide(err) {
		m.update(func(s *status) { s.problem = err })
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
	case m.memberID != "": // the cluster has accepted the security settings
		err = clients.ExplainFranzDisconnect(m.group.Cluster, err)
	}
	return fmt.Errorf("cannot join group %s on %s: %w",
		m.group.Name, m.group.Cluster.Label(), cluster.ExplainGroupError(err))
}

// rebalance sends JoinGroup and SyncGroup, publishes the member IDs, and returns the group's generation.
func (m *groupMember) rebalance(ctx context.Context) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*m.group.SessionTimeout)
	defer cancel()
	joined, err := m.joinGroup(ctx)
	if err != nil {
		return 0, err
	}
	request := kmsg.NewPtrSyncGroupRequest()
	request.Group = m.group.Name
	request.Generation = joined.Generation
	request.MemberID = m.memberID
	request.ProtocolType = new(protocolType)
	request.Protocol = new(protocolName)
	for _, member := range joined.Members { // the broker logs a warning for each empty assignment
		request.GroupAssignment = append(request.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{
			MemberID:         member.MemberID,
			MemberAssignment: []byte{0},
		})
	}
	synced, err := request.RequestWith(ctx, m.client)
	if err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(synced.ErrorCode); err != nil {
		return 0, err
	}
	described, err := m.describeGroup(ctx)
	if err != nil {
		return 0, err
	}
	members := slices.Sorted(maps.Keys(described))
	m.update(func(s *status) {
		s.members = &members
		s.expired = false
		s.problem = nil
		s.foreign = nil
	})
	return joined.Generation, nil
}

func (m *groupMember) joinGroup(ctx context.Context) (*kmsg.JoinGroupResponse, error) {
	request := kmsg.NewPtrJoinGroupRequest()
	request.Group = m.group.Name
	request.MemberID = m.memberID
	request.ProtocolType = protocolType
	request.SessionTimeoutMillis = int32(m.group.SessionTimeout.Milliseconds())
	request.RebalanceTimeoutMillis = request.SessionTimeoutMillis
	request.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: protocolName, Metadata: []byte{}}}
	response, err := request.RequestWith(ctx, m.client)
	if err != nil {
		return nil, err
	}
	err = kerr.ErrorForCode(response.ErrorCode)
	if (err == nil || errors.Is(err, kerr.MemberIDRequired)) && response.MemberID != m.memberID {
		m.memberID = response.MemberID
		m.register(ctx, m.memberID, m.group.SessionTimeout/3)
	}
	return response, err
}

// describeGroup returns the members by member ID. Each node asks the group coordinator itself, because the member that
// receives the list in its JoinGroup response may be any client. Read on the group implies Describe.
func (m *groupMember) describeGroup(ctx context.Context) (map[string]kmsg.DescribeGroupsResponseGroupMember, error) {
	response, err := (&kmsg.DescribeGroupsRequest{Groups: []string{m.group.Name}}).RequestWith(ctx, m.client)
	if err != nil {
		return nil, err
	}
	members := map[string]kmsg.DescribeGroupsResponseGroupMember{}
	for _, group := range response.Groups {
		err = kerr.ErrorForCode(group.ErrorCode)
		for _, member := range group.Members {
			members[member.MemberID] = member
		}
	}
	return members, err
}

// watchForeignMembers names a member without a record while the node cannot complete a rebalance, until ctx ends. Such a
// member is otherwise harmless, but the group coordinator waits for it as long as the member's own timeouts demand.
func (m *groupMember) watchForeignMembers(ctx context.Context) {
	for backoff.Sleep(ctx, m.group.SessionTimeout) {
		var foreign error
		if s, _ := m.snapshot(); s.expired {
			foreign = m.findForeignMember(ctx)
		}
		m.update(func(s *status) {
			s.foreign = nil
			if s.expired {
				s.foreign = foreign
			}
		})
	}
}

// findForeignMember returns nil if a request fails, because Node.Problem already reports that outage.
func (m *groupMember) findForeignMember(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, m.group.SessionTimeout)
	defer cancel()
	members, _ := m.describeGroup(ctx)
	recorded, err := m.state.Keys(ctx, keyNode)
	for _, id := range slices.Sorted(maps.Keys(members)) {
		if err == nil && !slices.Contains(recorded, memberName(id)) {
			return m.explain(fmt.Errorf("client %q on %s is a member of the group, but has no record in the state topic; "+
				"stop that client or revoke its Read ACL on the group, or choose another coordination.name",
				members[id].ClientID, strings.TrimPrefix(members[id].ClientHost, "/")))
		}
	}
	return nil
}

// heartbeat keeps the session alive, and returns when the node must join again. A connection failure is no reason to
// join again, because that would start a rebalance.
func (m *groupMember) heartbeat(ctx context.Context, generation int32, expiry *time.Timer) error {
	for backoff.Sleep(ctx, m.group.HeartbeatInterval) {
		request := kmsg.NewPtrHeartbeatRequest()
		request.Group = m.group.Name
		request.Generation = generation
		request.MemberID = m.memberID
		sent := time.Now()
		attempt, cancel := context.WithTimeout(ctx, m.group.SessionTimeout/3)
		response, err := request.RequestWith(attempt, m.client)
		cancel()
		if err == nil {
			if err = kerr.ErrorForCode(response.ErrorCode); errors.Is(err, kerr.RebalanceInProgress) {
				expiry.Reset(2 * m.group.SessionTimeout) // a rebalance waits up to one session timeout for a dead node
			}
			if err != nil && !kerr.IsRetriable(err) {
				return err
			}
		}
		if err != nil {
			m.fail(ctx, err)
			continue
		}
		expiry.Reset(m.group.SessionTimeout - time.Since(sent))
		m.update(func(s *status) {
			s.expired = false
			s.problem = nil
			s.foreign = nil
		})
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
	request.Group = m.group.Name
	request.MemberID = m.memberID
	request.Members = []kmsg.LeaveGroupRequestMember{{MemberID: m.memberID}}
	if _, err := request.RequestWith(ctx, m.client); err != nil {
		m.log.Warn("failed to leave the group; the other processes continue after the session timeout",
			"group", m.group.Name, "error", err)
	}
}
