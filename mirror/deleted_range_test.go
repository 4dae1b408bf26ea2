package mirror

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Scenario: the worker crashes after producing records past its checkpoint, and the source then deletes some of those
// records. The remaining records must not be sent again, and new records must not be skipped as already copied.
func TestSourceDeletesRecordsStoredAfterTheCheckpoint(t *testing.T) {
	t.Parallel()
	opened := firstAt(0)
	opened.Opened, opened.AckedAt = true, time.Unix(1_700_000_000, 0)
	for _, row := range []struct {
		name     string
		stored   int32        // the target has the sequences from 0 to this one
		start    route.Offset // the source's log start offset
		newEpoch bool         // a new producer epoch starts after the deleted records
		seq      int32        // sequence of the next batch
		number   int          // number of the next batch's record
		reported int
		lost     float64 // number of deleted offsets that are not on the target
		saved    float64 // records that were not sent again
	}{
		{"some of them", 9, 6, false, 10, 10, 1, 0, 10},
		{"all of them", 9, 10, true, 0, 10, 1, 0, 10},
		{"more", 9, 20, true, 0, 20, 1, 10, 10},
		{"nothing was stored", -1, 6, true, 0, 6, 0, 6, 0},
	} {
		for _, early := range []bool{true, false} {
			t.Run(row.name, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, opened, Plan{IDExpiration: 24 * time.Hour})
				h := fresh
				if row.stored >= 0 {
					h = lastSequence(row.stored)
				}
				if row.stored < 0 {
					h = offsets.QueryResult{Known: true, Last: 1<<31 - 1, First: -1, Timestamp: -1}
				}
				gone := partitionError(route.SourceChanged, CodeOutOfRange)
				gone.LogOffsets = route.LogOffsets{Start: row.start, LastStable: 30, End: 30}
				if early {
					r.lane.Fail(0, gone)
					require.Zero(t, r.commit().SourceOffset+1, "the lane skipped the deleted range before querying the target")
					r.respond(h)
				} else {
					r.respond(h)
					r.lane.Fail(0, gone)
				}
				if row.stored >= 0 { // only a read of the target's log proves that the records are replicated
					require.Zero(t, r.commit().SourceOffset+1, "the lane trusted an unconfirmed query result")
					h = logShows(h.Last, int(h.Last))
					r.respond(h)
				}
				_, _, capacity := r.lane.Want()
				require.Zero(t, capacity)
				base := route.Offset(5000)
				if row.newEpoch {
					base = 0
					r.restartAfterDeletedRange(0, row.start)
				} else {
					require.Equal(t, row.start, r.commit().SourceOffset)
				}
				var left []batchSpec
				for n := int(row.start); n <= row.number; n++ {
					left = append(left, batchSpec{base: route.Offset(n), numbers: []int{n}})
				}
				r.feed(route.Offset(row.number)+1, left...)
				if !row.newEpoch { // the remaining source records are compared with the records on the target
					r.respond(withStored(h, int32(row.start), numbers(int(row.start), row.number-int(row.start))...))
				}
				r.take(row.seq, row.number)
				r.ok(base)
				require.Equal(t, route.Offset(row.number)+1, r.commit().SourceOffset)
				require.Equal(t, row.reported, r.countEvents(events.DuplicatesPossible))
				require.Equal(t, row.lost, testutil.ToFloat64(r.lane.counts.truncated))
				require.Equal(t, row.saved, testutil.ToFloat64(r.lane.counts.avoided))
			})
		}
	}
}

// Scenario: a former target leader has not learned of the election, and reports records that no other replica has. The
// worker must keep its buffered copies of those records. The source has deleted them, so they could not be fetched
// again.
func TestDeletedRangeIsNotSkippedOnAFormerLeadersResponse(t *testing.T) {
	t.Parallel()
	at := firstAt(100)
	at.Sequence = 50
	at.Opened = true
	at.AckedAt = time.Unix(1_700_000_000, 0)
	at.TargetOffset = 100
	r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour})
	r.feed(104, batchSpec{base: 100, numbers: []int{100, 101, 102, 103}})
	gone := partitionError(route.SourceChanged, CodeOutOfRange)
	gone.LogOffsets = route.LogOffsets{Start: 120, LastStable: 130, End: 130}
	r.lane.Fail(0, gone)
	r.respond(lastSequence(57)) // the former leader reports eight records after the checkpoint
	require.Equal(t, route.NoOffset, r.commit().SourceOffset, "unacknowledged records were committed")
	unseen := lastSequence(57)
	unseen.Read = true
	r.respond(unseen) // a read of the log does not find those records below the high watermark
	require.Equal(t, route.NoOffset, r.commit().SourceOffset, "unacknowledged records were committed")
	r.respond(lastSequence(49)) // the new leader responds, and lacks those records
	r.take(50, 100, 101, 102, 103)
	r.ok(100)
	require.Equal(t, route.Offset(104), r.commit().SourceOffset)
	r.restartAfterDeletedRange(104, 120)
}

// Scenario: the target has extra records between the last batch of the old producer epoch and the first batch of the
// new epoch. They may come from a second worker that still uses the old epoch, so some records may be stored twice.
func TestWritesDuringADeletedRangeEpochBumpAreReported(t *testing.T) {
	t.Parallel()
	for base, reported := range map[route.Offset]int{2: 0, 5: 1} {
		r := newRig(t, firstAt(0), Plan{})
		r.confirmFirst()
		r.lane.Fail(0, truncatedTo(20))
		r.restartAfterDeletedRange(2, 20)
		for n := range 2 {
			r.feed(route.Offset(21+n), batchSpec{base: route.Offset(20 + n), numbers: []int{20 + n}})
			r.take(int32(n), 20+n)
			r.ok(base + route.Offset(3*n))
		}
		require.Equal(t, reported, r.countEvents(events.DuplicatesPossible))
	}
}

// If the previous producer epoch left unacknowledged records, batches of that epoch may still arrive after the epoch
// bump. Their records are then stored twice, which must be reported.
func TestLateWritesOfTheOldEpochAreReported(t *testing.T) {
	t.Parallel()
	acked := time.Unix(1_700_000_000, 0)
	for name, row := range map[string]struct {
		acked    time.Time
		base     route.Offset
		reported int
	}{"no late records": {time.Time{}, 5, 0}, "late records": {time.Time{}, 8, 1}, "all was acknowledged": {acked, 8, 0}} {
		at := firstAt(10)
		at.ProducerEpoch = 1
		at.TargetOffset = 5
		at.AckedAt = row.acked
		r := newRig(t, at, Plan{})
		h := fresh
		h.End = 5
		r.respond(h)
		r.feed(11, batchSpec{base: 10, numbers: []int{10}})
		r.take(0, 10)
		r.ok(row.base)
		require.Equal(t, row.reported, r.countEvents(events.DuplicatesPossible), name)
	}
}

// The lane finds the same range of deleted records each time it fetches again from its checkpoint, but must report the
// range only once.
func TestDeletedRangeIsReportedOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	for _, row := range []struct {
		start    route.Offset
		reported int
	}{{20, 1}, {20, 1}, {30, 2}, {30, 2}} {
		r.lane.Fail(r.lane.in.generation, truncatedTo(row.start))
		require.Equal(t, row.reported, r.countEvents(events.SourceTruncated))
		r.lane.mu.Lock()
		r.lane.resetLocked()
		r.lane.mu.Unlock()
	}
}

// Regression test: a second loss of source records must be reported too. In this test, the source first deletes some
// unfetched records. The worker then frees its unsent batches during a target outage. When it fetches those batches
// again, the source has deleted them as well.
func TestDeletedRangeThatStartsEarlierIsReportedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.respond(fresh)
	r.feed(4, four)
	r.lane.Fail(r.lane.in.generation, truncatedTo(20))
	r.take(0, 0, 1, 2, 3)
	r.fail(route.Ambiguous)
	r.lane.mu.Lock()
	r.lane.resetLocked() // as after a long target outage
	r.lane.mu.Unlock()
	r.lane.Fail(r.lane.in.generation, truncatedTo(20))
	r.after(time.Minute)
	r.respond(fresh)
	var skipped [][2]route.Offset
	for _, e := range r.events.Since(0) {
		if e.Type == events.RangeSkipped {
			skipped = append(skipped, [2]route.Offset{*e.FirstOffset, *e.LastOffset})
		}
	}
	require.Equal(t, [][2]route.Offset{{0, 19}}, skipped)
	require.Equal(t, 2, r.countEvents(events.SourceTruncated))
}

// Regression test: a worker must not report skipped source records until the target has all earlier records. Otherwise,
// with two workers, the last event could report a smaller loss than the real one. This happened when one worker had
// spilled some of the deleted records to disk, and the other worker skipped them before they were sent.
func TestRangeSkippedWaitsForEarlierRecords(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.respond(fresh)
	r.feed(4, four)
	r.lane.Fail(r.lane.in.generation, truncatedTo(20))
	r.take(0, 0, 1, 2, 3)
	require.Equal(t, 1, r.countEvents(events.SourceTruncated))
	require.Zero(t, r.countEvents(events.RangeSkipped))
	r.ok(0)
	require.Equal(t, 1, r.countEvents(events.RangeSkipped))
}

// gapStore holds the known gaps, and discards events.
type gapStore struct {
	offsets.Documents

	err error
}

func (*gapStore) SaveEvent(context.Context, []byte) error { return nil }

func (s *gapStore) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	if s.err != nil {
		return s.err
	}
	return s.Documents.SwapDocument(ctx, name, old, next)
}

// The source deletes the offsets before start, after a previous owner has copied the given number of records.
func TestDeletedRecordsAreAKnownGapBeforeTheCommit(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		copied      int32
		start, from route.Offset
	}{{0, 6, 0}, {10, 20, 10}, {10, 10, 10}, {10, 6, 6}} {
		at := firstAt(0)
		at.Opened = true
		at.AckedAt = time.Unix(1_700_000_000, 0)
		at.SourceTopicID = route.TopicID{7}
		r, store := newRig(t, at, Plan{IDExpiration: 24 * time.Hour}), &gapStore{Documents: offsets.Documents{}, err: offsets.ErrTableFull}
		r.events.SetStore(store, 10)
		r.lane.Fail(0, truncatedTo(row.start))
		if row.copied == 0 {
			r.respond(offsets.QueryResult{Known: true, Last: 1<<31 - 1, First: -1, Timestamp: -1})
		} else {
			r.respond(lastSequence(row.copied - 1))
			r.respond(logShows(row.copied-1, int(row.copied-1)))
		}
		require.Equal(t, 1, r.countEvents(events.RangeSkipped), row)
		if row.from < row.start {
			require.ErrorIs(t, r.events.Flush(t.Context()), offsets.ErrTableFull, row)
			store.err = nil
		}
		require.NoError(t, r.events.Flush(t.Context()), row)
		stored, err := offsets.Gaps(store).Load(t.Context())
		require.NoError(t, err)
		if row.from == row.start {
			require.Empty(t, stored, "the target has all deleted records")
			continue
		}
		gaps := stored[r.lane.plan.Source.Topic]
		require.Len(t, gaps, 1, row)
		require.Equal(t, offsets.Gap{
			Kind: offsets.GapTruncated, TopicID: at.SourceTopicID, Partition: r.lane.plan.Source.Partition, From: row.from, To: row.start,
			Inexact: row.copied > 0, At: gaps[0].At,
		}, gaps[0])
	}
}
