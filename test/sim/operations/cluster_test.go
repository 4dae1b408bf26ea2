package operations

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// cluster is an embedded cluster with one broker.
type cluster struct {
	*kfake.Cluster
	*kafkatest.Site

	t       *testing.T
	address string
	written int // the number of records that write has produced
}

// newCluster starts a cluster. Its default ID is its address.
func (d *deployment) newCluster(options ...kfake.Opt) *cluster {
	d.t.Helper()
	address := d.nextIP() + ":9092"
	listen := func(_, _ string) (net.Listener, error) { return d.network.Listen(address, address), nil }
	defaults := []kfake.Opt{kfake.NumBrokers(1), kfake.ClusterID(address), kfake.ListenFn(listen)}

	dial := d.network.Host(simulation.Apps).Dial
	ctx := program.WithHost(d.t.Context(), program.Host{Dial: dial}) // the cluster connects to itself to read its logs
	fake, err := embedded.NewCluster(ctx, append(defaults, options...)...)
	require.NoError(d.t, err)
	d.t.Cleanup(fake.Close)
	return &cluster{Cluster: fake, Site: kafkatest.NewSite(d.t, []string{address}, kgo.Dialer(dial)), t: d.t, address: address}
}

// create creates topics with two partitions.
func (c *cluster) create(topics ...string) {
	c.t.Helper()
	for _, topic := range topics {
		require.NoError(c.t, c.CreateTopic(topic, 2, nil))
	}
}

// write produces four distinct records to each topic, two to each of its first two partitions.
func (c *cluster) write(topics ...string) {
	c.t.Helper()
	for _, topic := range topics {
		for i := range int32(4) {
			c.written++
			c.Send(&kgo.Record{Topic: topic, Partition: i % 2, Value: fmt.Append(nil, c.address, "/", c.written)})
		}
	}
}

// count returns the sum of the log end offsets of a topic, which need not exist.
func (c *cluster) count(topic string) (n int) {
	for _, p := range c.PartitionInfos(topic) {
		n += int(p.HighWatermark)
	}
	return n
}

// awaitCount waits until a topic has n records. It fails if the topic has more.
func (c *cluster) awaitCount(topic string, n int) {
	c.t.Helper()
	testkit.AwaitTrue(c.t, func() bool { return c.count(topic) >= n }, "%s has fewer than %d records", topic, n)
	require.Equal(c.t, n, c.count(topic), topic)
}

func (c *cluster) deleteTopic(topic string) {
	c.t.Helper()
	_, err := c.Admin.DeleteTopic(c.t.Context(), topic)
	require.NoError(c.t, err)
}

// addPartition gives a topic a third partition, which has one record.
func (c *cluster) addPartition(topic string) {
	c.t.Helper()
	_, err := c.Admin.UpdatePartitions(c.t.Context(), 3, topic)
	require.NoError(c.t, err)
	c.Reconnect() // the client has cached the partition count
	c.Send(&kgo.Record{Topic: topic, Partition: 2})
}
