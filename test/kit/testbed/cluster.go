package testbed

import (
	"net"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// StartCluster starts an embedded cluster with one broker. Its default cluster ID is the name of the host.
func (b *Testbed) StartCluster(host, address string, options ...kfake.Opt) *kfake.Cluster {
	b.t.Helper()
	return b.startBroker(b.Network, host, address, options)
}

// ThreeBrokers describes a cluster of package brokers.
type ThreeBrokers struct {
	Host           string // also the cluster ID
	Addresses      [brokers.Count]string
	CombinedQuorum bool // see brokers.Config
	// LeaderEpochs starts a new leader epoch at each election. A consumer that is running then sees a truncated log in kfake.
	LeaderEpochs bool
}

// StartThreeBrokers starts a cluster whose brokers can fail separately. The backend has its records, groups and configs.
func (b *Testbed) StartThreeBrokers(c ThreeBrokers) (front *brokers.Cluster, backend *kfake.Cluster) {
	b.t.Helper()
	private := simulation.NewNetwork()
	b.t.Cleanup(func() { private.Reset("*") })
	backend = b.startBroker(private, c.Host, c.Addresses[0], nil)

	config := brokers.Config{
		Network:        b.Network,
		Host:           c.Host,
		Addresses:      c.Addresses,
		CombinedQuorum: c.CombinedQuorum,
		Dial: func() (net.Conn, error) {
			return private.Dial(simulation.Apps, c.Addresses[0], func(*simulation.Conn) {})
		},
	}
	if c.LeaderEpochs {
		config.Elected = func(topic string, partition int32) {
			_ = backend.MoveTopicPartition(topic, partition, 0) // fails only for a deleted topic
		}
	}
	front = brokers.Start(config)
	b.t.Cleanup(front.Close)
	return front, backend
}

func (b *Testbed) startBroker(network *simulation.Network, host, address string, options []kfake.Opt) *kfake.Cluster {
	b.t.Helper()
	listen := func(_, _ string) (net.Listener, error) { return network.Listen(host, address), nil }
	defaults := []kfake.Opt{kfake.NumBrokers(1), kfake.ClusterID(host), kfake.ListenFn(listen)}

	// The cluster connects to itself to read its logs, also while its host is cut off.
	ctx := network.Host(simulation.Apps).Context(b.t.Context())
	cluster, err := embedded.NewCluster(ctx, append(defaults, options...)...)
	require.NoError(b.t, err)
	b.t.Cleanup(cluster.Close)
	return cluster
}
