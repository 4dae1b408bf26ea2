package cutover

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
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
		listener := w.bed.Network.Listen(host, address)
		go func() { _ = server.Serve(listener) }() // it returns an error when the test ends
		w.t.Cleanup(func() {
			_ = server.Close()
			require.NotContains(w.t, registry.Writes(), "PUT /mode", "the global mode has changed")
			require.NotContains(w.t, registry.Writes(), "PUT /config", "the global compatibility level has changed")
		})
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

func awaitID(t *testing.T, registry *registrytest.Registry, id int) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		_, found := registry.SchemaByID(id)
		return found
	})
}

func requireNoID(t *testing.T, registry *registrytest.Registry, id int) {
	t.Helper()
	_, found := registry.SchemaByID(id)
	require.False(t, found, "the registry has ID %d", id)
}

func acceptsRegistrations(registry *registrytest.Registry) bool {
	return registry.Mode("orders-value") == "READWRITE" && registry.Mode("payments-value") == "READWRITE"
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
		require.Contains(t, plan.Next, "http://", "the advice names the registry")
		requireID(t, b, late)
		require.True(t, acceptsRegistrations(b))

		p.do(cutover.Undo)
		awaitID(t, b, w.register(a, "orders", "AfterUndo"))
		p.awaitProblems()
	})
}

func TestConflictRefusesThePromoteAndLeavesTheRegistryUnchanged(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		_, b := w.registries(oneRoute)
		w.register(b, "other", "HasTheIDOfOrders")
		p := w.run()

		p.refused(status.SchemaConflict, cutover.Promote)
		require.Empty(t, b.Writes())
	})
}

func TestFailoverNeedsNoRegistry(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		p := w.run()
		p.awaitProblems()

		w.bed.Network.Set("registry-a", "*", simulation.Refused)
		w.bed.Network.Set("registry-b", "*", simulation.Refused)
		w.bed.Network.Set("a", "*", simulation.Refused)
		lost := w.register(a, "orders", "Lost")
		plan := p.complete(accepting(cutover.Failover, status.SourceReachable))
		require.NotContains(t, codes(plan.Warnings), status.SchemaIDsNotReserved)

		w.register(b, "orders", "Next")
		requireNoID(t, b, lost)
	})
}

func TestFailoverReservesIDsLaterInARegistryThatWasNeverReached(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		_, b := w.registries(oneRoute)
		b.SetUnavailable(true)
		p := w.run()
		p.caughtUp()

		w.bed.Network.Set("registry-a", "*", simulation.Refused)
		w.bed.Network.Set("a", "*", simulation.Refused)
		plan := p.complete(accepting(cutover.Failover, status.SourceReachable))
		require.Contains(t, codes(plan.Warnings), status.SchemaIDsNotReserved)
		notReserved := func(s *api.Status) bool { return status.Has(s.Route.Conditions, status.SchemaIDsNotReserved) }
		p.awaitVerdict(p.Route, notReserved)

		b.SetUnavailable(false)
		p.awaitVerdict(p.Route, func(s *api.Status) bool { return !notReserved(s) })
		require.Greater(t, w.register(b, "orders", "Next"), 1_000_000)
	})
}

func TestReversalLeavesTheOldRegistryUnchangedUntilASchemaIsRegistered(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		p := w.run()
		p.awaitProblems()
		p.promoteAndReverse()
		p.in(route.Reverse).awaitProblems()
		require.Empty(t, a.Writes())

		awaitID(t, a, w.register(b, "orders", "Next"))
	})
}

// registerOnBothClusters registers a schema for a topic on each cluster, before the sync can copy the other one.
func (w *world) registerOnBothClusters(a, b *registrytest.Registry, topicOnA, topicOnB, record string) {
	w.t.Helper()
	onA := w.register(a, topicOnA, record)
	onB := w.register(b, topicOnB, record)
	require.NotEqual(w.t, onA, onB)
	awaitID(w.t, b, onA)
	awaitID(w.t, a, onB)
	testkit.AwaitTrue(w.t, func() bool { return acceptsRegistrations(a) && acceptsRegistrations(b) })
}

func TestTwoRoutesMoveOneAfterTheOther(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries([2]string{"default", "orders"}, [2]string{"second", "payments"})
		first := w.run()
		second := first.on("second")
		first.awaitProblems()
		second.awaitProblems()

		for i, move := range [][2]*registrytest.Registry{{a, b}, {b, a}} {
			from, to := move[0], move[1]
			first.promoteAndReverse()
			for round := range 3 {
				w.registerOnBothClusters(from, to, "payments", "orders", fmt.Sprint("Move", i, "Round", round))
			}
			first.awaitProblems()

			late := w.register(from, "payments", fmt.Sprint("Late", i))
			second.promoteAndReverse()
			requireID(t, to, late)
			first.awaitProblems()
			second.awaitProblems()
		}
	})
}

func TestEachWaveUsesTheRegistryOfItsCluster(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		p := w.run()
		p.awaitProblems()
		p.complete(request{Kind: cutover.Promote, Reverse: true, Topics: []string{"orders"}})
		w.registerOnBothClusters(a, b, "payments", "orders", "BeforeRestart")

		p.Stop()
		p = w.run()
		w.registerOnBothClusters(a, b, "payments", "orders", "AfterRestart")
		p.in(route.Forward).awaitProblems()
		p.in(route.Reverse).awaitProblems()

		stray := w.register(a, "orders", "OnTheOldCluster")
		late := w.register(a, "payments", "Late")
		p.in(route.Forward).do(cutover.Promote, "payments")
		requireID(t, b, late)
		requireNoID(t, b, stray)
	})
}

func TestSwitchCopiesASchemaThatIsRegisteredJustBeforeTheHold(t *testing.T) {
	testkit.Race(t)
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
		awaitID(t, b, 3_000_000)
	})
}

// No cutover can move a copy-only topic, so its applications keep the registry of the source.
func TestSchemasOfACopyOnlyTopicAreStillCopiedAfterAPromote(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		w.file = strings.Replace(w.file, "payments]", "payments], rules: [{match: payments, shared: true}]", 1)
		p := w.run()
		p.awaitProblems()

		p.promoteAndReverse()
		w.registerOnBothClusters(a, b, "payments", "orders", "Next")
	})
}
