package storetest

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/offsets"
)

func testTableUpdates(t *testing.T, open Open) {
	t.Helper()
	s := open()
	table := offsets.Table[int]{Store: s, Name: "counters"}
	const writers = 4
	var group errgroup.Group
	for i := range writers {
		group.Go(func() error {
			return table.Update(t.Context(), []string{"shared", strconv.Itoa(i)}, func(_ string, n int, _ bool) (int, bool) { return n + 1, true })
		})
	}
	require.NoError(t, group.Wait())
	require.NoError(t, table.Update(t.Context(), []string{"0", "absent"}, func(string, int, bool) (int, bool) { return 0, false }))
	require.NoError(t, s.Close())

	table.Store = opened(t, open)
	rows, err := table.Load(t.Context())
	require.NoError(t, err)
	require.Equal(t, map[string]int{"shared": writers, "1": 1, "2": 1, "3": 1}, rows)
}

func testTableLimits(t *testing.T, open Open) {
	t.Helper()
	s := opened(t, open)
	table := offsets.Table[string]{Store: s, Name: "texts"}
	store := func(size int) error {
		return table.Update(t.Context(), []string{"key"}, func(string, string, bool) (string, bool) { return strings.Repeat("x", size), true })
	}
	require.NoError(t, store(offsets.MaxDocumentBytes-100))
	require.ErrorIs(t, store(offsets.MaxDocumentBytes), offsets.ErrTableFull)
	rows, err := table.Load(t.Context())
	require.NoError(t, err)
	require.Len(t, rows["key"], offsets.MaxDocumentBytes-100)

	require.NoError(t, s.SwapDocument(t.Context(), "newer-07", nil, []byte(`{"v":2}`)))
	require.ErrorIs(t, s.SwapDocument(t.Context(), "newer-07", nil, []byte(`{}`)), offsets.ErrConflict)
	_, err = offsets.Table[string]{Store: s, Name: "newer"}.Load(t.Context())
	require.True(t, format.IsNewer(err), "an unreadable table must not look empty: %v", err)
}
