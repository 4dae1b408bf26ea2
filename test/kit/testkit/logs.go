package testkit

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

// ResultsVariable is the name of an environment variable. It holds the directory in which failed tests keep their logs.
// test/cmd/suite sets it. The default is the system's temporary directory.
const ResultsVariable = "CAUSEWAY_RESULTS"

// LogHeading starts the end of a log in the output of a failed test. test/cmd/suite searches for it.
const LogHeading = "--- end of the log of "

// SummaryHeading starts the last message of a test that test/cmd/suite prints even if the test has passed.
const SummaryHeading = "--- summary: "

const tailLines = 40

// KeepLog calls read at the end of the test if the test has failed. It saves the full log in a file that outlives the
// test, and prints the last lines and the path of that file. An empty log is ignored.
//
// Cleanup functions run in reverse order. Call KeepLog after the log's directory is created, and before the cleanup that
// stops the process is registered.
func KeepLog(t testing.TB, name string, read func() string) {
	t.Helper()
	t.Cleanup(func() {
		if !t.Failed() && !panicking() {
			return
		}
		text := strings.TrimSpace(read())
		if text == "" {
			return
		}
		path, err := saveLog(t.Name()+"-"+name, text)
		if err != nil {
			path = "not saved: " + err.Error()
		}
		lines := strings.Split(text, "\n")
		tail := lines[max(0, len(lines)-tailLines):]
		t.Logf("%s%s (%s)\n%s", LogHeading, name, path, strings.Join(tail, "\n"))
	})
}

// panicking reports whether a panic has started the cleanup functions. Package testing marks the test as failed only after
// they have run.
func panicking() bool { return strings.Contains(string(debug.Stack()), "\npanic(") }

func saveLog(name, text string) (path string, err error) {
	dir := filepath.Join(cmp.Or(os.Getenv(ResultsVariable), os.TempDir()), "logs")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return "", err
	}
	name = regexp.MustCompile(`[^\w.-]+`).ReplaceAllString(name, "-")
	const maxName = 200 // file systems allow 255 bytes
	file, err := os.CreateTemp(dir, name[max(0, len(name)-maxName):]+"-*.log")
	if err != nil {
		return "", err
	}
	defer file.Close()
	_, err = file.WriteString(text + "\n")
	return file.Name(), err
}
