package coordination

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kv/statelog"
)

// The protocol type is not "consumer", so consumer tools and group sync do not treat the group as a consumer group.
const protocolType, protocolName = "causeway", "roster-v1"

// leaveTimeout limits the LeaveGroup request of a stopping node. Without that request, its session simply expires.
const leaveTimeout = 2 * time.Second

// ErrDuplicateID means that another live process of the deployment has the same ID and role.
var ErrDuplicateID = errors.New("the process ID is already in use")

// ErrOtherTopics means that the process has no route or no topic pattern in common with a running process of the deployment.
var ErrOtherTopics = errors.New("the deployment mirrors other topics")

// NodeConfig describes one node.
type NodeConfig struct {
	Cluster cluster.Config // the cluster that holds the state topic
	Group   string
	ID      string
	Address string // base URL of the node's API; may be empty
	Host    string // the name of the node's machine
	// Worker and Candidate are the roles of the node. A candidate may be elected as the leading controller.
	Worker, Candidate bool
	// SessionTimeout is how long the group waits for a silent node. Brokers accept 6 s to 30 min by default
	// (group.min.session.timeout.ms and group.max.session.timeout.ms).
	SessionTimeout time.Duration
	// HeartbeatInterval is also the longest time until a node notices that another node has joined or left.
	HeartbeatInterval time.Duration
	// ForgetAfter is how long the leader keeps the records of a worker that is gone and has no partitions.
	ForgetAfter time.Duration
}

// DefaultNodeConfig returns a configuration that has only the timeouts.
func DefaultNodeConfig() NodeConfig {
	return NodeConfig{SessionTimeout: 10 * time.Second, HeartbeatInterval: 250 * time.Millisecond, ForgetAfter: 10 * time.Minute}
}

// Node is one process's membership in a deployment. It is safe for concurrent use.
type Node struct {
	cfg      NodeConfig
	state    *statelog.Log
	log      hclog.Logger
	client   *kgo.Client
	session  string
	start    func() // starts run once
	stop     func()
	topics   atomic.Pointer[[]string]
	routes   atomic.Pointer[[]string]
	running  sync.WaitGroup
	memberID string // assigned by the group coordinator; used only by the goroutine of run

	mu      sync.Mutex
	status  *status
	changed chan struct{} // closed and replaced together with status
}

// status is an immutable snapshot of a node's membership.
type status struct {
	roster  *roster // the latest roster; it stays valid during a rebalance or an outage
	expired bool    // the group may have evicted the node, so the node must not lead
	problem error   // why the group coordinator is unreachable, or nil
	refused error   // permanent: the node cannot join
}

// NewNode returns a node that has not joined its group yet. The caller must call Close, and must keep state open until
// then.
func NewNode(ctx context.Context, cfg NodeConfig, state *statelog.Log, log hclog.Logger) (*Node, error) {
	client, err := statelog.NewClient(cfg.Cluster)
	if err != nil {
		return nil, fmt.Errorf("join group %s: %w", cfg.Group, err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	n := &Node{
		cfg: cfg, state: state, log: log, client: client, session: rand.Text(), stop: cancel,
		status: &status{roster: &roster{}, expired: true}, changed: make(chan struct{}),
	}
	n.SetTopics(nil)
	n.SetRoutes(nil)
	n.start = sync.OnceFunc(func() { n.running.Go(func() { n.run(ctx) }) })
	return n, nil
}

// Join starts to take part in the group, and does not wait for the cluster. RouteClient.Campaign and the Run method of a
// member call it. A process that has not passed the route check therefore cannot be elected.
func (n *Node) Join() { n.start() }

// SetTopics sets the node's topic patterns. A change starts a rebalance, which passes them to the other nodes.
func (n *Node) SetTopics(patterns []string) {
	n.topics.Store(new(slices.Sorted(slices.Values(patterns))))
}

// SetRoutes is like SetTopics, for the names of the routes in the node's configuration.
func (n *Node) SetRoutes(names []string) { n.routes.Store(new(slices.Sorted(slices.Values(names)))) }

// RoutesOfOthers returns the sorted names of the routes in the configuration of the other nodes.
func (n *Node) RoutesOfOthers() []string {
	s, _ := n.snapshot()
	return s.roster.routesExcept(n.session)
}

// IgnoredPatterns returns the topic patterns that other nodes have and this node lacks. They select no topics while this
// node is the leader.
func (n *Node) IgnoredPatterns() []string {
	s, _ := n.snapshot()
	return s.roster.patternsExcept(n.session, *n.topics.Load())
}

// Problem returns the reason why the node cannot use the group at the moment, or nil. It does no I/O.
func (n *Node) Problem() error {
	s, _ := n.snapshot()
	return cmp.Or(s.refused, s.problem)
}

// Close leaves the group. It may be called more than once.
func (n *Node) Close() {
	n.stop()
	n.running.Wait()
	n.client.Close()
}

// snapshot returns the status, and a channel that is closed when the status changes.
func (n *Node) snapshot() (*status, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.status, n.changed
}

func (n *Node) update(change func(*status)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	next := *n.status
	if change(&next); next != *n.status {
		n.status = &next
		close(n.changed)
		n.changed = make(chan struct{})
	}
}

func (n *Node) leads(s *status) bool { return s.roster.Leader == n.session && !s.expired }

// run keeps the node in the group until ctx ends or the node is refused.
func (n *Node) run(ctx context.Context) {
	defer n.leave(ctx)
	expiry := time.AfterFunc(n.cfg.SessionTimeout, func() { n.update(func(s *status) { s.expired = true }) })
	defer expiry.Stop()
	retry := backoff.New(50*time.Millisecond, time.Second)
	for ctx.Err() == nil {
		generation, err := n.rebalance(ctx)
		if err == nil {
			retry.Reset()
			expiry.Reset(n.cfg.SessionTimeout)
			err = n.heartbeat(ctx, generation, expiry)
		}
		switch {
		case ctx.Err() != nil:
		case errors.Is(err, kerr.RebalanceInProgress):
			expiry.Reset(2 * n.cfg.SessionTimeout) // a rebalance waits up to one session timeout for a dead node
		case errors.Is(err, kerr.MemberIDRequired): // KIP-394: join again with the ID from the response
		case errors.Is(err, kerr.UnknownMemberID):
			n.memberID = ""
			n.update(func(s *status) { s.expired = true })
		case errors.Is(err, ErrDuplicateID), errors.Is(err, ErrOtherTopics),
			errors.Is(err, kerr.InvalidSessionTimeout), errors.Is(err, kerr.InconsistentGroupProtocol):
			n.update(func(s *status) {
				s.refused, s.expired = fmt.Errorf("%w: %w", ErrRefused, n.explain(err)), true
			})
			return
		default:
			n.update(func(s *status) { s.problem = n.explain(err) })
			_ = retry.Wait(ctx) // the loop checks ctx
		}
	}
}

// explain adds the group, the cluster and a hint to an error of the group protocol.
func (n *Node) explain(err error) error {
	switch {
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return n.cfg.Cluster.Identity().Denied(cluster.GroupACL("Read", n.cfg.Group), err)
	case errors.Is(err, kerr.InvalidSessionTimeout):
		err = fmt.Errorf("coordination.session_timeout %s is outside the brokers' group.min.session.timeout.ms and "+
			"group.max.session.timeout.ms: %w", n.cfg.SessionTimeout, err)
	case errors.Is(err, kerr.InconsistentGroupProtocol):
		err = fmt.Errorf("another application uses this group; choose another coordination.name: %w", err)
	}
	return fmt.Errorf("cannot join group %s on %s: %w", n.cfg.Group, n.cfg.Cluster.Label(), err)
}

// rebalance sends JoinGroup and SyncGroup, publishes the new roster, and returns the group's generation.
func (n *Node) rebalance(ctx context.Context) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*n.cfg.SessionTimeout)
	defer cancel()
	self := n.participant()
	joined, err := n.joinGroup(ctx, self)
	if err != nil {
		return 0, err
	}
	request := kmsg.NewPtrSyncGroupRequest()
	request.Group, request.Generation, request.MemberID = n.cfg.Group, joined.Generation, n.memberID
	request.ProtocolType, request.Protocol = new(protocolType), new(protocolName)
	if request.GroupAssignment, err = assign(joined.Members); err != nil {
		return 0, err
	}
	synced, err := request.RequestWith(ctx, n.client)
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
	if !next.has(n.session) {
		return 0, cmp.Or(next.refusal(self), errors.New("the group assignment omits this process"))
	}
	for _, warning := range next.warnings(self) {
		n.log.Warn("the processes of the deployment are configured inconsistently", "problem", warning)
	}
	n.update(func(s *status) { *s = status{roster: next} })
	return joined.Generation, nil
}

func (n *Node) participant() participant {
	s, _ := n.snapshot()
	return participant{
		ID: n.cfg.ID, Session: n.session, Address: n.cfg.Address, Host: n.cfg.Host, Topics: *n.topics.Load(), Routes: *n.routes.Load(),
		Worker: n.cfg.Worker, Candidate: n.cfg.Candidate, Known: s.roster.has(n.session),
		Admitted: !s.expired, Leading: n.leads(s),
	}
}

func (n *Node) joinGroup(ctx context.Context, self participant) (*kmsg.JoinGroupResponse, error) {
	metadata, err := json.Marshal(self)
	if err != nil {
		return nil, err
	}
	request := kmsg.NewPtrJoinGroupRequest()
	request.Group, request.MemberID, request.ProtocolType = n.cfg.Group, n.memberID, protocolType
	request.SessionTimeoutMillis = int32(n.cfg.SessionTimeout.Milliseconds())
	request.RebalanceTimeoutMillis = request.SessionTimeoutMillis
	request.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: protocolName, Metadata: metadata}}
	response, err := request.RequestWith(ctx, n.client)
	if err != nil {
		return nil, err
	}
	if err = kerr.ErrorForCode(response.ErrorCode); err == nil || errors.Is(err, kerr.MemberIDRequired) {
		n.memberID = response.MemberID
	}
	return response, err
}

// assign gives every group member the same roster. Only the member that the group coordinator has chosen to compute
// the assignment receives the list of members.
func assign(members []kmsg.JoinGroupResponseMember) ([]kmsg.SyncGroupRequestGroupAssignment, error) {
	joined := make([]participant, len(members))
	for i, m := range members {
		if err := json.Unmarshal(m.ProtocolMetadata, &joined[i]); err != nil {
			return nil, fmt.Errorf("decode the metadata of group member %s: %w", m.MemberID, err)
		}
	}
	text, err := json.Marshal(newRoster(joined))
	assignments := make([]kmsg.SyncGroupRequestGroupAssignment, len(members))
	for i, m := range members {
		assignments[i] = kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: text}
	}
	return assignments, err
}

// heartbeat keeps the session alive, and returns when the node must join again. A connection failure is no reason to
// join again, because that would start a rebalance.
func (n *Node) heartbeat(ctx context.Context, generation int32, expiry *time.Timer) error {
	for backoff.Sleep(ctx, n.cfg.HeartbeatInterval) {
		request := kmsg.NewPtrHeartbeatRequest()
		request.Group, request.Generation, request.MemberID = n.cfg.Group, generation, n.memberID
		sent := time.Now()
		attempt, cancel := context.WithTimeout(ctx, n.cfg.SessionTimeout/3)
		response, err := request.RequestWith(attempt, n.client)
		cancel()
		if err == nil {
			if err = kerr.ErrorForCode(response.ErrorCode); err != nil && !kerr.IsRetriable(err) {
				return err
			}
		}
		if err != nil {
			n.update(func(s *status) { s.problem = n.explain(err) })
			continue
		}
		expiry.Reset(n.cfg.SessionTimeout - time.Since(sent))
		n.update(func(s *status) { s.expired, s.problem = false, nil })
		s, _ := n.snapshot()
		if self, _ := s.roster.find(n.session); !slices.Equal(self.Topics, *n.topics.Load()) || !slices.Equal(self.Routes, *n.routes.Load()) {
			return kerr.RebalanceInProgress // a JoinGroup request with new metadata starts the rebalance
		}
	}
	return ctx.Err()
}

// leave notifies the group that the node has stopped, so that the other nodes need not wait for its session to expire.
func (n *Node) leave(ctx context.Context) {
	n.update(func(s *status) { s.expired = true })
	if n.memberID == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.MemberID = n.cfg.Group, n.memberID
	request.Members = []kmsg.LeaveGroupRequestMember{{MemberID: n.memberID}}
	if _, err := request.RequestWith(ctx, n.client); err != nil {
		n.log.Warn("failed to leave the group; the other processes continue after the session timeout", "group", n.cfg.Group, "error", err)
	}
}
