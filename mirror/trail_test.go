package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// beside is a checkpoint of a partition that another owner is at work on.
func beside() offsets.Checkpoint {
	at := firstAt(100)
	at.Sequence, at.Opened, at.TargetOffset = 100, true, 100
	return at
}

// moves answers a trailing lane's next question, after the time that it waits, with a target that has gone on.
func (r *rig) moves(last int32) {
	r.t.Helper()
	r.hint(stands(last))
	require.LessOrEqual(r.t, r.lane.Next(), 0, "a lane that trails has sent something")
}

// TestStandbySendsNothingWhileTheOtherOwnerDoes lets a lane trail, and take over when the target stands still.
func TestStandbySendsNothingWhileTheOtherOwnerDoes(t *testing.T) {
	t.Parallel()
	r := newRig(t, beside(), 1, Plan{Ownership: takeover.HotStandby})
	for n := 100; n < 160; n += 10 {
		r.feed(route.Offset(n+10), made{base: route.Offset(n), numbers: numbers(n, 10)})
		r.moves(int32(n + 4))
	}
	state, why := r.lane.State()
	require.Equal(t, Mirroring, state)
	require.Equal(t, reasonStandby, why)
	require.LessOrEqual(t, r.lane.out.queue.len(), 2, "what the target has is kept")
	began := r.clock
	for r.lane.Next() <= 0 {
		r.hint(stands(154))
	}
	require.LessOrEqual(t, r.clock.Sub(began), 3*takeover.StandbyInterval, "the other owner is waited for too long")
	b, all := r.lane.Take()
	require.True(t, all)
	require.Equal(t, int32(155), b.BaseSequence())
	r.ok(all, 155)
	require.Equal(t, route.Offset(160), r.commit().SourceOffset)
	state, why = r.lane.State()
	require.Equal(t, Mirroring, state)
	require.Empty(t, why)
}

// TestNewOwnerSendsBesideTheFormerOne has a lane repeat what the former owner sends as soon as it is level, and trail when it is overtaken all the same.
func TestNewOwnerSendsBesideTheFormerOne(t *testing.T) {
	t.Parallel()
	r := newRig(t, beside(), 1, Plan{Ownership: takeover.Handover})
	r.feed(110, made{base: 100, numbers: numbers(100, 10)})
	r.moves(114)
	r.feed(130, made{base: 110, numbers: numbers(110, 10)}, made{base: 120, numbers: numbers(120, 10)})
	state, _ := r.lane.State()
	require.Equal(t, Starting, state, "the former owner would end now")
	r.hint(stands(119))
	b, all := r.lane.Take()
	require.Equal(t, int32(120), b.BaseSequence())
	r.lane.HandleResponse(all, route.NoOffset, fault(route.Order, "OUT_OF_ORDER_SEQUENCE_NUMBER"))
	r.moves(189)
	r.feed(200, made{base: 130, numbers: numbers(130, 70)})
	r.moves(194)
	state, why := r.lane.State()
	require.Equal(t, Mirroring, state)
	require.Equal(t, reasonStandby, why, "it is as level as it can be")
	for r.lane.Next() <= 0 {
		r.hint(stands(194))
	}
	b, all = r.lane.Take()
	require.Equal(t, int32(195), b.BaseSequence())
	r.ok(all, 195)
	state, why = r.lane.State()
	require.Equal(t, Mirroring, state)
	require.Empty(t, why)
}

// TestOvertakenOwnerTrails refuses what another owner has sent long ago, to a lane that was the first before.
func TestOvertakenOwnerTrails(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(100), 1, Plan{Ownership: takeover.HotStandby})
	r.hint(fresh)
	r.feed(110, made{base: 100, numbers: numbers(100, 10)})
	_, all := r.lane.Take()
	r.ok(all, 0)
	r.feed(120, made{base: 110, numbers: numbers(110, 10)})
	r.lane.Take()
	r.lane.HandleResponse(true, route.NoOffset, fault(route.Order, "OUT_OF_ORDER_SEQUENCE_NUMBER"))
	before := r.at()
	r.moves(39)
	r.feed(150, made{base: 120, numbers: numbers(120, 30)})
	r.moves(44)
	require.Greater(t, r.at().Offset, before.Offset, "what was read is read again")
	for r.lane.Next() <= 0 {
		r.hint(stands(44))
	}
	b, _ := r.lane.Take()
	require.Equal(t, int32(45), b.BaseSequence())
	r.ok(true, 45)
	require.Equal(t, route.Offset(150), r.commit().SourceOffset)
}

// TestStandbyBeginsAgainAtWhatTheOtherOwnerHasStored cuts the target's log behind a lane that has trailed for long.
func TestStandbyBeginsAgainAtWhatTheOtherOwnerHasStored(t *testing.T) {
	t.Parallel()
	r := newRig(t, beside(), 1, Plan{Ownership: takeover.HotStandby})
	for n := 100; n < 160; n += 10 {
		r.feed(route.Offset(n+10), made{base: route.Offset(n), numbers: numbers(n, 10)})
		r.moves(int32(n + 9))
	}
	_, doubted := r.lane.Doubted()
	require.True(t, doubted, "nobody was asked what is stored")
	stored := beside()
	stored.SourceOffset, stored.Sequence, stored.TargetOffset = 140, 140, 140
	other := stored
	other.ProducerEpoch++
	r.lane.Follow(other)
	require.Equal(t, route.Offset(100), r.lane.Status().Acked, "another epoch's position was taken")
	r.lane.Follow(stored)
	require.Equal(t, route.Offset(140), r.lane.Status().Acked)
	require.Equal(t, route.Offset(160), r.at().Offset, "what was read is read again")
	r.moves(144) // a new leader lacks what was not replicated
	require.Equal(t, route.Offset(140), r.at().Offset)
	r.feed(160, made{base: 140, numbers: numbers(140, 10)}, made{base: 150, numbers: numbers(150, 10)})
	for r.lane.Next() <= 0 {
		r.hint(stands(144))
	}
	b, _ := r.lane.Take()
	require.Equal(t, int32(145), b.BaseSequence())
	r.ok(true, 145)
}

// TestOvertakenOwnerHasNothingLeftToStore acknowledges what another owner stores first: no alert shall tell that positions can't be stored.
func TestOvertakenOwnerHasNothingLeftToStore(t *testing.T) {
	t.Parallel()
	r := newRig(t, beside(), 1, Plan{Ownership: takeover.HotStandby})
	r.feed(110, made{base: 100, numbers: numbers(100, 10)})
	for r.lane.Next() <= 0 {
		r.hint(stands(99))
	}
	r.lane.Take()
	r.ok(true, 100)
	c, changed := r.lane.takeCheckpoint()
	require.True(t, changed)
	r.lane.stored(c, true, nil)
	r.feed(120, made{base: 110, numbers: numbers(110, 10)})
	r.lane.Take()
	r.lane.HandleResponse(true, route.NoOffset, fault(route.Order, "OUT_OF_ORDER_SEQUENCE_NUMBER"))
	r.moves(139)
	stored := c
	stored.SourceOffset, stored.Sequence, stored.TargetOffset = 120, 120, 120
	r.lane.Follow(stored)
	require.Equal(t, route.Offset(120), r.lane.Status().Acked)
	r.after(time.Hour)
	require.Zero(t, r.lane.Status().Uncommitted)
}

// TestLaneOfOneOwnerWaitsForNobody holds that nothing of this concerns partitions that have one owner.
func TestLaneOfOneOwnerWaitsForNobody(t *testing.T) {
	t.Parallel()
	r := newRig(t, beside(), 1, Plan{})
	r.feed(110, made{base: 100, numbers: numbers(100, 10)})
	r.hint(stands(104))
	require.Positive(t, r.lane.Next())
}

// TestOwnersThatTrailBreakNoPromise has the model's owners stand by for each other.
func TestOwnersThatTrailBreakNoPromise(t *testing.T) {
	t.Parallel()
	seeds := seedCount(150, 300)
	for seed := range seeds {
		if err := run(t, seed, variant{trails: true}); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// asked is the lane's next question, after the time that it waits.
func (r *rig) asked() offsets.QueryKind {
	r.t.Helper()
	q, due := r.lane.NextQuery()
	if q.Kind == offsets.NoQuery {
		r.clock = due
		q, _ = r.lane.NextQuery()
	}
	require.NotEqual(r.t, offsets.NoQuery, q.Kind)
	return q.Kind
}

// TestNewOwnerJoinsBehindHoles: where the source has offsets that are no records, the log must be read before anything is sent, and the former owner has
// gone on by then.
func TestNewOwnerJoinsBehindHoles(t *testing.T) {
	t.Parallel()
	r := newRig(t, beside(), 1, Plan{Ownership: takeover.Handover})
	for range 2 { // it is read again for the comparison
		r.feed(112, made{base: 102, numbers: numbers(100, 10)}, made{base: 112, numbers: numbers(110, 10)})
		if r.joined() {
			return
		}
	}
	require.Fail(t, "level, and does not send beside the former owner")
}

// joined answers questions, between any two of which the former owner goes on by one record, until the lane sends or wants to read again.
func (r *rig) joined() bool {
	r.t.Helper()
	for n := range 6 {
		h := stands(int32(104 + n))
		if r.asked() == offsets.QueryLog {
			h = holding(shows(int32(104+n), 104+n), 100, numbers(100, 5+n)...)
		}
		r.lane.HandleQueryResult(h, nil)
		if r.lane.Next() > 0 {
			return true
		}
		if r.at().Offset == 100 {
			return false
		}
	}
	return false
}

// TestNewOwnerJoinsAPartitionThatWasSilentForLong: the log must be read first, since the id may be forgotten.
func TestNewOwnerJoinsAPartitionThatWasSilentForLong(t *testing.T) {
	t.Parallel()
	at := beside()
	r := newRig(t, at, 1, Plan{Ownership: takeover.Handover, IDExpiration: 24 * time.Hour})
	r.lane.pos.checkpoint.AckedAt = r.clock.Add(-13 * time.Hour)
	r.feed(120, made{base: 100, numbers: numbers(100, 10)}, made{base: 110, numbers: numbers(110, 10)})
	require.True(t, r.joined(), "level again and again, and does not send beside the former owner")
}

// TestNobodySendsOldRecordsBesideAnotherOwner: the broker may forget the id between two copies of a batch, and would store both.
func TestNobodySendsOldRecordsBesideAnotherOwner(t *testing.T) {
	t.Parallel()
	for _, company := range []takeover.Ownership{takeover.Handover, takeover.HotStandby} {
		r := newRig(t, beside(), 1, Plan{Ownership: company, IDExpiration: 24 * time.Hour, KeepAppendTime: true})
		old := r.clock.Add(-13 * time.Hour).UnixMilli()
		r.feed(110, made{base: 100, numbers: numbers(100, 10)})
		for range 3 {
			r.lane.HandleQueryResult(stamped(stands(104), old), nil)
		}
		for began := r.clock; r.clock.Sub(began) < lateWriteWindow-time.Second; {
			r.asked()
			r.lane.HandleQueryResult(stamped(stands(104), old), nil)
			require.Equal(t, takeover.Querying, r.lane.takeover.State(), "company %d sends after %v", company, r.clock.Sub(began))
			require.False(t, r.lane.takeover.NeedsLog(), "company %d goes on after %v", company, r.clock.Sub(began))
		}
		for began := r.clock; r.lane.takeover.State() == takeover.Querying && r.lane.takeover.IsStandby() && !r.lane.takeover.NeedsLog(); {
			require.Less(t, r.clock.Sub(began), 2*lateWriteWindow, "company %d waits for ever", company)
			r.asked()
			r.lane.HandleQueryResult(stamped(stands(104), old), nil)
		}
	}
}

// TestOwnerThatHasReadNothingIsNotThere: the former owner would end, and the partition stand still until the source has answered.
func TestOwnerThatHasReadNothingIsNotThere(t *testing.T) {
	t.Parallel()
	for _, company := range []takeover.Ownership{takeover.Exclusive, takeover.Handover, takeover.HotStandby} {
		r := newRig(t, beside(), 1, Plan{Ownership: company})
		for r.lane.takeover.State() == takeover.Querying {
			r.hint(stands(99))
		}
		state, _ := r.lane.State()
		require.Equal(t, Starting, state, "company %d", company)
		r.lane.Extent(route.Extent{Start: 0, LastStable: 100, End: 100})
		state, _ = r.lane.State()
		require.Equal(t, Mirroring, state, "company %d", company)
	}
}

// TestStandbyThatFallsFarBehindIsNotLevel: who looks at it must not take it for one that could go on at once.
func TestStandbyThatFallsFarBehindIsNotLevel(t *testing.T) {
	t.Parallel()
	r := newRig(t, beside(), 1, Plan{Ownership: takeover.HotStandby})
	r.feed(110, made{base: 100, numbers: numbers(100, 10)})
	r.moves(104)
	r.moves(109)
	state, _ := r.lane.State()
	require.Equal(t, Mirroring, state)
	for began := r.clock; r.clock.Sub(began) <= takeover.CaughtUpFor; {
		r.moves(int32(1000 + r.clock.Sub(began).Milliseconds()))
	}
	state, _ = r.lane.State()
	require.Equal(t, Starting, state)
	require.Contains(t, r.lane.Status().Reason, "catching up")
}

// TestDeadTargetDoesNotHaveTheSourceReadAgainAndAgain counts what lanes read of a source while their target can't be asked.
func TestDeadTargetDoesNotHaveTheSourceReadAgainAndAgain(t *testing.T) {
	t.Parallel()
	read := map[takeover.Ownership]int{}
	for _, company := range []takeover.Ownership{takeover.Exclusive, takeover.Handover, takeover.HotStandby} {
		r := newRig(t, beside(), 1, Plan{Ownership: company})
		for began := r.clock; r.clock.Sub(began) < 5*time.Minute; {
			for at, _, room := r.lane.Want(); room > 0 && at.Offset < 64_100; at, _, room = r.lane.Want() {
				r.feed(at.Offset+1000, made{base: at.Offset, numbers: numbers(int(at.Offset), 1000)})
				read[company]++
			}
			r.asked()
			r.after(5 * time.Millisecond)
			r.lane.HandleQueryResult(offsets.QueryResult{}, fault(route.Unreachable, "UNREACHABLE"))
		}
		require.Less(t, r.lane.in.held, int64(minFetch), "company %d keeps memory from others", company)
	}
	require.LessOrEqual(t, read[takeover.Handover], read[takeover.Exclusive])
	require.LessOrEqual(t, read[takeover.HotStandby], read[takeover.Exclusive])
}

// TestNobodySaysCleanBesideAnotherOwner: the other one may have sent what lies beyond, and not have stored that yet.
func TestNobodySaysCleanBesideAnotherOwner(t *testing.T) {
	t.Parallel()
	for company, clean := range map[takeover.Ownership]bool{takeover.Exclusive: true, takeover.Handover: false, takeover.HotStandby: false} {
		r := newRig(t, beside(), 1, Plan{Ownership: company})
		r.feed(110, made{base: 100, numbers: numbers(100, 10)})
		for r.lane.Next() <= 0 {
			r.hint(stands(99))
		}
		_, all := r.lane.Take()
		r.ok(all, 100)
		r.mirror.Close(r.lane)
		require.Equal(t, clean, r.commit().Clean, "company %d", company)
	}
}

// TestNewOwnerDecidesNothingWhileTheFormerOneIsAtWork: the target's last record is not where it was counted to; what the former owner sends meanwhile
// would be stored again in a new epoch.
func TestNewOwnerDecidesNothingWhileTheFormerOneIsAtWork(t *testing.T) {
	t.Parallel()
	r := newRig(t, beside(), 1, Plan{Ownership: takeover.Handover})
	for range 2 {
		r.feed(122, made{base: 102, numbers: numbers(200, 10)}, made{base: 112, numbers: numbers(210, 10)})
		if r.joined() {
			require.Fail(t, "it sends what can't be right")
		}
	}
	require.Equal(t, takeover.Querying, r.lane.takeover.State())
	require.Zero(t, r.lane.pos.anew.Cause)
}

// numbers are those of n records, from first on.
func numbers(first, n int) (all []int) {
	for i := range n {
		all = append(all, first+i)
	}
	return all
}
