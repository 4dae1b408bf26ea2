package deadletter

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestRecordsOfABatchAreHandledOneByOne(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile("../kafka/batch/testdata/golden/v2-zstd-many.bin")
	require.NoError(t, err)
	b, _, err := batch.Next(data)
	require.NoError(t, err)
	from := b.BaseOffset() + 1
	want, got := map[route.Offset]uint64{}, map[route.Offset]uint64{}
	require.NoError(t, batch.Each(b, func(r *batch.Record) error {
		if r.Offset >= from {
			want[r.Offset] = r.Digest()
		}
		return nil
	}))
	w := &pass{handle: func(_ context.Context, _ route.Partition, record batch.Piece) error {
		require.EqualValues(t, 1, record.Batch.Records())
		require.NotContains(t, got, record.First)
		return batch.Each(record.Batch, func(r *batch.Record) error {
			got[record.First] = r.Digest()
			return nil
		})
	}}
	next, err := w.processBatch(t.Context(), route.Partition{}, b, from)
	require.NoError(t, err)
	require.Equal(t, b.NextOffset(), next)
	require.NotEmpty(t, want)
	require.Equal(t, want, got)
}
