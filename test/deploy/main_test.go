package deploy_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

const (
	// waitTimeout is generous, because many processes start at once on few cores.
	waitTimeout  = 60 * time.Second
	pollInterval = 100 * time.Millisecond
)

func TestMain(m *testing.M) { kafkatest.MainIsolated(builder{m}) }

// builder runs the tests with a shared directory for the built programs, so that each program is built only once.
type builder struct{ m *testing.M }

// Run runs the tests and returns their exit code.
func (b builder) Run() int {
	var err error
	if built.dir, err = os.MkdirTemp("", "causeway-deploy-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(built.dir)
	return b.m.Run()
}

var built struct {
	dir string
	mu  sync.Mutex // one build at a time
}

// inRoot returns the path of a file, given relative to the repository root.
func inRoot(name string) string { return filepath.Join("..", "..", filepath.FromSlash(name)) }

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(inRoot(name))
	require.NoError(t, err)
	return string(text)
}

// write creates a file and returns its path.
func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// needs skips the test if a required Prometheus binary is not installed. With CAUSEWAY_REQUIRE_PROMETHEUS=1, it fails
// the test instead.
func needs(t *testing.T, program string) {
	t.Helper()
	_, err := exec.LookPath(program)
	switch {
	case err == nil:
	case os.Getenv("CAUSEWAY_REQUIRE_PROMETHEUS") == "1":
		t.Fatalf("prometheus is required (CAUSEWAY_REQUIRE_PROMETHEUS=1): %v", err)
	default:
		fmt.Fprintf(os.Stderr, "!!! SKIPPING %s, WHICH NEEDS PROMETHEUS (Debian's package prometheus): %v\n", t.Name(), err)
		t.Skip(err)
	}
}

// promtool runs promtool with the given standard input, and requires success.
func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	needs(t, "promtool")
	run := exec.CommandContext(t.Context(), "promtool", args...)
	run.Stdin = strings.NewReader(input)
	out, err := run.CombinedOutput()
	require.NoError(t, err, "promtool %v: %s", args, out)
}

// binary returns the path of a Causeway program, and builds it on first use. It skips the test in short mode.
func binary(t *testing.T, name string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("programs are not started in short mode")
	}
	built.mu.Lock()
	defer built.mu.Unlock()
	at := filepath.Join(built.dir, name)
	if _, err := os.Stat(at); err == nil {
		return at
	}
	require.NoError(t, testkit.Build(t.Context(), name, at))
	return at
}

// start runs a program in its own directory. When the test ends, the program is stopped and must exit with code 0.
func start(t *testing.T, name string, args ...string) *kafkatest.Program {
	t.Helper()
	run := kafkatest.NewProgram(name, t.TempDir(), args...)
	require.NoError(t, run.Start())
	t.Cleanup(func() {
		err := run.Stop()
		if t.Failed() {
			t.Log("--- "+name, "\n", run.Log())
		}
		require.NoError(t, err)
		require.Zero(t, run.ExitCode(), "exit code of %s", name)
	})
	return run
}

// eventually polls condition until it is true, for at most waitTimeout.
func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(waitTimeout)
	for !condition() {
		require.True(t, time.Now().Before(deadline), "%s: not within %s", what, waitTimeout)
		require.NoError(t, pause(t.Context()))
	}
}

// pause sleeps for one poll interval.
func pause(ctx context.Context) error {
	timer := time.NewTimer(pollInterval)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
