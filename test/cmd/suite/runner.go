package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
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

	var errBeside error
	var beside sync.WaitGroup
	beside.Go(func() { errBeside = r.runJobs(ctx, t.beside, 1) })
	errTogether := r.runJobs(ctx, t.together, runtime.GOMAXPROCS(0))
	beside.Wait()

	errAlone := r.runJobs(ctx, t.alone, 1)
	return errors.Join(errTogether, errBeside, errAlone)
}

// findNotShort returns the tests of the unit packages that short mode skips, by package. It runs the short tests to find
// them. After `make test` that takes seconds, because Go has cached their results.
func (r *runner) findNotShort(ctx context.Context, packages []testPackage) (map[string][]string, error) {
	short := &runner{env: r.env, events: io.Discard, results: newResults(io.Discard)}
	err := short.runJobs(ctx, shortJobs(packages), 1)
	if err != nil {
		err = fmt.Errorf("some integration tests may not have run, because the short tests fail (see `make test`): %w", err)
	}
	return short.results.notShort, err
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
