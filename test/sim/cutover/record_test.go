package cutover

import (
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Each simulation starts its clock at the same time, so the second leader is an hour behind the first one.
func TestActiveClusterDoesNotDependOnTheClocksOfTheLeaders(t *testing.T) {
	dir := t.TempDir()
	onSameClusters := func(name string, test func(*testing.T, *world)) {
		t.Run(name, func(t *testing.T) {
			simulation.Test(t, func(t *testing.T) {
				w := newSimulatedWorld(t)
				w.extra = stateInKafka
				w.a = w.newSite("a", kfake.DataDir(filepath.Join(dir, "a")))
				w.b = w.newSite("b", kfake.DataDir(filepath.Join(dir, "b")))
				test(t, w)
			})
		})
	}

	onSameClusters("ahead", func(_ *testing.T, w *world) {
		time.Sleep(time.Hour)
		m := w.mirroring("orders")
		m.moveTo("b")
		m.Stop()
	})
	onSameClusters("behind", func(t *testing.T, w *world) {
		m := w.run()
		m.awaitSuccess("wait")
		m.succeed("failover", "--to", "a", "--accept", "source_reachable", "--yes")

		// The forward direction would delete the topic that the applications use.
		m.in(route.Forward).refuses(status.RouteConflict, request{Kind: cutover.Failback, Rebuild: true})
		m.succeed("failback", "--yes")
		w.a.produce("orders", 2)
		w.b.AwaitValues("orders", w.a.Values("orders"))

		plans, err := client.All[cutover.Plan](m.ctx(), m.Client, "/api/v1/cutovers", nil)
		require.NoError(t, err)
		require.Len(t, plans, 3)
		require.Equal(t, []cutover.Kind{cutover.Promote, cutover.Failover, cutover.Failback},
			[]cutover.Kind{plans[0].Kind, plans[1].Kind, plans[2].Kind})
		require.True(t, plans[0].Started.After(plans[2].Started), "the clocks must differ")
	})
}

func TestOneOfTwoSimultaneousPromotesInOppositeDirectionsIsRefused(t *testing.T) {
	testkit.Race(t)
	simulate(t, func(t *testing.T, w *world) {
		w.extra = stateInKafka
		m := w.mirroring("one", "two")
		m.moveTo("b", "--topics", "one")

		results := make([]harness.Result, 2)
		var commands sync.WaitGroup
		for i, to := range []string{"a", "b"} {
			commands.Go(func() { results[i] = m.command("promote", "--reverse", "--yes", "--to", to) })
		}
		commands.Wait()

		refused := slices.DeleteFunc(results, func(result harness.Result) bool { return result.Err() == nil })
		require.Len(t, refused, 1)
		require.Contains(t, refused[0].String(), status.CutoverInProgress)
	})
}

// This is how the users of uReplicator work: ZooKeeper, separate programs, and topics that are assigned through REST.
func TestAssignedTopicFailsOverAndReturnsWithZooKeeperOnRealBrokers(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	w := newZooKeeperWorld(t)
	w.topics = `include: ["orders.*"]`
	w.a = killedSite(t, "a")
	w.b = killedSite(t, "b")
	w.a.create("orders", 1)
	w.a.create("extra", 1)
	written := w.a.produce("extra", 5)
	read := w.a.consume("extra", 2)

	m := w.start("causeway-controller")
	w.start("causeway-worker")
	testkit.Await(t, func() error { return m.post("topics", map[string]string{"topic": "extra"}) })
	m.caughtUp()
	w.b.AwaitCommitted(group, "extra", 0, 2)

	w.a.lose()
	m.awaitSuccess("failover", "--to", "b", "--yes")
	written = append(written, w.b.produce("extra", 3)...)
	read = append(read, w.b.consume("extra", 4)...)

	w.a.restore()
	m.awaitSuccess("failback", "--yes")
	m.awaitSuccess("promote", "--reverse", "--to", "a", "--yes")
	written = append(written, w.a.produce("extra", 1)...)
	require.Equal(t, written, append(read, w.a.consume("extra", all)...))
	w.b.AwaitValues("extra", written)
	m.awaitRoutes("default a>b")
	m.awaitStatus(status.StateMirroring, 0)
}
