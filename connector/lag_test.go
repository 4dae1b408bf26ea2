package connector_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: the lag of a rate-limited topic must grow even while nothing is fetched. The worker therefore cannot
// rely only on Fetch responses for the source's end offset.
func TestLagGrowsWhileNothingIsFetched(t *testing.T) {
	t.Parallel()
	for _, why := range []string{"limited", "paused", "target down"} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			source, target := fakeCluster(t, "source", "orders"), fakeCluster(t, "target", "orders")
			cl := kfaketest.NewClient(t, source, kgo.DefaultProduceTopic("orders"))
			produce(t, cl, kgo.StringRecord("x"))
			c, _ := start(t, source.ListenAddrs(), target.ListenAddrs(), t.TempDir(), nil)
			c.Assignment.Add(parts("orders", 1)...)
			awaitCopied(t, c, parts("orders", 1)...)
			switch why {
			case "limited":
				c.Commands.Configure("orders", route.TopicSettings{Limits: route.Limits{RecordsPerSecond: 0.001}})
			case "paused":
				c.Commands.Configure("orders", route.TopicSettings{Paused: true})
			default:
				target.Close()
			}
			for end := int64(2); end <= 5; end++ { // a fetch that is already in flight may report the first few end offsets
				produce(t, cl, kgo.StringRecord("y"))
				testkit.AwaitTrue(t, func() bool {
					p := c.Shown()[0]
					return int64(p.SourceEnd) == end && int64(p.Acked)+p.LagRecords == end
				}, "the source ends at %d", end)
			}
			require.Positive(t, c.Shown()[0].LagSeconds)
		})
	}
}
