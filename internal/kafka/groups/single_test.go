package groups

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// newClient returns a client with a timeout that a busy machine does not reach.
func newClient(t *testing.T, bootstrap []string) *Client {
	t.Helper()
	c, err := NewClient(cluster.Config{Name: "sjc1", Bootstrap: bootstrap}, time.Minute, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func newFake(t *testing.T) (*kfake.Cluster, *Client) {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(3, "orders"))
	return fake, newClient(t, fake.ListenAddrs())
}

func TestGroupMetadata(t *testing.T) {
	t.Parallel()
	_, c := newFake(t)
	checkGroupMetadata(t, c, "orders")
}

// checkGroupMetadata writes, reads, changes and clears the offset metadata of a topic.
func checkGroupMetadata(t *testing.T, c *Client, topic string) {
	t.Helper()
	ctx := t.Context()
	group := "notes." + topic
	groups, err := c.Groups(ctx, group)
	require.NoError(t, err)
	require.Empty(t, groups)
	longest := strings.Repeat("x", 4096) // the default of offset.metadata.max.bytes
	for _, value := range []string{longest, "another", ""} {
		require.NoError(t, c.SaveGroupMetadata(ctx, group, map[string]string{topic: value}))
		metadata, err := c.GroupMetadata(ctx, group)
		require.NoError(t, err)
		require.Equal(t, value, metadata[topic])
		groups, err = c.Groups(ctx, group)
		require.NoError(t, err)
		require.Equal(t, []string{group}, groups)
	}
	err = c.SaveGroupMetadata(ctx, group, map[string]string{topic: "kept", "nosuch": "no"})
	require.Equal(t, errclass.NotFound, errclass.Of(err), "%v", err)
	metadata, err := c.GroupMetadata(ctx, group)
	require.NoError(t, err)
	require.Equal(t, map[string]string{topic: "kept"}, metadata, "a failed topic does not prevent the commit of other topics")
}

// Brokers omit groups that the principal may not describe. The missing ACL must be reported as an error, not as an
// empty list of groups.
func TestGroupsReportsMissingDescribeACL(t *testing.T) {
	t.Parallel()
	fake, c := newFake(t)
	fake.ControlKey(int16(kmsg.DescribeGroups), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		req, ok := r.(*kmsg.DescribeGroupsRequest)
		if !ok {
			return nil, nil, false
		}
		resp := &kmsg.DescribeGroupsResponse{Version: req.Version}
		one := kmsg.NewDescribeGroupsResponseGroup()
		one.Group, one.ErrorCode = req.Groups[0], kerr.GroupAuthorizationFailed.Code
		resp.Groups = append(resp.Groups, one)
		return resp, nil, true
	})
	_, err := c.Groups(t.Context(), "notes.")
	require.Equal(t, errclass.Authorization, errclass.Of(err), "%v", err)
}

func TestLargeCommitsAreSplit(t *testing.T) {
	t.Parallel()
	offsets := Offsets{}
	for i := range 300 {
		offsets[route.Partition{Topic: strconv.Itoa(1000 + i)}] = Committed{Metadata: strings.Repeat("x", 4096)}
	}
	requests, topics := commitRequests("g", offsets), 0
	for _, req := range requests {
		require.LessOrEqual(t, len(req.AppendTo(nil)), maxCommitBytes)
		topics += len(req.Topics)
	}
	require.Equal(t, 300, topics)
	require.Less(t, len(requests), 10)
}

func TestCallWaitsForAMovingCoordinator(t *testing.T) {
	t.Parallel()
	fake, c := newFake(t)
	fake.ControlKey(int16(kmsg.FindCoordinator), func(r kmsg.Request) (kmsg.Response, error, bool) { // applies once
		return &kmsg.FindCoordinatorResponse{
			Version: r.GetVersion(), Coordinators: []kmsg.FindCoordinatorResponseCoordinator{{ErrorCode: kerr.CoordinatorNotAvailable.Code}},
		}, nil, true
	})
	require.NoError(t, c.SaveGroupMetadata(t.Context(), "g", map[string]string{"orders": "text"}))
}

// An operator who granted only Describe, which FindCoordinator needs, would get a second error for the commit.
func TestDeniedCoordinatorLookupNamesTheACLOfTheCommit(t *testing.T) {
	t.Parallel()
	fake, c := newFake(t)
	fake.ControlKey(int16(kmsg.FindCoordinator), func(r kmsg.Request) (kmsg.Response, error, bool) {
		return &kmsg.FindCoordinatorResponse{
			Version: r.GetVersion(), Coordinators: []kmsg.FindCoordinatorResponseCoordinator{{ErrorCode: kerr.GroupAuthorizationFailed.Code}},
		}, nil, true
	})
	var denied *cluster.AuthorizationError
	require.ErrorAs(t, c.SaveGroupMetadata(t.Context(), "g", map[string]string{"orders": "text"}), &denied)
	require.Equal(t, cluster.GroupACL("Read", "g"), denied.ACL)
}

// Starting partitions wait for the lineage records, so a commit of group sync must not delay the request for them.
func TestStalledCommitDoesNotDelayAnotherCall(t *testing.T) {
	t.Parallel()
	fake, c := newFake(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	received, failures := make(chan struct{}), make(chan map[string]Failures, 1)
	fake.ControlKey(int16(kmsg.OffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) {
		close(received)
		return nil, nil, true // no response
	})
	go func() { failures <- c.Commit(ctx, map[string]Offsets{"synced": {{Topic: "orders"}: {}}}) }()
	<-received
	_, err := c.GroupMetadata(t.Context(), "lineage")
	require.NoError(t, err)

	cancel()
	require.Contains(t, <-failures, "synced")
	_, err = c.GroupMetadata(t.Context(), "lineage")
	require.NoError(t, err, "the connection of the canceled commit is not reused")
}

// The oldest supported source has none of the batched or flexible request versions that Kafka 4 uses.
func TestSingleGroupOnRealBrokers(t *testing.T) {
	testkit.Integration(t)
	for _, version := range []string{kafkatest.Kafka0, kafkatest.Kafka4} {
		t.Run(version, func(t *testing.T) { // not parallel: a starting broker uses a whole core
			if version == kafkatest.Kafka0 {
				testkit.LongOnly(t)
			}
			kafka := kafkatest.Shared(t, version)
			topic := kafkatest.Name(t, "orders")
			group := kafkatest.Name(t, "progress")
			kafka.CreateTopic(t, topic, 2, nil)
			c, ctx := newClient(t, kafka.Bootstrap()), t.Context()
			testkit.AwaitTrue(t, func() bool { // a new broker must create __consumer_offsets first
				_, err := c.GroupOffsets(ctx, "notes."+topic)
				return err == nil
			})
			checkGroupMetadata(t, c, topic)

			p, missing := route.Partition{Topic: topic, Partition: 1}, route.Partition{Topic: topic + "-missing"}
			require.NoError(t, c.CommitGroup(ctx, group, Offsets{p: {7, "tag"}, missing: {}}, true))
			contents, err := c.InspectGroup(ctx, group)
			require.NoError(t, err)
			require.Equal(t, Contents{Offsets: Offsets{p: {7, "tag"}}}, contents)

			checkLastingCommits(t, c, kafkatest.Name(t, "synced"), topic)

			err = c.DeleteGroupOffsets(ctx, group, []route.Partition{p})
			if version == kafkatest.Kafka0 {
				require.ErrorIs(t, err, errclass.ErrUnsupported)
				return
			}
			require.NoError(t, err)
			offsets, err := c.GroupOffsets(ctx, group)
			require.NoError(t, err)
			require.Empty(t, offsets)
		})
	}
}
