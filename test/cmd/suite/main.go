// Command suite runs one tier of the tests, or prints the report of a CI run:
//
//	suite default|integration|race|long|bench|chart [PACKAGE...]
//	suite report
//
// The tier default runs the unit tests and the core packages, and the tier integration runs all other tests (see plan.go).
// For those two, suite builds the programs and starts the shared brokers once. It runs one `go test` command for each core,
// and then runs the tests marked testkit.Alone one by one.
//
// A tier stores the output of `go test -json` in bin/test-results/TIER.json. Failed tests keep the logs of their
// processes in bin/test-results/logs. With CI=true, a test that could not run fails the tier (see allowedSkips). Pass
// flags to `go test` through GOFLAGS, for example GOFLAGS=-failfast. The flags -run, -skip and -short are ignored; use
// `go test` to select tests.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	usage = "usage: suite default|integration|race|long|bench|chart [PACKAGE...], or suite report"

	// resultsDir is relative to the root of the repository. .ci/run writes to it too.
	resultsDir = "bin/test-results"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, usage)
		os.Exit(2)
	}
	var err error
	if os.Args[1] == "report" {
		err = printReport(os.Stdout, resultsDir)
	} else {
		err = runTier(os.Args[1], os.Args[2:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runTier runs the tests of a tier in the packages that match the patterns, and prints a summary.
func runTier(name string, patterns []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	t, err := planTier(ctx, name, patterns)
	if err != nil {
		return err
	}

	dir, err := filepath.Abs(resultsDir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	events, err := os.Create(filepath.Join(dir, name+".json"))
	if err != nil {
		return err
	}
	defer events.Close()

	r := &runner{
		env:     append(os.Environ(), testkit.ResultsVariable+"="+dir),
		events:  events,
		results: newResults(os.Stdout),
	}
	// Property tests use a fixed seed, except in the long tier. Otherwise a rare bug in unrelated code could fail a pull request.
	if name != "long" && os.Getenv("RAPID_SEED") == "" {
		r.env = append(r.env, "RAPID_SEED=1")
	}
	errRun := r.run(ctx, t)
	if ctx.Err() != nil {
		return context.Cause(ctx) // every remaining job has failed
	}
	r.results.printSummary(os.Stdout)
	return cmp.Or(r.results.verdict(os.Getenv("CI") == "true"), errRun)
}

// runner runs the jobs of a tier, and collects their results.
type runner struct {
	env []string // the environment of the tests

	mu      sync.Mutex
	events  io.Writer // guarded by mu
	results *results  // guarded by mu
}

func (r *runner) run(ctx context.Context, t tier) (err error) {
	if t.shared {
		programs, errDir := os.MkdirTemp("", "causeway-programs-")
		if errDir != nil {
			return fmt.Errorf("create the directory for the programs: %w", errDir)
		}
		defer os.RemoveAll(programs) // best effort
		defer func() { err = errors.Join(err, kafkatest.StopShared()) }()
		if err := r.prepare(ctx, programs); err != nil {
			return err
		}
	}
	errTogether := r.runJobs(ctx, t.together, runtime.GOMAXPROCS(0))
	errAlone := r.runJobs(ctx, t.alone, 1)
	return errors.Join(errTogether, errAlone)
}

// prepare builds the programs and starts the shared servers, and adds both to the environment of the tests.
func (r *runner) prepare(ctx context.Context, programs string) error {
	// The first build compiles the packages that all programs share. The others only link, which takes one core each.
	if err := testkit.Build(ctx, "causeway", filepath.Join(programs, "causeway")); err != nil {
		return err
	}
	var builds errgroup.Group
	for _, name := range []string{"worker", "controller", "manager", testkit.ShortTimers} {
		builds.Go(func() error { return testkit.Build(ctx, name, filepath.Join(programs, name)) })
	}
	if err := builds.Wait(); err != nil {
		return err
	}
	r.env = append(r.env, testkit.ProgramsVariable+"="+programs)

	kafkatest.UseBriefJVMs()
	servers, err := kafkatest.StartShared() //nolint:contextcheck // the servers run until StopShared
	if err != nil {
		// Each package then tries to start its own servers. Its tests fail, or are skipped if Java is missing.
		fmt.Fprintln(os.Stderr, "failed to start the shared brokers:", err)
		return nil
	}
	r.env = append(r.env, servers)
	return nil
}

// runJobs runs all `go test` commands in order with the given concurrency. It continues after a command fails.
func (r *runner) runJobs(ctx context.Context, jobs []job, concurrency int) error {
	errs := make([]error, len(jobs))
	slots := make(chan struct{}, concurrency)
	var wg sync.WaitGroup
	for i, j := range jobs {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if err := r.runJob(ctx, j); err != nil {
				errs[i] = fmt.Errorf("go test %.200s: %w", strings.Join(j.packages, " "), err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (r *runner) runJob(ctx context.Context, j job) error {
	cmd := exec.CommandContext(ctx, "go", j.args()...)
	cmd.Dir = j.dir
	cmd.Env = append(cmd.Env, r.env...)
	cmd.Env = append(cmd.Env, j.env...)
	cmd.Stderr = os.Stderr
	// `go test` does not pass signals on to the test binaries, so signals are sent to the whole process group.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = 10 * time.Second
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	// `go test -json` splits long output into several events, so every line fits into the scanner's buffer.
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		r.record(lines.Text())
	}
	return errors.Join(lines.Err(), cmd.Wait())
}

func (r *runner) record(line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintln(r.events, line)
	r.results.add(line)
}
