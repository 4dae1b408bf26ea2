package main

import (
	"go/parser"
	"go/token"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestEveryTestRunsInExactlyOneJob(t *testing.T) {
	t.Parallel()
	file, err := parser.ParseFile(token.NewFileSet(), "", `package p
func TestPlain(t *testing.T)       { t.Parallel() }
func TestIntegration(t *testing.T) { t.Parallel(); testkit.Integration(t) }
func TestAlone(t *testing.T)       { testkit.Alone(t) }
func TestBoth(t *testing.T)        { testkit.Integration(t); testkit.Alone(t) }`, 0)
	require.NoError(t, err)
	packages := []testPackage{
		{path: "mixed", marked: map[marks][]string{}},
		{path: "whole", marked: map[marks][]string{}, base: marks{integration: true}},
		{path: "unmarked"},
	}
	packages[0].addMarks(file)
	packages[1].addMarks(file)
	var jobs []job
	for _, integration := range []bool{false, true} {
		planned := planShared(packages, integration)
		jobs = slices.Concat(jobs, planned.together, planned.alone)
	}
	for _, c := range []struct{ path, test, marks string }{
		{"mixed", "TestPlain", ""},
		{"mixed", "TestIntegration", "Integration"},
		{"mixed", "TestAlone", "Alone"},
		{"mixed", "TestBoth", "Integration,Alone"},
		{"whole", "TestPlain", "Integration"},
		{"whole", "TestIntegration", "Integration"},
		{"whole", "TestAlone", "Integration,Alone"},
		{"unmarked", "TestIntegration", ""}, // another package has an integration test with the same name
	} {
		var runs []string
		for _, j := range jobs {
			selected := len(j.run) == 0 || slices.Contains(j.run, c.test)
			if slices.Contains(j.packages, c.path) && selected && !slices.Contains(j.skip, c.test) {
				runs = append(runs, j.env...) // the job for the unit tests has none
			}
		}
		require.Equal(t, []string{testkit.MarksVariable + "=" + c.marks}, runs, "%s.%s", c.path, c.test)
	}
}

func TestDefaultTierRunsTheUnitTestsOfTheOtherPackages(t *testing.T) {
	t.Parallel()
	jobs := planShared([]testPackage{{path: "core"}, {path: "other", base: marks{integration: true}}}, false).together
	require.Len(t, jobs, 2)
	require.Equal(t, []string{"other"}, jobs[0].packages)
	require.Contains(t, jobs[0].args(), "-short")
	require.NotContains(t, jobs[0].args(), "-count=1")
	require.Contains(t, jobs[1].args(), "-count=1")
}
