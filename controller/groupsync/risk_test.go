package groupsync

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// expectRisk runs a round, and requires that the group billing has exactly one risk.
func (r *rig) expectRisk(code status.Code, cause Cause) Risk {
	r.t.Helper()
	risks := new(r.billing(Request{})).Risks()
	require.Len(r.t, risks, 1)
	require.Equal(r.t, code, risks[0].Code)
	require.Equal(r.t, cause, risks[0].Cause)
	return risks[0]
}

func TestGroupWithPendingOffsetsIsSyncedButNotExact(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.source.pending = map[string][]route.Partition{"billing": {orders(0)}}
	r.source.offsets["billing"] = nil // its first commit is pending
	r.expect(route.NoOffset, Earlier)
	for offset := range route.Offset(3) {
		r.source.commit("billing", orders(0), 150+offset)
		r.expect(50+offset, Earlier)
		r.expectRisk(status.GroupRepeatsRecords, CauseLag)
		require.Empty(t, r.codes())
	}
	r.source.pending = nil
	r.expect(52, Exact)
}

func TestSkippedRecordsDoNotHidePendingOffsets(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.commit("billing", orders(0), 70)
	r.source.pending = map[string][]route.Partition{"billing": {orders(0)}}

	risks := new(r.billing(Request{})).Risks()
	require.Len(t, risks, 2)
	require.Equal(t, status.GroupSkipsRecords, risks[0].Code)
	require.Equal(t, CauseTargetOffset, risks[0].Cause)
	require.False(t, risks[0].Routine)
	require.Equal(t, status.GroupRepeatsRecords, risks[1].Code)
	require.Equal(t, CauseLag, risks[1].Cause)
	require.True(t, risks[1].Routine)
}

func TestCoarseTranslationIsTemporaryUntilTheLogsWereRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.checkpoints[orders(0)] = offsets.Checkpoint{SourceOffset: 1000, TargetOffset: 90}
		r.refinements.Store(route.Offset(150), errDown)
		go r.term.refiner.run(t.Context())
		for range 2 {
			r.expectRisk(status.GroupRepeatsRecords, CauseLag)
			time.Sleep(r.cfg.Interval)
		}
		r.refinements.Clear()
		r.round()
		synctest.Wait()
		r.expectRisk(status.GroupRepeatsRecords, CauseLasting)
	})
}

// A promote failed instead of waiting if its drain had copied the first batch after a producer epoch bump.
func TestRepeatsAreTemporaryUntilTheWorkerHasFinishedASecondCopy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.mirrored(0, 900, 0, 100)
	r.source.commit("billing", orders(0), 1000)
	r.extend(func(b *offsets.MapBuilder) { b.ExpectCopies(90, 5) })
	r.expectRisk(status.GroupRepeatsRecords, CauseLag)

	r.extend(func(b *offsets.MapBuilder) { b.LimitCopies(1000) })
	r.expect(100, Exact)
}

func TestGroupThatCannotRepeatAnythingIsExact(t *testing.T) {
	t.Parallel()
	abandoned := newRig(t)
	abandoned.checkpoints[orders(0)] = offsets.Checkpoint{SourceOffset: 200}
	abandoned.source.topics["orders"].Logs[0].Start = 200
	abandoned.expect(0, Exact)
}

func TestOnlyLiveMembersShowThatAGroupHasMovedWhileTheSourceIsUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.expect(50, Exact)
		r.target.join("orders")
		r.target.commit("billing", orders(0), 70)
		require.True(t, r.expectRisk(status.GroupSkipsRecords, CauseMembers).ByClient)
		time.Sleep(SessionLimit + time.Second)
		require.Empty(t, new(r.billing(Request{})).Risks())

		r.source.commit("billing", orders(0), 190)
		r.expectRisk(status.GroupRepeatsRecords, CauseLiveMembers)
		r.target.leave()
		r.expect(90, Exact)
	})
}

func TestGroupThatMovedInAnOutageKeepsItsOffsetWhenTheSourceReturns(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.expect(50, Exact)
	r.source.commit("billing", orders(0), 210)
	r.source.err = errDown
	r.target.commit("billing", orders(0), 120) // producers have written the offsets 100 to 149 on the target
	require.Zero(t, r.billing(Request{}).Skips)

	r.source.err = nil
	r.extend(func(b *offsets.MapBuilder) { b.Add(200, 150, 20) })
	for range 2 {
		r.expect(120, TargetOffsetWins)
	}
}

func TestTrialBeforeAnOutageStillSkipsRecords(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.commit("billing", orders(0), 70)
	r.expectRisk(status.GroupSkipsRecords, CauseTargetOffset)
	r.source.err = errDown
	r.target.commit("billing", orders(0), 120)
	require.NotZero(t, r.billing(Request{}).Skips)
}
