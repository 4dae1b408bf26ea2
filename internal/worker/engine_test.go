package worker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/mirror"
)

func TestConnectorConfig(t *testing.T) {
	t.Parallel()
	f := config.Default()
	f.Route.On["diverged"], f.Route.On["refused"] = "recopy", "skip"
	f.Route.Start, f.Worker.InFlight, f.Worker.Memory = "24h", "4MiB", conf.Bytes(1<<30)
	c, err := Config(&f, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
	require.NoError(t, err)
	require.Equal(t, "2026-01-01T03:04:05Z", c.Start)
	require.Equal(t, int64(4<<20), c.InFlightBytes)
	require.Equal(t, int64(1<<30), c.MemoryBytes)
	require.Equal(t, mirror.Policies{Truncated: mirror.Continue, Recreated: mirror.Continue, Diverged: mirror.Recopy, Deleted: mirror.Halt, TargetLost: mirror.Halt, ForeignWriter: mirror.Continue, Oversized: mirror.Halt, Refused: mirror.Skip}, c.On)
	require.Equal(t, "{topic}.dead-letter", c.DeadLetter)
	require.Equal(t, f.Spill(), c.Spill)
	require.NoError(t, c.Validate())
}

// Regression test: if a configuration file passes validation, the worker must also accept it at startup.
func TestValidFileIsAcceptedByTheConnector(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(w *config.Worker){
		"longest linger":          func(w *config.Worker) { w.Linger = conf.Duration(500 * time.Millisecond) },
		"linger too long":         func(w *config.Worker) { w.Linger = conf.Duration(501 * time.Millisecond) },
		"commit interval":         func(w *config.Worker) { w.CommitInterval = conf.Duration(10 * time.Millisecond) },
		"commit interval too low": func(w *config.Worker) { w.CommitInterval = conf.Duration(10*time.Millisecond - 1) },
		"memory":                  func(w *config.Worker) { w.Memory = 64 << 20 },
		"memory too low":          func(w *config.Worker) { w.Memory = 64<<20 - 1 },
		"no streams":              func(w *config.Worker) { w.Streams = 0 },
		"no fetchers":             func(w *config.Worker) { w.Fetchers = 0 },
		"no shutdown timeout":     func(w *config.Worker) { w.ShutdownTimeout = 0 },
		"in flight":               func(w *config.Worker) { w.InFlight = "1" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := config.Default()
			change(&f.Worker)
			c, err := Config(&f, time.Now())
			require.NoError(t, err)
			require.Equal(t, c.Validate() == nil, f.ValidateWorker() == nil, "%v, but %v", f.ValidateWorker(), c.Validate())
		})
	}
}
