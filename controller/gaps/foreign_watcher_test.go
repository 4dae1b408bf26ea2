package gaps

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

func TestSearchIsRepeatedIfACutoverHasDroppedItsGaps(t *testing.T) {
	t.Parallel()
	documents := &storetest.Documents{}
	promotions := topicstate.NewStore(documents, func() bool { return true })
	watcher := NewWatcher(Deps{Finder: &Finder{Promotions: promotions, Table: NewTable(documents)}}).Foreign
	require.NoError(t, watcher.LoadProgress(t.Context()))

	step := boundary.SearchStep{
		Searched: boundary.Searched{To: 10},
		Gaps:     []offsets.Gap{{Kind: offsets.GapForeign, OnTarget: true, From: 3, To: 4, NextLeaderEpoch: 1}},
	}

	outdated := &observe.Observation{Promotions: promotions.Table()}
	require.NoError(t, promotions.Put(t.Context(), topicstate.Change{Returned: map[string]*boundary.Returned{"orders": {}}}))
	stored, err := watcher.storeStep(t.Context(), outdated, step, "orders")
	require.NoError(t, err)
	require.False(t, stored)

	current := &observe.Observation{Promotions: promotions.Table()}
	stored, err = watcher.storeStep(t.Context(), current, step, "orders")
	require.NoError(t, err)
	require.True(t, stored)
	require.Len(t, watcher.deps.Finder.Table.Known()["orders"], 1)
}
