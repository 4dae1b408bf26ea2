package handoff

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// Groups holds the group members of one connection, by group. During a hold, it acts as a coordinator that assigns no
// partitions. Each member then revokes its partitions as in any rebalance, and commits to the old cluster, where it is
// still a member. Without that, a member would be unknown on the new cluster, and would repeat the records since its
// last commit.
//
// The argument plan of the methods is clientswitch.Hold.Plan, or empty outside a hold.
type Groups map[string]*member

type member struct {
	id, protocol string
	heartbeat    time.Time // when the coordinator last accepted a heartbeat on this connection
	generation   int32     // classic protocol; 0 if it is unknown
	joined       string    // classic protocol: the plan in which the gateway has responded to JoinGroup
	assignor     string    // classic protocol: the assignor in that response
	synced       time.Time // classic protocol: when the coordinator last sent an assignment
	emptied      string    // the plan in which the member got an empty assignment
	released     bool
	authorized   bool // the broker has shown that the client has the ACL Read on the group

	// A KIP-848 member lists its partitions only when they change.
	ownershipKnown, ownsPartitions bool
	assigned                       []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic // see Described
	// mayLackAssignment is set from a heartbeat in a hold until the coordinator has described the member again.
	mayLackAssignment bool
}

// memberTimeout is how long a member without heartbeats is listed. It is the default session timeout.
const memberTimeout = 45 * time.Second

// firstHeartbeatTimeout is how long a member is listed after SyncGroup. It is short, because the member may send its
// heartbeats and its LeaveGroup request over another connection.
const firstHeartbeatTimeout = 5 * time.Second

// handoffHeartbeatMillis is the heartbeat interval of a KIP-848 member that has been asked to revoke its partitions.
const handoffHeartbeatMillis = 100

// Decision states what to do with a request. The zero value forwards it.
type Decision struct {
	// Response is sent to the client in place of forwarding the request.
	Response kmsg.Response
	// Leave is set if the request must wait for the end of the hold. If the clients stay, Decide is then called again.
	// After a switch, Leave is sent to the old cluster, where the member would otherwise block group sync until its
	// session expires.
	Leave kmsg.Request
	// Describe is sent before the request is forwarded, and its response is passed to Described.
	Describe *kmsg.ConsumerGroupDescribeRequest
	// Authorize is sent first, and its response is passed to Authorized.
	Authorize *kmsg.HeartbeatRequest
}

func (g Groups) member(group, id, protocol string) *member {
	if m := g[group]; m == nil || m.id != id {
		g[group] = &member{id: id, protocol: protocol}
	}
	return g[group]
}

// Decide processes a request of any API.
func (g Groups) Decide(req kmsg.Request, plan string) Decision {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		return g.member(req.Group, req.MemberID, clientswitch.ProtocolClassic).join(req, plan)
	case *kmsg.SyncGroupRequest:
		return g.member(req.Group, req.MemberID, clientswitch.ProtocolClassic).sync(req, plan)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return g.member(req.Group, req.MemberID, clientswitch.ProtocolConsumer).consumerHeartbeat(req, plan)
	}
	return Decision{}
}

// authorize returns a heartbeat that only tests the ACL, because no group has its generation. The broker does not see the
// requests that a hold handles. Without this test, any client could report the member of another application as released.
func (m *member) authorize(group string) Decision {
	return Decision{Authorize: &kmsg.HeartbeatRequest{Group: group, MemberID: m.id, Generation: -1}}
}

// Authorized processes the response to Decision.Authorize. If it returns true, Decide must be called again. Otherwise the
// request is forwarded. A broker checks the ACL first, so every other error proves that the client has it.
func (g Groups) Authorized(req *kmsg.HeartbeatRequest, resp *kmsg.HeartbeatResponse) bool {
	if resp.ErrorCode == kerr.GroupAuthorizationFailed.Code {
		delete(g, req.Group)
		return false
	}
	if m := g[req.Group]; m != nil {
		m.authorized = true
	}
	return true
}

// join handles JoinGroup. An eager member has already revoked its partitions. A cooperative member (KIP-429) still owns
// them, and needs an empty assignment first. It keeps its generation, so that the coordinator accepts its commit.
func (m *member) join(req *kmsg.JoinGroupRequest, plan string) Decision {
	m.released = false
	if plan == "" {
		return Decision{}
	}
	if !m.authorized {
		return m.authorize(req.Group)
	}
	var subscribed subscription
	if req.ProtocolType == "consumer" && len(req.Protocols) > 0 {
		subscribed = readSubscription(req.Protocols[0].Name, req.Protocols[0].Metadata)
	}
	generation := max(m.generation, subscribed.generation)
	m.released = !subscribed.ownsPartitions || m.emptied == plan || m.id == ""
	if m.released || generation <= 0 { // without its generation, the member could not commit, so it keeps its partitions
		return Decision{Leave: &kmsg.LeaveGroupRequest{Version: 1, Group: req.Group, MemberID: m.id}}
	}
	m.joined = plan
	m.assignor = req.Protocols[0].Name
	return Decision{Response: &kmsg.JoinGroupResponse{
		Version:      req.Version,
		Generation:   generation,
		MemberID:     m.id,
		LeaderID:     "causeway-gateway",
		ProtocolType: &req.ProtocolType,
		Protocol:     &req.Protocols[0].Name,
	}}
}

func (m *member) sync(req *kmsg.SyncGroupRequest, plan string) Decision {
	m.generation = req.Generation
	if plan == "" {
		return Decision{}
	}
	resp := &kmsg.SyncGroupResponse{Version: req.Version, ProtocolType: req.ProtocolType, Protocol: req.Protocol}
	if m.joined != plan { // a real rebalance cannot finish, because other members may be held
		resp.ErrorCode = kerr.RebalanceInProgress.Code
		return Decision{Response: resp}
	}
	var empty kmsg.ConsumerMemberAssignment
	if m.assignor == "stream" { // Kafka Streams fails without an AssignmentInfo: version 1, no active tasks, no standby tasks
		empty.UserData = []byte{0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0}
	}
	m.emptied = plan
	resp.MemberAssignment = empty.AppendTo(nil)
	return Decision{Response: resp}
}

func (m *member) consumerHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest, plan string) Decision {
	if plan != "" && req.MemberEpoch == 0 && !m.authorized {
		return m.authorize(req.Group)
	}
	if req.Topics != nil {
		m.ownershipKnown = true
		m.ownsPartitions = slices.ContainsFunc(req.Topics, func(t kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
			return len(t.Partitions) > 0
		})
	}
	ownsNothing := m.ownershipKnown && !m.ownsPartitions
	m.released = plan != "" && (req.MemberEpoch == 0 || req.MemberEpoch > 0 && m.emptied == plan && ownsNothing)
	m.assigned = nil
	// After a canceled switch, the coordinator does not send the assignment again, because it has never revoked the
	// partitions. The empty assignment may have come over another connection, and the member may have acknowledged it
	// there. Every report of no partitions is therefore checked, and so is a connection's first heartbeat that lists
	// nothing. The hold may end before the response to this heartbeat arrives.
	if plan != "" || req.Topics != nil && ownsNothing && req.MemberEpoch > 0 {
		m.mayLackAssignment = true
	}
	switch {
	case m.released:
		return Decision{Leave: &kmsg.ConsumerGroupHeartbeatRequest{
			Version:                req.Version,
			Group:                  req.Group,
			MemberID:               m.id,
			MemberEpoch:            -1,
			RebalanceTimeoutMillis: -1,
		}}
	case req.MemberEpoch > 0 && (plan == "" && m.mayLackAssignment || !m.ownershipKnown):
		return Decision{Describe: &kmsg.ConsumerGroupDescribeRequest{Groups: []string{req.Group}}}
	}
	return Decision{}
}

// Described processes the response to Decision.Describe. The assignment of a member changes only with its own
// heartbeats, so it is still valid if the response to the next heartbeat has none.
func (g Groups) Described(resp *kmsg.ConsumerGroupDescribeResponse) {
	for _, group := range resp.Groups {
		for _, described := range group.Members {
			m := g[group.Group]
			if m == nil || m.id != described.MemberID {
				continue
			}
			m.mayLackAssignment = false
			for _, t := range described.Assignment.TopicPartitions {
				m.assigned = append(m.assigned, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{
					TopicID:    t.TopicID,
					Partitions: t.Partitions,
				})
			}
			if !m.ownershipKnown {
				m.ownershipKnown = true
				m.ownsPartitions = len(m.assigned) > 0
			}
		}
	}
}

// Observe processes the coordinator's response to a request of any API, and may change the response. Heartbeats are
// forwarded during a hold, so that the sessions of the members do not expire.
//
//nolint:errcheck,forcetypeassert // the type of a request determines the type of its response
func (g Groups) Observe(req kmsg.Request, resp kmsg.Response, plan string, now time.Time) {
	alive := func(group, id, protocol string, accepted bool) *member {
		m := g.member(group, id, protocol)
		m.heartbeat = now
		m.authorized = accepted
		if !accepted {
			delete(g, group)
		}
		return m
	}
	switch req := req.(type) {
	case *kmsg.HeartbeatRequest:
		code := &resp.(*kmsg.HeartbeatResponse).ErrorCode
		if *code == 0 && plan != "" {
			// A classic member learns of a rebalance only from this error. The coordinator has not started one, so it
			// still accepts the member's commit with the current generation.
			*code = kerr.RebalanceInProgress.Code
		}
		accepted := *code == 0 || *code == kerr.RebalanceInProgress.Code
		alive(req.Group, req.MemberID, clientswitch.ProtocolClassic, accepted).generation = req.Generation
	case *kmsg.SyncGroupRequest: // the first heartbeat follows only seconds later
		if resp.(*kmsg.SyncGroupResponse).ErrorCode == 0 {
			g.member(req.Group, req.MemberID, clientswitch.ProtocolClassic).synced = now
		}
	case *kmsg.LeaveGroupRequest:
		delete(g, req.Group)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		resp := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
		id := req.MemberID
		if id == "" && resp.MemberID != nil { // in version 0, the coordinator chooses the ID
			id = *resp.MemberID
		}
		accepted := resp.ErrorCode == 0 && req.MemberEpoch >= 0
		m := alive(req.Group, id, clientswitch.ProtocolConsumer, accepted)
		if accepted {
			m.assign(resp, plan)
		}
	case *kmsg.StreamsGroupHeartbeatRequest:
		accepted := resp.(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode == 0 && req.MemberEpoch >= 0
		alive(req.Group, req.MemberID, clientswitch.ProtocolStreams, accepted)
	case *kmsg.ShareGroupHeartbeatRequest:
		accepted := resp.(*kmsg.ShareGroupHeartbeatResponse).ErrorCode == 0 && req.MemberEpoch >= 0
		alive(req.GroupID, req.MemberID, clientswitch.ProtocolShare, accepted)
	}
}

// assign sets the assignment that a KIP-848 member gets.
func (m *member) assign(resp *kmsg.ConsumerGroupHeartbeatResponse, plan string) {
	m.emptied = plan
	if plan != "" {
		m.mayLackAssignment = true
		resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		resp.HeartbeatIntervalMillis = handoffHeartbeatMillis
	} else if resp.Assignment == nil && len(m.assigned) > 0 {
		resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: m.assigned}
	}
}

// Members lists the members, in no particular order.
func (g Groups) Members(clientID string, now time.Time) (all []clientswitch.Member) {
	for group, m := range g {
		if m.id != "" && (m.released || now.Sub(m.heartbeat) < memberTimeout || now.Sub(m.synced) < firstHeartbeatTimeout) {
			all = append(all, clientswitch.Member{
				Group:    group,
				ID:       m.id,
				ClientID: clientID,
				Protocol: m.protocol,
				Released: m.released,
			})
		}
	}
	return all
}
