package groupsync

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// extend changes the offset map of orders-0, and moves the checkpoint to the end of the map.
func (r *rig) extend(change func(*offsets.MapBuilder)) {
	c := r.checkpoints[orders(0)]
	b := c.MapBuilder()
	change(&b)
	c.SourceOffset, c.TargetOffset = b.End()
	r.checkpoints[orders(0)] = c.WithMap(&b)
}

// startedAt replaces the checkpoint with that of a partition that has started at the given offsets.
func (r *rig) startedAt(partition int32, source, target route.Offset) {
	r.mirrored(partition, source, target, 0)
	c := r.checkpoints[orders(partition)]
	c.Map = offsets.Map{}
	r.checkpoints[orders(partition)] = c
}

func TestGroupBeforeStartPositionIsReported(t *testing.T) {
	t.Parallel()
	for _, padding := range []route.Offset{0, 100} {
		for _, committed := range []route.Offset{0, 99} {
			r := newRig(t)
			r.startedAt(0, 100, padding)
			r.target.topics["orders"].Logs[0].Start = padding
			r.source.commit("billing", orders(0), committed)
			r.expect(padding, RecordsNotMirrored)
			r.extend(func(b *offsets.MapBuilder) { b.Add(100, padding, 10) })
			r.expect(padding, RecordsNotMirrored)
			r.source.commit("billing", orders(0), 100)
			r.expect(padding, Exact)
		}
	}
}

func TestGroupBeforeForwardResetIsReported(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.extend(func(b *offsets.MapBuilder) { b.MoveTo(300, 100); b.Add(300, 100, 10) })
	r.expect(50, RecordsNotMirrored)
	r.source.topics["orders"].Logs[0].Start = 300 // the group cannot read the records on the source either
	r.expect(50, Exact)
}

func TestRecordsAtUnknownTargetOffsetsAreNotReportedAsMissing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.checkpoints[orders(0)]
	c.SourceOffset, c.Sequence = 210, 110 // a takeover has found 10 records, but not their offsets
	r.checkpoints[orders(0)] = c
	r.expect(50, Exact)
	r.extend(func(b *offsets.MapBuilder) { b.MoveTo(210, 120); b.Add(210, 120, 5) })
	r.expect(50, Exact)
}

func TestDeletedRecordsAreReportedForGroupBelowSourceLogStart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.topics["orders"].Logs[0].Start, r.source.topics["orders"].Logs[0].Start = 80, 170
	r.expect(80, RecordsDeleted)
}

func (r *rig) withCutovers(c Cutovers, err error) {
	r.deps.Cutovers = func(context.Context) (Cutovers, error) { return c, err }
}

func (r *rig) withGaps(gaps ...offsets.Gap) {
	r.withCutovers(Cutovers{FailedBack: map[string]bool{"orders": true}, Gaps: map[string][]offsets.Gap{"orders": gaps}}, nil)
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
	r.withGaps(offsets.Gap{OnTarget: true, From: 20, To: 30})
	r.expect(20, Earlier)
	r.target.commit("billing", orders(0), 25)
	r.expect(25, Earlier)
	r.target.commit("billing", orders(0), 30)
	r.restart()
	r.withGaps(offsets.Gap{OnTarget: true, From: 20, To: 30})
	r.expect(50, Exact)
}

func TestCopyOfTheOtherSiteIsAnExpectedProblem(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	copied := route.Partition{Topic: "b.orders"}
	record, _ := lineage.Format([]lineage.Hop{{Route: "back", Cluster: "b", Topic: "orders"}}, lineage.MaxBytes)
	r.source.offsets[lineage.Group("back")] = groups.Offsets{copied: {Metadata: record}}
	r.source.commit("billing", copied, 7)
	r.expect(50, CopyOfTarget)
	require.Zero(t, r.count(events.GroupSyncFailed))
	r.source.commit("billing", route.Partition{Topic: "payments"}, 7)
	r.expect(50, TopicNotMirrored)
}
