package testkit

import (
	"flag"
	"runtime"
	"strconv"

	"go.uber.org/goleak"
)

// minParallel is the lowest default of the flag -parallel. Most parallel tests wait for a timer or a socket, so a
// default of one test for each core would leave a small machine idle.
const minParallel = 8

// Runner is a *testing.M, or a wrapper that cleans up before the goroutine leak check.
type Runner interface {
	// Run runs the tests and returns the exit code.
	Run() int
}

// Main runs a package's tests and fails if they leak goroutines. All exceptions must be listed here, with a reason.
func Main(m Runner) {
	_ = flag.Set("test.parallel", strconv.Itoa(max(minParallel, runtime.GOMAXPROCS(0)))) // the command line is parsed later
	goleak.VerifyTestMain(removePrograms{m},
		// kfake deadlocks in one of these functions if it is closed while a control function sleeps.
		goleak.IgnoreAnyFunction("github.com/twmb/franz-go/pkg/kfake.(*Cluster).continueSleptControl"),
		goleak.IgnoreAnyFunction("github.com/twmb/franz-go/pkg/kfake.(*Cluster).tryControl"),
		// sarama's metrics registry starts one meter goroutine for the whole process and offers no way to stop it.
		goleak.IgnoreAnyFunction("github.com/rcrowley/go-metrics.(*meterArbiter).tick"),
	)
}
