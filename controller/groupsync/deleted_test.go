package groupsync

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// syncedRig returns a route with three partitions. The group billing is synced at offset 50 in the first two, and has no
// commit in the third.
func syncedRig(t *testing.T) *rig {
	t.Helper()
	r := rigBetween(t, newFakeCluster("a", 3), newFakeCluster("b", 3))
	for n := range int32(3) {
		r.mirrored(n, 0, 0, 100)
	}
	r.source.commit("billing", orders(0), 50)
	r.source.commit("billing", orders(1), 50)
	r.expect(50, Exact)
	require.Len(t, r.target.offsets["billing"], 3)
	return r
}

// requireNamed checks that a cutover would name the group billing as one that may skip records.
func (r *rig) requireNamed(req Request) {
	r.t.Helper()
	g := r.billing(req)
	require.EqualValues(r.t, Unknown, g.Skips)
	require.NotEmpty(r.t, g.Risks())
}

func TestDeletedGroupLosesItsSyncedOffsets(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*rig){
		"at once":           func(*rig) {},
		"by a later leader": func(r *rig) { r.restart() },
		"if only the sync records are left": func(r *rig) {
			delete(r.target.offsets, "billing")
			r.restart()
		},
		"after it had members": func(r *rig) {
			r.source.join("orders")
			r.round()
			r.source.leave()
		},
		"after the sync records of ordinary commits have expired": func(r *rig) {
			r.target.expire()
			r.restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := syncedRig(t)
			prepare(r)
			clear(r.source.offsets["billing"])
			require.Empty(t, r.round().Groups)
			require.Empty(t, r.target.offsets["billing"])

			commits := r.target.commits + r.target.syncRecords
			require.Empty(t, r.round().Groups)
			r.restart()
			r.source.err = errDown
			require.Empty(t, r.round().Groups, "a leader without the source does not restore the group")
			require.Equal(t, commits, r.target.commits+r.target.syncRecords)
			r.target.expire()
			require.Empty(t, r.target.offsets[SyncRecordGroup("billing")])

			r.source.err = nil
			r.source.commit("billing", orders(0), 10)
			r.expect(10, Exact)
		})
	}
}

func TestRoundReportsOnlyTheRemovalsThatItHasConfirmed(t *testing.T) {
	t.Parallel()
	r := syncedRig(t)
	clear(r.source.offsets["billing"])
	r.target.err = errDown
	require.Empty(t, r.round().Removed)
	r.target.err = nil
	require.Equal(t, []string{"billing"}, r.round().Removed)

	r = syncedRig(t)
	r.withCutovers(Cutovers{Promoted: map[string]bool{"orders": true}}, nil)
	promoted := r.round()
	require.Empty(t, promoted.Groups)
	require.Empty(t, promoted.Removed, "the group keeps its offsets")
}

func TestDeletedOffsetOfOnePartitionStaysRemovedUntilTheGroupRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := syncedRig(t)
		delete(r.source.offsets["billing"], orders(0))
		for _, change := range []func(){
			func() {},
			func() {},
			func() { r.restart() },
			func() {},
			func() { time.Sleep(r.cfg.Refresh); r.target.expire() },
			func() { r.restart() },
		} {
			change()
			r.expect(route.NoOffset, Exact)
			require.Equal(t, groups.Offsets{orders(1): {Offset: 50}, orders(2): {}}, r.target.offsets["billing"])
		}
		r.restart()
		require.Zero(t, r.billing(Request{WithoutSource: true}).Skips)
		require.Equal(t, route.NoOffset, r.target.offset("billing"))

		r.source.join("orders")
		r.expect(0, Exact)
	})
}

func TestMissingOffsetIsNotAlwaysADeletion(t *testing.T) {
	t.Parallel()
	changeTopic := func(change func(*groups.Topic)) func(*rig) {
		return func(r *rig) {
			topic := r.source.topics["orders"]
			change(&topic)
			r.source.topics["orders"] = topic
		}
	}
	for name, cause := range map[string]func(*rig){
		"unreachable source":  func(r *rig) { r.source.err = errDown },
		"incomplete listing":  func(r *rig) { r.source.listingErr = kerr.CoordinatorNotAvailable },
		"loading coordinator": func(r *rig) { r.source.groupErrs["billing"] = kerr.CoordinatorLoadInProgress },
		"hidden group":        func(r *rig) { r.source.groupErrs["billing"] = kerr.GroupAuthorizationFailed },
		"hidden topic":        changeTopic(func(topic *groups.Topic) { *topic = groups.Topic{Err: kerr.TopicAuthorizationFailed} }),
		"deleted topic":       func(r *rig) { delete(r.source.topics, "orders") },
		"recreated topic":     changeTopic(func(topic *groups.Topic) { topic.ID[1]++ }),
		"topic being deleted": changeTopic(func(topic *groups.Topic) {
			for i := range topic.Logs {
				topic.Logs[i].Err = kerr.UnknownTopicOrPartition
			}
		}),
		"replaced cluster": func(r *rig) { r.source.id = "c" },
		"deselected group": func(r *rig) { r.restart("other") },
		"promoted topic": func(r *rig) {
			r.deps.Cutovers = func(context.Context) (Cutovers, error) {
				return Cutovers{Promoted: map[string]bool{"orders": true}}, nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := syncedRig(t)
			delete(r.source.offsets, "billing")
			cause(r)
			r.round()
			r.billing(Request{WithoutSource: true})
			require.EqualValues(t, 50, r.target.offset("billing"))
		})
	}
}

func TestDeletedGroupIsNamedWhileItsOffsetsCannotBeRemoved(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct{ cause, end func(*rig) }{
		"members on the target": {func(r *rig) { r.target.join("orders") }, func(r *rig) { r.target.leave() }},
		"failing commit":        {func(r *rig) { r.target.commitErr = errDown }, func(r *rig) { r.target.commitErr = nil }},
		"incomplete listing":    {func(r *rig) { r.source.listingErr = errDown }, func(r *rig) { r.source.listingErr = nil }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := syncedRig(t)
			delete(r.source.offsets, "billing")
			row.cause(r)
			r.requireNamed(Request{})
			r.requireNamed(Request{WithoutSource: true})
			r.restart()
			r.requireNamed(Request{})

			row.end(r)
			require.Empty(t, r.round().Groups)
			require.Empty(t, r.target.offsets["billing"])
		})
	}
}

func TestOffsetOfAClientIsNotRemovedUnlessThatIsForced(t *testing.T) {
	t.Parallel()
	r := syncedRig(t)
	r.target.commit("billing", orders(0), 70)
	delete(r.source.offsets, "billing")
	r.expect(70, TargetOffsetWins)
	require.Len(t, r.target.offsets["billing"], 3, "the group may have moved, and may be stopped only briefly")
	r.restart()
	r.requireNamed(Request{})

	r.billing(Request{Force: "billing"})
	require.Empty(t, r.target.offsets["billing"])
}

func TestMovedGroupKeepsTheOffsetsOfItsIdlePartitions(t *testing.T) {
	t.Parallel()
	r := syncedRig(t)
	r.target.commit("billing", orders(0), 70)
	r.target.join("orders")
	delete(r.source.offsets, "billing")
	for _, change := range []func(){func() {}, r.target.leave, func() { r.restart() }} {
		change()
		require.Empty(t, r.round().Groups)
		require.Equal(t, groups.Offsets{orders(0): {Offset: 70}, orders(1): {Offset: 50}, orders(2): {}}, r.target.offsets["billing"])
	}
}

func TestSyncRecordOfARemovalExpiresAfterAnInterruptedRound(t *testing.T) {
	t.Parallel()
	deleteGroup := func(r *rig) {
		delete(r.source.offsets, "billing")
		r.round()
	}
	for name, remove := range map[string]func(*rig){
		"a group": deleteGroup,
		"with a new leader": func(r *rig) {
			deleteGroup(r)
			r.restart()
		},
		"one partition": func(r *rig) {
			delete(r.source.offsets["billing"], orders(0))
			r.round()
		},
		"the offset of a client": func(r *rig) {
			r.target.commit("billing", orders(0), 70)
			deleteGroup(r)
			r.billing(Request{Force: "billing"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := syncedRig(t)
			r.target.expiringErr = errDown
			remove(r)
			require.Equal(t, route.NoOffset, r.target.offset("billing"))

			r.target.expiringErr = nil
			r.round()
			r.target.expire()
			require.NotContains(t, r.target.offsets[SyncRecordGroup("billing")], orders(0))
		})
	}
}

func TestGroupThatIsDeletedAfterACutover(t *testing.T) {
	t.Parallel()
	moved := func(t *testing.T) *rig {
		t.Helper()
		forward := newRig(t)
		forward.expect(50, Exact)
		back := reverseOf(t, forward)
		back.expect(150, Exact)
		return back
	}
	t.Run("has run on the new active cluster", func(t *testing.T) {
		t.Parallel()
		back := moved(t)
		back.source.commit("billing", orders(0), 60)
		back.expect(160, Exact)
		delete(back.source.offsets, "billing")
		back.expect(route.NoOffset, "")
	})
	t.Run("has not run since", func(t *testing.T) {
		t.Parallel()
		back := moved(t)
		delete(back.source.offsets, "billing")
		back.expect(150, TargetOffsetWins)
	})
	t.Run("has not followed the cutover", func(t *testing.T) {
		t.Parallel()
		back := moved(t)
		back.target.commit("billing", orders(0), 170)
		delete(back.source.offsets, "billing")
		back.expect(170, "")
	})
}
