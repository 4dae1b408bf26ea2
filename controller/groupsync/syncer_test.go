package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestUnchangedOffsetIsCommittedOnlyBeforeItExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.target.retention = 3 * time.Minute
		r.expect(50, Exact)
		time.Sleep(59 * time.Second)
		r.restart()
		r.expect(50, Exact)
		require.Equal(t, [2]int{1, 1}, [2]int{r.target.commits, r.target.syncRecords})
		time.Sleep(time.Second)
		r.source.err = errDown
		r.expect(50, SourceUnavailable)
		require.Equal(t, 2, r.target.commits)
		delete(r.target.offsets, "billing") // the offset has expired anyway
		r.expect(50, SourceUnavailable)
	})
}

func TestRewindIsFollowedOnlyWhileTargetHasSyncedOffset(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.expect(50, Exact)
	r.restart()
	r.source.commit("billing", orders(0), 120)
	r.expect(20, Exact)

	r.target.commit("billing", orders(0), 21) // a consumer has run on the target
	r.source.commit("billing", orders(0), 110)
	r.expect(21, TargetOffsetWins)
	r.restart()
	r.expect(21, TargetOffsetWins)
	r.source.commit("billing", orders(0), 130)
	r.expect(30, Exact)
}

func TestResetOnTargetIsKeptUntilGroupMovesOnSource(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.commit("billing", orders(0), 1) // from an earlier tool
	r.expect(50, Exact)
	r.target.commit("billing", orders(0), 5)
	r.expect(5, TargetOffsetWins)
	r.expect(5, TargetOffsetWins)
	r.source.commit("billing", orders(0), 151)
	r.expect(51, Exact)
	r.source.commit("billing", orders(0), 152)
	r.expect(52, Exact)
	r.target.commit("billing", orders(0), 51) // the sync record still names this offset as the previous one
	r.expect(51, TargetOffsetWins)
}

func TestOffsetsAreSyncedWithoutTheACLForSyncRecords(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.syncRecordErr = kerr.GroupAuthorizationFailed
	r.expect(50, Exact)
	r.source.commit("billing", orders(0), 120)
	for range 2 {
		r.expect(20, Exact)
		require.Equal(t, []status.Code{status.GroupSyncFailed}, r.codes())
	}
	r.target.syncRecordErr = nil
	r.expect(20, Exact)
	require.Empty(t, r.codes())
	require.Equal(t, 1, r.target.syncRecords)
}

func TestConsumerMayReturnToTheOffsetBeforeARewind(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.expect(50, Exact)
	r.source.commit("billing", orders(0), 100)
	r.expect(0, Exact)
	r.target.commit("billing", orders(0), 50)
	r.restart()
	r.expect(50, TargetOffsetWins)
}

func TestOffsetStaysSyncedIfOnlyItsSyncRecordIsCommitted(t *testing.T) {
	t.Parallel()
	for _, next := range []route.Offset{120, 170} {
		r := newRig(t)
		r.expect(50, Exact)
		r.source.commit("billing", orders(0), next)
		r.target.commitErr = errDown
		r.expect(50, TargetUnavailable)
		r.target.commitErr, r.source.err = nil, errDown
		r.restart()
		r.expect(next-100, SourceUnavailable)
	}
}

func TestGroupWithMembersOnTargetIsNotChanged(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.commit("billing", orders(0), 7)
	r.target.listed["billing"] = groups.Listed{ProtocolType: "consumer", State: "Stable"}
	r.expect(7, ActiveOnTarget)
	r.target.listed["billing"], r.target.commitErr = groups.Listed{}, groups.ErrActive // a member joins during the round
	r.expect(7, ActiveOnTarget)
	g, _ := r.round().Group("billing")
	require.Equal(t, route.Offset(7), g.Partitions[0].TargetOffset)
	require.Zero(t, g.LastSync)
	require.Equal(t, 1, r.count(events.GroupSyncFailed))
}

func TestMembersFromBeforeASwitchAreNotReportedAtOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.withCutovers(Cutovers{FailedBack: map[string]bool{"orders": true}}, nil)
	r.target.commit("billing", orders(0), 7)
	r.target.listed["billing"] = groups.Listed{ProtocolType: "consumer", State: "Stable"}
	r.expect(7, ActiveOnTarget)
	require.Zero(t, r.count(events.GroupSyncFailed))
}

func TestClampedGroupIsCorrectedAfterRestartWithoutSource(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.source.commit("billing", orders(0), 250)
	r.expect(100, Earlier)
	r.source.commit("billing", orders(0), 270) // the target offset stays the same, but the sync record must change
	r.expect(100, Earlier)
	r.source.err, r.topic.Partitions = errDown, 0
	r.restart()
	r.expect(100, SourceUnavailable)
	r.mirrored(0, 100, 0, 200)
	r.expect(170, SourceUnavailable)
	g, _ := r.round().Group("billing")
	require.Equal(t, Effect{Repeats: Unknown, RepeatsAtMost: 830}, g.Effect, "the group may have read further on the source")
}

func TestStaleCheckpointDoesNotDelayExactOffset(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.uncommitted = maps.Clone(r.checkpoints)
	r.mirrored(0, 100, 0, 10)
	r.expect(50, Exact)
}

func TestObstaclesLeaveTargetOffsetUnchanged(t *testing.T) {
	t.Parallel()
	recreate := func(c *fakeCluster) {
		c.topics["orders"] = groups.Topic{ID: route.TopicID{9}, Logs: c.topics["orders"].Logs}
	}
	for name, row := range map[string]struct {
		change func(*rig)
		want   Problem
	}{
		"offset beyond the source":  {func(r *rig) { r.source.commit("billing", orders(0), 1001) }, BeyondSourceEnd},
		"source recreated":          {func(r *rig) { recreate(r.source) }, LogChanged},
		"source truncated":          {func(r *rig) { r.source.topics["orders"].Logs[0].End = 180 }, LogChanged},
		"target recreated":          {func(r *rig) { recreate(r.target) }, LogChanged},
		"target truncated":          {func(r *rig) { r.target.topics["orders"].Logs[0].End = 99 }, LogChanged},
		"target without leader":     {func(r *rig) { r.target.topics["orders"].Logs[0].Err = kerr.LeaderNotAvailable }, TargetUnavailable},
		"target down":               {func(r *rig) { r.target.err = errDown }, TargetUnavailable},
		"no Read on the target":     {func(r *rig) { r.target.commitErr = kerr.GroupAuthorizationFailed }, Unauthorized},
		"sync record not committed": {func(r *rig) { r.target.syncRecordErr = errDown }, TargetUnavailable},
		"halted":                    {func(r *rig) { r.topic.Suspended = map[int32]string{0: "halted"} }, NotMirroring},
		"not started":               {func(r *rig) { clear(r.checkpoints) }, NotMirroring},
		"padding":                   {func(r *rig) { r.checkpoints[orders(0)] = offsets.Checkpoint{SourceOffset: -1, TargetOffset: -1} }, NotMirroring},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.expect(50, Exact)
			r.source.commit("billing", orders(0), 160)
			row.change(r)
			r.expect(50, row.want)
			r.source.err = errDown // the last known state of the source still applies
			if name != "source truncated" {
				r.expect(50, SourceUnavailable)
			}
		})
	}
}

func TestRememberedOffsetIsNotAppliedToRecreatedTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.expect(50, Exact)
	r.source.topics["orders"], r.source.err = groups.Topic{ID: route.TopicID{9}}, errDown
	r.mirrored(0, 0, 100, 200)
	r.restart()
	r.expect(50, SourceUnavailable)
}

func TestOffsetIsRaisedToLogStartAndReported(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.topics["orders"].Logs[0].Start = 80
	r.expect(80, RecordsDeleted)
	r.source.topics["orders"].Logs[0].Start = 180
	r.expect(80, Exact)
}

func TestOppositeRoutesDoNotFight(t *testing.T) {
	t.Parallel()
	there := newRig(t)
	back := rigBetween(t, there.target, there.source)
	back.mirrored(0, 0, 0, 100) // translates every offset to one that is too low
	for range 2 {
		there.expect(50, Exact)
		back.expect(150, CameFromTarget)
	}
	back.mirrored(0, 0, 105, 100) // would move the group forward
	back.expect(150, CameFromTarget)
	require.Zero(t, back.count(events.GroupSyncFailed))

	there.target.commit("billing", orders(0), 60) // the group has moved to the other cluster
	back.expect(165, Exact)
	there.expect(60, CameFromTarget)
	require.Equal(t, [2]int{1, 1}, [2]int{there.source.commits, there.target.commits})
}

func TestOffsetPassesAlongChainButNotAroundRing(t *testing.T) {
	t.Parallel()
	first := newRig(t)
	second := rigBetween(t, first.target, newFakeCluster("c", 1))
	third := rigBetween(t, second.target, first.source)
	second.mirrored(0, 0, 500, 100)
	third.mirrored(0, 500, 800, 100)
	first.expect(50, Exact)
	second.expect(550, Exact)
	third.expect(150, CameFromTarget)
}

func TestSecondRouteToSamePartitionIsReportedAndCanBeForced(t *testing.T) {
	t.Parallel()
	first := newRig(t)
	second := rigBetween(t, newFakeCluster("c", 1), first.target)
	second.mirrored(0, 0, 100, 100)
	second.source.commit("billing", orders(0), 30)
	first.expect(50, Exact)
	second.expect(50, OtherRoute)
	_, err := second.SyncNow(t.Context(), Request{Force: "billing"})
	require.NoError(t, err)
	second.expect(130, Exact)
}

func TestRefinedOffsetIsKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.checkpoints[orders(0)] = offsets.Checkpoint{SourceOffset: 200, TargetOffset: 90} // without a map
		r.refinements.Store(route.Offset(150), route.Offset(45))
		go r.term.refiner.run(t.Context())
		r.expect(0, Earlier)
		synctest.Wait()
		r.expect(45, Exact)
		r.restart() // without a refiner
		r.expect(45, Exact)
		r.source.commit("billing", orders(0), 160)
		r.expect(45, Earlier)
		r.source.commit("billing", orders(0), 140)
		r.expect(0, Earlier)
	})
}

func TestUnreachableCoordinatorAffectsOnlyItsGroups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		for i := range 10 {
			r.source.commit(fmt.Sprint("other", i), orders(0), 110)
		}
		healthy := r.round().Current
		for i := range 10 {
			r.source.groupErrs[fmt.Sprint("other", i)] = kerr.CoordinatorNotAvailable
		}
		for i := range route.Offset(3) {
			time.Sleep(r.cfg.Grace)
			r.source.commit("billing", orders(0), 160+i)
			r.expect(60+i, Exact)
			require.Equal(t, min(int(i), 1), r.count(events.GroupSyncFailed))
		}
		require.Equal(t, healthy, r.round().Current)
		clear(r.source.groupErrs)
		require.Equal(t, time.Now(), r.round().Current)
	})
}

func TestSelection(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for _, name := range []string{"excluded", "connect", "__causeway.x", "progress", "partial"} {
		r.source.commit(name, orders(0), 150)
	}
	r.source.listed["connect"] = groups.Listed{ProtocolType: "connect"}
	r.source.offsets["progress"][orders(0)] = groups.Committed{Offset: 150, Metadata: lag.Tag(route.Route{}, "b")}
	r.source.commit("partial", route.Partition{Topic: "audit"}, 3)
	r.target.commit("only-on-target", orders(0), 1)
	r.source.groupErrs["hidden"] = kerr.GroupAuthorizationFailed
	r.restart(".*", "typo.*", "hidden", "connect")
	r.round()
	result := r.round()
	problems := map[string]Problem{}
	for _, g := range result.Groups {
		problems[g.Group] = g.Problem
	}
	require.Equal(t, map[string]Problem{"billing": "", "partial": TopicNotMirrored, "hidden": Unauthorized}, problems)
	require.Equal(t, 2, r.target.commits)
	require.Len(t, result.Unmatched, 2)
	require.Equal(t, 2, r.count(events.PatternMatchesNothing))
}

func TestRunSyncsAtEveryIntervalWhileLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		ctx, resign := context.WithCancel(t.Context())
		go r.Start(ctx, nil)()
		time.Sleep(2 * r.cfg.Interval)
		synctest.Wait()
		result, err := r.Status()
		require.NoError(t, err)
		require.Equal(t, time.Now(), result.Round)
		resign()
		synctest.Wait()
		_, err = r.SyncNow(t.Context(), Request{})
		require.ErrorIs(t, err, route.ErrNotLeader)
	})
}

// The text of version 1 is stored on target clusters, so it must stay readable.
func TestSyncRecordFormat(t *testing.T) {
	t.Parallel()
	m := &syncRecord{
		offset: 50, id: "50/m", previous: "40", exact: true, at: time.Unix(1700000000, 0), cluster: "c", origin: "o",
		source: sourceOffset{orders(2), 150, "id"},
	}
	const text = "1,50/m,40,true,false,false,false,1700000000,c,o,orders,id,2,150"
	require.Equal(t, text, m.String())
	require.Equal(t, m, parseSyncRecord(groups.Committed{Offset: 50, Metadata: text}))
	for _, other := range []string{"", "1,50", "2,50,,true,false,false,false,1,c,o,,,0,0", "1,50,,true,false,false,false,1,c,o,orders,id,-1,150"} {
		require.Nil(t, parseSyncRecord(groups.Committed{Offset: 50, Metadata: other}), other)
	}
	m.source = sourceOffset{}
	require.Equal(t, m, parseSyncRecord(groups.Committed{Offset: 50, Metadata: m.String()}))
}

func TestCommitBeyondTheLogEndMaySkipOnlyWithoutASyncedOffset(t *testing.T) {
	t.Parallel()
	for _, synced := range []bool{true, false} {
		r := newRig(t)
		if synced {
			r.expect(50, Exact)
		}
		r.source.commit("billing", orders(0), 1001)
		for _, outage := range []error{nil, errDown} {
			r.source.err = outage
			g, _ := r.round().Group("billing")
			require.NotEmpty(t, g.Risks())
			require.Equal(t, !synced, slices.ContainsFunc(g.Risks(), func(risk Risk) bool { return risk.MaySkip }))
		}
	}
}

// The list of groups shows the whole group, and a cutover shows the result of In.
func TestGroupHasOneStateWhileItCannotBeReadOnTheSource(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]State{errDown: Earlier, kerr.GroupAuthorizationFailed: Failed} {
		r := newRig(t)
		r.expect(50, Exact)
		r.source.err = cause

		listed, _ := r.round().Group("billing")
		moved, _ := listed.In(func(string) bool { return true })
		require.Equal(t, want, listed.State, cause)
		require.Equal(t, listed.Result, moved.Result, cause)
		require.False(t, listed.Synced(), cause)
	}
}
