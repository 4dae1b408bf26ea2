// Command suite runs one tier of the tests, or prints the report of a CI run:
//
//	suite default|integration|long|race|bench|chart [PACKAGE...]
//	suite report
//
// The tiers default, integration and long are `make test`, `make test-integration` and `make test-long`. The directory of a
// package decides which of them runs its tests (see kindOf), and the marks of package testkit move single tests. The tier long
// includes race and bench.
//
// For default and integration, suite builds the programs and starts the shared brokers once. It runs several `go test` commands
// at the same time, and then runs the tests marked testkit.Alone one by one.
//
// A tier stores the output of `go test -json` in bin/test-results/TIER.json. Failed tests keep the logs of their
// processes in bin/test-results/logs. With CI=true, a test that could not run fails the tier (see allowedSkips). Pass
// flags to `go test` through GOFLAGS, for example GOFLAGS=-failfast. The flags -run, -skip and -short are ignored; use
// `go test` to select tests.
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
	"syscall"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	usage = "usage: suite default|integration|long|race|bench|chart [PACKAGE...], or suite report"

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
	packages, err := listPackages(ctx, patterns)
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
		env:     append(os.Environ(), environment(ctx, name, dir)...),
		events:  events,
		results: newResults(os.Stdout),
	}
	t, errPlan := r.plan(ctx, name, packages)
	if len(t.together)+len(t.beside)+len(t.alone) == 0 {
		return cmp.Or(errPlan, fmt.Errorf("no package in %v has tests of the tier %s", patterns, name))
	}
	errRun := r.run(ctx, t)
	if ctx.Err() != nil {
		return context.Cause(ctx) // every remaining job has failed
	}
	r.results.printSummary(os.Stdout)
	return cmp.Or(r.results.verdict(os.Getenv("CI") == "true"), errRun, errPlan)
}

// plan returns the jobs of the named tier. With an error, it can still return jobs that are worth running.
func (r *runner) plan(ctx context.Context, name string, packages []testPackage) (tier, error) {
	switch name {
	case "default":
		return planDefault(packages), nil
	case "integration":
		notShort, err := r.findNotShort(ctx, packages)
		return planIntegration(packages, notShort), err
	case "long":
		return planLong(packages), nil
	case "race":
		return tier{alone: raceJobs(packages)}, nil
	case "bench":
		return tier{alone: benchJobs(packages)}, nil
	case "chart":
		return tier{alone: []job{{dir: "test/real/chart", packages: []string{"..."}}}}, nil
	default:
		return tier{}, errors.New(usage)
	}
}

// environment returns the variables that a tier adds for its tests.
func environment(ctx context.Context, name, results string) []string {
	env := []string{testkit.ResultsVariable + "=" + results}
	if name == "long" {
		return env
	}

	// Property tests use a fixed seed. Otherwise a rare bug in unrelated code could fail a pull request.
	if os.Getenv("RAPID_SEED") == "" {
		env = append(env, "RAPID_SEED=1")
	}
	// Outside a Git repository, the tests take no sample and run all their cases.
	commit, err := exec.CommandContext(ctx, "git", "rev-parse", "HEAD").Output()
	if _, set := os.LookupEnv(testkit.SampleVariable); err == nil && !set {
		env = append(env, testkit.SampleVariable+"="+strings.TrimSpace(string(commit)))
	}
	return env
}
