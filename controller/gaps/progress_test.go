package gaps

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

func TestProgressOfARemovedTopicIsDeleted(t *testing.T) {
	t.Parallel()
	searches := newProgressTable(&storetest.Documents{})
	keep := func(string, progress, bool) (progress, bool) { return progress{}, true }
	require.NoError(t, searches.table.Update(t.Context(), []string{"orders-1", "orders-1-0"}, keep))
	require.NoError(t, searches.load(t.Context()))

	require.NoError(t, searches.prune(t.Context(), map[string]observe.Topic{"orders-1": {}}))
	rows, err := searches.table.Load(t.Context())
	require.NoError(t, err)
	require.Equal(t, map[string]progress{"orders-1-0": {}}, rows)
}

func TestNewLeaderRepeatsOnlyTheSearchOfAnotherCopy(t *testing.T) {
	t.Parallel()
	const end = 100_000
	var built offsets.MapBuilder
	built.Cover(2*end, end, 1)
	p := route.Partition{Topic: "orders"}
	copied := offsets.Checkpoint{Partition: p, SourceOffset: 2 * end, TargetOffset: end}.WithMap(&built)

	store := &storetest.Documents{}
	first := newProgressTable(store)
	first.change(&copied, func(row *progress) { row.Searched = boundary.Searched{To: end} })
	parts := []boundary.CutPartition{{Checkpoint: copied}}
	require.NoError(t, first.save(t.Context(), slices.Values(parts), func(route.Partition) route.Offset { return 0 }))

	next := newProgressTable(store)
	require.NoError(t, next.load(t.Context()))
	for name, change := range map[string]func(*offsets.Checkpoint){
		"same":      func(*offsets.Checkpoint) {},
		"reset":     func(c *offsets.Checkpoint) { c.Continuity.BeganMs++ },
		"recreated": func(c *offsets.Checkpoint) { c.TargetTopicID = route.TopicID{1} },
		"producer":  func(c *offsets.Checkpoint) { c.ProducerID++ },
	} {
		part := parts[0]
		change(&part.Checkpoint)
		require.Equal(t, name != "same", len(part.Unsearched(0, next.of(&part.Checkpoint).Searched)) > 0, name)
	}
}
