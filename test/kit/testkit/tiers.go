package testkit

import (
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// MarksVariable is the name of an environment variable that test/cmd/suite sets. It is a comma-separated list of the
// marks that the selected tests may call: Integration, Alone and Race. It is not set in a plain `go test`, which runs
// every test.
const MarksVariable = "CAUSEWAY_TEST_MARKS"

// OtherTier starts the message of a test that is skipped because it belongs to another tier. test/cmd/suite reports every
// other skip as a check that could not run.
const OtherTier = "runs in another tier: "

// SkippedAsNotShort is the message of a test that short mode skips. test/cmd/suite finds the integration tests of most packages
// by this message.
const SkippedAsNotShort = OtherTier + "go test without -short"

// NeedsPrivileges starts the message of a test that is skipped because the machine does not allow an operation, such as
// a mount. test/cmd/suite has a short list of packages in which that is no failure.
const NeedsPrivileges = "needs privileges: "

// NotShort skips a test in `go test -short` and in `make race`, which uses short mode too. Call it in a test
// that starts a JVM or a program, or that takes more than about a second. In a core package of test/cmd/suite, `make test`
// runs such a test. In the other packages, `make test-integration` does.
func NotShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip(SkippedAsNotShort)
	}
}

// LongOnly moves a test to `make test-long`. The tests in test/nightly need no mark for that; they call LongOnly only if they
// are too slow for a plain `go test`.
func LongOnly(t testing.TB) {
	t.Helper()
	if !Long() {
		t.Skip(OtherTier + "make test-long")
	}
}

// Integration moves a test of a core package from `make test` to `make test-integration`, and skips it in short mode. Call
// it directly in the body of a top-level test function, because test/cmd/suite finds the call in the source code.
func Integration(t *testing.T) {
	t.Helper()
	checkMark(t, "Integration")
	NotShort(t)
}

// Race selects a test for the race detector. `make test-integration` runs the test with -race, and neither it nor `make test`
// runs the test again without. Call Race directly in the body of a top-level test function, and not together with Alone.
func Race(t *testing.T) {
	t.Helper()
	checkMark(t, "Race")
	if !RaceDetector() {
		NotShort(t)
	}
}

// Alone marks a test that measures memory, or whose processes need all cores. test/cmd/suite runs such tests last and one
// at a time. Call Alone directly in the body of a top-level test function, instead of t.Parallel.
func Alone(t *testing.T) {
	t.Helper()
	checkMark(t, "Alone")
}

// checkMark fails the test if test/cmd/suite did not find the call of a mark in the source code.
// Otherwise the test could run in the wrong test suite unnoticed.
func checkMark(t *testing.T, mark string) {
	t.Helper()
	if marks, set := os.LookupEnv(MarksVariable); set && !slices.Contains(strings.Split(marks, ","), mark) {
		t.Fatalf("call testkit.%s directly in the body of a top-level test function, not in a subtest or helper", mark)
	}
}

// Long reports whether tests should run at full length (CAUSEWAY_LONG=1, set by make test-long), with longer chaos
// runs, more seeds and more crashes. Otherwise a test runs the same scenarios with fewer repetitions.
func Long() bool { return os.Getenv("CAUSEWAY_LONG") == "1" }

// Size returns the argument long in `make test-long`, and the argument usual otherwise.
func Size[T any](usual, long T) T {
	if Long() {
		return long
	}
	return usual
}

// SkipUnderRace marks an expensive test that runs on one goroutine, such as the search of a model. The race detector
// would have nothing to find, and makes such a test about ten times as slow.
func SkipUnderRace(t testing.TB) {
	t.Helper()
	if RaceDetector() {
		t.Skip(OtherTier + "make test")
	}
}

// RaceDetector reports whether this binary was built with -race.
func RaceDetector() bool {
	build, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
