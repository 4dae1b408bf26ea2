package mirror

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestRawOrRewritten(t *testing.T) {
	t.Parallel()
	keep := func(*batch.Record) (batch.Verdict, error) { return batch.Keep, nil }
	none := func(*batch.Record) (batch.Verdict, error) { return batch.Drop, nil }
	odd := func(r *batch.Record) (batch.Verdict, error) {
		if numberOf(t, r)%2 == 0 {
			return batch.Drop, nil
		}
		return batch.Keep, nil
	}
	four := batchSpec{base: 10, numbers: []int{10, 11, 12, 13}}
	for _, row := range []struct {
		name string
		plan Plan
		at   route.Offset
		in   batchSpec
		want [][]int // the expected record numbers of each output batch
		raw  bool
	}{
		{"unchanged", Plan{}, 10, four, [][]int{{10, 11, 12, 13}}, true},
		{"a hole before it", Plan{}, 3, four, [][]int{{10, 11, 12, 13}}, true},
		{"compacted", Plan{}, 10, batchSpec{base: 10, numbers: []int{10, 13}, deltas: []int{0, 3}}, [][]int{{10, 13}}, false},
		{"position inside the batch", Plan{}, 12, four, [][]int{{12, 13}}, false},
		{"too large for the target", Plan{MaxBatchBytes: batch.HeaderSize + 24}, 10, four, [][]int{{10, 11}, {12, 13}}, false},
		{"just fits", Plan{MaxBatchBytes: len(four.bytes())}, 10, four, [][]int{{10, 11, 12, 13}}, true},
		{"append time kept", Plan{KeepAppendTime: true}, 10, batchSpec{base: 10, numbers: []int{10}, appendTime: true}, [][]int{{10}}, false},
		{"append time not kept", Plan{}, 10, batchSpec{base: 10, numbers: []int{10}, appendTime: true}, [][]int{{10}}, true},
		{"zstd not supported", Plan{Codecs: Codecs{}.WithoutZstd()}, 10, batchSpec{base: 10, numbers: []int{10, 11}, codec: "zstd"}, [][]int{{10, 11}}, false},
		{"zstd supported", Plan{}, 10, batchSpec{base: 10, numbers: []int{10, 11}, codec: "zstd"}, [][]int{{10, 11}}, true},
		{"scanned, all kept", Plan{Records: keep}, 10, four, [][]int{{10, 11, 12, 13}}, true},
		{"some dropped", Plan{Records: odd}, 10, four, [][]int{{11, 13}}, false},
		{"all dropped", Plan{Records: none}, 10, four, nil, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, firstAt(row.at), row.plan)
			r.respond(fresh)
			r.feed(14, row.in)
			seq := int32(0)
			for _, want := range row.want {
				b := r.take(seq, want...)
				require.Equal(t, route.Offset(0), b.BaseOffset())
				require.False(t, b.AppendTime())
				require.True(t, row.plan.Codecs.accepts(b.Codec()))
				if row.raw {
					require.Equal(t, []byte(row.in.bytes()[batch.HeaderSize:]), []byte(b[batch.HeaderSize:]), "the payload was modified")
				}
				if row.plan.KeepAppendTime {
					require.Equal(t, row.in.bytes().MaxTimestamp(), b.MaxTimestamp())
				}
				r.ok(route.Offset(seq))
				require.Equal(t, row.raw, r.lane.Status().Path == "raw")
				seq += int32(len(want))
			}
			require.Zero(t, r.lane.Next())
			require.Zero(t, r.pool.Budget().Used())
			c := r.commit()
			require.Equal(t, route.Offset(14), c.SourceOffset)
			require.Equal(t, seq, c.Sequence)
		})
	}
}

func TestLegacyBatchIsConverted(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.respond(fresh)
	// one message of format 1 (KIP-32): offset 0, null key, value "0 "
	m := []byte{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 24, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 3, 232, 255, 255, 255, 255, 0, 0, 0, 2, '0', ' '}
	s := r.pool.Get(len(m), 0)
	copy(s.Bytes(), m)
	b, _, err := batch.Next(s.Bytes())
	require.NoError(t, err)
	r.lane.Append(0, s, []batch.Batch{b}, route.Position{Offset: 1, LeaderEpoch: -1}, route.LogOffsets{LastStable: 1, End: 1})
	s.Release()
	r.handle()
	require.Equal(t, int8(2), r.take(0, 0).Magic())
	r.ok(0)
	require.Equal(t, route.Offset(1), r.commit().SourceOffset)
}

func TestUnreadableBatchHaltsAfterTheReadableOnes(t *testing.T) {
	t.Parallel()
	damaged := false
	plan := Plan{Records: func(rec *batch.Record) (batch.Verdict, error) {
		if damaged && numberOf(t, rec) == 2 {
			return batch.Keep, errors.New("damaged")
		}
		return batch.Keep, nil
	}}
	r := newRig(t, firstAt(0), plan)
	damaged = true
	r.respond(fresh)
	ms := []batchSpec{{base: 0, numbers: []int{0, 1}}, {base: 2, numbers: []int{2}}, {base: 3, numbers: []int{3}}}
	r.feed(4, ms...)
	r.take(0, 0, 1)
	r.ok(0)
	require.Equal(t, status.StateHalted, shown(r.lane).State)
	require.Zero(t, r.pool.Budget().Used())
	require.Equal(t, 1, r.countEvents(events.PartitionHalted))
	require.Equal(t, route.Offset(2), r.commit().SourceOffset)
	damaged = false
	r.lane.Retry()
	at, _, capacity := r.lane.Want()
	require.Equal(t, route.Offset(2), at.Offset)
	require.Positive(t, capacity)
	r.feed(4, ms[1:]...)
	r.take(2, 2)
	r.take(3, 3)
	r.ok(2)
	r.ok(3)
	require.Equal(t, status.StateMirroring, shown(r.lane).State)
}

func TestLaneResetWhileTheStreamHandlesABatch(t *testing.T) {
	t.Parallel()
	var r *rig
	during := func() {}
	r = newRig(t, firstAt(0), Plan{Records: func(*batch.Record) (batch.Verdict, error) {
		during()
		return batch.Keep, nil
	}})
	r.confirmFirst()
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	r.take(2, 2)
	during = func() { // the lane halts and is reset while its next batch is being prepared
		during = func() {}
		r.fail(route.Rejected)
	}
	r.feed(4, batchSpec{base: 3, numbers: []int{3}})
	require.Equal(t, status.StateHalted, shown(r.lane).State)
	require.Zero(t, r.pool.Budget().Used())
	at, _, _ := r.lane.Want()
	require.Equal(t, route.Offset(2), at.Offset)
}
