package walkthrough_test

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// emptyCluster starts an in-memory cluster whose topic orders has no records.
func emptyCluster(t *testing.T, id string) *kfake.Cluster {
	t.Helper()
	c, err := embedded.NewCluster(context.WithoutCancel(t.Context()), kfake.NumBrokers(1), kfake.ClusterID(id), kfake.SeedTopics(1, "orders"))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// One producer runs through all steps of the guide.
func TestClientSwitchGuide(t *testing.T) {
	t.Parallel()
	sjc1 := emptyCluster(t, "a")
	dca1 := emptyCluster(t, "b")
	front := harness.FreeAddress(t)
	host, err := os.Hostname()
	require.NoError(t, err)
	s := newSite(t, "guides/client-switch.md", "kafka-a:9092", sjc1.ListenAddrs()[0], "kafka-b:9092", dca1.ListenAddrs()[0],
		"gate-1:9092", host+":"+portOf(front), ":9092", front, "gate.example.com", "127.0.0.1", "9100-9119", freePortRange(t),
		"shipments", "orders")
	s.start("mirror", s.Block("start")[0])
	gateway := s.start("gateway", s.Block("gateway")[0])
	producer, err := kgo.NewClient(kgo.SeedBrokers(front), kgo.DefaultProduceTopic("orders"), kgo.RecordDeliveryTimeout(testkit.Timeout))
	require.NoError(t, err)
	defer producer.Close()
	produceTo := func(name string) {
		s.awaitAPI("/api/v1/gateways", `"state":"forwarding","cluster":"`+name+`"`)
		require.NoError(t, producer.ProduceSync(t.Context(), kgo.StringRecord(name)).FirstErr())
	}
	wait := command("causeway wait")

	produceTo("sjc1")
	s.step("list")
	s.Run(wait)
	for _, name := range []string{"dca1", "sjc1"} {
		s.Run(command("causeway promote --reverse --yes --to " + name))
		produceTo(name)
		s.Run(wait)
	}
	sjc1.Close()
	s.step("failover")
	produceTo("dca1")
	require.Len(t, kafkatest.Records(t, dca1.ListenAddrs(), "orders")[0], 4)

	gateway.Stop()
	s.awaitAPI("/api/v1/gateways", `"unresponsive"`)
	s.step("remove")
	s.awaitAPI("/api/v1/gateways", `"gateways":[]`)
	require.Equal(t, []string{"one-port"}, s.Unused(), "only TestGatewayWithOnePort runs commands that this test does not")
}

// The demo switches twice by itself, and the browser then switches twice more.
func TestSwitchDemoInBrowser(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	chromium := testkit.Browser(t)
	demo := harness.Start(t, "demo", "causeway", "demo", "--switch", "--rate", "200", "--listen", "127.0.0.1:0")
	demo.AwaitLog("/ui/#/gateways")
	browse(t, chromium, "switch.mjs", demo.API().URL)
	demo.AwaitLog("switch 4:")
	demo.Stop()
	require.Regexp(t, `switch 4: .*sjc1.*\n.* 0 lost\D+0 stored\D+missed 0\D+repeated 0`, demo.Log())
}
