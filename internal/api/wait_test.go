package api

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

// The fake mirror reports that it has reached all log end offsets, so these wait requests can fail only because of the
// state of the route or of a partition.
func TestWaitDoesNotSucceedOnOffsetsAlone(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		partition status.Partition
		caughtUp  bool
	}{
		"mirroring":               {partition("orders", 0, 0), true},
		"paused without lag":      {partition("orders", 0, 0, status.PartitionPaused), true},
		"halted without lag":      {partition("orders", 0, 0, status.SourceTruncated), false},
		"paused with unknown lag": {partition("orders", 0, -1, status.PartitionPaused), false},
		"paused and at risk":      {partition("orders", 0, 0, status.PartitionPaused, status.ConfigConflict), false},
		"starting":                {partition("orders", 0, 0, status.PartitionNotStarted), false},
		"unassigned":              {partition("orders", 0, 0, status.NoWorker), false},
		"suspended":               {partition("orders", 0, 0, status.WorkerSuspended), false},
		"degraded":                {partition("orders", 0, 0, status.TargetFailing), false},
		"unknown lag":             {partition("orders", 0, -1), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			h.mirror.partitions = []status.Partition{partition("bills", 0, 0), row.partition}
			for _, query := range []string{"topic=orders", "topic=", "lag=100"} {
				code, _, body := h.do(t, "GET", "/api/v1/wait?timeout=1ms&"+query)
				if row.caughtUp {
					require.Equal(t, http.StatusOK, code, body)
					continue
				}
				require.Equal(t, http.StatusRequestTimeout, code, body)
				require.Contains(t, body, "orders-0")
			}
			code, _, body := h.do(t, "GET", "/api/v1/wait?timeout=1ms&topic=bills")
			require.Equal(t, http.StatusOK, code, "another topic is not affected: %s", body)
		})
	}
}

func TestWaitDoesNotSucceedWhileTheRouteIsNotMirroring(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.mirror.partitions = []status.Partition{partition("orders", 0, 0)}
	for _, cause := range []status.Code{status.RouteStarting, status.WorkerSuspended, status.Draining, status.TargetUnreachable} {
		h.mirror.conditions = []status.Condition{cause.OfRoute("")}
		code, _, body := h.do(t, "GET", "/api/v1/wait?timeout=1ms")
		require.Equal(t, http.StatusRequestTimeout, code, cause)
		require.Contains(t, body, cause.Entry().Summary)
	}
}

func TestWaitFailsIfTheTargetHasLostRecords(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.mirror.partitions, h.mirror.lost = []status.Partition{partition("orders", 0, 0)}, errors.New("orders-0 ends at offset 3")
	code, _, body := h.do(t, "GET", "/api/v1/wait")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Contains(t, body, "orders-0 ends at offset 3")
}

func TestWaitDoesNotSucceedWhileATransactionHidesMirroredRecords(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	orders := partition("orders", 0, 0)
	h.mirror.partitions = []status.Partition{partition("bills", 0, 0), orders}
	h.mirror.differences = []status.Condition{status.TargetTransactionOpen.OfPartition(orders.Source(), "")}

	code, _, body := h.do(t, "GET", "/api/v1/wait?timeout=1ms&topic=orders")
	require.Equal(t, http.StatusRequestTimeout, code, body)
	require.Contains(t, body, status.TargetTransactionOpen.Entry().Summary)

	code, _, body = h.do(t, "GET", "/api/v1/wait?timeout=1ms&topic=bills")
	require.Equal(t, http.StatusOK, code, body)
}

func TestWaitWarnsIfTheClustersWereNotCompared(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.mirror.partitions = []status.Partition{partition("orders", 0, 0)}
	h.mirror.differences = []status.Condition{status.ClustersNotCompared.OfRoute("")}

	code, _, body := h.do(t, "GET", "/api/v1/wait?timeout=1ms")
	require.Equal(t, http.StatusOK, code, body)
	require.Contains(t, body, status.ClustersNotCompared.Entry().Summary)
}

// deposedMirror has caught up while its route is starting. It loses the leadership after the first status that follows
// ConfirmTarget, as when an older process joins.
type deposedMirror struct{ fakeMirror }

func (m *deposedMirror) Status() *status.Status {
	current := m.fakeMirror.Status()
	if m.compared.Load() && !m.partial {
		current.Route.State = status.StateStarting
		m.partial = true
		m.err = errNoLeader
	}
	return current
}

func TestWaitCanBeRetriedIfTheLeaderChangesWhileTheRouteStarts(t *testing.T) {
	t.Parallel()
	mirror := &deposedMirror{}
	mirror.partitions = []status.Partition{partition("orders", 0, 0)}
	request := httptest.NewRequest(http.MethodGet, "/api/v1/wait", http.NoBody)

	err := waiter{mirror: mirror}.wait(httptest.NewRecorder(), request, waitInput{timeout: time.Minute})
	require.Equal(t, unavailable(whyNotCaughtUp(mirror.Status(), "", errNoLeader.Error())), err)
}
