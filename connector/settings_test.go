package connector_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestOperatorLimitOverridesConfiguredLimit(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const each = 2000
	p := route.Partition{Topic: "slowed"}
	k.CreateTopic(t, p.Topic, 1, nil)
	store := openDir(t, t.TempDir())
	c, _, _ := startAs(t, k.Bootstrap(), k.Bootstrap(), store, func(_ *connector.Config, h *handler.Config) {
		h.Rules = []handler.Rule{{Match: p.Topic, Limits: &handler.Limits{RecordsPerSecond: 10}}}
	})
	c.Assignment.Add(p)
	// Check the configured rate limit twice: at the start, and after the operator's rate limit is removed.
	for round := range 2 {
		first := 2 * each * round
		kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: p.Topic, First: first, Records: each, BatchBytes: 4096})
		testkit.AwaitTrue(t, func() bool { return int(stateOf(c, p).Acked) > first })
		kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: p.Topic, First: first + each, Records: each, BatchBytes: 4096})
		require.Never(t, func() bool { return int(stateOf(c, p).Acked) == first+2*each }, 500*time.Millisecond, 50*time.Millisecond)
		c.Commands.Configure(p.Topic, route.TopicSettings{Limits: route.Limits{RecordsPerSecond: 1e6}})
		caughtUp(t, c, p.Topic)
		c.Commands.Configure(p.Topic, route.TopicSettings{})
	}
}
