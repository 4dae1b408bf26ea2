package boundary

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/offsets"
)

// Regression test: with a checkpoint from the time of the padding, a failover also deleted the records that were copied
// after the padding.
func TestFailoverWithAnOutdatedPaddingDeletesOnlyFillers(t *testing.T) {
	t.Parallel()
	const fillerID, recordID = 7, 8
	l := embeddedLogs(t, 1)
	p := numbered(0)
	require.NoError(t, l.send(p, batch.Producer{ID: fillerID}, testRecord{-1, 0}, testRecord{-1, 1}))
	require.NoError(t, l.send(p, batch.Producer{ID: recordID}, testRecord{2, 2}, testRecord{3, 3}))
	part := CutPartition{Checkpoint: offsets.NotStarted(p), Target: p}
	part.Checkpoint.ProducerID = recordID
	part.Checkpoint.Padding = offsets.Padding{ProducerID: fillerID, To: 2}

	endings, failed := FindEndings(t.Context(), l.Cluster, []CutPartition{part})
	require.Empty(t, failed)
	part.Ending = endings[p]
	require.NoError(t, l.DeleteFillers(t.Context(), &part, func(_, _ string) error { return nil }))

	require.EqualValues(t, 2, l.fake.PartitionInfo("t", 0).LogStartOffset)
}
