package recovery

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestAtLeastOnceFencesAnOwnerThatDidNotStopCleanly(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.AtLeastOnce = true
	former := f.store(func(c *offsets.Checkpoint) {
		c.ProducerID, c.ProducerEpoch = noProducerID, math.MaxInt16
		f.decision(*c, mirror.EpochBump{}).setMode(c)
	})
	next, err := f.resume(former, mirror.EpochBump{})
	require.NoError(t, err)
	require.Equal(t, former.SourceOffset, next.SourceOffset)
	require.False(t, next.Clean, "the lane must wait for the former owner's requests")
	require.ErrorIs(t, f.deps.Store.Save(t.Context(), []offsets.Checkpoint{former}), offsets.ErrConflict)
	require.NoError(t, f.deps.Store.Save(t.Context(), []offsets.Checkpoint{next}))
}

func TestDeliveryModeChangesWithoutMovingTheCheckpoint(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, atLeastOnce := range []bool{true, false} {
		f.cfg.AtLeastOnce = atLeastOnce
		was := f.store(func(c *offsets.Checkpoint) { c.Clean = true })
		next, err := f.resume(was, mirror.EpochBump{})
		require.NoError(t, err)
		require.Equal(t, !atLeastOnce, next.HasProducerID())
		require.Equal(t, was.SourceOffset, next.SourceOffset)
		require.Equal(t, was.TargetOffset, next.TargetOffset)
		require.Zero(t, next.Sequence)
		require.ErrorIs(t, f.deps.Store.Save(t.Context(), []offsets.Checkpoint{was}), offsets.ErrConflict)
	}
	require.Empty(t, f.emitted())
}
