package producer

import (
	"encoding/binary"
	"hash/crc32"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// logged encodes a batch as a target log would store it. The batch has producer ID 7 and base sequence seq. Its records
// have the given values and offset deltas.
func logged(base route.Offset, seq, last int32, deltas []int32, values ...string) batch.Batch {
	var records []byte
	for i, v := range values {
		r := kmsg.Record{OffsetDelta: deltas[i], TimestampDelta64: int64(i), Key: []byte("k"), Value: []byte(v), Headers: []kmsg.Header{{Key: "h", Value: nil}}}
		body := r.AppendTo(nil)[1:] // without the length, which is 0 and takes one byte
		records = append(binary.AppendVarint(records, int64(len(body))), body...)
	}
	b := kmsg.RecordBatch{
		FirstOffset: int64(base), Length: int32(batch.HeaderSize - 12 + len(records)), PartitionLeaderEpoch: -1, Magic: 2, LastOffsetDelta: last,
		FirstTimestamp: 5000, MaxTimestamp: 5000 + int64(len(values)) - 1, ProducerID: 7, FirstSequence: seq, NumRecords: int32(len(values)), Records: records,
	}
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[17:], crc32.Checksum(out[21:], crc32.MakeTable(crc32.Castagnoli)))
	return out
}

func TestLogScanFindsLastOwnRecord(t *testing.T) {
	t.Parallel()
	dense := []int32{0, 1, 2}
	first, second := logged(10, 0, 2, dense, "a", "b", "c"), logged(13, 3, 2, dense, "d", "e", "f")
	cleaned := logged(13, 3, 2, dense[:2], "d", "e")
	digest := func(value string) uint64 {
		return (&batch.Record{Key: []byte("k"), Value: []byte(value), Headers: []batch.Header{{Key: "h"}}}).Digest()
	}
	require.NotEqual(t, digest("c"), digest("f"))
	forgotten, known := offsets.QueryResult{FromLogOnly: true, First: -1}, offsets.QueryResult{Known: true, Last: 5, First: -1}
	for name, row := range map[string]struct {
		hint  offsets.QueryResult
		reads [][]byte
		first int32
		want  offsets.RecordMark
	}{
		"several batches":            {known, [][]byte{append(slices.Clip(first), second...)}, 3, offsets.RecordMark{Digest: digest("f"), Timestamp: 5002}},
		"several fetches":            {known, [][]byte{first, second}, 3, offsets.RecordMark{Digest: digest("f"), Timestamp: 5002}},
		"producer state expired":     {forgotten, [][]byte{first, second}, 3, offsets.RecordMark{Digest: digest("f"), Timestamp: 5002}},
		"last batch not visible yet": {known, [][]byte{first}, -1, offsets.RecordMark{}},
		"last record compacted":      {known, [][]byte{first, cleaned}, 3, offsets.RecordMark{}},
		"log not read":               {known, nil, -1, offsets.RecordMark{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := row.hint
			r := &logReader{state: &scanState{key: scanKey{Query: offsets.Query{ProducerID: 7}}}}
			for _, b := range row.reads {
				_, err := r.scan(b, 0)
				require.NoError(t, err)
			}
			r.state.fill(&h)
			require.Equal(t, row.first, h.First)
			require.Equal(t, row.want, h.LastRecord)
		})
	}
}

// A worker that wakes up after the broker has expired its producer state must still find the fence of a cutover.
func TestLogScanFindsAFenceMarker(t *testing.T) {
	t.Parallel()
	const attributesAt, control = 22, 0x30
	marker := logged(11, -1, 0, []int32{0}, "")
	marker.Patch(batch.Producer{ID: 7, Epoch: 1, Sequence: -1})
	marker[attributesAt] = control
	r := &logReader{state: &scanState{key: scanKey{Query: offsets.Query{ProducerID: 7}}}}
	_, err := r.scan(append(logged(10, 0, 0, []int32{0}, "a"), marker...), 0)
	require.NoError(t, err)
	result := offsets.QueryResult{FromLogOnly: true, First: -1}
	r.state.fill(&result)
	require.True(t, result.Known)
	require.EqualValues(t, 1, result.Epoch)
}

// dueQueries creates lanes whose producer state queries are due. Each lane has a target log with the given number of
// batches.
func (r *rig) dueQueries(queryKind offsets.QueryKind, parts []int32, batches int) (lanes []*fakeLane, queries []query) {
	for _, n := range parts {
		part := route.Partition{Topic: "t", Partition: n}
		r.k.with(func() {
			r.k.leaders[part] = 0
			for i := range int32(batches) {
				r.k.logs[part] = append(r.k.logs[part], logged(route.Offset(i), i, 0, []int32{0}, "v"))
			}
		})
		l := &fakeLane{slot: r.p.Slot(part), queryKind: queryKind, needsQuery: true}
		l.slot.lane = l
		l.slot.queued.Store(true)
		q, _ := l.NextQuery()
		lanes, queries = append(lanes, l), append(queries, query{slot: l.slot, Query: q})
	}
	return lanes, queries
}

func (l *fakeLane) resultCount() (n int) {
	l.with(func() { n = l.results })
	return n
}

// readsOf returns the offsets at which a lane's log was fetched.
func (k *target) readsOf(l *fakeLane) (at []int64) {
	k.with(func() { at = slices.Clone(k.reads[l.slot.target]) })
	return at
}

func TestSlowLogScanDoesNotDelayOtherQueries(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	free := make(chan struct{})
	r.k.with(func() {
		r.k.hold = func(p route.Partition) {
			if p.Partition == 0 {
				<-free
			}
		}
	})
	long, queries := r.dueQueries(offsets.QueryLog, []int32{0}, 3)
	logs, also := r.dueQueries(offsets.QueryLog, []int32{1, 2}, 3)
	others, more := r.dueQueries(offsets.QueryState, []int32{3, 4}, 0)
	done := make(chan struct{})
	go func() { // the test waits until the done channel is closed
		defer close(done)
		r.p.runQueries(t.Context(), append(append(queries, also...), more...))
	}()
	for _, l := range append(others, logs...) {
		testkit.AwaitTrue(t, func() bool { return l.resultCount() == 1 }, "the query completes without waiting for another partition's log")
	}
	require.Zero(t, long[0].resultCount())
	close(free)
	<-done
	for _, l := range append(long, logs...) {
		require.Empty(t, l.queryErrs)
		require.True(t, l.result.Read)
		require.Equal(t, int32(2), l.result.Last)
	}
}

func TestLogIsReadIfATopicHasNoDescribeProducers(t *testing.T) {
	t.Parallel()
	for code, readsLog := range map[*kerr.Error]bool{
		kerr.InvalidRequest: true, kerr.UnsupportedVersion: true, kerr.InvalidTopicException: true,
		kerr.NotLeaderForPartition: false, kerr.UnknownServerError: false,
	} {
		t.Run(code.Message, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 1, nil)
			r.k.with(func() { r.k.describeError = code.Code })
			lanes, queries := r.dueQueries(offsets.QueryState, []int32{0}, 3)
			r.p.runQueries(t.Context(), queries)
			if !readsLog {
				require.NotEmpty(t, lanes[0].queryErrs)
				return
			}
			require.Empty(t, lanes[0].queryErrs)
			require.Equal(t, int32(2), lanes[0].result.Last)
		})
	}
}

func TestLongLogIsReadInSeveralRounds(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	r.p.scanLimit = 0 // each query sends only one Fetch request
	lanes, queries := r.dueQueries(offsets.QueryLog, []int32{0, 1}, 5)
	for _, l := range lanes {
		l.with(func() { l.querying = false })
		l.slot.queued.Store(false)
		l.slot.Wake() // the lane repeats its query until the scan is complete
	}
	for _, l := range lanes {
		testkit.AwaitTrue(t, func() bool { return l.resultCount() == 5 }, "the log is scanned to its end")
		for _, f := range l.queryErrs {
			require.Equal(t, "LOG_LONG", f.Code)
		}
		require.Len(t, l.queryErrs, 4)
	}
	for _, l := range lanes {
		require.True(t, l.result.Read)
		require.True(t, l.result.FromLogOnly)
		require.Equal(t, []int32{4, 4}, []int32{l.result.First, l.result.Last})
		require.Equal(t, []int64{0, 1, 2, 3, 4}, r.k.readsOf(l), "no offset is fetched twice")
	}

	// A query with different parameters restarts the log scan.
	r.p.scanLimit = time.Minute
	queries[0].From, queries[1].ProducerID = 2, 8
	r.p.runQueries(t.Context(), queries)
	require.Equal(t, []int64{2, 3, 4}, r.k.readsOf(lanes[0])[5:])
	require.Equal(t, []int64{0, 1, 2, 3, 4}, r.k.readsOf(lanes[1])[5:])
	require.False(t, lanes[1].result.Known)
}

func TestConcurrentLogScansAreLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, nil)
	var mu sync.Mutex
	now, most := 0, 0
	r.k.with(func() {
		r.k.hold = func(route.Partition) {
			mu.Lock()
			now++
			most = max(most, now)
			mu.Unlock()
			runtime.Gosched()
			mu.Lock()
			now--
			mu.Unlock()
		}
	})
	lanes, queries := r.dueQueries(offsets.QueryLog, []int32{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, 20)
	r.p.runQueries(t.Context(), queries)
	for _, l := range lanes {
		require.True(t, l.result.Read)
	}
	require.LessOrEqual(t, most, maxReads)
}
