package connector

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// betweenStore is a store that calls its between function once, after a Load.
type betweenStore struct {
	offsets.Store

	between func()
}

func (s *betweenStore) Load(ctx context.Context, ps []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	found, err := s.Store.Load(ctx, ps)
	if then := s.between; then != nil {
		s.between = nil
		then()
	}
	return found, err
}

// Worker A records itself as a checkpoint's owner, but its write is delayed. Meanwhile worker B clears the checkpoint's
// Clean flag. The delayed write must not set the flag again. Otherwise, after a crash of B, the next owner would
// wrongly assume that no batches were in flight.
func TestSlowNameUpdateDoesNotRestoreCleanFlag(t *testing.T) {
	t.Parallel()
	c := idle(t, io.Discard)
	_, part := assignOne(t, c, func(at *offsets.Checkpoint) { at.Clean, at.Writer = true, "a" })
	store := c.deps.Store
	slow := newWorkerNames(&betweenStore{store, func() {
		require.NoError(t, c.starter.workerNames.record(t.Context(), part.source))
		known, err := store.Load(t.Context(), []route.Partition{part.source})
		require.NoError(t, err)
		require.True(t, known[part.source].Clean, "storing the worker name must not change Clean")
		require.NoError(t, c.starter.workerNames.markInUse(t.Context(), known))
	}}, "b")
	require.NoError(t, slow.record(t.Context(), part.source))
	known, err := store.Load(t.Context(), []route.Partition{part.source})
	require.NoError(t, err)
	require.False(t, known[part.source].Clean)
}

// Only the worker named in a checkpoint's Writer field can mark the checkpoint as clean, so that field must be stored
// before any batch is sent.
func TestWriterIsStoredBeforeTheLaneRuns(t *testing.T) {
	t.Parallel()
	c := idle(t, io.Discard)
	pair, part := assignOne(t, c, func(at *offsets.Checkpoint) { at.Writer = "an earlier name of this worker" })
	require.NoError(t, c.starter.startTopic(t.Context(), pair))
	known, err := c.deps.Store.Load(t.Context(), []route.Partition{part.source})
	require.NoError(t, err)
	require.Equal(t, "w1", known[part.source].Writer)
}
