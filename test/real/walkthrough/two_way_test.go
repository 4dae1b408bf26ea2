package walkthrough_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestTwoWayMirrorSurvivesAKill follows "Mirror in both directions" in docs/guides/routes.md, with a real cluster and an
// in-memory cluster, while the producers move to the other site and back. The killed mirror must resume from its
// checkpoints.
func TestTwoWayMirrorSurvivesAKill(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	home := kafkatest.Shared(t, kafkatest.Kafka3)
	away, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID("away"), kfake.SeedTopics(2, "invoices"))
	require.NoError(t, err)
	t.Cleanup(away.Close)
	s := newSite(t, routesGuide, "kafka-a:9092", home.Bootstrap()[0], "kafka-b:9092", away.ListenAddrs()[0],
		"mirror-back:8080", harness.FreeAddress(t))
	exchange := strings.NewReplacer("source:", "target:", "target:", "source:")
	s.WriteFile("back.yaml", exchange.Replace(s.Files["there.yaml"]))
	home.CreateTopic(t, "invoices", 2, nil)
	written := map[string]int64{}
	write := func(bootstrap []string, n int) {
		t.Helper()
		written[bootstrap[0]] += kafkatest.Load(t, bootstrap, kafkatest.LoadOptions{Topic: "invoices", First: int(written[bootstrap[0]]), Records: n}).Committed
	}

	verify := func(file, address string) {
		t.Helper()
		s.Run(command("causeway wait --topics invoices --api http://" + address))
		s.Run(command("causeway verify --from earliest --config " + file + " --api http://" + address))
	}

	write(home.Bootstrap(), 300)
	sjc1, dca1 := kafkatest.NewSite(t, home.Bootstrap()), kafkatest.NewSite(t, away.ListenAddrs())
	requireSynced := func(want int64) {
		t.Helper()
		require.Equal(t, want, dca1.Committed("invoicing", "sjc1.invoices", 0))
	}
	sjc1.Commit("invoicing", "invoices", 0, 40)
	there := s.start("there", s.Block("two-way-start")[0].With(localState))
	s.start("back", command("causeway run --config back.yaml --state causeway-state --listen mirror-back:8080"))
	verify("there.yaml", s.address)
	s.step("two-way-move")
	s.Run(command("causeway offsets export --file before.json"))
	require.FileExists(t, filepath.Join(s.Dir, "before.json"))

	write(home.Bootstrap(), 200) // some of these records are in flight when the mirror is killed
	there.Kill()
	write(away.ListenAddrs(), 150)
	requireSynced(40)
	dca1.Commit("invoicing", "sjc1.invoices", 0, 100)
	verify("back.yaml", "mirror-back:8080")

	write(home.Bootstrap(), 50)
	there.Start()
	verify("there.yaml", s.address)
	kafkatest.AwaitRecords(t, away.ListenAddrs(), "sjc1.invoices", written[home.Bootstrap()[0]])
	kafkatest.AwaitRecords(t, home.Bootstrap(), "dca1.invoices", written[away.ListenAddrs()[0]])
	sjc1.AwaitCommitted("invoicing", "invoices", 0, 100) // the opposite route syncs the group too
	sjc1.Commit("invoicing", "invoices", 0, 50)          // the clients read the same records again
	s.Run(command("causeway groups sync invoicing --force"))
	requireSynced(50)

	sjc1.Commit("invoicing", "invoices", 0, 70)
	s.step("two-way-move")
	requireSynced(70)
}
