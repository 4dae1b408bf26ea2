package logscan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Sequence numbers wrap at 2³¹. A batch that was written more than 2³⁰ records before the checkpoint therefore looks
// newer than the checkpoint.
func TestOldBatchesOfALongLogAreNotDeletedAsMisplaced(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.write(b.writer(), 0, 10) // sequences 0 to 9
	log := b.open()
	tail, err := log.Tail(t.Context(), func(int64) bool { return true }, Unlimited)
	require.NoError(t, err)
	const long = 1_200_000_000
	for name, row := range map[string]struct {
		sequence int32
		expected route.Offset
		found    bool
		prefix   route.Offset
	}{
		"short log":                    {100, 100, false, 0},
		"long log":                     {long, long, false, 0},
		"long log after a wrap":        {long, long + 1<<31, false, 0},
		"long log with another writer": {long, long + 5, true, 0},
		"misplaced":                    {0, 100, true, 10},
	} {
		next := Sent{ID: tail.ProducerID, Epoch: tail.ProducerEpoch, Sequence: row.sequence}
		found, prefix, err := log.Misplaced(t.Context(), next, row.expected)
		require.NoError(t, err, name)
		require.Equal(t, []any{row.found, row.prefix}, []any{found, prefix}, name)
	}
}
