package api

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

// The fake mirror reports that it has reached all log end offsets, so these wait requests can fail only because of the
// state of the route or of a partition.
func TestWaitDoesNotSucceedOnOffsetsAlone(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		partition Partition
		caughtUp  bool
	}{
		"mirroring":               {Partition{State: StateMirroring}, true},
		"paused without lag":      {Partition{State: StatePaused}, true},
		"halted without lag":      {Partition{State: StateHalted}, false},
		"paused with lag":         {Partition{State: StatePaused, LagRecords: 1}, false},
		"paused with unknown lag": {Partition{State: StatePaused, LagRecords: -1}, false},
		"paused and at risk":      {Partition{State: StatePaused, Risk: "short retention"}, false},
		"starting":                {Partition{State: StateStarting}, false},
		"unassigned":              {Partition{State: StateUnassigned}, false},
		"suspended":               {Partition{State: StateSuspended}, false},
		"degraded":                {Partition{State: StateDegraded}, false},
		"unknown lag":             {Partition{State: StateMirroring, LagRecords: -1}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			row.partition.Topic = "orders"
			h.mirror.snapshot.Partitions = []Partition{{Topic: "bills", State: StateMirroring}, row.partition}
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
	for _, state := range []string{StateStarting, StateSuspended, StateDraining, StateDegraded} {
		h.mirror.snapshot = Snapshot{State: state, Partitions: []Partition{{Topic: "orders", State: StateMirroring}}}
		code, _, _ := h.do(t, "GET", "/api/v1/wait?timeout=1ms")
		require.Equal(t, http.StatusRequestTimeout, code, state)
	}
}

func TestPartitionsAtRiskCountLikeHaltedOnes(t *testing.T) {
	t.Parallel()
	atRisk := Partition{Topic: "orders", State: StateDegraded, Reason: "short retention", Risk: "short retention"}
	for name, row := range map[string]struct {
		other Partition
		ready bool
		state string
	}{
		"another partition is healthy": {Partition{Topic: "bills", State: StateMirroring}, true, StateMirroring},
		"the other one is halted":      {Partition{Topic: "bills", State: StateHalted}, false, StateMirroring},
		"all are at risk":              {Partition{Topic: "bills", State: StateDegraded, Risk: "compacted"}, false, StateDegraded},
	} {
		h := newHarness(t)
		h.mirror.snapshot.Partitions = []Partition{atRisk, row.other}
		var ready Readiness
		_, _, body := h.do(t, "GET", "/readyz")
		require.NoError(t, json.Unmarshal([]byte(body), &ready))
		require.Equal(t, row.ready, ready.Ready, name)
		require.Contains(t, ready.AtRisk, "orders-0", name)

		var status Status
		_, _, body = h.do(t, "GET", "/api/v1/status")
		require.NoError(t, json.Unmarshal([]byte(body), &status))
		require.Equal(t, row.state, status.Route.State, name)
		require.Contains(t, status.Route.Warnings, "orders-0: short retention", name)
	}
}

func TestWaitReportsAnObstacleOfTheMirrorThatItsSnapshotLacks(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.mirror.snapshot.Partitions = []Partition{{Topic: "orders", State: StateMirroring}}
	h.mirror.err = &ObstacleError{Reason: "orders-0 is starting"}
	code, _, body := h.do(t, "GET", "/api/v1/wait?timeout=1ms")
	require.Equal(t, http.StatusRequestTimeout, code)
	require.Contains(t, body, "orders-0 is starting")
}
