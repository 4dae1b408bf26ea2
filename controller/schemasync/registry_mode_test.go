package schemasync_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// withWholeImport returns a direction whose target has imported the ID 5, and is in IMPORT mode. The source has since assigned
// an ID of a higher range.
func withWholeImport(t *testing.T, a, b *registry, now usage) *direction {
	t.Helper()
	for _, r := range []*registry{a, b} {
		require.NoError(t, r.Import(registrytest.Version{Subject: "orders-value", Version: 1, ID: 5, Schema: registrytest.Avro("Order")}))
	}
	require.NoError(t, a.Import(registrytest.Version{Subject: "other-value", Version: 1, ID: 2_000_001, Schema: registrytest.Avro("Other")}))
	b.SetMode("", "IMPORT")

	d := &direction{t: t, source: a, target: b, usage: now}
	table := offsets.Table[json.RawMessage]{Store: &d.store, Name: "registry-import"}
	require.NoError(t, table.Update(t.Context(), []string{"registry"}, func(string, json.RawMessage, bool) (json.RawMessage, bool) {
		return json.RawMessage(`{"highest_source_id":2000001}`), true
	}))
	return d
}

func TestRegistryInImportModeBecomesWritableWithItsOwnRange(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		d := withWholeImport(t, a, b, usage{Mirrored: topics("orders")})
		d.lead()
		t.Cleanup(func() { d.stop() })

		require.Empty(t, d.round())
		require.Greater(t, b.add("users-value", "User"), 2_500_000)
		d.requireIdle()

		b.SetMode("", "IMPORT")
		d.round()
		require.Equal(t, "IMPORT", b.Mode(""), "a mode that an operator has set later stays")
	})
}

func TestFailoverEndsImportModeWithoutTheSource(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		d := withWholeImport(t, a, b, usage{Mirrored: topics("orders")})
		a.SetUnavailable(true)
		b.SetUnavailable(true)
		d.lead()
		t.Cleanup(func() { d.stop() })
		d.round()

		b.SetUnavailable(false)
		require.Empty(t, d.move(usage{HasPromoted: true, HasFailedOver: true}).Warnings)
		require.Greater(t, b.add("users-value", "User"), 2_500_000)
	})
}
