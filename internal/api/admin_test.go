package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
)

func TestWorkerStateAndReason(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		worker        controller.Load
		state, reason string
	}{
		{controller.Load{Live: true}, WorkerActive, ""},
		{controller.Load{Live: true, Spare: true}, WorkerStandby, ""},
		{controller.Load{Live: true, Draining: true, Spare: true}, WorkerDraining, ""},
		{controller.Load{Live: true, Silent: 20 * time.Second}, WorkerSilent, "20s"},
		{controller.Load{Live: true, Draining: true, Silent: 20 * time.Second}, WorkerDraining, "20s"},
		{controller.Load{Draining: true}, WorkerGone, ""},
	} {
		got := workerOf(row.worker)
		require.Equal(t, row.state, got.State)
		require.Contains(t, got.Reason, row.reason)
		require.Equal(t, row.reason == "", got.Reason == "")
	}
}
