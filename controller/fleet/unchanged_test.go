package fleet

import (
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
)

// movingWorker has one partition.
type movingWorker struct {
	fakeWorker

	acked atomic.Int64
}

func (w *movingWorker) Snapshot() api.Snapshot {
	return api.Snapshot{State: api.StateMirroring, Partitions: []api.Partition{{Topic: "orders", Acked: route.Offset(w.acked.Load())}}}
}

func TestPollDecodesPartitionsOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	worker := &movingWorker{}
	server, err := api.New(api.DefaultConfig(), api.Deps{Log: hclog.NewNullLogger(), Registry: prometheus.NewRegistry(), Mirror: worker})
	require.NoError(t, err)
	listener := httptest.NewServer(server)
	t.Cleanup(listener.Close)
	pool := poolOf(t, addresses{"w1": listener.URL})
	poll := func() *api.Partition {
		require.NoError(t, pool.Poll(t.Context()))
		require.Empty(t, pool.Silent())
		return pool.current().byWorker["w1"].index[route.Partition{Topic: "orders"}]
	}
	first := poll()
	require.Same(t, first, poll())
	worker.acked.Store(7)
	require.EqualValues(t, 7, poll().Acked)
}
