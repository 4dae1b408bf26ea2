package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

// Merging batches requires recompression, so it is used only for partitions whose throughput is limited by the request
// rate.
func TestOnlyRequestBoundLanesMergeBatches(t *testing.T) {
	t.Parallel()
	of := func(codec batch.Codec) batch.Batch { return recode(batchSpec{numbers: []int{1, 2}}.bytes(), codec, 0) }
	for name, row := range map[string]struct {
		replicated bool
		rate       float64 // batches/s
		size       float64 // bytes
		ack        time.Duration
		codec      batch.Codec
		merged     bool
	}{
		"small batches, replicated":     {true, 1000, 8 << 10, time.Millisecond, batch.Lz4, true},
		"large batches, replicated":     {true, 1000, 200 << 10, time.Millisecond, batch.Lz4, false},
		"high batch rate, replicated":   {true, 5000, 8 << 10, time.Millisecond, batch.Lz4, false},
		"tiny batches, high latency":    {false, 5000, 8 << 10, 100 * time.Millisecond, batch.Lz4, true},
		"tiny batches, low latency":     {false, 5000, 8 << 10, time.Millisecond, batch.Lz4, false},
		"larger batches, high latency":  {false, 1000, 32 << 10, 100 * time.Millisecond, batch.Lz4, false},
		"high batch rate, high latency": {false, 20000, 8 << 10, 100 * time.Millisecond, batch.Lz4, false},
		"gzip, high latency":            {false, 5000, 8 << 10, 100 * time.Millisecond, batch.Gzip, false},
		"no measurements yet":           {true, 0, 0, 0, batch.Lz4, false},
	} {
		m := meter{batchRate: row.rate, rate: row.rate * row.size, minAck: row.ack}
		require.Equal(t, row.merged, m.requestBound(row.replicated, of(row.codec)), name)
	}
}
