// Command suite runs one tier of the tests: `suite TIER [PACKAGE...]`, where TIER is default or integration.
//
// It starts the shared brokers and ZooKeeper once, builds the programs once, runs several packages at the same time,
// and then runs the tests marked testkit.Alone one by one. Every test belongs to exactly one tier (see plan.go).
// Pass flags to `go test` through GOFLAGS, for example GOFLAGS=-json.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// These limits are chosen for two cores. Most tests that use brokers wait rather than compute, so six run at the same
// time. Many more would saturate the shared brokers, and tests would miss their deadlines.
const (
	concurrentJobs = 2 // number of concurrent `go test` commands
	parallelTests  = 3 // number of concurrent tests in one package
)

func main() {
	if len(os.Args) < 2 || (os.Args[1] != "default" && os.Args[1] != "integration") {
		fmt.Fprintln(os.Stderr, "usage: suite default|integration [PACKAGE...]")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Args[1] == "integration", os.Args[2:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, integration bool, patterns []string) (err error) {
	packages, err := listPackages(ctx, patterns)
	if err != nil {
		return err
	}
	programs, err := os.MkdirTemp("", "causeway-programs-")
	if err != nil {
		return fmt.Errorf("create the directory for the programs: %w", err)
	}
	defer func() { err = errors.Join(err, kafkatest.StopShared(), os.RemoveAll(programs)) }()
	env, err := prepare(ctx, programs)
	if err != nil {
		return err
	}
	together, alone := plan(packages, integration)
	err = errors.Join(runJobs(ctx, together, concurrentJobs, env), runJobs(ctx, alone, 1, env))
	return cmp.Or(context.Cause(ctx), err) // after Ctrl-C, every remaining job has failed
}

// prepare builds the programs and starts the shared servers. It returns the environment for the tests.
func prepare(ctx context.Context, programs string) ([]string, error) {
	for _, name := range []string{"causeway", "worker", "controller", "manager", testkit.ShortTimers} {
		if err := testkit.Build(ctx, name, filepath.Join(programs, name)); err != nil {
			return nil, err
		}
	}
	env := append(os.Environ(), testkit.ProgramsVariable+"="+programs)
	kafkatest.UseBriefJVMs()
	servers, err := kafkatest.StartShared() //nolint:contextcheck // the servers run until StopShared
	if err == nil {
		return append(env, servers), nil
	}
	if os.Getenv("CAUSEWAY_REQUIRE_KAFKA") == "1" {
		return nil, fmt.Errorf("real brokers are required (CAUSEWAY_REQUIRE_KAFKA=1): %w", err)
	}
	fmt.Fprintln(os.Stderr, "!!! NO SHARED BROKERS; TESTS ON REAL BROKERS MAY BE SKIPPED:", err)
	return env, nil
}

// runJobs runs all `go test` commands in order with the given concurrency. It continues after a command fails.
func runJobs(ctx context.Context, jobs []job, concurrency int, env []string) error {
	errs := make([]error, len(jobs))
	slots := make(chan struct{}, concurrency)
	var wg sync.WaitGroup
	for i, j := range jobs {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			errs[i] = runJob(ctx, j, env)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func runJob(ctx context.Context, j job, env []string) error {
	cmd := exec.CommandContext(ctx, "go", j.args()...)
	cmd.Env = append([]string{testkit.MarksVariable + "=" + j.marks.String()}, env...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// `go test` does not pass signals on to the test binaries, so signals are sent to the whole process group.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = 10 * time.Second
	if err := cmd.Run(); err != nil {
		if len(j.packages) > 1 {
			return fmt.Errorf("FAIL: go test of %d packages: %w", len(j.packages), err)
		}
		return fmt.Errorf("FAIL: go test %s: %w", strings.Join(j.packages, " "), err)
	}
	return nil
}
