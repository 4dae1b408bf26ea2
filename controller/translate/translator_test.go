package translate

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// worker is a reports.Client. Partition 0 is still moving to it.
type worker struct {
	reports.Client

	cutOff   bool // the worker cannot reach the target
	requests atomic.Int32
}

func (w *worker) Report(context.Context) (report status.Report, _ error) {
	if w.cutOff {
		report.Conditions = []status.Condition{status.TargetUnreachable.OfRoute("")}
	}
	return report, nil
}

func (w *worker) Translate(_ context.Context, p route.Partition, _ route.Offset) (route.Translation, error) {
	w.requests.Add(1)
	switch {
	case w.cutOff:
		return route.Translation{}, context.DeadlineExceeded
	case p.Partition == 0:
		return route.Translation{}, route.ErrNotFound
	}
	return route.Translation{Topic: p.Topic, Partition: p.Partition, TargetOffset: 7}, nil
}

type twoWorkers struct{}

func (twoWorkers) Workers(context.Context) (map[string]coordination.Endpoint, error) {
	return map[string]coordination.Endpoint{"w1": {Address: "w1"}, "w2": {Address: "w2"}}, nil
}

func TestEveryPartitionOfAGroupIsTranslatedOrHasAReason(t *testing.T) {
	t.Parallel()
	workers := map[string]*worker{"w1": {}, "w2": {cutOff: true}}
	pool := reports.NewPoller(reports.Deps{
		Directory:   twoWorkers{},
		NewClient:   func(endpoint coordination.Endpoint) reports.Client { return workers[endpoint.Address] },
		LiveWorkers: func() []string { return nil },
	})
	translator := New(Deps{
		Workers:      pool,
		TargetName:   func(string) string { return "" },
		OtherWriters: func(_, _ route.Partition) route.CopyOnly { return "" },
	})
	require.NoError(t, pool.Poll(t.Context()))
	clients, err := pool.Clients(t.Context())
	require.NoError(t, err)
	topic := coordination.Topic{Name: "orders", Partitions: 6, Assigned: coordination.Assignment{}}
	for p, owner := range []string{"w1", "w1", "w2", "w2", "gone"} {
		topic.Assigned[int32(p)] = map[string]string{owner: coordination.Online}
	}
	committed := groups.Offsets{{Topic: "not-mirrored"}: {Offset: 7}}
	for p := range int32(7) { // partition 5 has no owner, and partition 6 is not discovered yet
		committed[route.Partition{Topic: "orders", Partition: p}] = groups.Committed{Offset: 7}
	}

	state := &coordination.State{Topics: map[string]coordination.Topic{"orders": topic}}
	all := translator.translateAll(t.Context(), state, clients, committed, nil)
	require.Len(t, all, 7)
	for p, one := range all {
		require.EqualValues(t, p, one.Partition)
		translated := p == 1 || p == 4 || p == 5 // w1 also translates the partitions that have no live owner
		require.Equal(t, !translated, one.TargetOffset < 0 && one.Reason != "", one)
	}
	require.EqualValues(t, 1, workers["w2"].requests.Load())

	one := groups.Offsets{{Topic: "orders", Partition: 1}: {Offset: 7}}
	all = translator.translateAll(t.Context(), &coordination.State{}, clients, one, map[string]bool{"orders": true})
	require.Len(t, all, 1)
	require.EqualValues(t, 7, all[0].TargetOffset, "a promoted topic is not in the assignment")
}
