package cutover

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

func TestFailedRecheckOfDeletedRecordsIsReported(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.Send(&kgo.Record{Topic: "orders", Timestamp: time.Now().AddDate(0, 0, -7)})
		w.a.produce("orders", 1)
		m := w.run()
		m.checkpointed()
		require.NoError(t, w.b.fake.DeleteRecords("orders", 0, 1))
		require.Empty(t, m.checkpointed().Blockers)

		fault := w.a.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		m.awaitCondition(status.LogStartsNotCompared, true)
		fault.Remove()
		m.awaitCondition(status.LogStartsNotCompared, false)
	})
}

func TestNewLeaderIsNotReadyAfterAFailedSearch(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.mirroringUsers("first=1").Stop()
		w.b.setUsers("foreign=1")
		fault := w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: users, Err: kerr.KafkaStorageError, Count: -1})

		m := w.run()
		since := time.Now()
		m.awaitVerdict(m.Route, func(s *api.Status) bool {
			require.Equal(t, status.NotReady, s.Route.Failover)
			return time.Since(since) > 10*time.Second
		})
		fault.Remove()
		m.awaitCondition(status.ClustersNotCompared, false)
	})
}

// withLongRange starts a process whose offset map has only one inexact range. Near the end of that range, the standby has
// separate records of another producer, which are no known gaps.
func (w *world) withLongRange(foreign int) *process {
	w.t.Helper()
	w.topics = withoutLocalUsers
	w.extra = "offsets: {dir: $DIR/long}"
	m := w.mirroringUsers("first=1")
	records := make([]*kgo.Record, 1<<14)
	for i := range records {
		records[i] = &kgo.Record{Topic: users, Key: []byte("a"), Value: []byte("1")}
	}
	w.a.Send(records...)
	m.caughtUp()
	for range foreign {
		w.b.setUsers("foreign=1")
		w.a.setUsers("local=1 a=2")
		m.caughtUp()
	}
	m.Stop()

	ctx := w.t.Context()
	store, err := storetest.OpenDir(filepath.Join(w.directory(), "long"))
	require.NoError(w.t, err)
	p := route.Partition{Topic: users}
	stored, err := store.Load(ctx, []route.Partition{p})
	require.NoError(w.t, err)
	var thinned offsets.MapBuilder
	thinned.Cover(stored[p].SourceOffset, stored[p].TargetOffset, 1)
	require.NoError(w.t, store.Save(ctx, []offsets.Checkpoint{stored[p].WithMap(&thinned)}))
	remove := func(string, []offsets.Gap, bool) ([]offsets.Gap, bool) { return nil, false }
	require.NoError(w.t, offsets.Gaps(store).Update(ctx, []string{users}, remove))
	require.NoError(w.t, store.Close())

	m = w.run()
	m.caughtUp()
	return m
}

func TestUnfinishedSearchHidesNoForeignRecord(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		const foreign = 40 // more than two checks find
		m := w.withLongRange(foreign)
		plan, err := m.request(request{Kind: cutover.Rebuild, Topics: []string{users}, DryRun: true})
		require.NoError(t, err)
		require.NotEmpty(t, plan.UniqueRecords)
		require.NotContains(t, codes(plan.Warnings), status.CompactionAssumed)

		require.Contains(t, conditionCodes(m.currentVerdict().Conditions), status.ClustersNotCompared)
		m.awaitCondition(status.ClustersNotCompared, false)
		require.Len(t, m.gaps(), foreign)
	})
}

func TestLongSearchIsNotRepeatedAfterAnElection(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.withLongRange(0)
		m.awaitCondition(status.ClustersNotCompared, false)

		w.b.elect(1)
		require.NotContains(t, codes(m.previewPromote().Warnings), status.ClustersNotCompared)
	})
}
