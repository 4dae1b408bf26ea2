package groupsync

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// codes returns the codes that the route's status would show now.
func (r *rig) codes() (codes []status.Code) {
	o, _ := r.Observation()
	for _, c := range o.Current(time.Now(), status.InventoryUnknown) {
		codes = append(codes, c.Code)
	}
	return codes
}

func TestObservationListsWhatAFailoverWouldNotCover(t *testing.T) {
	t.Parallel()
	active, other := groups.Listed{ProtocolType: "consumer", State: "Stable"}, route.Partition{Topic: "other"}
	for name, row := range map[string]struct {
		change func(*rig)
		want   []status.Code
	}{
		"exact":                   {func(*rig) {}, nil},
		"ahead of the checkpoint": {func(r *rig) { r.source.commit("billing", orders(0), 250) }, nil},
		"moved to the target":     {func(r *rig) { r.target.commit("billing", orders(0), 7); r.target.listed["billing"] = active }, nil},
		"only other topics":       {func(r *rig) { r.source.commit("audit", other, 1) }, nil},
		"also other topics":       {func(r *rig) { r.source.commit("billing", other, 1) }, []status.Code{status.GroupReadsOtherTopics}},
		"unmatched pattern":       {func(r *rig) { r.restart("billing", "typo.*") }, []status.Code{status.GroupPatternUnmatched}},
		"pattern of a share group": {func(r *rig) {
			r.restart("billing", "queue")
			r.source.offsets["queue"] = nil
			r.source.listed["queue"] = groups.Listed{ProtocolType: "share"}
		}, nil},
		"target offset wins": {func(r *rig) { r.target.commit("billing", orders(0), 90) }, []status.Code{status.GroupSkipsRecords}},
		"commit denied":      {func(r *rig) { r.target.commitErr = kerr.GroupAuthorizationFailed }, []status.Code{status.GroupSyncFailed, status.GroupNotSynced}},
		"active on both": {func(r *rig) {
			r.target.commit("billing", orders(0), 7)
			r.source.listed["billing"], r.target.listed["billing"] = active, active
		}, []status.Code{status.GroupRepeatsRecords}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			row.change(r)
			require.Equal(t, []status.Code{status.InventoryUnknown}, r.codes())
			r.round()
			require.Equal(t, row.want, r.codes())
		})
	}
}

func TestRoundIsNoEvidenceForALaterTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.round()

	r.more["payments"] = Topic{Target: "payments", Partitions: 1}
	observed, totals := r.Observation()
	require.Equal(t, []status.Code{status.InventoryIncomplete}, r.codes())
	require.Equal(t, []string{"payments"}, observed.Conditions[0].SourceTopics())
	require.Nil(t, totals)
	require.Len(t, r.wake, 1, "the next round starts early")

	<-r.wake
	r.target.groupErrs["billing"] = kerr.NotCoordinator
	r.round()
	require.Equal(t, []status.Code{status.InventoryIncomplete}, r.codes(), "a tolerated failure keeps the old observation")
	require.Empty(t, r.wake, "the retry keeps its backoff")

	clear(r.target.groupErrs)
	r.round()
	_, totals = r.Observation()
	require.Empty(t, r.codes())
	require.NotNil(t, totals)
}

func TestOnlyALastingFailureChangesTheObservation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.round()
		r.target.groupErrs["billing"] = kerr.NotCoordinator
		r.round()
		require.Empty(t, r.codes())
		time.Sleep(tolerance)
		r.round()
		require.Equal(t, []status.Code{status.GroupSyncFailed, status.GroupNotSynced}, r.codes())
		r.source.err = errDown
		r.round()
		require.Contains(t, r.codes(), status.GroupNotSynced, "an outage of the source explains only group_sync_failed")
	})
}

func TestRoundIsRepeatedSoonWhileAPartitionStarts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		clear(r.checkpoints)
		go r.Start(t.Context(), nil)()
		synctest.Wait()
		require.Equal(t, []status.Code{status.GroupNotSynced}, r.codes())
		r.turn <- struct{}{} // the lock of the rounds
		r.mirrored(0, 100, 0, 100)
		<-r.turn
		time.Sleep(time.Second)
		require.Empty(t, r.codes())
	})
}

func TestReverseDirectionDoesNotMissTheGroupsThatHaveNotMoved(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.restart("billing", "still-on-the-other-cluster")
	r.deps.Route.Direction = route.Reverse
	r.round()
	require.NotContains(t, r.codes(), status.GroupPatternUnmatched)
}
