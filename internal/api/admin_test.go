package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

func TestAWorkerIsShownAsItStands(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		worker        controller.Load
		state, reason string
	}{
		{controller.Load{Worker: coordination.Worker{Live: true}}, WorkerActive, ""},
		{controller.Load{Worker: coordination.Worker{Live: true}, Standby: true}, WorkerStandby, ""},
		{controller.Load{Worker: coordination.Worker{Live: true, Draining: true}, Standby: true}, WorkerDraining, ""},
		{controller.Load{Worker: coordination.Worker{Live: true}, Silent: 20 * time.Second}, WorkerSilent, "it has not answered for 20s"},
		{controller.Load{Worker: coordination.Worker{Live: true, Draining: true}, Silent: 20 * time.Second}, WorkerDraining, "it has not answered for 20s"},
		{controller.Load{Worker: coordination.Worker{Draining: true}}, WorkerGone, ""},
	} {
		is := workerOf(row.worker)
		require.Equal(t, row.state, is.State)
		require.Equal(t, row.reason, is.Reason)
	}
}
