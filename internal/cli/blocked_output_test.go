package cli

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// blockedWriter blocks every write until the test ends, like a pager or a terminal after Ctrl-S.
type blockedWriter struct{ free chan struct{} }

// Write blocks until the writer is released.
func (s blockedWriter) Write(text []byte) (int, error) {
	<-s.free
	return len(text), nil
}

// Blocked output must delay neither mirroring nor shutdown.
func TestBlockedOutputDoesNotBlockMirror(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t)
	fill(t, source, "orders", sampleRecords()...)
	listen := harness.FreeAddress(t)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	out := blockedWriter{make(chan struct{})}
	t.Cleanup(func() { close(out.free) })
	done := make(chan int, 1)
	go func() { // exits when ctx is canceled; the test waits for the done channel
		done <- Run(ctx, []string{
			"run", "--listen", listen, "--state", filepath.Join(t.TempDir(), "state"), "--topics", "orders", "--log-level", "trace",
			"--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0],
		}, out, out)
	}()
	for range 2 {
		exits(t, exitOK, "wait --topics orders --timeout 2m --api", listen)
		fill(t, source, "orders", sampleRecords()...)
	}
	stop()
	require.Equal(t, exitOK, testkit.Receive(t, done))
}

// A failed process must exit even if its output is blocked, so that its supervisor can restart it.
func TestFailedProcessExitsDespiteBlockedOutput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // a deadlock fails the test
		out := blockedWriter{make(chan struct{})}
		defer close(out.free)
		require.Equal(t, exitUsage, Run(t.Context(), []string{"run", "--no-such-flag"}, out, out))
	})
}
