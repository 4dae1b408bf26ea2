package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The test runs a real test binary, because the format of its output can change with the Go version.
func TestOutcomesOfRealTests(t *testing.T) {
	t.Parallel()
	testkit.Integration(t)
	dir := t.TempDir()
	binary := filepath.Join(dir, "sample.test")
	harness.Run(t, "go", "test", "-c", "-vet=off", "-o", binary, "./testdata/sample").OK(t)
	run := func(tests string) *results {
		command := harness.Command{
			Line: []string{"go", "tool", "test2json", "-p", "sample", binary, "-test.v=test2json", "-test.short", "-test.run", tests},
			Env:  []string{testkit.ResultsVariable + "=" + dir},
		}
		r := newResults(io.Discard)
		for line := range strings.Lines(command.Run(t).Stdout) {
			r.add(line)
		}
		return r
	}

	require.NoError(t, run("Passes|AnotherTier").verdict(true))
	require.Equal(t, map[string][]string{"sample": {"TestBelongsToAnotherTier"}}, run("Passes|AnotherTier|LacksATool").notShort)
	for _, skipped := range []string{"LacksATool", "LacksPrivileges"} {
		require.NoError(t, run(skipped).verdict(false))
		require.Error(t, run(skipped).verdict(true))
	}

	crashed := run("Panics")
	require.Error(t, crashed.verdict(false))
	require.Contains(t, summaryOf(crashed), "panic: in another goroutine")

	failed := run("Passes|LacksATool|FailsInASubtest")
	require.Error(t, failed.verdict(false))
	logs, err := filepath.Glob(filepath.Join(dir, "logs", "*"))
	require.NoError(t, err)
	require.Len(t, logs, 1)
	log, err := os.ReadFile(logs[0])
	require.NoError(t, err)
	require.Len(t, strings.Fields(string(log)), 100)
	paths := regexp.MustCompile(`[^\s(]*/(sample_test\.go|logs/)[^\s)]*`)
	testkit.Golden(t, "testdata/summary.txt", paths.ReplaceAllString(summaryOf(failed), "PATH"))

	require.Contains(t, summaryOf(run("HasABug")), "last words")
	require.Contains(t, summaryOf(run("HasALongMessage")), "the reason")
	require.Contains(t, summaryOf(run("ScriptThatHangs")), context.DeadlineExceeded.Error())
	require.Error(t, run("NoSuchTest").verdict(false))
}

func summaryOf(r *results) string {
	var out strings.Builder
	r.printSummary(&out)
	return out.String()
}
