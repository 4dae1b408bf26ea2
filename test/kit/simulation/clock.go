package simulation

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rcrowley/go-metrics"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Main is kafkatest.Main for a package that calls Test. If the test binary was built without the flags of the simulated
// clock, Main builds it again with them, and runs that binary instead.
func Main(m testkit.Runner) { kafkatest.Main(withClock{m}) }

// Test runs a function in a testing/synctest bubble, whose clock also advances while goroutines wait for a mutex.
//
// Do not call it in a parallel test. If a goroutine of another test held a global mutex of a library, the bubble would
// count as idle, and its clock would jump ahead.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	SkipInUnitTier(t)
	require.True(t, metrics.UseNilMetrics, "TestMain must call simulation.Main")
	// A worker creates the global memory budget of package batch, whose channels would be unusable outside its bubble.
	defer batch.SetMemoryLimit(256 << 20)

	// A simulation has little parallel work, and a second thread costs 30 % more CPU time. The race detector needs the threads.
	if os.Getenv("GOMAXPROCS") == "" && !testkit.RaceDetector() {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}

	synctest.Test(t, func(t *testing.T) {
		// The clock stops when the test ends, so the remaining requests must time out before that.
		t.Cleanup(func() { time.Sleep(time.Hour) })
		test(t)
	})
}

// SkipInUnitTier skips a test in `go test -short`, as Test does. `make race` uses short mode too, and needs the
// simulations.
func SkipInUnitTier(t *testing.T) {
	t.Helper()
	if inUnitTier() {
		t.Skip(testkit.SkippedAsNotShort)
	}
}

func inUnitTier() bool { return testing.Short() && !testkit.RaceDetector() }

type withClock struct{ m testkit.Runner }

// Run runs the tests and returns their exit code.
func (c withClock) Run() int {
	code, err := c.run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "set up the simulated clock:", err)
		return 1
	}
	return code
}

func (c withClock) run() (code int, err error) {
	flag.Parse() //nolint:revive // TestMain calls this, and testing.Short needs the flags
	if inUnitTier() {
		return c.m.Run(), nil
	}
	if err := checkGoVersion(runtime.Version()); err != nil {
		return 0, err
	}
	reasons, idle := runtimeTables()
	if reasons == nil {
		return rebuildAndRun()
	}
	if err := patchRuntime(reasons, idle); err != nil {
		return 0, err
	}

	metrics.UseNilMetrics = true // sarama's meters share a ticker, which belongs to no synctest bubble
	debug.SetGCPercent(400)      // a simulation allocates much and keeps little
	return c.m.Run(), nil
}

// rebuildAndRun builds the tests of the working directory with the simulated clock, and runs them with the arguments and
// the output of this process.
func rebuildAndRun() (code int, err error) {
	dir, err := os.MkdirTemp("", "causeway-simulation-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir) // best effort

	binary := filepath.Join(dir, filepath.Base(os.Args[0]))
	args := []string{"test", "-c", "-o", binary, "-vet=off", "-tags=simulatedclock", "-ldflags=-checklinkname=0 -s"}
	if testkit.RaceDetector() {
		args = append(args, "-race")
	}
	if mode := testing.CoverMode(); mode != "" {
		args = append(args, "-covermode="+mode)
	}
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return 0, fmt.Errorf("build the tests again: %w\n%s", err, out)
	}

	tests := exec.Command(binary, os.Args[1:]...)
	tests.Stdout = os.Stdout
	tests.Stderr = os.Stderr
	err = tests.Run()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && failed.Exited() {
		return failed.ExitCode(), nil
	}
	return 0, err
}
