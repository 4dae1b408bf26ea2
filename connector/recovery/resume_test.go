package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestRecreatedSourceHaltsByPolicyWithOneEvent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.On.Recreated = mirror.Halt
	at := f.store(func(at *offsets.Checkpoint) { at.SourceTopicID = route.TopicID{1} })
	for range 3 {
		_, err := f.resume(at, mirror.EpochBump{})
		require.True(t, status.IsHalt(err), err)
		require.Equal(t, at, f.load())
	}
	emitted := f.emitted()
	require.Len(t, emitted, 1)
	require.Equal(t, []any{events.TopicRecreated, events.Error}, []any{emitted[0].Type, emitted[0].Severity})
}

// Regression test: a broker with stale metadata may report the old ID of a recreated topic. That must not count as
// another recreation, or the topic would be copied twice.
func TestStaleSourceTopicIDIsRetried(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	old := route.TopicID{1}
	at, err := f.resume(f.store(func(at *offsets.Checkpoint) { at.SourceTopicID = old }), mirror.EpochBump{})
	require.NoError(t, err)
	require.Equal(t, f.pair.Source.ID, at.SourceTopicID)

	f.pair.Source.ID = old
	_, err = f.resume(at, mirror.EpochBump{})
	require.Error(t, err)
	require.False(t, status.IsHalt(err))
	require.Equal(t, at, f.load())
	require.Len(t, f.emitted(), 1)
}

func TestRecreatedTargetContinuesByPolicy(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.On.TargetLost = mirror.Continue
	old := route.TopicID{1}
	was := f.store(func(at *offsets.Checkpoint) { at.TargetTopicID, at.Clean = old, true })
	f.pair.Target.Partitions[0].Leader = -1
	_, err := f.resume(was, mirror.EpochBump{})
	require.Error(t, err)
	require.Empty(t, f.emitted())

	f.pair.Target.Partitions[0].Leader = 0
	at, err := f.resume(was, mirror.EpochBump{})
	require.NoError(t, err)
	require.Equal(t, []any{was.SourceOffset, route.Offset(0), f.pair.Target.ID}, []any{at.SourceOffset, at.TargetOffset, at.TargetTopicID})

	f.pair.Target.ID = old // a broker with stale metadata
	_, err = f.resume(at, mirror.EpochBump{})
	require.Error(t, err)
	require.False(t, status.IsHalt(err))
	require.Len(t, f.emitted(), 1)
	require.Equal(t, events.TargetChanged, f.emitted()[0].Type)
}

// Regression test: a changed topic mapping looks the same as a recreated target topic. The message must name both
// possible causes.
func TestOtherTargetTopicIDNamesBothCauses(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.at.TargetTopicID = route.TopicID{1}
	_, err := f.resume(f.at, mirror.EpochBump{})
	require.True(t, status.IsHalt(err), err)
	require.ErrorContains(t, err, f.pair.Target.ID.String())
}

func TestDivergedSourceResumesOnceWhereItDiverges(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	at := f.store(func(at *offsets.Checkpoint) {
		at.SourceOffset = 50
		at.TargetOffset = 50
		at.Sequence = 50
		at.LeaderEpoch = 2
	})
	restart := mirror.EpochBump{Cause: mirror.Diverged, At: 40, ProducerID: at.ProducerID, ProducerEpoch: at.ProducerEpoch}

	next, err := f.resume(at, restart)
	require.NoError(t, err)
	require.Equal(t, route.Offset(40), next.SourceOffset)
	require.Equal(t, at.ProducerEpoch+1, next.ProducerEpoch)
	require.Equal(t, []int32{0, -1}, []int32{next.Sequence, next.LeaderEpoch})
	emitted := f.emitted()
	require.Len(t, emitted, 1)
	require.Equal(t, events.SourceDiverged, emitted[0].Type)
	require.Equal(t, []route.Offset{40, 49}, []route.Offset{*emitted[0].FirstOffset, *emitted[0].LastOffset})

	again, err := f.resume(next, restart)
	require.NoError(t, err)
	require.Equal(t, next, again, "the restart was already applied")
	restart.At = 45
	restart.ProducerID = next.ProducerID
	restart.ProducerEpoch = next.ProducerEpoch
	again, err = f.resume(next, restart)
	require.NoError(t, err)
	require.Equal(t, route.Offset(40), again.SourceOffset, "records that are not acknowledged must not be skipped")
}

// A rejected record is skipped only when the checkpoint has reached it. The event about the skipped record is emitted
// once, before the new checkpoint is stored.
func TestSkippedRecordIsReportedBeforeTheCheckpointIsStored(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	at := f.at
	restart := mirror.EpochBump{
		Cause: mirror.RecordSkipped, At: at.SourceOffset + 1, Kind: "oversized", Reason: "too large", LeaderEpoch: 3,
		ProducerID: at.ProducerID, ProducerEpoch: at.ProducerEpoch,
	}
	same, err := f.resume(at, restart)
	require.NoError(t, err)
	require.Equal(t, at, same)
	require.Empty(t, f.emitted())

	restart.At = at.SourceOffset
	outdated := at
	outdated.TargetOffset++
	for range 2 {
		_, err = f.resume(outdated, restart)
		require.ErrorIs(t, err, offsets.ErrConflict)
		require.Len(t, f.emitted(), 1)
	}
	next, err := f.resume(at, restart)
	require.NoError(t, err)
	require.Equal(t, []any{at.SourceOffset + 1, at.ProducerEpoch + 1, int32(0), int32(3)},
		[]any{next.SourceOffset, next.ProducerEpoch, next.Sequence, next.LeaderEpoch})
	emitted := f.emitted()
	require.Len(t, emitted, 1)
	require.Equal(t, []any{events.RangeSkipped, events.Error}, []any{emitted[0].Type, emitted[0].Severity})
	require.Equal(t, []route.Offset{at.SourceOffset, at.SourceOffset}, []route.Offset{*emitted[0].FirstOffset, *emitted[0].LastOffset})
	require.Equal(t, "oversized: too large", emitted[0].Reason)
	again, err := f.resume(next, restart)
	require.NoError(t, err)
	require.Equal(t, next, again)

	// An operator resets the partition, and the target rejects the record again.
	back := f.store(func(c *offsets.Checkpoint) { c.SourceOffset, c.ProducerEpoch = at.SourceOffset, c.ProducerEpoch+1 })
	restart.ProducerEpoch = back.ProducerEpoch
	_, err = f.resume(back, restart)
	require.NoError(t, err)
	require.Len(t, f.emitted(), 2, "the record was skipped without an event")
}

// A rebuilt copy can reach the same record with the same producer ID and epoch. Only the target topic ID differs.
func TestRecordThatARebuiltCopySkipsAgainIsReported(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	at := f.at
	restart := mirror.EpochBump{Cause: mirror.RecordSkipped, At: at.SourceOffset}
	for i, id := range []route.TopicID{{1}, {2}} {
		at.TargetTopicID = id
		for range 2 { // a retry emits no event
			require.NoError(t, f.decision(at, restart).skipRecord(t.Context(), restart))
			require.Len(t, f.emitted(), i+1)
		}
	}
}

// Records that the source has deleted are skipped only after the checkpoint has advanced to the first deleted offset.
func TestNewEpochStartsAfterDeletedRecords(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	at := f.at
	restart := mirror.EpochBump{
		Cause: mirror.RecordsDeleted, At: at.SourceOffset + 1, To: at.SourceOffset + 9, LostOffsets: 8, ProducerID: at.ProducerID, ProducerEpoch: at.ProducerEpoch,
	}
	same, err := f.resume(at, restart)
	require.NoError(t, err)
	require.Equal(t, at, same)

	restart.At = at.SourceOffset
	next, err := f.resume(at, restart)
	require.NoError(t, err)
	require.Equal(t, []any{restart.To, at.ProducerEpoch + 1, int32(0), int32(-1), at.TargetOffset},
		[]any{next.SourceOffset, next.ProducerEpoch, next.Sequence, next.LeaderEpoch, next.TargetOffset})
	require.Equal(t, next, f.load())
	again, err := f.resume(next, restart)
	require.NoError(t, err)
	require.Equal(t, next, again, "the restart was already applied")
}

// Regression test: if a new producer epoch cannot be stored, its event must not be emitted until a retry has stored the
// epoch.
func TestFailedEpochBumpEmitsNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	restart := mirror.EpochBump{Cause: mirror.Uncounted, ProducerID: f.at.ProducerID, ProducerEpoch: f.at.ProducerEpoch}
	outdated := f.at
	outdated.SourceOffset++
	_, err := f.resume(outdated, restart)
	require.ErrorIs(t, err, offsets.ErrConflict)
	require.Empty(t, f.emitted())
	_, err = f.resume(f.at, restart)
	require.NoError(t, err)
	require.Len(t, f.emitted(), 1)
}

// The mode names a target partition that has another number. While that number stays the same, the partition
// resumes in the same producer epoch.
func TestModeRecordsTheTargetPartition(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, row := range []struct {
		source, target int32 // partition numbers
		mode           offsets.Mode
	}{
		{8, 4, offsets.Mode{Renumbered: true, TargetPartition: 1}},
		{10, 5, offsets.Mode{Renumbered: true}},
		{8, 8, offsets.Mode{}},
	} {
		f.pair.Mapping.Fingerprint, f.pair.Alignment = "1:ab", align(t, row.source, row.target)
		at := offsets.Checkpoint{Partition: route.Partition{Topic: "t", Partition: 5}, Fingerprint: "1:ab", Mode: row.mode, ProducerID: 7, Sequence: 9}
		next, err := f.resume(at, mirror.EpochBump{})
		require.NoError(t, err)
		require.Equal(t, at, next)
	}
}

// Regression test: a reset must be reported only once, even if storing its checkpoint fails at first and then succeeds.
func TestRetriedResetIsReportedOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	outdated := f.at
	outdated.TargetOffset++
	reset := func() {
		d := f.decision(outdated, mirror.EpochBump{})
		d.seek(9)
		require.ErrorIs(t, d.storeReset(t.Context(), route.OffsetSpec{}), offsets.ErrConflict)
	}
	reset()
	reset()
	require.Len(t, f.emitted(), 2, "one for the reset and one for the skipped range")
	outdated.ProducerEpoch++
	reset()
	require.Len(t, f.emitted(), 4, "a reset in another epoch is another reset")
}

// A worker can wait a long time for the store. In that time the topic can be recreated, and another owner can copy
// records of the new topic. The worker's old topic ID must not count as another recreation.
func TestTopicIDThatIsOlderThanTheCheckpointIsRetried(t *testing.T) {
	t.Parallel()
	for side, makeStale := range map[string]func(*topics.Pair){
		"source": func(pair *topics.Pair) { pair.Source.ID = route.TopicID{1} },
		"target": func(pair *topics.Pair) { pair.Target.ID = route.TopicID{1} },
	} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			at := f.store(func(c *offsets.Checkpoint) { c.SourceTopicID, c.TargetTopicID = f.pair.Source.ID, f.pair.Target.ID })
			makeStale(f.pair)
			_, err := f.Resolve(t.Context(), f.pair, []*Partition{{Source: at.Partition}})
			require.Empty(t, f.emitted())
			require.Equal(t, at, f.load())
			require.Error(t, err)
			require.False(t, status.IsHalt(err))
		})
	}
}

// After a filter change, the partition resumes after the records that were already copied with the old filter. If the
// target has lost acknowledged records, the checkpoint must keep its target offset, or the loss would not be detected.
func TestChangedFilterHidesNoTargetLoss(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.hideProducers()
	f.produce(10)
	for _, row := range []struct{ stored, want route.Offset }{{8, 10}, {12, 12}} {
		f.at.SourceOffset, f.at.TargetOffset = 10, row.stored
		d := f.decision(f.at, mirror.EpochBump{})
		require.NoError(t, d.filterChanged(t.Context()))
		require.Equal(t, row.want, d.next.TargetOffset)
		require.Equal(t, route.Offset(10), d.next.SourceOffset)
	}
}
