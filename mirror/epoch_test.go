package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// at returns the lane's fetch position.
func (r *rig) at() route.Position {
	at, _, _ := r.lane.Want()
	return at
}

// Each fetch must carry the right leader epoch. With a wrong epoch, the source broker would report a divergence that
// does not exist. Without an epoch, the broker could not detect a real divergence.
func TestPositionCarriesItsLeaderEpoch(t *testing.T) {
	t.Parallel()
	from := firstAt(10)
	from.LeaderEpoch = 3
	r := newRig(t, from, Plan{})
	require.Equal(t, route.Position{Offset: 10, LeaderEpoch: 3}, r.at(), "the checkpoint's epoch at the start")
	r.respond(fresh)
	r.epoch = 5
	r.feed(14, batchSpec{base: 10, numbers: []int{10}, epoch: 4}, batchSpec{base: 11, numbers: []int{11, 12, 13}, epoch: 5})
	require.Equal(t, route.Position{Offset: 14, LeaderEpoch: 5}, r.at(), "the epoch of the last batch")
	r.epoch = 6
	r.feed(16)
	require.Equal(t, route.Position{Offset: 16, LeaderEpoch: 6}, r.at(), "the epoch of the filtered range")
	r.take(0, 10)
	r.ok(0)
	c := r.commit()
	require.Equal(t, route.Position{Offset: 11, LeaderEpoch: 4}, route.Position{Offset: c.SourceOffset, LeaderEpoch: c.LeaderEpoch})
	r.take(1, 11, 12, 13)
	r.fail(route.Rejected)
	require.Equal(t, status.StateHalted, shown(r.lane).State)
	r.lane.Retry()
	require.Equal(t, route.Position{Offset: 11, LeaderEpoch: 4}, r.at(), "the checkpoint's epoch again after a reset")
}

func TestLeaderEpochIsUnknownAfterADeletedRange(t *testing.T) {
	t.Parallel()
	from := firstAt(10)
	from.LeaderEpoch = 3
	r := newRig(t, from, Plan{})
	r.respond(fresh)
	gone := partitionError(route.SourceChanged, CodeOutOfRange)
	gone.LogOffsets = route.LogOffsets{Start: 50, LastStable: 60, End: 60}
	r.lane.Fail(0, gone)
	r.restartAfterDeletedRange(10, 50)
	require.Equal(t, route.Position{Offset: 50, LeaderEpoch: -1}, r.at())
}

// A diverged source log must also be reported if the very first fetch of the partition detects it.
func TestDivergenceAtTheFirstFetchIsReported(t *testing.T) {
	t.Parallel()
	from := firstAt(10)
	from.LeaderEpoch = 3
	r := newRig(t, from, Plan{})
	r.lane.Fail(0, partitionError(route.SourceChanged, codeDiverged))
	require.Equal(t, 1, r.countEvents(events.SourceDiverged))
	require.Equal(t, status.StateHalted, shown(r.lane).State)
	r.lane.Retry()
	require.Equal(t, route.Position{Offset: 10, LeaderEpoch: 3}, r.at(), "without the epoch, the lane would continue in the diverged log")
	r.lane.Fail(0, partitionError(route.SourceChanged, codeDiverged))
	require.Equal(t, status.StateHalted, shown(r.lane).State)
}
