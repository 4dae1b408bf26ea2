package boundary

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestLongUnprovenRangeNeedsASearchToItsEnd(t *testing.T) {
	t.Parallel()
	const copied = 10
	const end = copied + maxUnprovenOffsets + 1
	var built offsets.MapBuilder
	built.Add(0, 0, copied)
	built.MoveTo(2*end, end)
	part := CutPartition{Checkpoint: offsets.Checkpoint{SourceOffset: 2 * end, TargetOffset: end}.WithMap(&built)}

	require.Len(t, part.Unsearched(0, Searched{To: end - 1}), 1)
	require.Empty(t, part.Unsearched(0, Searched{To: end}))
	require.Empty(t, part.Unsearched(copied+1, Searched{}), "the target retains only as many offsets as are searched")
}

// The source log starts at offset 100, so the offset map alone would allow 100 copies before the first known one.
func TestBatchFromBeforeARebuildIsAKnownGap(t *testing.T) {
	t.Parallel()
	p := numbered(0)
	target := embeddedLogs(t, 1)
	require.NoError(t, target.send(p, batch.Producer{ID: 7}, testRecord{1, 1}))
	require.NoError(t, target.send(p, batch.Producer{ID: 7, Epoch: 1}, testRecord{1, 1}))
	var built offsets.MapBuilder
	built.MoveTo(100, 0)
	built.Add(100, 1, 1)
	c := offsets.Checkpoint{Partition: p, SourceOffset: 101, TargetOffset: 2, ProducerID: 7, ProducerEpoch: 1, Sequence: 1}

	for firstEpoch, want := range map[int16]int{0: 0, 1: 1} {
		c.ProducerStart.ProducerEpoch = firstEpoch
		endings, failed := FindEndings(t.Context(), target.Cluster, []CutPartition{{Checkpoint: c.WithMap(&built), Target: p}})
		require.Empty(t, failed)
		require.Len(t, endings[p].Gaps, want)
	}
}

func TestRebuildRecognizesForeignBatchesWithoutASearch(t *testing.T) {
	t.Parallel()
	const mirror, application = 7, 8
	const failbackOffset, failbackMs = 10, 5000
	var built offsets.MapBuilder
	built.Add(0, 0, 20)
	checkpoint := offsets.Checkpoint{
		SourceOffset: 20, TargetOffset: 20, ProducerID: mirror, ProducerStart: offsets.NewProducerStart(failbackOffset),
	}
	part := CutPartition{
		Checkpoint: checkpoint.WithMap(&built),
		Returned:   &Returned{Starts: map[int32]route.Offset{0: failbackOffset}, At: time.UnixMilli(failbackMs)},
	}
	isForeign := part.UnreportedForeign(0)

	for name, test := range map[string]struct {
		offset, producerID, timestamp int64
		want                          bool
	}{
		"copy":                        {failbackOffset, mirror, failbackMs + 1, false},
		"in place of a copy":          {failbackOffset, application, failbackMs, true},
		"from before the failback":    {failbackOffset - 1, application, failbackMs, false},
		"in place of an older record": {failbackOffset - 1, application, failbackMs + 1, true},
	} {
		header := kmsg.RecordBatch{Magic: 2, FirstOffset: test.offset, ProducerID: test.producerID, MaxTimestamp: test.timestamp}
		require.Equal(t, test.want, isForeign(header.AppendTo(nil)), name)
	}
}
