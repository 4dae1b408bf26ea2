package controller

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
)

// When a partition moves, it counts as started only after the new worker lists it in its status. No worker is queried
// unless a partition is moving.
func TestHandoverQueriesTheNewOwner(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	var state atomic.Value
	state.Store(api.StateStarting)
	w := serving(t, func(r *http.Request) (int, any) {
		requests.Add(1)
		return http.StatusOK, api.List[api.Partition]{Items: []api.Partition{
			{Topic: r.URL.Query().Get("topic"), Partition: 0, State: state.Load().(string)},
			{Topic: r.URL.Query().Get("topic"), Partition: 1, State: api.StateStarting},
		}}
	})
	b := newHandovers(poolOf(t, addresses{"w1": w.URL}), hclog.NewNullLogger())
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); b.run(ctx) }() // the test waits for this goroutine
	t.Cleanup(func() { cancel(); <-ended })
	require.Zero(t, requests.Load(), "no worker must be queried without a pending handover")
	require.False(t, b.Started("orders", "0", "w1"))
	require.Eventually(t, func() bool { b.Started("orders", "0", "w1"); return requests.Load() >= 2 }, 10*time.Second, 5*time.Millisecond)
	require.False(t, b.Started("orders", "0", "w1"), "it is starting")
	state.Store(api.StateMirroring)
	require.Eventually(t, func() bool { return b.Started("orders", "0", "w1") }, 10*time.Second, 5*time.Millisecond)
	require.False(t, b.Started("orders", "1", "w1"))
	require.False(t, b.Started("orders", "0", "w2"), "a worker without an address")
	require.True(t, b.Started("orders", "zero", "w1"), "a name that is not a Kafka partition does not delay a handover")
}

// The partition moves away from a worker and back.
func TestHandoverQueriesAReturningOwnerAgain(t *testing.T) {
	t.Parallel()
	b := newHandovers(poolOf(t, addresses{}), hclog.NewNullLogger())
	require.False(t, b.Started("orders", "0", "w1"))
	for _, one := range b.pending {
		one.started = true
	}
	require.True(t, b.Started("orders", "0", "w1"))
	for _, one := range b.pending {
		one.checked = time.Now().Add(-time.Hour)
	}
	require.False(t, b.Started("orders", "0", "w1"), "the result of an earlier handover must not be reused")
}
