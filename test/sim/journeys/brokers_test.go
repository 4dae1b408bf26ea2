package journeys

import (
	"fmt"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/brokers"
)

// defaultReplicas asks CreateTopics for default.replication.factor.
const defaultReplicas = -1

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
