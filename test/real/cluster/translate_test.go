package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestClusterTranslatesAfterARestartWithoutTheSource(t *testing.T) {
	t.Parallel()
	c := newLinkedCluster(t)
	// Records of another producer make the offsets differ, so that the checkpoint in ZooKeeper needs a stored map.
	c.kafka.Load(t, c.topic+".copy", 0, 20)
	c.kafka.Load(t, c.topic, 0, 100)
	c.leader.API().AwaitCaughtUp(c.topic)
	for i, w := range c.workers {
		w.Stop()
		c.links["source"][i].Refuse()
	}
	c.workers[0].Start()
	for source, target := range map[string]int64{"49": 49, "50": 60, "100": 110} {
		var list api.List[route.Translation]
		c.leader.API().Read("/api/v1/offsets/translate?partition=1&topic="+c.topic+"&offset="+source, &list)
		require.True(t, list.Items[0].Exact, list.Items)
		require.Equal(t, target, list.Items[0].TargetOffset)
	}
}
