package walkthrough_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/test/harness"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// TestDisasterRecoveryDrill follows the drill in docs/guides/two-way.md. It mirrors in both directions between a real
// cluster and an in-memory cluster, while the producers fail over and fail back. The killed mirror must resume from its
// checkpoints.
func TestDisasterRecoveryDrill(t *testing.T) {
	t.Parallel()
	home := kafkatest.Shared(t, kafkatest.Kafka3)
	away, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID("away"), kfake.SeedTopics(2, "invoices"))
	require.NoError(t, err)
	t.Cleanup(away.Close)
	s := newSite(t, "guides/two-way.md",
		"kafka-a:9092", home.Bootstrap()[0], "kafka-b:9092", away.ListenAddrs()[0],
		"mirror-there:8080", harness.FreeAddress(t), "mirror-back:8080", harness.FreeAddress(t),
	)
	s.useToken()
	home.CreateTopic(t, "invoices", 2, nil)
	written := map[string]int64{}
	write := func(bootstrap []string, n int) {
		t.Helper()
		written[bootstrap[0]] += kafkatest.Load(t, bootstrap, kafkatest.LoadOptions{Topic: "invoices", First: int(written[bootstrap[0]]), Records: n}).Committed
	}

	starts, steps := s.Blocks("two-sites", 2), s.Blocks("drill", 3)
	failover := s.Blocks("fail-over", 2)
	require.Empty(t, s.Unused(), "commands that no test runs")
	write(home.Bootstrap(), 300)
	sjc1, dca1 := kafkatest.NewSite(t, home.Bootstrap()), kafkatest.NewSite(t, away.ListenAddrs())
	requireSynced := func(want int64) {
		t.Helper()
		require.Equal(t, want, dca1.Committed("invoicing", "sjc1.invoices", 0))
	}
	sjc1.Commit("invoicing", "invoices", 0, 40)
	there := s.start("there", starts[0][0])
	s.start("back", starts[1][0])
	s.Run(steps[0]...)
	s.Run(command("causeway offsets export --file before.json --api http://mirror-there:8080"))
	require.FileExists(t, filepath.Join(s.Dir, "before.json"))

	write(home.Bootstrap(), 200) // some of these records are in flight when the mirror is killed
	there.Kill()
	write(away.ListenAddrs(), 150)
	requireSynced(40)
	dca1.Commit("invoicing", "sjc1.invoices", 0, 100)
	s.Run(steps[1]...)

	write(home.Bootstrap(), 50)
	there.Start()
	s.Run(steps[0][:2]...) // wait and verify
	kafkatest.AwaitRecords(t, away.ListenAddrs(), "sjc1.invoices", written[home.Bootstrap()[0]])
	kafkatest.AwaitRecords(t, home.Bootstrap(), "dca1.invoices", written[away.ListenAddrs()[0]])
	sjc1.AwaitCommitted("invoicing", "invoices", 0, 100) // the opposite route syncs the group too
	sjc1.Commit("invoicing", "invoices", 0, 50)          // the clients read the records of the drill again
	s.Run(steps[2]...)
	requireSynced(50)

	sjc1.Commit("invoicing", "invoices", 0, 70)
	s.Run(failover[0]...)
	requireSynced(70)
	s.Run(failover[1]...)
}
