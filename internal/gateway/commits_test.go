package gateway

import (
	"cmp"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestLateCommitSkipsNoRecordAfterAFailover(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	s.write(0, 5)
	s.write(1, 3)
	consumer := s.client(t, kgo.ConsumeTopics("t"))
	stranded := s.poll(consumer, 5)[4]

	s.switchOver()
	s.write(1, 5)
	require.NoError(t, kadm.NewClient(consumer).CommitAllOffsets(t.Context(), "g", kadm.OffsetsFromRecords(*stranded)))

	member := s.client(t, kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"))
	require.EqualValues(t, 3, s.poll(member, 1)[0].Offset)
	require.Equal(t, 1, int(testutil.ToFloat64(s.follower.metrics.loweredOffsets)))
}

func TestOnlyOldPositionsAreLimitedToTheCutoverOffset(t *testing.T) {
	t.Parallel()
	const (
		oldEpoch = 7
		newEpoch = 1000
		position = 120
	)
	publicID := route.TopicID{1}
	moved := map[string]clientswitch.MovedTopic{
		"t": {PublicID: publicID, ID: route.TopicID{2}, Offsets: []route.Offset{100, 150, route.NoOffset}},
	}
	for name, tc := range map[string]struct {
		topic                    topicRef
		partition                int32
		leaderEpoch, memberEpoch int32
		member, software         string
		drained, joined          bool
		age                      time.Duration
		want                     int64
	}{
		"fenced member":                       {leaderEpoch: oldEpoch, member: "m", memberEpoch: -1, want: 100},
		"fenced member without leader epoch":  {leaderEpoch: -1, member: "m", memberEpoch: -1, want: 100},
		"fenced member with a new position":   {leaderEpoch: newEpoch, member: "m", memberEpoch: -1, want: position},
		"retry after joining again":           {leaderEpoch: oldEpoch, member: "m", memberEpoch: 2, joined: true, want: 100},
		"member that has left the new group":  {leaderEpoch: -1, member: "m", memberEpoch: -1, joined: true, want: position},
		"member without leader epoch":         {leaderEpoch: -1, member: "m", memberEpoch: 2, want: position},
		"consumer outside a group":            {leaderEpoch: oldEpoch, memberEpoch: -1, want: 100},
		"reset by an operator":                {leaderEpoch: -1, memberEpoch: -1, want: position},
		"topic ID":                            {leaderEpoch: oldEpoch, topic: topicRef{id: publicID}, want: 100},
		"topic that has not moved":            {leaderEpoch: oldEpoch, topic: topicRef{name: "other"}, want: position},
		"lagging consumer":                    {leaderEpoch: oldEpoch, partition: 1, want: position},
		"unknown cutover offset":              {leaderEpoch: oldEpoch, partition: 2, want: position},
		"new partition":                       {leaderEpoch: oldEpoch, partition: 3, want: position},
		"invalid partition":                   {leaderEpoch: oldEpoch, partition: -1, want: position},
		"library with constant leader epochs": {leaderEpoch: oldEpoch, software: "sarama v1.61.1", want: position},
		"planned switch":                      {leaderEpoch: oldEpoch, drained: true, want: position},
		"long after the failover":             {leaderEpoch: oldEpoch, age: clientswitch.RetryWindow, want: position},
	} {
		last := &clientswitch.Switch{At: time.Now(), EpochShift: newEpoch, Drained: tc.drained, Topics: moved}
		limiter := commitLimiter{mapping: newMapping(&clientswitch.Directive{Switch: last})}
		limiter.observe(&kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: kerr.UnknownMemberID.Code})
		if tc.joined {
			limiter.observe(&kmsg.ConsumerGroupHeartbeatResponse{MemberEpoch: 2})
		}
		topic := cmp.Or(tc.topic, topicRef{name: "t"})
		software := cmp.Or(tc.software, "apache-kafka-java 4.3.1")
		now := last.At.Add(tc.age)

		plain := []kmsg.OffsetCommitRequestTopicPartition{{Partition: tc.partition, Offset: position, LeaderEpoch: tc.leaderEpoch}}
		limiter.limit(&kmsg.OffsetCommitRequest{
			MemberID:   tc.member,
			Generation: tc.memberEpoch,
			Topics:     []kmsg.OffsetCommitRequestTopic{{Topic: topic.name, TopicID: topic.id, Partitions: plain}},
		}, software, now)
		require.Equal(t, tc.want, plain[0].Offset, name)

		inTransaction := []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: tc.partition, Offset: position, LeaderEpoch: tc.leaderEpoch}}
		limiter.limit(&kmsg.TxnOffsetCommitRequest{
			MemberID:   tc.member,
			Generation: tc.memberEpoch,
			Topics:     []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic.name, TopicID: topic.id, Partitions: inTransaction}},
		}, software, now)
		require.Equal(t, tc.want, inTransaction[0].Offset, name)
	}
}
