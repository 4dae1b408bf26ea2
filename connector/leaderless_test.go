package connector_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// twoOrders returns a cluster with a two-partition topic named orders, and a client with a manual partitioner.
func twoOrders(t *testing.T) (*kfake.Cluster, *kgo.Client) {
	t.Helper()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(2, "orders"))
	cl := kfaketest.NewClient(t, kc, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return kc, cl
}

// A new partition has no leader. The other partitions of its topic have checkpoints and must start without it.
func TestPartitionThatCannotStartDoesNotBlockOthers(t *testing.T) {
	t.Parallel()
	kc, cl := twoOrders(t)
	old, fresh := route.Partition{Topic: "orders"}, route.Partition{Topic: "orders", Partition: 1}
	state := t.TempDir()
	produce(t, cl, &kgo.Record{Topic: "orders", Partition: 0, Value: []byte("a")})
	c, stop := start(t, kc.ListenAddrs(), kc.ListenAddrs(), state, nil)
	c.Assignment.Add(old)
	awaitCopied(t, c, old)
	stop()

	kc.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		kc.KeepControl()
		r := req.(*kmsg.ListOffsetsRequest)
		for _, rt := range r.Topics {
			for _, rp := range rt.Partitions {
				if rt.Topic == "orders" && rp.Partition == 1 && len(r.Topics) == 1 && len(rt.Partitions) == 1 {
					resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
					at, ap := kmsg.NewListOffsetsResponseTopic(), kmsg.NewListOffsetsResponseTopicPartition()
					at.Topic = "orders"
					ap.Partition = 1
					ap.ErrorCode = kerr.LeaderNotAvailable.Code
					at.Partitions = append(at.Partitions, ap)
					resp.Topics = append(resp.Topics, at)
					return resp, nil, true
				}
			}
		}
		return nil, nil, false
	})
	produce(t, cl, &kgo.Record{Topic: "orders", Partition: 0, Value: []byte("b")})
	c, stop = start(t, kc.ListenAddrs(), kc.ListenAddrs(), state, nil)
	c.Assignment.Add(old, fresh)
	testkit.AwaitTrue(t, func() bool { return stateOf(c, old).Acked == 2 })
	stop()
}

// Regression test: a controller assigns more partitions than the source topic has. Only the nonexistent partitions must
// halt, each with its own error.
func TestNonexistentPartitionDoesNotHaltOthers(t *testing.T) {
	t.Parallel()
	kc, cl := twoOrders(t)
	produce(t, cl, &kgo.Record{Topic: "orders", Partition: 0, Value: []byte("a")}, &kgo.Record{Topic: "orders", Partition: 1, Value: []byte("b")})
	c, stop := start(t, kc.ListenAddrs(), kc.ListenAddrs(), t.TempDir(), nil)
	c.Assignment.Add(parts("orders", 4)...)
	awaitCopied(t, c, route.Partition{Topic: "orders"})
	awaitCopied(t, c, route.Partition{Topic: "orders", Partition: 1})
	s := c.Shown()
	require.Len(t, s, 4)
	for _, p := range s[2:] {
		awaitState(t, c, p.Source(), status.StateHalted)
		require.Contains(t, stateOf(c, p.Source()).Reason, p.Source().String())
	}
	stop()
}
