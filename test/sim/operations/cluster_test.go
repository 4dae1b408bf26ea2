package operations

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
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

// newCluster starts a cluster. Its address is also its host and its default ID.
func (d *deployment) newCluster(options ...kfake.Opt) *cluster {
	d.t.Helper()
	address := d.bed.FreeAddress()
	fake := d.bed.StartCluster(address, address, options...)
	return &cluster{Cluster: fake, Site: d.bed.Connect(address), t: d.t, address: address}
}

// secondAddress returns another address of the same broker.
func (c *cluster) secondAddress() string {
	return strings.Replace(c.address, "127.0.0.1", "localhost", 1)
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
