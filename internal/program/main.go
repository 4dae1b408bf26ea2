package program

import (
	"context"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
)

// Main calls run with the arguments of the process and returns the exit code. The first SIGINT or SIGTERM cancels ctx.
// A second signal terminates the process immediately.
func Main(run func(ctx context.Context, args []string, stdout, stderr io.Writer) (code int)) (code int) {
	// Make a panic terminate the process with SIGABRT. By default the runtime exits with code 2, which here means a
	// usage error, so a supervisor would not restart the process.
	debug.SetTraceback("crash")
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() { // runs until the process exits
		<-signals
		cancel()
		second := <-signals
		signal.Reset()
		if self, err := os.FindProcess(os.Getpid()); err == nil {
			_ = self.Signal(second)
		}
	}()
	return run(ctx, os.Args[1:], os.Stdout, os.Stderr)
}
