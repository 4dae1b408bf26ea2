package schemasync_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// This file tests registries that other teams use too.

// skipIDs lets other teams use the first ten IDs of a registry.
func skipIDs(r *registry) {
	for n := range 10 {
		r.add(fmt.Sprintf("old%d-value", n), fmt.Sprint("Old", n))
	}
}

// requireNoWriteTo checks that no write has named one of some subjects, or the whole registry.
func requireNoWriteTo(t *testing.T, r *registry, subjects ...string) {
	t.Helper()
	for _, write := range r.Writes() {
		require.NotRegexp(t, `/(mode|config)$`, write)
		for _, subject := range subjects {
			require.NotContains(t, write+"/", "/"+subject+"/")
		}
	}
}

func TestClientsOfAUsedTargetKeepRegistering(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		skipIDs(a)
		a.SetCompatibility("", "NONE")
		b.SetCompatibility("", "FULL_TRANSITIVE")
		b.add("users-value", "User")
		var rejected atomic.Int32
		var n atomic.Int32
		b.setIntercept(func(_ http.ResponseWriter, r *http.Request) bool { // the other team registers before every write
			if r.Method != http.MethodGet && n.Load() > 0 {
				if _, err := b.Register("users-value", registrytest.Avro(fmt.Sprint("User", n.Add(1)), "f")); err != nil {
					rejected.Add(1)
				}
			}
			return false
		})
		report := schemasync.Check(t.Context(), schemasync.Config{}, a.address(), b.address(), schemasync.Topics{Targets: topics("orders")})
		require.Empty(t, report.Conditions)
		require.Equal(t, 1, report.OtherConflicts)
		d := mirror(t, a, b)
		require.Empty(t, d.round())

		n.Store(1)
		for _, record := range []string{"First", "Second"} {
			id := a.add("orders-value", record)
			require.Empty(t, d.round())
			b.requireRecord(id, record)
		}
		require.Greater(t, n.Load(), int32(1))
		require.Zero(t, rejected.Load())
		require.Equal(t, "NONE", b.Compatibility("orders-value"))
		require.Equal(t, "FULL_TRANSITIVE", b.Compatibility("users-value"))
		requireNoWriteTo(t, b, "users-value")

		require.Empty(t, d.promote().Warnings)
		require.Greater(t, b.add("orders-value", "OnB"), 1_000_000)
	})
}

func TestCollidingTargetIsLeftAloneAndTakesTheCopyInAContext(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		b.add("users-value", "User")
		a.add("money", "Money")
		a.addSchema("orders-value", referring("Order", "money"))
		d := mirror(t, a, b)
		require.Contains(t, d.round(), status.SchemaConflict)
		require.Empty(t, b.Writes())
		d.stop()

		d = mirror(t, a, b.inContext(".dr"))
		require.Empty(t, d.round())
		require.Equal(t, []string{":.dr:money 1 1", ":.dr:orders-value 1 2", "users-value 1 1"}, b.places())
		require.Equal(t, 2, b.add("users-value", "Next"))
		d.requireIdle()
		if a.product.RejectsModeChanges {
			return
		}

		d.promote()
		id := b.add(":.dr:orders-value", "OnB")
		require.Empty(t, mirrorBack(t, d).round())
		a.requireRecord(id, "OnB")
	})
}

func TestContextsOfTheSourceAreSynced(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add(":.team:orders-value", "Order")
		a.add(":.others:users-value", "User")
		a.add(":.old:orders-value", "Old")
		a.SetCompatibility(":.team:orders-value", "FULL")
		b.add("users-value", "HasID1")
		cfg := schemasync.Config{Exclude: []string{`:\.old:.*`}}

		d := start(t, cfg, a, b, topics("orders"))
		require.Empty(t, d.round())
		require.Equal(t, []string{":.team:orders-value 1 1", "users-value 1 1"}, b.places())
		require.Equal(t, "FULL", b.Compatibility(":.team:orders-value"))
		require.Equal(t, schemasync.Synced, d.subject(":.team:orders-value").State)
		require.Greater(t, b.add(":.team:orders-value", "OnB"), 1_000_000)
		d.requireIdle()

		nested := start(t, cfg, a, b.inContext(".dr"), topics("orders"))
		require.Empty(t, nested.round())
		nested.promote()
		id := b.add(":.dr.team:orders-value", "InTheCopy")
		require.Empty(t, mirrorBack(t, nested).round())
		require.Contains(t, a.places(), fmt.Sprint(":.team:orders-value 2 ", id))

		require.Empty(t, mirror(t, a.inContext(".team"), b.inContext(".flat")).round())
		require.Contains(t, b.places(), ":.flat:orders-value 1 1")
	})
}

// In a context, Confluent Schema Registry resolves an ID only under the subject that the deserializer names.
func TestSchemaThatIsRegisteredAgainStaysInItsSubjectOfAContext(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	first := a.add("orders-value", "Order")
	a.add("users-value", "User")
	d := mirror(t, a, b.inContext(".dr"))
	require.Empty(t, d.round())

	require.NoError(t, a.SoftDelete("orders-value", 1))
	require.NoError(t, a.HardDelete("orders-value", 1))
	second := a.add("orders-value", "Order")
	require.NotEqual(t, first, second)
	require.Equal(t, codes(status.SchemaRelocated), d.round())
	for _, id := range []int{first, second} {
		b.send(http.MethodGet, fmt.Sprintf("/contexts/.dr/schemas/ids/%d?subject=orders-value", id), "")
	}
}

func TestOneRegistryCanHaveTheCopyInAContext(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	a.add("orders-value", "Order")
	d := mirror(t, a, a.inContext(".dr"))

	require.Empty(t, d.round())
	d.requireIdle()
	require.Equal(t, []string{":.dr:orders-value 1 1", "orders-value 1 1"}, a.places())
}

func TestVersionInAnotherContextIsNoCopy(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		id := a.add("orders-value", "Order")
		b.add(":.other:orders-value", "Order")

		require.Empty(t, mirror(t, a, b).round())
		require.Contains(t, b.places(), fmt.Sprint("orders-value 1 ", id))
	})
}

func TestReverseSyncChangesASharedSourceOnlyForANewSchema(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("money", "Money")
		a.addSchema("orders-value", referring("Order", "money"))
		a.addSchema("users-value", referring("User", "money"))
		forward := mirror(t, a, b)
		require.Empty(t, forward.round())
		require.Empty(t, forward.Preview(t.Context(), companion.Move{Topics: topics("orders"), Reverses: true}).Warnings)
		forward.promote()
		b.SetCompatibility("money", "NONE")
		reverse := mirrorBack(t, forward)
		require.Empty(t, reverse.round())
		require.Empty(t, a.Writes())

		onB := b.add("orders-value", "OnB")
		require.Empty(t, reverse.round())
		a.requireRecord(onB, "OnB")
		require.Greater(t, a.add("users-value", "Next"), b.add("orders-value", "Later")+100_000)
		requireNoWriteTo(t, a, "users-value", "money")
	})
}

func TestPlanSaysIfTheReverseSyncIsNotSafe(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		skipIDs(a)
		a.add("orders-value", "Order")
		b.add("users-value", "User")
		forward := mirror(t, a, b)
		require.Empty(t, forward.round())
		b.add("orders-key", "User") // it gets the ID of the other team's schema

		preview := forward.Preview(t.Context(), companion.Move{Topics: topics("orders"), Reverses: true})
		require.Equal(t, codes(status.SchemasNotCopiedBack), codesOf(preview.Warnings))
		forward.promote()
		require.Contains(t, mirrorBack(t, forward).round(), status.SchemaConflict)
		require.Empty(t, a.Writes())
	})
}

func TestSubjectOfAnotherTeamWithTheSameNameIsLeftAlone(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		skipIDs(a)
		money := a.add("money", "Money")
		a.SetCompatibility("money", "NONE")
		order := a.addSchema("orders-value", referring("Order", "money"))
		b.add("money", "Theirs")
		forward := mirror(t, a, b)

		require.Equal(t, codes(status.SchemaRelocated), forward.round())
		b.requireRecord(money, "Money")
		b.requireRecord(order, "Order")
		requireNoWriteTo(t, b, "money")

		forward.promote()
		require.NotContains(t, mirrorBack(t, forward).round(), status.SchemaConflict)
		require.Empty(t, a.Writes())
	})
}

func TestNewLeaderEndsAnInterruptedImport(t *testing.T) {
	t.Parallel()
	for _, earlier := range []string{"", "READONLY"} {
		a := newRegistry(t, "a", registrytest.Confluent)
		b := newRegistry(t, "b", registrytest.Confluent)
		d := mirror(t, a, b)
		require.Empty(t, d.round())
		if earlier != "" {
			b.SetMode("orders-value", earlier)
		}
		want := b.Mode("orders-value")

		var lost atomic.Bool
		b.setIntercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/versions") {
				lost.Store(true)
			}
			if lost.Load() {
				w.WriteHeader(http.StatusBadGateway)
			}
			return lost.Load()
		})
		a.add("orders-value", "Order")
		require.Contains(t, d.round(), status.TargetRegistryUnreachable)
		require.Equal(t, "IMPORT", b.Mode("orders-value"))

		d.stop()
		b.setIntercept(nil)
		d.usage = usage{HasPromoted: true} // a failover
		d.lead()
		d.round()
		require.Equal(t, want, b.Mode("orders-value"))
		d.requireIdle()
	}
}

func TestTargetThatIsNotWritableGetsTheSchemasAndALimit(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		id := a.add("orders-value", "Order")
		b.SetMode("", "IMPORT")

		require.Equal(t, codes(status.TargetRegistryNotWritable), mirror(t, a, b).round())
		b.requireRecord(id, "Order")
		requireNoWriteTo(t, b)
	})
}

func TestSharedSubjectOfALaterWaveGetsItsLevelButKeepsOneThatWasSet(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.SetCompatibility("", "NONE")
		a.add("money", "Money")
		a.addSchema("orders-value", referring("Order", "money"))
		d := start(t, schemasync.Config{}, a, b, topics("users"))
		require.Empty(t, d.round())

		d.move(usage{Mirrored: topics("orders"), HasPromoted: true})
		require.Empty(t, d.round())
		require.Equal(t, "NONE", b.Compatibility("money"))

		b.SetCompatibility("money", "FULL")
		require.Equal(t, codes(status.SchemaDiffers), d.thoroughRound())
		require.Equal(t, "FULL", b.Compatibility("money"))
	})
}

func TestRecordNameSubjectOfAContextIsUsableAfterAHardDelete(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("shop.Order", "Old")
	d := start(t, schemasync.Config{Include: []string{"shop.Order"}}, a, b.inContext(".dr"), topics("orders"))
	require.Empty(t, d.round())

	require.NoError(t, a.SoftDelete("shop.Order", 1))
	require.NoError(t, a.HardDelete("shop.Order", 1))
	id := a.add("shop.Order", "Order")
	require.Equal(t, codes(status.SchemaRelocated), d.round())
	b.send(http.MethodGet, fmt.Sprintf("/contexts/.dr/schemas/ids/%d?subject=shop.Order", id), "")
}

func TestRecordNameSubjectGetsNewVersionsAfterADrillHasAddedOne(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("shop.Click", "Click")
		d := start(t, schemasync.Config{Include: []string{"shop.Click"}}, a, b, topics("orders"))
		require.Empty(t, d.round())
		b.add("shop.Click", "Test")

		a.add("shop.Click", "Production")
		require.Equal(t, codes(status.SchemaRelocated), d.round())
		require.Contains(t, latest(b, "shop.Click"), "Production")
	})
}
