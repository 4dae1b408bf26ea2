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
