package logscan

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestFirstRecordsSkipsMarkersButNotDeletedRecords(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	cl := kfaketest.NewClient(t, b.kc, kgo.DefaultProduceTopic(part.Topic), kgo.TransactionalID("txn"))
	now := time.UnixMilli(time.Now().UnixMilli())
	for i := range 3 { // records at the offsets 0, 2 and 4, each followed by a marker
		require.NoError(t, cl.BeginTransaction())
		require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Timestamp: now.Add(time.Duration(i) * time.Second)}).FirstErr())
		require.NoError(t, cl.EndTransaction(t.Context(), kgo.TryCommit))
	}
	_, err := kadm.NewClient(cl).DeleteRecords(t.Context(), kadm.Offsets{part.Topic: {0: {Topic: part.Topic, At: 2}}})
	require.NoError(t, err)
	for r, want := range map[Range]First{
		{From: 3, To: 6}:                    {Offset: 4, Found: true, Time: now.Add(2 * time.Second)},
		{From: 5, To: 6}:                    {Offset: 6},
		{From: 0, To: 6}:                    {Offset: 0, Found: true, Time: now.Add(time.Second)},
		{From: 0, To: 6, SkipDeleted: true}: {Offset: 2, Found: true, Time: now.Add(time.Second)},
	} {
		got, err := FirstRecords(t.Context(), b.client, map[route.Partition]Range{part: r})
		require.NoError(t, err)
		require.Equal(t, want, got[part], "%+v", r)
	}
}
