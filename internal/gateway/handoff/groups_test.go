package handoff

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// librdkafka closes a connection whose heartbeat is held. After a canceled switch, its next connection has seen neither the
// empty assignment nor the acknowledgment.
func TestMemberGetsItsAssignmentOnANewConnection(t *testing.T) {
	groups, req := Groups{}, &kmsg.ConsumerGroupHeartbeatRequest{Group: "billing", MemberID: "member", MemberEpoch: 3}
	require.NotNil(t, groups.Decide(req, "").Describe)
	described := kmsg.ConsumerGroupDescribeResponseGroupMember{MemberID: "member"}
	described.Assignment.TopicPartitions = []kmsg.AssignmentTopicPartition{{Partitions: []int32{4}}}
	groups.Described(&kmsg.ConsumerGroupDescribeResponse{Groups: []kmsg.ConsumerGroupDescribeResponseGroup{
		{Group: "billing", Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{described}},
	}})
	var resp kmsg.ConsumerGroupHeartbeatResponse
	groups.Observe(req, &resp, "", time.Now())
	require.Equal(t, []int32{4}, resp.Assignment.Topics[0].Partitions)
	require.Zero(t, groups.Decide(req, ""), "later heartbeats are only forwarded")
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
