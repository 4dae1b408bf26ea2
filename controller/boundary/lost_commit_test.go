package boundary

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// The source has a record, an aborted record, another record and the abort marker, all in one leader epoch.
func TestFailbackCopiesATransactionWhoseCommitARestoredDiskLost(t *testing.T) {
	t.Parallel()
	for wasCommitted, want := range map[bool]route.Offset{true: 1, false: 4} {
		p := numbered(0)
		source := embeddedLogs(t, 1)
		producer := kfaketest.NewClient(t, source.fake, kgo.TransactionalID("app"))
		require.NoError(t, source.send(p, noProducer, testRecord{0, 0}))
		require.NoError(t, producer.BeginTransaction())
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: p.Topic, Key: []byte("1")}).FirstErr())
		require.NoError(t, source.send(p, noProducer, testRecord{2, 2}))
		require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryAbort))

		target := embeddedLogs(t, 1)
		checkpoint := offsets.Checkpoint{Partition: p, ProducerID: 7, SourceOffset: 4, Opened: true, Sealed: true}
		var built offsets.MapBuilder
		for n := range 3 {
			if n != 1 || wasCommitted {
				require.NoError(t, target.send(p, batch.Producer{ID: 7, Sequence: checkpoint.Sequence}, testRecord{n, n}))
				built.Add(route.Offset(n), checkpoint.TargetOffset, 1)
				checkpoint.Sequence++
				checkpoint.TargetOffset++
			}
		}
		built.Add(checkpoint.SourceOffset, checkpoint.TargetOffset, 0)
		parts := []CutPartition{{Checkpoint: checkpoint.WithMap(&built), Target: p}}
		endings, failed := FindEndings(t.Context(), target.Cluster, parts)
		require.Empty(t, failed)
		parts[0].Ending = endings[p]

		found, failed := FindBoundaries(t.Context(), source.Cluster, target.Cluster, parts)
		require.Empty(t, failed)
		require.Equal(t, want, found[p].Checkpoint.SourceOffset)
	}
}
