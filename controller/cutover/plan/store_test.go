package plan

import (
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

func TestAppendixIsStoredOnlyWhenItChanges(t *testing.T) {
	t.Parallel()
	documents := &storetest.Documents{}
	table := offsets.Table[[]byte]{Store: documents, Name: "cutover-reports"}
	store := NewStore[visits[original]](documents, hclog.NewNullLogger(), func() bool { return true })
	next := New(visits[original]{}, []string{"orders"})
	next.ID = "test"
	next.State = planstate.Running

	var chunks map[string][]byte
	put := func(appendix string) (addedChunks int) {
		next.Data.Appendix = appendix
		next.Data.Log += "step "
		require.NoError(t, store.Put(t.Context(), next))
		require.NoError(t, store.Load(t.Context()))
		complete, err := store.Complete(t.Context(), store.List().Get(next.ID))
		require.NoError(t, err)
		require.Equal(t, next.Data, complete.Data)
		next = complete.clone()

		before := chunks
		chunks, err = table.Load(t.Context())
		require.NoError(t, err)
		return len(slices.DeleteFunc(slices.Collect(maps.Keys(chunks)), func(key string) bool { return before[key] != nil }))
	}

	var large strings.Builder
	for range 5000 {
		large.WriteString(rand.Text())
	}
	require.Equal(t, 1, put(""))
	require.Greater(t, put(large.String()), 2)
	require.Equal(t, 1, put(large.String()))
	put("changed")
	require.Len(t, chunks, 2, "the earlier appendix must be deleted")
	next.State = planstate.Done
	require.Equal(t, 1, put("changed"))

	table.Store = &storetest.Documents{}
	store = NewStore[visits[original]](table.Store, hclog.NewNullLogger(), func() bool { return true })
	require.Equal(t, 2, put("changed"), "a copy in the opposite direction needs its own appendix")
}
