package cluster_test

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

func TestClusterTranslatesAfterARestartWithoutTheSource(t *testing.T) {
	t.Parallel()
	c := newLinkedCluster(t)
	// Records of another producer make the offsets differ, so that the checkpoint in ZooKeeper needs a stored map.
	kafkatest.Load(t, c.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: c.topic + ".copy", Records: 20})
	kafkatest.Load(t, c.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: c.topic, Records: 100})
	c.leader.caughtUp(t, c.topic)
	for i, w := range c.workers {
		w.stop(t)
		c.links["source"][i].Refuse()
	}
	c.workers[0].start(t)
	for source, target := range map[string]int64{"49": 49, "50": 60, "100": 110} {
		var list api.List[api.Translation]
		require.Eventually(t, func() bool {
			code, body := get(t, c.leader.base+"/api/v1/offsets/translate?partition=1&topic="+c.topic+"&offset="+source)
			return code == http.StatusOK && json.Unmarshal([]byte(body), &list) == nil
		}, startTimeout, 50*time.Millisecond)
		require.True(t, list.Items[0].Exact, list.Items)
		require.Equal(t, target, list.Items[0].TargetOffset)
	}
}
