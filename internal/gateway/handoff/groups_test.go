package handoff

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// heartbeat sends the heartbeat of a KIP-848 member to a coordinator that has assigned partition 4 to it, and returns the
// response. The plans are those that hold the clients when the request and the response pass the gateway.
func heartbeat(groups Groups, owned []kmsg.ConsumerGroupHeartbeatRequestTopic, before, after string) kmsg.ConsumerGroupHeartbeatResponse {
	req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "billing", MemberID: "member", MemberEpoch: 3, Topics: owned}
	if groups.Decide(req, before).Describe != nil {
		described := kmsg.ConsumerGroupDescribeResponseGroupMember{MemberID: "member"}
		described.Assignment.TopicPartitions = []kmsg.AssignmentTopicPartition{{Partitions: []int32{4}}}
		groups.Described(&kmsg.ConsumerGroupDescribeResponse{Groups: []kmsg.ConsumerGroupDescribeResponseGroup{
			{Group: "billing", Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{described}},
		}})
	}
	var resp kmsg.ConsumerGroupHeartbeatResponse
	groups.Observe(req, &resp, after, time.Now())
	return resp
}

// A member that has revoked its partitions for a switch consumes nothing until it gets its assignment again. librdkafka
// closes a connection whose heartbeat is held, so its next connection may not have seen the empty assignment.
func TestMemberGetsItsAssignmentAfterACanceledSwitch(t *testing.T) {
	nothing := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for name, earlier := range map[string]func(Groups){
		"new connection": func(Groups) {},
		"hold ends between two heartbeats": func(groups Groups) {
			heartbeat(groups, nil, "plan", "plan")
		},
		"hold begins during a heartbeat": func(groups Groups) {
			heartbeat(groups, nil, "", "plan")
		},
		"hold ends during a heartbeat": func(groups Groups) {
			heartbeat(groups, nil, "plan", "plan")
			heartbeat(groups, nil, "plan", "")
		},
		"hold ends during the first heartbeat of a connection": func(groups Groups) {
			heartbeat(groups, nothing, "plan", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			groups := Groups{}
			earlier(groups)

			assignment := heartbeat(groups, nil, "", "").Assignment
			require.NotNil(t, assignment)
			require.Equal(t, []int32{4}, assignment.Topics[0].Partitions)
			require.Nil(t, heartbeat(groups, nil, "", "").Assignment, "later heartbeats are only forwarded")
		})
	}
}

// Regression test: sarama's JoinGroup request came over a new connection, without a heartbeat before it. The gateway did
// not know the generation, and reported the member as released although it had not committed.
func TestCooperativeMemberOnANewConnectionIsNotReleasedBeforeItRevokes(t *testing.T) {
	for name, tc := range map[string]struct {
		userData       []byte
		wantGeneration int32 // 0 if the request is held
	}{
		"generation in the user data": {userData: []byte{0, 0, 0, 16}, wantGeneration: 16},
		"unknown generation":          {},
	} {
		metadata := kmsg.ConsumerMemberMetadata{
			Version:         1,
			UserData:        tc.userData,
			OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "orders", Partitions: []int32{0}}},
		}
		req := &kmsg.JoinGroupRequest{Group: "billing", MemberID: "member", ProtocolType: "consumer"}
		req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "cooperative-sticky", Metadata: metadata.AppendTo(nil)}}
		groups := Groups{}
		require.True(t, groups.Authorized(groups.Decide(req, "plan").Authorize, &kmsg.HeartbeatResponse{}))

		decision := groups.Decide(req, "plan")
		for _, member := range groups.Members("client", time.Now()) {
			require.False(t, member.Released, name)
		}
		if tc.wantGeneration == 0 {
			require.NotNil(t, decision.Leave, name)
			continue
		}
		require.IsType(t, &kmsg.JoinGroupResponse{}, decision.Response, name)
		require.Equal(t, tc.wantGeneration, decision.Response.(*kmsg.JoinGroupResponse).Generation, name)
	}
}
