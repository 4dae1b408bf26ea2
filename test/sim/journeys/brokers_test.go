package journeys

import (
	"fmt"
	"net"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// defaultReplicas asks CreateTopics for default.replication.factor.
const defaultReplicas = -1

func (c *company) startBroker(network *simulation.Network, host, address string) {
	listen := func(_, _ string) (net.Listener, error) { return network.Listen(host, address), nil }
	ctx := network.Host(host).Context(c.t.Context())
	cluster, err := embedded.NewCluster(ctx, kfake.NumBrokers(1), kfake.ClusterID(host), kfake.ListenFn(listen))
	require.NoError(c.t, err)
	c.t.Cleanup(cluster.Close)
}

func (c *company) startThreeBrokers(host, ip string) *brokers.Cluster {
	addresses := [brokers.Count]string{ip + ":9092", ip + ":9093", ip + ":9094"}
	private := simulation.NewNetwork()
	c.t.Cleanup(func() { private.Reset("*") })
	c.startBroker(private, host, addresses[0])

	// The leader epoch never changes. After a new epoch in kfake, the applications' client would see a truncated log.
	cluster := brokers.Start(brokers.Config{
		Network:   c.network,
		Host:      host,
		Addresses: addresses,
		Dial:      func() (net.Conn, error) { return private.Dial(host, addresses[0], func(*simulation.Conn) {}) },
	})
	c.t.Cleanup(cluster.Close)
	return cluster
}

func (c *company) changeBroker(action string, s *site, id string) {
	require.NotNil(c.t, s.brokers, `the name of the journey must start with "brokers-"`)
	actions := map[string]func(int32){"kill": s.brokers.Kill, "freeze": s.brokers.Freeze, "restore": s.brokers.Restore}
	require.Contains(c.t, actions, action)
	actions[action](int32(c.number(id)))
}

func (s *site) rollingRestart() {
	const pause = 20 * time.Second
	for id := range int32(brokers.Count) {
		s.brokers.Stop(id)
		time.Sleep(pause)
		s.brokers.Restore(id)
		time.Sleep(pause)
	}
}

func (c *company) createTopic(s *site, topic string, partitions, replicas int) {
	_, err := s.Admin.CreateTopic(c.t.Context(), int32(partitions), int16(replicas), nil, topic)
	require.NoError(c.t, err)
}

func (c *company) showReplicas(s *site, topic string) string {
	topics, err := s.Admin.ListTopics(c.t.Context(), topic)
	require.NoError(c.t, err)
	require.NoError(c.t, topics.Error())
	return fmt.Sprint("replication factor ", topics[topic].Partitions.NumReplicas())
}
