package cli

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkad"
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
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	listen := kafkad.Loopback(ports[0])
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
		require.Eventually(t, func() bool {
			code, _, _ := command(t.Context(), "wait", "--topic", "orders", "--timeout", "10s", "--api", "http://"+listen)
			return code == 0
		}, 30*time.Second, 50*time.Millisecond, "records are not copied")
		fill(t, source, "orders", sampleRecords()...)
	}
	stop()
	select {
	case code := <-done:
		require.Equal(t, 0, code)
	case <-time.After(30 * time.Second):
		t.Fatal("the process does not end")
	}
}

// A failed process must exit even if its output is blocked, so that its supervisor can restart it.
func TestFailedProcessExitsDespiteBlockedOutput(t *testing.T) {
	t.Parallel()
	out := blockedWriter{make(chan struct{})}
	t.Cleanup(func() { close(out.free) })
	done := make(chan int, 1)
	// The test waits for this goroutine through the done channel.
	go func() { done <- Run(t.Context(), []string{"run", "--no-such-flag"}, out, out) }()
	select {
	case code := <-done:
		require.Equal(t, exitUsage, code)
	case <-time.After(30 * time.Second):
		t.Fatal("the process does not end")
	}
}
