package admin

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// sharingClients are two clients that share their requests, and the cluster that counts those requests.
type sharingClients struct {
	fake          *kfake.Cluster
	first, second *Client
	requests      atomic.Int32
}

func newSharingClients(t *testing.T) *sharingClients {
	t.Helper()
	s := &sharingClients{}
	s.fake, s.first = newCluster(t, nil)
	s.second = newClient(t, s.first.cfg)
	s.second.Share(s.first.shared)
	s.fake.ControlKey(int16(kmsg.DescribeConfigs), func(kmsg.Request) (kmsg.Response, error, bool) {
		s.fake.KeepControl()
		s.requests.Add(1)
		return nil, nil, false
	})
	return s
}

func describeOrders(ctx context.Context, t *testing.T, client *Client, names ...string) map[string]string {
	t.Helper()
	configs, failed := client.DescribeTopicConfigs(ctx, names, "orders")
	require.Empty(t, failed)
	return configs["orders"]
}

func setRetention(t *testing.T, client *Client, value string) {
	t.Helper()
	require.Empty(t, client.AlterTopicConfigs(t.Context(), map[string]map[string]string{"orders": {"retention.ms": value}}, false))
}

func TestOneRequestServesAllCallersThatNeedItsConfigs(t *testing.T) {
	t.Parallel()
	s := newSharingClients(t)
	ctx := ConfigsSince(t.Context(), Now())

	both := describeOrders(ctx, t, s.first, "retention.ms", "cleanup.policy")
	retention := both["retention.ms"]
	clear(both) // each caller owns its result
	require.Equal(t, map[string]string{"retention.ms": retention}, describeOrders(ctx, t, s.second, "retention.ms"))
	require.EqualValues(t, 1, s.requests.Load())

	require.Contains(t, describeOrders(ctx, t, s.second), "max.message.bytes")
	require.EqualValues(t, 2, s.requests.Load())
}

func TestSharedConfigsAreNeverOlderThanTheCallerAllows(t *testing.T) {
	t.Parallel()
	s := newSharingClients(t)
	early := ConfigsSince(t.Context(), Now())
	describeOrders(early, t, s.first)

	setRetention(t, newClient(t, s.first.cfg), "1000")
	require.Equal(t, "1000", describeOrders(t.Context(), t, s.second)["retention.ms"], "without a moment")
	require.Equal(t, "1000", describeOrders(ConfigsSince(t.Context(), Now()), t, s.second)["retention.ms"], "with a later moment")

	setRetention(t, s.first, "2000")
	require.Equal(t, "2000", describeOrders(early, t, s.second)["retention.ms"], "after a change by this process")
}

func TestFailedSharedRequestIsRepeated(t *testing.T) {
	t.Parallel()
	s := newSharingClients(t)
	ctx := ConfigsSince(t.Context(), Now())

	_, failed := s.first.DescribeTopicConfigs(ctx, nil, "orders", "payments")
	require.Len(t, failed, 1)
	require.NoError(t, s.first.CreateTopic(ctx, TopicSpec{Name: "payments", Partitions: 1, ReplicationFactor: 1}))
	_, failed = s.first.DescribeTopicConfigs(ctx, nil, "orders", "payments")
	require.Empty(t, failed)
}

func TestClosingOneClientDoesNotFailTheCallsOfAnother(t *testing.T) {
	t.Parallel()
	s := newSharingClients(t)
	ctx := ConfigsSince(t.Context(), Now())
	shared := s.first.shared
	for range maxSharedRequests {
		shared.inFlight <- struct{}{} // the request of the first client has to wait
	}
	describe := func(client *Client, topics ...string) <-chan map[string]error {
		done := make(chan map[string]error, 1)
		go func() {
			_, failed := client.DescribeTopicConfigs(ctx, nil, topics...)
			done <- failed
		}()
		testkit.AwaitTrue(t, func() bool {
			shared.mu.Lock()
			defer shared.mu.Unlock()
			return len(shared.byTopic) == len(topics)
		})
		return done
	}
	first := describe(s.first, "orders")
	second := describe(s.second, "orders", "missing") // the additional topic shows when the call has joined the request

	require.NoError(t, s.first.Close())
	require.Contains(t, testkit.Receive(t, first), "orders")
	for range maxSharedRequests {
		<-shared.inFlight
	}
	require.NotContains(t, testkit.Receive(t, second), "orders")
}
