package groupsync

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
)

func (r *rig) withCutovers(c Cutovers, err error) {
	r.deps.Cutovers = func(context.Context) (Cutovers, error) { return c, err }
}

func TestPromotedTopicIsNeitherSyncedNorReported(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.expect(50, Exact)
	r.withCutovers(Cutovers{Promoted: map[string]bool{"orders": true}}, nil)
	r.source.commit("billing", orders(0), 160)
	for _, err := range []error{nil, errDown} {
		r.source.err = err
		require.Empty(t, r.round().Groups)
		require.EqualValues(t, 50, r.target.offset("billing"))
	}
	require.Zero(t, r.count(events.GroupSyncFailed))
}

func TestGroupThatMovesBackDoesNotPassUnreadStrandedRecords(t *testing.T) {
	t.Parallel()
	r := newRig(t) // the group's offset translates to 50
	r.withCutovers(Cutovers{}, errDown)
	r.expect(route.NoOffset, CheckpointsUnavailable)
	r.withCutovers(Cutovers{FailedBack: map[string]map[int32]Tail{"orders": {0: {From: 20, To: 30}}}}, nil)
	r.expect(20, Earlier)
	r.target.commit("billing", orders(0), 25)
	r.expect(25, Earlier)
	r.target.commit("billing", orders(0), 30)
	r.restart()
	r.withCutovers(Cutovers{FailedBack: map[string]map[int32]Tail{"orders": {0: {From: 20, To: 30}}}}, nil)
	r.expect(50, Exact)
}

func TestCopyOfTheOtherSiteIsAnExpectedProblem(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	copied := route.Partition{Topic: "b.orders"}
	marker, _ := loops.Format([]loops.Hop{{Route: "back", Cluster: "b", Topic: "orders"}}, loops.MaxBytes)
	r.source.offsets[loops.Group("back")] = groups.Offsets{copied: {Metadata: marker}}
	r.source.commit("billing", copied, 7)
	r.expect(50, CopyOfTarget)
	require.Zero(t, r.count(events.GroupSyncFailed))
	r.source.commit("billing", route.Partition{Topic: "payments"}, 7)
	r.expect(50, TopicNotMirrored)
}
