package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// allowedSkips lists the tests that may be skipped with CI=true, if the message starts with testkit.NeedsPrivileges. An
// unprivileged container cannot run them. Every other skipped check fails the build.
func allowedSkips() []string {
	return []string{
		// These tests mount a small file system.
		"internal/kv/bolt TestFullDisk",
		"internal/kv/bolt TestReadOnlyDisk",
		"test/nightly/chaos", // only the subtests "full disk"; the other faults still run
		"test/real/faults TestStateDiskFull",
		// All tests of this package create namespaces.
		"test/nightly/kubernetes",
	}
}

// event is a line of `go test -json`; see `go doc test2json`.
type event struct {
	Action      string
	Package     string
	ImportPath  string // replaces Package in the events of the compiler
	FailedBuild string // the ImportPath that could not be built
	Test        string // empty in an event of the whole package
	Output      string
	Elapsed     float64 // seconds
}

// testID names a test or subtest, or a whole package if test is empty.
type testID struct{ pkg, test string }

// String returns the package, followed by the test if there is one.
func (id testID) String() string { return strings.TrimSpace(id.pkg + " " + id.test) }

// topLevel returns the test function that contains a subtest.
func (id testID) topLevel() testID {
	id.test, _, _ = strings.Cut(id.test, "/")
	return id
}

type duration struct {
	id      testID
	seconds float64
}

// skip is a check that could not run.
type skip struct {
	id      testID
	message string
}

func (s skip) allowed() bool {
	listed := slices.Contains(allowedSkips(), s.id.String()) || slices.Contains(allowedSkips(), s.id.pkg)
	return listed && strings.HasPrefix(s.message, testkit.NeedsPrivileges)
}

// failure is a failed top-level test with the output of its failed subtests, or a package that failed outside a test.
type failure struct {
	id     testID
	output string
}

// results collects the events of any number of `go test` commands.
type results struct {
	progress io.Writer                   // gets the result of each package, and the whole output of each failed test
	running  map[testID]*strings.Builder // the output so far

	started   int // tests and benchmarks
	passed    int
	durations []duration
	skips     []skip
	failures  []failure
	notShort  map[string][]string // by package, the top-level tests that short mode has skipped, or one of their subtests
}

func newResults(progress io.Writer) *results {
	return &results{progress: progress, running: map[testID]*strings.Builder{}, notShort: map[string][]string{}}
}

// add processes one line of `go test -json`.
func (r *results) add(line string) {
	var e event
	if err := json.Unmarshal([]byte(line), &e); err != nil {
		fmt.Fprintln(r.progress, line)
		return
	}
	id := testID{pkg: strings.TrimPrefix(e.Package, module), test: e.Test}
	switch e.Action {
	case "build-output":
		r.outputOf(testID{pkg: e.ImportPath}).WriteString(e.Output)
	case "run":
		r.started++
		r.outputOf(id)
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") { // RUN, PAUSE, CONT and NAME
			r.outputOf(id).WriteString(e.Output)
		}
	case "pass", "skip", "fail":
		if e.Test == "" {
			r.endPackage(id, e)
		} else {
			r.endTest(id, e)
		}
	}
}

func (r *results) outputOf(id testID) *strings.Builder {
	if r.running[id] == nil {
		r.running[id] = &strings.Builder{}
	}
	return r.running[id]
}

func (r *results) takeOutput(id testID) string {
	output := r.outputOf(id).String()
	delete(r.running, id)
	return output
}

func (r *results) endTest(id testID, e event) {
	output := r.takeOutput(id)
	r.durations = append(r.durations, duration{id: id, seconds: e.Elapsed})
	switch {
	case e.Action == "pass":
		r.passed++
		r.printTestSummary(id, output)
	case e.Action == "fail":
		r.fail(id.topLevel(), output)
	case strings.Contains(output, testkit.SkippedAsNotShort):
		r.notShort[id.pkg] = append(r.notShort[id.pkg], id.topLevel().test)
	case !strings.Contains(output, testkit.OtherTier):
		r.skips = append(r.skips, skip{id: id, message: skipMessage(output)})
	}
}

// printTestSummary prints the message that a test has started with testkit.SummaryHeading, if there is one.
func (r *results) printTestSummary(id testID, output string) {
	if _, summary, found := strings.Cut(output, testkit.SummaryHeading); found {
		summary, _, _ = strings.Cut(summary, "--- PASS")
		fmt.Fprintf(r.progress, "%s: %s", id, summary)
	}
}

// messageStart matches the first line of a message that a test has logged. The submatch omits the file and line.
func messageStart() *regexp.Regexp { return regexp.MustCompile(`(?m)^ +\S+\.go:\d+: (.*)$`) }

// skipMessage returns the first line of the last message that a test has logged.
func skipMessage(output string) string {
	messages := messageStart().FindAllStringSubmatch(output, -1)
	if len(messages) == 0 {
		return "no reason given"
	}
	return messages[len(messages)-1][1]
}

func (r *results) endPackage(id testID, e event) {
	output := r.takeOutput(id)
	r.durations = append(r.durations, duration{id: id, seconds: e.Elapsed})
	if e.Action != "fail" {
		fmt.Fprintf(r.progress, "ok  \t%s\t%.3fs\n", e.Package, e.Elapsed)
		return
	}

	// After a panic or a timeout, the tests that were running have no result. One of them has the stack trace.
	unfinished := slices.SortedFunc(maps.Keys(r.running), func(a, b testID) int { return strings.Compare(a.test, b.test) })
	for _, other := range unfinished {
		if other.pkg == id.pkg {
			output = r.takeOutput(other) + output
		}
	}
	if e.FailedBuild != "" {
		output = r.outputOf(testID{pkg: e.FailedBuild}).String() + output
	}
	testFailed := slices.ContainsFunc(r.failures, func(f failure) bool { return f.id.pkg == id.pkg })
	if testFailed && !crash().MatchString(output) {
		fmt.Fprint(r.progress, output)
		return
	}
	r.fail(id, output)
}

func (r *results) fail(id testID, output string) {
	fmt.Fprint(r.progress, output)
	i := slices.IndexFunc(r.failures, func(f failure) bool { return f.id == id })
	if i < 0 {
		r.failures = append(r.failures, failure{id: id, output: output})
		return
	}
	r.failures[i].output += output
}

// verdict returns an error if a test has failed, or none has run. If strict is set, a skipped check is a failure unless
// it is allowed.
func (r *results) verdict(strict bool) error {
	if len(r.failures) > 0 {
		return fmt.Errorf("FAIL: %s, and %d more", r.failures[0].id, len(r.failures)-1)
	}
	if r.started == 0 {
		return errors.New("FAIL: no test has run; the tests of these packages may belong to another tier")
	}
	for _, s := range r.skips {
		if strict && !s.allowed() {
			return fmt.Errorf("FAIL: with CI=true, every check must run, but %s was skipped: %s", s.id, s.message)
		}
	}
	return nil
}
