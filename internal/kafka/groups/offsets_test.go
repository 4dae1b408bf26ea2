package groups

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// checkLastingCommits commits two offsets, and removes one of them.
func checkLastingCommits(t *testing.T, c *Client, group, topic string) {
	t.Helper()
	kept := route.Partition{Topic: topic}
	removed := route.Partition{Topic: topic, Partition: 1}
	require.Empty(t, c.CommitLasting(t.Context(), map[string]Offsets{group: {kept: {Offset: 3}, removed: {Offset: 4}}}))
	require.Empty(t, c.CommitLasting(t.Context(), map[string]Offsets{group: {kept: {5, "note"}, removed: {Offset: route.NoOffset}}}))

	offsets, err := c.GroupOffsets(t.Context(), group)
	require.NoError(t, err)
	require.Equal(t, Offsets{kept: {5, "note"}}, offsets)
}

// The in-memory cluster ignores the retention time, so the test reads it from the requests.
func TestLastingCommitsReachTheBrokerWithARetentionTime(t *testing.T) {
	t.Parallel()
	fake, c := newFake(t)
	retentions := make(chan map[int64]time.Duration, 10)
	fake.ControlKey(int16(kmsg.OffsetCommit), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		req := r.(*kmsg.OffsetCommitRequest)
		retention := time.Duration(req.RetentionTimeMillis) * time.Millisecond
		retentions <- map[int64]time.Duration{req.Topics[0].Partitions[0].Offset: retention}
		return nil, nil, false
	})

	checkLastingCommits(t, c, "billing", "orders")
	require.Empty(t, c.Commit(t.Context(), map[string]Offsets{"billing": {{Topic: "orders"}: {Offset: 6}}}))
	for _, want := range []map[int64]time.Duration{
		{3: lastingRetention}, {5: lastingRetention}, {-1: time.Millisecond}, {6: -time.Millisecond},
	} {
		require.Equal(t, want, <-retentions)
	}
}

func TestLastingOffsetOutlivesTheRetentionOfAnEmptyGroup(t *testing.T) {
	testkit.LongOnly(t)
	config := map[string]string{"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "500"}
	kafka := kafkatest.Start(t, kafkatest.Options{Config: config, LongSessions: true})
	kafka.CreateTopic(t, "orders", 2, nil)
	c := newClient(t, kafka.Bootstrap())
	member := kafka.Client(t, kgo.ConsumerGroup("nightly"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	testkit.AwaitTrue(t, func() bool {
		described, err := c.DescribeGroup(t.Context(), "nightly")
		return err == nil && described.State == "Stable"
	})

	lasting := Offsets{{Topic: "orders"}: {Offset: 1}}
	ordinary := Offsets{{Topic: "orders", Partition: 1}: {Offset: 2}}
	member.LeaveGroup()
	require.Empty(t, c.CommitLasting(t.Context(), map[string]Offsets{"nightly": lasting}))
	require.Empty(t, c.Commit(t.Context(), map[string]Offsets{"nightly": ordinary}))

	var remaining Offsets
	testkit.AwaitTrue(t, func() bool {
		var err error
		remaining, err = c.GroupOffsets(t.Context(), "nightly")
		return err == nil && len(remaining) < 2
	})
	require.Equal(t, lasting, remaining)
}
