package boundary

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func orders() route.Partition { return route.Partition{Topic: "orders"} }

// newCluster returns a cluster whose topic orders has n records of a size in bytes.
func newCluster(t *testing.T, n, size int) *Cluster {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	producer := kfaketest.NewClient(t, fake, kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0))
	for range n { // all records are equal, also between two clusters
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Value: make([]byte, size), Timestamp: time.UnixMilli(1)}).FirstErr())
	}
	client, err := wire.NewClient(cluster.Config{Name: "c", Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return &Cluster{ReadCommitted: true, Client: client}
}

func TestGapIsReadInPages(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 12, pageBytes/8)
	var pages [][]route.Offset
	for from := route.Offset(1); from >= 0; {
		page, err := c.ReadGap(t.Context(), orders(), route.TopicID{}, from, 11)
		require.NoError(t, err)
		pages, from = append(pages, []route.Offset{page.Records[0].Offset, page.Records[len(page.Records)-1].Offset}), page.Next
	}
	require.Equal(t, [][]route.Offset{{1, 8}, {9, 10}}, pages)
}

func TestExportCountsEveryRemovedRecord(t *testing.T) {
	t.Parallel()
	l, p := embeddedLogs(t, 1), numbered(0)
	for i, key := range []int{0, 1, 2, 2, 3} {
		require.NoError(t, l.send(p, noProducer, testRecord{key, i}))
	}
	require.NoError(t, l.mark(p, 7))
	require.NoError(t, l.fake.DeleteRecords("t", 0, 1))
	l.fake.Compact()
	page, err := l.ReadGap(t.Context(), p, route.TopicID{}, 0, 8)
	require.NoError(t, err)
	require.Len(t, page.Records, 3)
	require.EqualValues(t, 3, page.Deleted, "one deleted and two truncated records")
	require.EqualValues(t, 1, page.Compacted)
}
