package main

import (
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

const sampleTests = `package p
func TestPlain(t *testing.T)       { t.Parallel() }
func TestNotShort(t *testing.T)    { startBroker(t) }
func TestIntegration(t *testing.T) { t.Parallel(); testkit.Integration(t) }
func TestAlone(t *testing.T)       { testkit.NotShort(t); testkit.Alone(t) }
func TestBoth(t *testing.T)        { testkit.Integration(t); testkit.Alone(t) }
func TestRace(t *testing.T)        { testkit.Race(t) }
func BenchmarkCopy(b *testing.B)   {}`

// The sample has one package of each kind.
const (
	unit    = "internal/sample"
	core    = "test/real/faults"
	suite   = "test/sim/sample"
	nightly = "test/nightly/sample"
)

func samplePackages(t *testing.T) (packages []testPackage) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "", sampleTests, 0)
	require.NoError(t, err)
	for _, path := range []string{unit, core, suite, nightly} {
		p := newTestPackage(path)
		p.addFile(file)
		packages = append(packages, p)
	}
	return packages
}

// runsOf describes each job of a tier in which a test of the sample runs to its end.
func runsOf(planned tier, name, path, test string) (runs []string) {
	for i, j := range slices.Concat(planned.together, planned.beside, planned.alone) {
		selected := (len(j.run) == 0 || slices.Contains(j.run, test)) && !slices.Contains(j.skip, test)
		skipsItself := slices.Contains(j.flags, "-short") && test != "TestPlain"
		if !slices.Contains(j.packages, path) || !selected || skipsItself {
			continue
		}
		switch {
		case i >= len(planned.together)+len(planned.beside):
			runs = append(runs, name+" alone")
		case slices.Contains(j.flags, "-race"):
			runs = append(runs, name+" race")
		default:
			runs = append(runs, name)
		}
	}
	return runs
}

func TestNoTestRunsTwiceAndOnlyNightlyTestsAreLeftOut(t *testing.T) {
	t.Parallel()
	packages := append(samplePackages(t), newTestPackage("internal/short"))
	notShort := map[string][]string{unit: {"TestNotShort", "TestIntegration", "TestAlone", "TestBoth", "TestRace"}}
	first := planDefault(packages)
	second := planIntegration(packages, notShort)

	for _, c := range []struct{ path, test, want string }{
		{unit, "TestPlain", "default"},
		{unit, "TestNotShort", "integration"},
		{unit, "TestIntegration", "integration"},
		{unit, "TestAlone", "integration alone"},
		{unit, "TestRace", "integration race"},
		{"internal/short", "TestPlain", "default"},
		{core, "TestPlain", "default"},
		{core, "TestNotShort", "default"},
		{core, "TestIntegration", "integration"},
		{core, "TestAlone", "default alone"},
		{core, "TestBoth", "integration alone"},
		{core, "TestRace", "integration race"},
		{suite, "TestPlain", "integration"},
		{suite, "TestBoth", "integration alone"},
		{suite, "TestRace", "integration race"},
		{nightly, "TestPlain", ""},
		{nightly, "TestBoth", ""},
		{nightly, "TestRace", ""},
	} {
		runs := slices.Concat(runsOf(first, "default", c.path, c.test), runsOf(second, "integration", c.path, c.test))
		require.Equal(t, c.want, strings.Join(runs, ", "), "%s %s", c.path, c.test)
	}
}

func TestGoMayCacheOnlyTheShortTests(t *testing.T) {
	t.Parallel()
	planned := planDefault(samplePackages(t))
	for _, j := range slices.Concat(planned.together, planned.beside) {
		require.NotEqual(t, slices.Contains(j.args(), "-short"), slices.Contains(j.args(), "-count=1"), j.args())
	}
}

func TestLongTierRunsEveryPackageTheBenchmarksAndTheRaceDetector(t *testing.T) {
	t.Parallel()
	jobs := planLong(samplePackages(t)).alone
	require.Len(t, jobs, 3)
	require.Contains(t, jobs[0].args(), "-bench=.")
	require.Contains(t, jobs[1].args(), "-race")
	require.Equal(t, []string{unit, suite}, jobs[1].packages)
	require.Equal(t, []string{unit, core, suite, nightly}, jobs[2].packages)
	require.Empty(t, jobs[2].run)
	require.Empty(t, jobs[2].skip)
}
