package schemasync_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// promoted returns a direction whose topic has moved to the target, which has assigned one ID.
func promoted(t *testing.T, a, b *registry) (d *direction, highest int) {
	t.Helper()
	a.add("orders-value", "Order")
	d = mirror(t, a, b)
	require.Empty(t, d.round())
	require.Empty(t, d.promote().Warnings)
	return d, b.add("orders-value", "OnB")
}

func TestEmptiedActiveRegistryIsReportedAndRepeatsNoID(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		d, highest := promoted(t, a, b)
		d.requireIdle()

		for _, product := range importers {
			empty := b.replace(product)
			d.changeLeader()
			d.round()
			require.Equal(t, codes(status.RegistryLacksSchemas), codesOf(d.Problems()))
			next := empty.add("users-value", "User")
			require.Greater(t, next, highest)
			highest = next

			d.round()
			require.Equal(t, codes(status.RegistryLacksSchemas), codesOf(d.Problems()), "a new range restores no schema")
		}

		b.setIntercept(nil) // a backup is restored
		d.round()
		require.Empty(t, d.Problems())
		require.Greater(t, b.add("users-value", "AfterTheRestore"), highest)
	})
}

func TestStandbyThatIsEmptiedDuringAPromoteIsReported(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		id := a.add("orders-value", "Order")
		d := mirror(t, a, b)
		require.Empty(t, d.round())
		d.stop()
		empty := b.replace(registrytest.AxonOps)
		d.usage = usage{HasPromoted: true}
		d.lead()

		require.Equal(t, codes(status.RegistryLacksSchemas), codesOf(d.promote().Warnings))
		require.Equal(t, codes(status.RegistryLacksSchemas), codesOf(d.Problems()))

		require.Empty(t, d.move(usage{Mirrored: topics("orders")}).Warnings) // an undo
		require.Empty(t, d.round())
		require.Empty(t, d.promote().Warnings)
		empty.requireRecord(id, "Order")
	})
}

func TestActiveRegistryMayDeleteSchemasAndMayBeDown(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		d, _ := promoted(t, a, b)
		require.NoError(t, b.SoftDelete("orders-value", 1))
		require.NoError(t, b.HardDelete("orders-value", 1))
		d.requireIdle()
		require.Empty(t, d.Problems())

		b.setIntercept(func(w http.ResponseWriter, r *http.Request) bool { // a load balancer without a backend
			http.NotFound(w, r)
			return true
		})
		d.round()
		require.Empty(t, d.Problems())
	})
}

func TestOperatorCanGiveUpTheLostSchemas(t *testing.T) {
	t.Parallel()
	b := newRegistry(t, "b", registrytest.Confluent)
	d, highest := promoted(t, newRegistry(t, "a", registrytest.Confluent), b)
	d.stop()
	empty := b.replace(registrytest.Confluent)
	d.lead()

	d.round()
	require.Equal(t, codes(status.RegistryLacksSchemas), codesOf(d.Problems()))
	require.Greater(t, empty.add("users-value", "User"), highest)

	// The operator gives up the lost schemas, as the remedy describes.
	empty.SetMode("given-up", "IMPORT")
	placeholder := `{"id":1000000,"version":1,"schema":"{\"type\":\"fixed\",\"name\":\"Lost\",\"size\":16777216}"}`
	empty.send(http.MethodPost, "/subjects/given-up/versions", placeholder)
	d.round()
	require.Empty(t, d.Problems())
}

func TestFailoverToTheOldSourceKeepsAReplacementFromRepeatingALostID(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("orders-value", "Order")
		forward := mirror(t, a, b)
		require.Empty(t, forward.round())
		forward.stop()
		reverse := start(t, schemasync.Config{Reverse: true}, b, a, topics("orders"))
		require.Empty(t, reverse.round())

		a.SetUnavailable(true)
		require.Empty(t, reverse.move(usage{HasPromoted: true, HasFailedOver: true}).Warnings)
		lost := b.add("orders-value", "Lost")
		reverse.round()
		require.Empty(t, reverse.Problems(), "the old source can still use its first range")
		a.SetUnavailable(false)
		reverse.round()
		require.Empty(t, reverse.Problems())
		reverse.stop()

		empty := b.replace(registrytest.Confluent)
		require.Empty(t, mirror(t, a, b).round())
		require.Greater(t, empty.add("orders-value", "Next"), lost)
	})
}
