package logscan

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// logOf returns a log with the given records, in batches of three.
func logOf(t *testing.T, records []kgo.Record) Log {
	t.Helper()
	b := newBroker(t)
	writer := b.writer()
	for some := range slices.Chunk(records, 3) {
		var pointers []*kgo.Record
		for _, r := range some {
			pointers = append(pointers, &r)
		}
		require.NoError(t, writer.ProduceSync(t.Context(), pointers...).FirstErr())
	}
	log, err := Open(t.Context(), b.client, part, true)
	require.NoError(t, err)
	return log
}

func numbered(first, end int) (records []kgo.Record) {
	for n := first; n < end; n++ {
		records = append(records, kgo.Record{Value: []byte(strconv.Itoa(n)), Timestamp: time.UnixMilli(1)})
	}
	return records
}

// withoutCopy returns the offsets of the records for which a search finds no copy.
func withoutCopy(t *testing.T, search CopySearch) (offsets []int) {
	t.Helper()
	next := search.Log.Start
	require.NoError(t, search.Run(t.Context(), func(offset, copyOffset route.Offset) {
		require.Equal(t, next, offset, "each record is visited once, in order")
		next++
		if copyOffset == route.NoOffset {
			offsets = append(offsets, int(offset))
		}
	}))
	require.Equal(t, search.Log.End, next)
	return offsets
}

func TestCopySearchFindsExactlyTheRecordsWithoutACopy(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		random := rand.New(rand.NewPCG(seed, 0))
		var own, other []kgo.Record
		var want []int
		// Runs that only one log has, up to several windows long, alternate with common records.
		for n := 0; n < 200; {
			exclusive := numbered(n, n+random.IntN(30))
			n += len(exclusive)
			if random.IntN(2) == 0 {
				other = append(other, exclusive...)
			} else {
				for _, r := range exclusive {
					want = append(want, len(own))
					own = append(own, r)
				}
			}
			if n >= 200 {
				break
			}
			common := numbered(n, n+1+random.IntN(10))
			n += len(common)
			own = append(own, common...)
			other = append(other, common...)
		}

		search := CopySearch{Log: logOf(t, own), Other: logOf(t, other), Window: 8}
		require.Equal(t, want, withoutCopy(t, search), "seed %d", seed)
	}
}

func TestCopySearchComparesWholeRecords(t *testing.T) {
	t.Parallel()
	at := time.UnixMilli(1)
	tenant := kgo.RecordHeader{Key: "tenant", Value: []byte("1")}
	added := kgo.RecordHeader{Key: "origin", Value: []byte("a")}
	own := []kgo.Record{
		{Value: []byte("twice"), Timestamp: at},
		{Value: []byte("twice"), Timestamp: at},
		{Value: []byte("key"), Timestamp: at, Key: []byte("k")},
		{Value: []byte("timestamp"), Timestamp: at},
		{Value: []byte("header"), Timestamp: at, Headers: []kgo.RecordHeader{tenant}},
		{Value: []byte("added"), Timestamp: at, Headers: []kgo.RecordHeader{tenant}},
		{Value: []byte("added here"), Timestamp: at, Headers: []kgo.RecordHeader{added}},
	}
	other := []kgo.Record{
		{Value: []byte("twice"), Timestamp: at},
		{Value: []byte("key"), Timestamp: at},
		{Value: []byte("timestamp"), Timestamp: at.Add(time.Millisecond)},
		{Value: []byte("header"), Timestamp: at},
		{Value: []byte("added"), Timestamp: at, Headers: []kgo.RecordHeader{tenant, added, added}},
		{Value: []byte("added here"), Timestamp: at},
	}
	search := CopySearch{
		Log: logOf(t, own), Other: logOf(t, other), Window: 100,
		AddedHeaders: []batch.Header{{Key: added.Key, Value: added.Value}},
	}
	require.Equal(t, []int{1, 2, 3, 4}, withoutCopy(t, search))

	search.Other.Start = 1 // within a batch, as after DeleteRecords
	require.Equal(t, []int{0, 1, 2, 3, 4}, withoutCopy(t, search))

	search.ExpiredBefore = at.UnixMilli() + 1
	require.Len(t, withoutCopy(t, search), len(own))

	search.ExpiredBefore = 0
	search.Other = Log{}
	require.Len(t, withoutCopy(t, search), len(own))
}
