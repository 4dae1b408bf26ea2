package boundary

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestForeignRecordsLateInALongRangeAreFound(t *testing.T) {
	t.Parallel()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	worker := kfaketest.NewClient(t, fake, kgo.ProducerLinger(0))
	other := kfaketest.NewClient(t, fake, kgo.ProducerLinger(0))
	send := func(producer *kgo.Client, n int) *kgo.Record {
		records := make([]*kgo.Record, n)
		for i := range records {
			records[i] = &kgo.Record{Topic: "orders"}
		}
		require.NoError(t, producer.ProduceSync(t.Context(), records...).FirstErr())
		return records[n-1]
	}
	last := send(worker, maxUnprovenOffsets+1)
	var want []route.Offset
	for range maxForeignRanges + 1 { // more than one step finds
		want = append(want, route.Offset(send(other, 1).Offset))
		last = send(worker, 1)
	}

	end := route.Offset(last.Offset + 1)
	var built offsets.MapBuilder
	built.Cover(2*end, end, 1)
	checkpoint := offsets.Checkpoint{Partition: orders(), ProducerID: last.ProducerID, SourceOffset: 2 * end, TargetOffset: end}
	parts := []CutPartition{{Checkpoint: checkpoint.WithMap(&built), Target: orders()}}
	client, err := wire.NewClient(cluster.Config{Name: "c", Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	target := &Cluster{ReadCommitted: true, Client: client}
	listed := logscan.Describe(t.Context(), client, []string{"orders"}, time.Minute)

	search := func(from Searched) (found []route.Offset) {
		for range 100 {
			steps, failed := target.ContinueSearch(t.Context(), parts, listed, map[route.Partition]Searched{orders(): from})
			require.Empty(t, failed)
			for _, gap := range steps[orders()].Gaps {
				found = append(found, gap.From)
			}
			from = steps[orders()].Searched
			if len(parts[0].Unsearched(0, from)) == 0 {
				break
			}
		}
		return found
	}
	require.Equal(t, want, search(Searched{}))
	require.Empty(t, search(parts[0].SearchEnd(listed)))
}
