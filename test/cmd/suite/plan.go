package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// tier is the plan for one tier of the tests.
type tier struct {
	together []job // run at the same time, one for each core
	beside   []job // run one by one beside those; they only compute, so they use the time in which the others wait
	alone    []job // run afterwards, one by one
	shared   bool  // the tests share the programs and the brokers
}

// planDefault returns the jobs of `make test`.
func planDefault(packages []testPackage) tier {
	t := tier{shared: true}
	t.beside = shortJobs(packages)

	rank := func(p testPackage) int { return slices.Index(corePackages(), p.path) }
	byRank := func(a, b testPackage) int { return cmp.Compare(rank(a), rank(b)) }
	for _, p := range slices.SortedStableFunc(slices.Values(packages), byRank) {
		if p.kind == corePackage {
			t.add(p, marks{}, nil)
		}
	}
	return t
}

// planIntegration returns the jobs for the tests that planDefault excludes, except those of the nightly suites. notShort
// has the tests that the shortJobs skip, by package. No test, example or fuzz seed is in two jobs of the two tiers.
func planIntegration(packages []testPackage, notShort map[string][]string) tier {
	t := tier{shared: true}
	t.beside = selectedRaceJobs(packages)

	// The suites take longest, so they start before the packages that have only some integration tests.
	for _, k := range []kind{integrationSuite, corePackage, unitPackage} {
		for _, p := range packages {
			hasNoTests := k == unitPackage && len(notShort[p.path]) == 0
			if p.kind == k && !hasNoTests {
				t.add(p, marks{integration: true}, notShort[p.path])
			}
		}
	}
	return t
}

// add adds the jobs for the tests of a package that have the given marks, with or without testkit.Alone. Marked tests are
// selected by name, and the job for the unmarked tests skips those names. If only is not empty, it limits the unmarked tests.
func (t *tier) add(p testPackage, m marks, only []string) {
	j := sharedJob(m, p.path)
	switch {
	case p.base == m:
		j.run = only
		for _, names := range p.marked {
			j.skip = append(j.skip, names...)
		}
		t.addTogether(p, j)
	case len(p.marked[m]) > 0:
		j.run = p.marked[m]
		t.addTogether(p, j)
	}

	m.alone = true
	if names := p.marked[m]; len(names) > 0 {
		j := sharedJob(m, p.path)
		j.run = names
		t.alone = append(t.alone, j)
	}
}

func (t *tier) addTogether(p testPackage, j job) {
	// The scripted cutovers and the race job keep one core busy for the whole tier, so the other simulations share the slots.
	if p.path == "test/sim/cutover" {
		t.beside = append(t.beside, j)
		return
	}
	t.together = append(t.together, j)
}

func sharedJob(m marks, path string) job {
	// Most tests that use brokers wait rather than compute, so each job runs three of them at the same time. Many more
	// would saturate the shared brokers.
	return job{
		packages: []string{path},
		flags:    []string{"-timeout=30m", "-parallel=3"},
		env:      []string{testkit.MarksVariable + "=" + m.String()},
	}
}

// shortJobs returns the job for the short tests of the unit packages, if there are any.
func shortJobs(packages []testPackage) []job {
	j := job{flags: []string{"-short", "-timeout=20m"}, cacheable: true}
	return j.forPackages(packages, func(p testPackage) bool { return p.kind == unitPackage })
}

// selectedRaceJobs returns the job for the tests that call testkit.Race. It is one job for all packages, because separate jobs
// would compile the same dependencies at the same time.
func selectedRaceJobs(packages []testPackage) []job {
	selected := marks{integration: true, race: true}
	j := raceJob()
	j.env = append(j.env, testkit.MarksVariable+"="+selected.String())
	for _, p := range packages {
		j.run = append(j.run, p.marked[selected]...)
	}
	return j.forPackages(packages, func(p testPackage) bool { return p.kind != nightlySuite && len(p.marked[selected]) > 0 })
}

// raceJobs returns the job that runs all short tests and all simulations with the race detector. It excludes the system tests,
// whose concurrent code runs in other processes, and the journeys, which would take too long.
func raceJobs(packages []testPackage) []job {
	j := raceJob()
	j.flags = append(j.flags, "-short")
	return j.forPackages(packages, func(p testPackage) bool {
		systemTests := strings.HasPrefix(p.path, "test/real/") || p.kind == nightlySuite
		return !systemTests && p.path != "test/sim/journeys"
	})
}

func raceJob() job {
	return job{flags: []string{"-race", "-timeout=1h"}, env: []string{"CGO_ENABLED=1", "GORACE=atexit_sleep_ms=50"}}
}

// benchJobs returns the job that runs each benchmark once.
func benchJobs(packages []testPackage) []job {
	j := job{flags: []string{"-run=^$", "-bench=.", "-benchtime=1x", "-timeout=20m"}}
	return j.forPackages(packages, func(p testPackage) bool { return p.benchmarks })
}

// planLong returns the jobs of `make test-long`, the shorter ones first.
func planLong(packages []testPackage) tier {
	j := job{flags: []string{"-timeout=3h", "-p=1"}, env: []string{"CAUSEWAY_LONG=1"}}
	fullSize := j.forPackages(packages, func(testPackage) bool { return true })
	return tier{alone: slices.Concat(benchJobs(packages), raceJobs(packages), fullSize)}
}
