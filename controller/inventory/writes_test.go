package inventory

import (
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// shrinkable is a cluster whose topic orders has two partitions with the replicas 0, 1 and 2.
type shrinkable struct {
	*kfake.Cluster

	inSync    atomic.Int32 // the size of the ISR
	minISR    atomic.Int32 // DescribeConfigs fails while it is 0
	described atomic.Int32 // the number of DescribeConfigs requests
}

func newShrinkable(t *testing.T) *shrinkable {
	t.Helper()
	c := &shrinkable{Cluster: kfaketest.NewCluster(t, kfake.NumBrokers(1))}
	host, portText, err := net.SplitHostPort(c.ListenAddrs()[0])
	require.NoError(t, err)
	port, err := strconv.ParseInt(portText, 10, 32)
	require.NoError(t, err)

	c.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		replicas := []int32{0, 1, 2}
		topic := kmsg.MetadataResponseTopic{Topic: new("orders")}
		for n := range int32(2) {
			partition := kmsg.MetadataResponseTopicPartition{Partition: n, Replicas: replicas, ISR: replicas[:c.inSync.Load()]}
			topic.Partitions = append(topic.Partitions, partition)
		}
		return &kmsg.MetadataResponse{
			Version: req.GetVersion(),
			Brokers: []kmsg.MetadataResponseBroker{{Host: host, Port: int32(port)}},
			Topics:  []kmsg.MetadataResponseTopic{topic},
		}, nil, true
	})
	c.ControlKey(kmsg.DescribeConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		c.described.Add(1)
		topic := kmsg.DescribeConfigsResponseResource{ResourceName: "orders", ErrorCode: kerr.TopicAuthorizationFailed.Code}
		if value := int(c.minISR.Load()); value > 0 {
			topic.ErrorCode = 0
			topic.Configs = []kmsg.DescribeConfigsResponseResourceConfig{{Name: "min.insync.replicas", Value: new(strconv.Itoa(value))}}
		}
		return &kmsg.DescribeConfigsResponse{Version: req.GetVersion(), Resources: []kmsg.DescribeConfigsResponseResource{topic}}, nil, true
	})
	return c
}

func TestPartitionsBelowMinISRAreFoundOnBothClusters(t *testing.T) {
	t.Parallel()
	fake := newShrinkable(t)
	j := newJob(t, fake.ListenAddrs(), fake.ListenAddrs(), "orders")
	j.deps.Copied = func() []metasync.Topic { return []metasync.Topic{{Source: "orders", Target: "orders", Partitions: 2}} }
	below := []status.Code{status.SourceBelowMinISR, status.TargetBelowMinISR}

	for _, step := range []struct {
		name           string
		inSync, minISR int32
		want           []status.Code
	}{
		{"all replicas are in sync, and the config is too high", 3, 4, nil},
		{"the config cannot be read", 2, 0, []status.Code{status.MinISRUnknown, status.MinISRUnknown}},
		{"one broker is down", 2, 2, nil},
		{"two brokers are down", 1, 2, below},
		{"the config can no longer be read", 1, 0, below},
		{"an operator has lowered the config", 1, 1, nil},
		{"one broker is down, and the config is too high", 2, 4, below},
		{"all brokers are back", 3, 2, nil},
	} {
		fake.inSync.Store(step.inSync)
		fake.minISR.Store(step.minISR)
		fake.described.Store(0)
		j.checkLeaders(t.Context())

		var codes []status.Code
		for _, c := range j.Observation().Conditions {
			codes = append(codes, c.Code)
			require.Equal(t, []string{"orders"}, c.SourceTopics(), step.name)
			require.Contains(t, c.Message, "2 partitions", step.name)
			require.NotZero(t, c.Since, step.name)
		}
		require.Equal(t, step.want, codes, step.name)
		require.Equal(t, step.inSync < 3, fake.described.Load() > 0, "%s: only under-replicated topics need a config", step.name)
		require.Equal(t, step.want == nil, j.deps.Source.AcceptsWrites(t.Context(), []string{"orders"}), step.name)
	}
}
