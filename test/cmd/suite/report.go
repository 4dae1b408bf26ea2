package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// CI systems keep only the end of the output, so the summary of the failures has a limited length.
const (
	slowest      = 12  // the number of packages, and of tests, whose durations are printed
	maxFailures  = 3   // the number of failures whose output is printed; the others are only named
	maxLogs      = 4   // the number of logs for each failure; the process that started last is first
	messageLines = 20  // for each failure
	logLines     = 8   // for each log
	lineLength   = 300 // characters
)

// printReport prints the slowest packages and tests of all tiers that have stored their results in dir, and then the
// summary.
func printReport(out io.Writer, dir string) error {
	paths, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return err
	}
	all := newResults(io.Discard)
	var packages, tests []timing
	for _, path := range paths {
		events, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		all.durations = nil
		for line := range strings.Lines(string(events)) {
			all.add(line)
		}
		tierName := strings.TrimSuffix(filepath.Base(path), ".json")
		for _, d := range all.durations {
			if d.id.test == "" {
				packages = append(packages, timing{duration: d, tier: tierName})
			} else {
				tests = append(tests, timing{duration: d, tier: tierName})
			}
		}
	}
	printSlowest(out, "packages", packages)
	printSlowest(out, "tests", tests)
	all.printSummary(out)
	return nil
}

// timing is a duration with the tier in which it was measured.
type timing struct {
	duration

	tier string
}

func printSlowest(out io.Writer, kind string, all []timing) {
	slices.SortStableFunc(all, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	fmt.Fprintf(out, "\n=== slowest %s\n", kind)
	for _, t := range all[:min(len(all), slowest)] {
		fmt.Fprintf(out, "%5.0f s  %-11s  %s\n", t.seconds, t.tier, t.id)
	}
}

// printSummary prints the checks that could not run, the failures, and the totals.
func (r *results) printSummary(out io.Writer) {
	if len(r.skips) > 0 {
		fmt.Fprintln(out, "\n=== CHECKS THAT COULD NOT RUN")
	}
	for _, s := range r.skips {
		printLines(out, []string{s.id.String() + ": " + s.message})
	}

	// The first failure is printed last, because later failures often follow from it.
	for i, f := range slices.Backward(r.failures) {
		fmt.Fprintln(out, "\n=== FAILED:", f.id)
		if i < maxFailures {
			printFailure(out, f.output)
		}
	}
	fmt.Fprintf(out, "\n%d passed, %d failed, %d skipped\n", r.passed, len(r.failures), len(r.skips))
}

// crash matches the first line of a panic, a timeout, a data race or a leaked goroutine.
func crash() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^(panic: |fatal error: |WARNING: DATA RACE|goleak: )`)
}

// printFailure prints the reason of a failure, and the end of each log that the test has kept (see testkit.KeepLog).
func printFailure(out io.Writer, output string) {
	parts := regexp.MustCompile(`(?m)^.*`+regexp.QuoteMeta(testkit.LogHeading)).Split(output, -1)
	reason := crash().FindStringIndex(output)
	if reason == nil {
		reason = regexp.MustCompile(`(?m)^\s+Error Trace:`).FindStringIndex(output)
	}
	if reason == nil {
		printLines(out, lastMessageLines(parts[0]))
	} else {
		message, _, _ := strings.Cut(output[reason[0]:], "\n--- FAIL")
		printLines(out, firstMessageLines(message))
	}

	logs := parts[1:]
	for _, log := range logs[:min(len(logs), maxLogs)] {
		log, _, _ = strings.Cut(log, "\n--- FAIL")
		lines := linesOf(log)
		fmt.Fprintln(out, testkit.LogHeading+lines[0])
		printLines(out, lines[max(1, len(lines)-logLines):])
	}
}

// firstMessageLines returns the start of a text, without any log.
func firstMessageLines(text string) []string {
	lines := linesOf(text)
	if i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, testkit.LogHeading) }); i >= 0 {
		lines = lines[:i]
	}
	return lines[:min(len(lines), messageLines)]
}

// lastMessageLines returns the end of a text. If that would omit the first line of the last message, which usually has
// the reason, it returns the start of that message.
func lastMessageLines(text string) []string {
	lines := linesOf(text)
	first := max(0, len(lines)-messageLines)
	start := messageStart()
	for i, line := range slices.Backward(lines) {
		if start.MatchString(line) {
			first = min(first, i)
			break
		}
	}
	return lines[first:min(len(lines), first+messageLines)]
}

func linesOf(text string) []string { return strings.Split(strings.TrimRight(text, "\n"), "\n") }

func printLines(out io.Writer, lines []string) {
	for _, line := range lines {
		fmt.Fprintf(out, "%.*s\n", lineLength, line)
	}
}
