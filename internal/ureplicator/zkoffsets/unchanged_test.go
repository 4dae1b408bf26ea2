package zkoffsets

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// With at-least-once delivery, an idle worker commits its unchanged checkpoint to find out whether it is still the owner.
func TestUnchangedCheckpointIsRejectedAfterAnotherWorkerBumpedTheEpoch(t *testing.T) {
	t.Parallel()
	cfg := config(t, newChroot())
	former, next := open(t, cfg), open(t, cfg)
	old := storetest.Checkpoint("t", 0, 5)
	old.ProducerID = -1
	require.NoError(t, former.Begin(t.Context(), nil, old))
	require.NoError(t, former.Save(t.Context(), []offsets.Checkpoint{old}))
	bumped := old
	bumped.ProducerEpoch++
	require.NoError(t, next.Begin(t.Context(), &old, bumped))
	require.ErrorIs(t, former.Save(t.Context(), []offsets.Checkpoint{old}), offsets.ErrConflict)
}
