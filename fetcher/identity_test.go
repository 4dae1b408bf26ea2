package fetcher

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestCompactionIsNoEvidenceOfAnotherLog(t *testing.T) {
	t.Parallel()
	const deleteHorizon = 1 << 6
	mark := route.BatchMark{Next: 20, CRC: 1, Timestamp: 1000} // offsets 10 to 19
	for name, tc := range map[string]struct {
		change func(*kmsg.RecordBatch)
		want   evidence
	}{
		"unchanged":                {func(b *kmsg.RecordBatch) { b.CRC = 1 }, sameBatch},
		"some records compacted":   {func(b *kmsg.RecordBatch) { b.NumRecords, b.MaxTimestamp = 3, 900 }, noEvidence},
		"all records compacted":    {func(b *kmsg.RecordBatch) { b.NumRecords = 0 }, noEvidence},
		"batch removed":            {func(b *kmsg.RecordBatch) { b.FirstOffset = 20 }, noEvidence},
		"delete horizon set":       {func(b *kmsg.RecordBatch) { b.Attributes = deleteHorizon }, noEvidence},
		"other content":            {func(*kmsg.RecordBatch) {}, otherBatch},
		"other range, compacted":   {func(b *kmsg.RecordBatch) { b.FirstOffset, b.NumRecords = 15, 3 }, otherBatch},
		"newer records, compacted": {func(b *kmsg.RecordBatch) { b.NumRecords, b.MaxTimestamp = 3, 2000 }, otherBatch},
	} {
		b := kmsg.RecordBatch{FirstOffset: 10, Magic: 2, CRC: 2, LastOffsetDelta: 9, NumRecords: 10, MaxTimestamp: 1000}
		tc.change(&b)
		require.Equal(t, tc.want, compare(mark, b.AppendTo(nil)), name)
	}
}

func TestCompressedMessageSetIsComparedByItsOffsetRange(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile("../internal/kafka/batch/testdata/golden/v1-gzip-many.bin")
	require.NoError(t, err)
	b, _, err := batch.Next(data)
	require.NoError(t, err)
	mark := markOf(b)
	require.Equal(t, sameBatch, compare(mark, b))
	mark.CRC++
	require.Equal(t, noEvidence, compare(mark, b), "compaction rewrites the message set")
	mark.Next--
	require.Equal(t, otherBatch, compare(mark, b), "the marked batch ended inside this one")
}

func TestUncleanElectionIsNotTakenForARecreatedTopic(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		last, first evidence
		want        rereadResult
	}{
		"end replaced":                {otherBatch, sameBatch, logTruncated},
		"end replaced, start deleted": {otherBatch, noEvidence, logTruncated},
		"end lost":                    {aboveLogEnd, sameBatch, logTruncated},
		"new leader lags":             {aboveHighWatermark, aboveHighWatermark, logUnchanged},
		"both deleted":                {noEvidence, noEvidence, logUnchanged},
		"both replaced":               {otherBatch, otherBatch, logRecreated},
		"new topic, end compacted":    {noEvidence, otherBatch, logRecreated},
		"new empty topic":             {aboveLogEnd, aboveHighWatermark, logRecreated},
	} {
		id := NewLogIdentity(route.LogMarks{First: route.BatchMark{Next: 1}, Last: route.BatchMark{Next: 20}})
		require.Equal(t, rereadAgain, id.afterReread(id.nextReread(20), tc.last), name)
		require.Equal(t, tc.want, id.afterReread(id.nextReread(20), tc.first), name)
		_, err := id.admit(false)
		require.Equal(t, tc.last == otherBatch && tc.want == logTruncated, err != nil, name)
	}
}

func TestPauseBetweenFetchesNeedsARereadButCannotStarveThePartition(t *testing.T) {
	t.Parallel()
	marks := route.LogMarks{First: route.BatchMark{Next: 1}, Last: route.BatchMark{Next: 20}}
	id, now := NewLogIdentity(marks), time.Now()
	rereadAfterPause := func() reread {
		now = now.Add(time.Minute)
		id.hotFetch(now, time.Second)
		return id.nextReread(20)
	}
	require.Equal(t, logUnchanged, id.afterReread(rereadAfterPause(), sameBatch))
	require.False(t, rereadAfterPause().active, "a second reread before any record was read")
	id.read(marks)
	require.True(t, rereadAfterPause().active)
}

// A topic can be recreated and filled during a very short pause in fetching. The fetcher must detect that, even if the
// pause is shorter than the normal threshold for checking.
func TestShortPauseAtTheLogEndNeedsAReread(t *testing.T) {
	t.Parallel()
	mark := route.BatchMark{Next: 50, CRC: 1}
	id, now := NewLogIdentity(route.LogMarks{First: mark, Last: mark}), time.Now()
	id.hotFetch(now, time.Second)
	require.Equal(t, logUnchanged, id.afterReread(id.nextReread(50), sameBatch))

	id.paused()
	id.hotFetch(now, time.Second)
	require.False(t, id.nextReread(50).active, "backpressure must not cost an extra fetch")

	id.paused()
	id.pausedAtLogEnd()
	id.hotFetch(now, time.Second)
	require.True(t, id.nextReread(50).active)
}

// A recreated topic would otherwise be missed if the process froze after an empty response.
func TestPartitionWithoutTopicIDIsPlannedBeforeEachFetch(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"), kfake.MaxVersions(kversion.V2_7_0()))
	cfg := fast()
	cfg.ColdAfter = time.Hour
	cfg.HotIdleWait = time.Millisecond
	r := newRig(t, kc, cfg, 64<<20)
	lane := newLane(0)
	r.f.AddWithoutID(route.Partition{Topic: "a"}, NewLogIdentity(route.LogMarks{}), lane)

	testkit.AwaitTrue(t, func() bool {
		wants := 0
		lane.with(func() { wants = lane.wants })
		return wants > 20
	}, "the lane is queried after empty responses")
}
