package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestListedEndOffsetUpdatesLagWithoutEndingAHalt(t *testing.T) {
	t.Parallel()
	at := firstAt(0)
	at.SourceTopicID = route.TopicID{1}
	r := newRig(t, at, Plan{})
	r.confirmFirst()
	require.False(t, r.lane.NeedsEndOffset(), "a lane that fetches needs no listed end offset")
	_, generation, _ := r.lane.Want()
	r.lane.Fail(generation, partitionError(route.Corrupt, "CORRUPT_MESSAGE"))
	require.True(t, r.lane.NeedsEndOffset())
	r.lane.Retry()
	r.lane.SetListedEnd(at.SourceTopicID, 10)
	require.EqualValues(t, 8, r.lane.Status().LagRecords)
	require.Equal(t, status.StateHalted, shown(r.lane).State)

	r.lane.Fail(generation, partitionError(route.SourceChanged, codeOtherTopic))
	require.EqualValues(t, -1, r.lane.Status().LagRecords)
	r.lane.SetListedEnd(route.TopicID{2}, 50)
	require.EqualValues(t, -1, r.lane.Status().LagRecords, "the listed offset belongs to a recreated topic")
}

func TestLagClearsWhenTheListedEndOffsetIsTruncated(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.lane.SetListedEnd(route.TopicID{}, 10)
	r.commit()
	r.commit()
	require.Len(t, r.mirror.ActiveLanes(), 1)
	require.True(t, r.lane.NeedsEndOffset())
	r.lane.SetListedEnd(route.TopicID{}, 2)
	require.Zero(t, r.lane.Status().LagRecords)
	r.commit()
	require.Empty(t, r.mirror.ActiveLanes())
}
