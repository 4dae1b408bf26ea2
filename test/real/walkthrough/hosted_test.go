package walkthrough_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// TestHostedGuide runs the commands of docs/guides/hosted.md.
func TestHostedGuide(t *testing.T) {
	t.Parallel()
	newCluster := func(opts ...kfake.Opt) []string {
		k, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1))...)
		require.NoError(t, err)
		t.Cleanup(k.Close)
		return k.ListenAddrs()
	}
	source, target := newCluster(kfake.ClusterID("a"), kfake.SeedTopics(2, "orders")), newCluster(kfake.ClusterID("b"))
	kafkatest.Load(t, source, kafkatest.LoadOptions{Topic: "orders", Records: 100})
	s := newSite(t, "guides/hosted.md", "kafka-a:9092", source[0], "kafka-b:9092", target[0])

	// The in-memory broker lacks some of Kafka's rules for sequence numbers, as a hosted service can.
	probe := s.Try(s.Block("probe")[0].With("--listen 127.0.0.1:8080").Line)
	require.Contains(t, probe.Stdout, "--delivery at-least-once")

	mirror := s.start("mirror", s.Block("restricted-target")[0].With("--listen 127.0.0.1:8080"))
	s.api.AwaitCaughtUp("orders")
	mirror.AwaitLog(string(events.DeliveryDegraded))
	require.Contains(t, s.Run(command("causeway status")), "at-least-once")
	require.Empty(t, s.Unused(), "commands that no test runs")
	require.Empty(t, kafkatest.Replays(t, source, target, "orders", "orders"))
}
