package cutover

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/registrytest"
	"github.com/causeway-mirror/causeway/test/simulation"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// registries gives both clusters a schema registry, and configures some routes from a to b, each with its name and topics.
// The source has the topics orders and payments, with one schema each.
func (w *world) registries(routes ...[2]string) (a, b *registrytest.Registry) {
	w.t.Helper()
	addressOfA := w.freeAddress()
	addressOfB := w.freeAddress()
	serve := func(host, address string) *registrytest.Registry {
		registry := registrytest.New(registrytest.Confluent)
		server := &http.Server{Handler: registry, ReadHeaderTimeout: time.Hour}
		listener := w.network.Listen(host, address)
		go func() { _ = server.Serve(listener) }() // it returns an error when the test ends
		w.t.Cleanup(func() { _ = server.Close() })
		return registry
	}
	a = serve("registry-a", addressOfA)
	b = serve("registry-b", addressOfB)
	for _, topic := range []string{"orders", "payments"} {
		w.a.create(topic, 1)
		w.a.produce(topic, 3)
		w.register(a, topic, "First")
	}

	w.file = fmt.Sprintf(`clusters:
  a: {bootstrap: [%s], schema_registry: {url: "http://%s"}}
  b: {bootstrap: [%s], schema_registry: {url: "http://%s"}}
worker: {memory: %s}
routes:
`, w.a.address, addressOfA, w.b.address, addressOfB, memory)
	for _, entry := range routes {
		w.file += fmt.Sprintf("  - {name: %s, source: a, target: b, topics: {include: [%s]}}\n", entry[0], entry[1])
	}
	return a, b
}

// oneRoute mirrors both topics.
var oneRoute = [2]string{"default", "orders, payments"}

func (w *world) register(registry *registrytest.Registry, topic, record string) int {
	w.t.Helper()
	id, err := registry.Register(topic+"-value", registrytest.Avro(record, topic))
	require.NoError(w.t, err)
	return id
}

func requireID(t *testing.T, registry *registrytest.Registry, id int) {
	t.Helper()
	_, found := registry.SchemaByID(id)
	require.True(t, found, "the registry lacks ID %d", id)
}

func changesSchemas(plan cutover.Plan) bool {
	return slices.ContainsFunc(plan.Changes, func(d cutover.Difference) bool { return d.Kind == "schemas" })
}

func TestPromoteWaitsForTheSchemas(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		p := w.run()
		p.awaitProblems()

		b.SetUnavailable(true)
		late := w.register(a, "orders", "Late")
		w.a.produce("orders", 1)
		p.caughtUp()
		plan := p.begin(request{Kind: cutover.Promote})
		p.awaitBlocker(plan, status.SchemaNotOnTarget)

		b.SetUnavailable(false)
		plan = p.requireDone(plan)
		require.True(t, changesSchemas(plan))
		require.Contains(t, plan.Next, "http://", "the advice names the registry")
		requireID(t, b, late)
		require.Equal(t, "READWRITE", b.Mode(""))

		require.True(t, changesSchemas(p.do(cutover.Undo)))
		require.Equal(t, "IMPORT", b.Mode(""))
		p.awaitProblems()
	})
}

func TestConflictRefusesOnlyThePromoteOfItsTopic(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		_, b := w.registries(oneRoute)
		w.register(b, "other", "HasTheIDOfOrders")
		b.SetMode("", "IMPORT")
		p := w.run()
		p.awaitProblems(status.SchemaConflict)

		p.refused(status.SchemaConflict, cutover.Promote)
		plan := p.do(cutover.Promote, "payments")
		require.Contains(t, codes(plan.Warnings), status.RegistryShared)
		require.False(t, changesSchemas(plan))
		require.Equal(t, "IMPORT", b.Mode(""))
	})
}

func TestFailoverFinishesWithoutAnyRegistry(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		_, b := w.registries(oneRoute)
		p := w.run()
		p.awaitProblems()

		w.network.Set("registry-a", "*", simulation.Refused)
		w.network.Set("a", "*", simulation.Refused)
		b.SetUnavailable(true)
		plan := p.complete(accepting(cutover.Failover, status.SourceReachable))
		require.Contains(t, codes(plan.Warnings), status.RegistryNotSwitched)
		notSwitched := func(s *api.Status) bool { return status.Has(s.Route.Conditions, status.RegistryNotSwitched) }
		p.awaitVerdict(p.Route, notSwitched)

		b.SetUnavailable(false)
		p.awaitVerdict(p.Route, func(s *api.Status) bool { return !notSwitched(s) })
		require.Equal(t, 1_000_001, w.register(b, "orders", "Next"))
	})
}

func TestRegistryMovesWithTheLastRoute(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries([2]string{"default", "orders"}, [2]string{"second", "payments"})
		first := w.run()
		second := first.on("second")
		first.awaitProblems()
		second.awaitProblems()

		for _, move := range [][2]*registrytest.Registry{{a, b}, {b, a}} {
			from, to := move[0], move[1]
			require.Contains(t, codes(first.promoteAndReverse().Warnings), status.RegistryShared)
			first.awaitProblems()
			require.Equal(t, "IMPORT", to.Mode(""))
			meanwhile := w.register(from, "orders", fmt.Sprint("Meanwhile", len(from.Versions())))

			require.NotContains(t, codes(second.promoteAndReverse().Warnings), status.RegistryShared)
			requireID(t, to, meanwhile)
			require.Equal(t, "READWRITE", to.Mode(""))
			require.Equal(t, "IMPORT", from.Mode(""))
			first.awaitProblems()
			second.awaitProblems()
		}
	})
}

func TestSwitchCopiesASchemaThatIsRegisteredJustBeforeTheHold(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		p := w.run()
		p.awaitProblems()
		late := 0
		gateway := p.gateway("one")
		gateway.follows(func(phase clientswitch.Phase, _ *clientswitch.Report) {
			if phase == clientswitch.HoldAll && late == 0 {
				late, _ = a.Register("orders-value", registrytest.Avro("Late", "orders"))
			}
		})

		plan := p.do(cutover.Promote)
		require.Contains(t, codes(plan.Warnings), status.RegistryClientsNotMoved)
		gateway.stop()
		requireID(t, b, late)
	})
}

func TestRestartDoesNotMoveTheRegistryBeforeTheLastRoute(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		_, b := w.registries([2]string{"default", "orders"}, [2]string{"second", "payments"})
		p := w.run()
		p.awaitProblems()
		p.do(cutover.Promote)

		for range 3 {
			p.Stop()
			p = w.run()
			p.on("second").awaitProblems()
			require.Equal(t, "IMPORT", b.Mode(""))
		}
	})
}

func TestRegistryStaysWithATopicThatIsNotFailedBack(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, _ := w.registries(oneRoute)
		p := w.run()
		p.awaitProblems()
		p.do(cutover.Promote)
		p.do(cutover.Failback, "orders")

		reverse := p.in(route.Reverse)
		reverse.caughtUp()
		require.Contains(t, codes(reverse.do(cutover.Promote, "orders").Warnings), status.RegistryShared)
		require.Equal(t, "IMPORT", a.Mode(""))

		p.in(route.Forward).do(cutover.Failback, "payments")
		reverse.caughtUp()
		reverse.do(cutover.Promote, "payments")
		require.Equal(t, "READWRITE", a.Mode(""))
	})
}

func TestStatusReportsAnActiveRegistryThatHasLostItsPlaceholder(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		_, b := w.registries(oneRoute)
		p := w.run()
		p.awaitProblems()
		p.promoteAndReverse()
		p.awaitProblems()

		require.NoError(t, b.SoftDelete("causeway-reserved-ids", 1))
		require.NoError(t, b.HardDelete("causeway-reserved-ids", 1))
		p.awaitProblems(status.RegistryLacksSchemas)
		testkit.AwaitTrue(t, func() bool {
			_, reserved := b.SchemaByID(3_000_000)
			return reserved
		})
	})
}

// No cutover can move a copy-only topic, so it must not keep the registry on a lost cluster.
func TestCopyOnlyTopicKeepsTheRegistryAfterAPromoteButNotAfterAFailover(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		w.file = strings.Replace(w.file, "payments]", "payments], rules: [{match: payments, shared: true}]", 1)
		p := w.run()
		p.awaitProblems()
		require.Contains(t, codes(p.do(cutover.Promote).Warnings), status.RegistryShared)
		require.Equal(t, "IMPORT", b.Mode(""))
		p.do(cutover.Undo)

		plan := p.complete(accepting(cutover.Failover, status.SourceReachable))
		require.NotContains(t, codes(plan.Warnings), status.RegistryShared)
		require.Equal(t, "READWRITE", b.Mode(""))
		onStandby := w.register(b, "orders", "Next")

		p.do(cutover.Failback)
		reverse := p.in(route.Reverse)
		reverse.caughtUp()
		reverse.promoteAndReverse()
		requireID(t, a, onStandby)
		require.Equal(t, "READWRITE", a.Mode(""))
		require.Equal(t, "IMPORT", b.Mode(""))

		ofCopy := w.register(a, "payments", "Next")
		testkit.AwaitTrue(t, func() bool {
			_, copied := b.SchemaByID(ofCopy)
			return copied
		})
	})
}
