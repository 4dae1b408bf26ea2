package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Scenario: the records are older than producer.id.expiration.ms, so the broker expires the producer ID right after
// acknowledging the last batch. The target's log ends at the expected offset, so nothing is lost and the partition must
// continue.
func TestProducerIDExpiredByOldRecordsIsNotDataLoss(t *testing.T) {
	t.Parallel()
	at := firstAt(2)
	at.Sequence = 2
	at.TargetOffset = 2
	at.Opened = true
	at.AckedAt = time.Unix(1_700_000_000, 0).Add(-time.Hour)
	r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour, KeepAppendTime: true})
	r.after(lateWriteWindow)
	forgotten := offsets.QueryResult{First: -1, Timestamp: -1, End: 2}
	r.feed(3, batchSpec{base: 2, numbers: []int{2}}) // records with timestamp 1000, in 1970
	r.respond(forgotten)
	forgotten.Read, forgotten.FromLogOnly = true, true
	r.respond(forgotten)
	r.take(2, 2)
	r.ok(2)
	require.Equal(t, route.Offset(3), r.commit().SourceOffset)
}

// Regression test: the lag of an idle topic must drop to zero after a crash. In this test, a worker is killed after
// producing records but before receiving the acknowledgement. Those records used to count as lag until a new record
// arrived.
func TestCheckpointAdvancesFromTheLogAfterProducerIDExpiry(t *testing.T) {
	t.Parallel()
	at := firstAt(0)
	at.Opened, at.AckedAt = true, time.Unix(1_700_000_000, 0)
	r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour, KeepAppendTime: true})
	r.after(lateWriteWindow)
	r.feed(4, batchSpec{base: 0, numbers: []int{0, 1}}, batchSpec{base: 2, numbers: []int{2, 3}})
	r.respond(offsets.QueryResult{First: -1, Timestamp: -1, End: 14})
	r.respond(offsets.QueryResult{
		Known: true, Last: 3, First: 2, After: 14, LastRecord: markOf(3), Timestamp: 1000, Start: 0, End: 14, Read: true, FromLogOnly: true,
	})
	require.Zero(t, r.lane.Next(), "a broker that has forgotten the producer ID would store a resent batch again")
	c := r.commit()
	require.Equal(t, route.Offset(4), c.SourceOffset)
	require.EqualValues(t, 4, c.Sequence)
	require.Equal(t, route.Offset(14), c.TargetOffset)
	require.Equal(t, status.StateMirroring, shown(r.lane).State)
	require.Zero(t, r.lane.Status().LagRecords)

	r.feed(5, batchSpec{base: 4, numbers: []int{4}})
	r.take(4, 4)
	r.ok(14)
	require.Equal(t, route.Offset(5), r.commit().SourceOffset)
}

// Regression test: a batch with old timestamps must not be stored twice after its connection is lost. In this test, a
// slow broker appends the batch after the worker has queried the last sequence number. The broker then expires the
// producer ID, so it would accept the same batch again.
func TestOldRecordsAreNotResentDuringTheLateWriteWindow(t *testing.T) {
	t.Parallel()
	at := firstAt(0)
	at.Clean = true
	r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour, KeepAppendTime: true})
	r.feed(2, batchSpec{base: 0, numbers: []int{0, 1}})
	r.respond(fresh)
	r.take(0, 0, 1)
	r.fail(route.Ambiguous)
	r.respond(fresh)
	require.Equal(t, -1, r.lane.Next(), "the lane must query again when no late write is possible any more")
	began := r.clock
	r.respond(offsets.QueryResult{First: -1, Timestamp: -1, End: 2})
	require.Equal(t, lateWriteWindow, r.clock.Sub(began))
	r.respond(offsets.QueryResult{Known: true, Last: 1, First: 0, After: 2, LastRecord: markOf(1), Timestamp: 1000, End: 2, Read: true, FromLogOnly: true})
	require.Zero(t, r.lane.Next())
	require.Equal(t, route.Offset(2), r.commit().SourceOffset)
}

// Batches from the partition's previous worker may also reach the target late, unless that worker shut down cleanly.
func TestLateWriteWindowAppliesAfterAnUncleanStop(t *testing.T) {
	t.Parallel()
	for _, clean := range []bool{false, true} {
		at := firstAt(0)
		at.Clean = clean
		r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour, KeepAppendTime: true})
		r.feed(2, batchSpec{base: 0, numbers: []int{0, 1}})
		r.respond(fresh)
		if !clean {
			require.Equal(t, -1, r.lane.Next())
			r.after(lateWriteWindow)
			r.respond(fresh)
		}
		r.take(0, 0, 1)
		r.ok(0)
	}
}

// The broker still knows the producer ID, but may expire it before a resent batch arrives, and would then store the
// batch again.
func TestOldRecordsInTheLogAreNotResent(t *testing.T) {
	t.Parallel()
	at := firstAt(0)
	at.Opened = true
	at.Clean = true
	at.AckedAt = time.Unix(1_700_000_000, 0)
	r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour, KeepAppendTime: true})
	r.feed(2, batchSpec{base: 0, numbers: []int{0, 1}})
	r.respond(offsets.QueryResult{Known: true, Last: 1, First: -1, Timestamp: 1000, End: 2})
	r.respond(offsets.QueryResult{Known: true, Last: 1, First: 0, After: 2, LastRecord: markOf(1), Timestamp: 1000, End: 2, Read: true})
	require.Zero(t, r.lane.Next(), "a resent batch could be stored twice")
	require.Equal(t, route.Offset(2), r.commit().SourceOffset)
}

// A broker that has expired the producer ID accepts any sequence, so it would store a batch that follows a rejected one.
func TestNoBatchFollowsAnotherWhileTheProducerIDMayExpire(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{IDExpiration: 24 * time.Hour, KeepAppendTime: true})
	r.after(lateWriteWindow)
	r.confirmFirst()
	recent := func(n int) batchSpec {
		return batchSpec{base: route.Offset(n), numbers: []int{n}, later: r.clock.UnixMilli()}
	}
	r.feed(7, recent(2), recent(3), recent(4), batchSpec{base: 5, numbers: []int{5}}, recent(6))

	r.take(2, 2)
	require.Zero(t, r.lane.Next(), "the target's last batch is old")
	woken := r.sinks
	r.ok(2)
	require.Greater(t, r.sinks, woken, "the response wakes the producer")

	r.take(3, 3)
	r.take(4, 4)
	r.take(5, 5)
	r.ok(3)
	r.ok(4)
	require.Zero(t, r.lane.Next(), "the batch in flight is old")
	r.ok(5)
	r.take(6, 6)
	r.ok(6)
}

// The target has lost two records and has then stored a later batch. The previous owner has crashed before it could store
// the halt. The target's last sequence does not show the loss, but the offset of its last batch does.
func TestLossAfterTheCheckpointHaltsTheNextOwner(t *testing.T) {
	t.Parallel()
	for name, targetOffset := range map[string]route.Offset{"at the start of the log": 0, "later": 50} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			at := firstAt(0)
			at.TargetOffset = targetOffset
			at.Opened = true
			r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour, KeepAppendTime: true})
			r.after(lateWriteWindow)
			r.feed(6, batchSpec{base: 0, numbers: []int{0, 1, 2, 3}}, batchSpec{base: 4, numbers: []int{4}}, batchSpec{base: 5, numbers: []int{5}})
			end := targetOffset + 3
			r.respond(offsets.QueryResult{Known: true, Last: 4, First: -1, Timestamp: 1000, End: end})
			r.respond(offsets.QueryResult{Known: true, Last: 4, First: 4, After: end, LastRecord: markOf(4), Timestamp: 1000, End: end, Read: true})

			require.Zero(t, r.lane.Next())
			require.Equal(t, status.StateHalted, shown(r.lane).State)
			require.Equal(t, 1, r.countEvents(events.TargetChanged))
			stored := r.commit()
			require.EqualValues(t, 0, stored.SourceOffset)
			require.EqualValues(t, 2, stored.LostOffsets)
		})
	}
}
