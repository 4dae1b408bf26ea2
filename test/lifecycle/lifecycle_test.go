package lifecycle

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/simulation"
)

var (
	seedRange    = flag.String("seeds", "", "run the seeds `FIRST-LAST`, or one seed")
	scenarioText = flag.String("scenario", "", "replay a printed `scenario`")
	regressions  = flag.Bool("regressions", false, "run the scenarios of testdata/regressions.txt")
	shrinkLimit  = flag.Int("shrink", 1, "shrink this many scenarios of each class of violations")
	knownClasses = flag.String("known", "^$", "ignore the classes of violations that this `regexp` matches")
	realFor      = flag.Duration("real-for", 0, "run scenarios on real brokers for this long")
	processCount = flag.Int("processes", 0, "run every scenario with 1 or 3 processes (default: the seed decides)")
	withOption   = flag.String("with", "", "run only the scenarios that have this `option`")
	showLogs     = flag.Bool("log", false, "print the steps, the commands and the logs of the processes")
)

func TestMain(m *testing.M) { simulation.Main(m) }

func TestLifecycle(t *testing.T) {
	seeds := seedsFrom(1, 10)
	if testing.Short() {
		seeds = seedsFrom(1, 4)
	}
	search(t, seeds, func() bool { return true }, func(s scenario, last func(violation) bool) (w *world) {
		simulation.Test(t, func(t *testing.T) { w = run(t, s, startEmbedded, last) })
		return w
	})
}

func TestLifecycleOnRealBrokers(t *testing.T) {
	if *realFor == 0 {
		t.Skip("needs -real-for; see `make lifecycle-real`")
	}
	first, end := uint64(time.Now().Unix()), time.Now().Add(*realFor)
	search(t, seedsFrom(first, first+10_000), func() bool { return time.Now().Before(end) }, func(s scenario, last func(violation) bool) (w *world) {
		if !t.Run("scenario", func(t *testing.T) { w = run(t, s, startReal, last) }) || w == nil {
			t.FailNow()
		}
		return w
	})
}

func seedsFrom(first, last uint64) (seeds []uint64) {
	for seed := first; seed <= last; seed++ {
		seeds = append(seeds, seed)
	}
	return seeds
}

type namedScenario struct {
	name     string
	scenario scenario
}

func readRegressions(t *testing.T) (all []namedScenario) {
	t.Helper()
	text, err := os.ReadFile("testdata/regressions.txt")
	require.NoError(t, err)
	for i, line := range strings.Split(string(text), "\n") {
		if line != "" && line[0] != '#' {
			s, err := parseScenario(line)
			require.NoError(t, err)
			all = append(all, namedScenario{fmt.Sprint("regressions.txt:", i+1), s})
		}
	}
	return all
}

// search runs the scenarios that the flags select, or else the given seeds, while there is time.
func search(t *testing.T, seeds []uint64, inTime func() bool, execute func(s scenario, last func(violation) bool) *world) {
	t.Helper()
	if *seedRange != "" {
		var first, last uint64
		n, _ := fmt.Sscanf(*seedRange, "%d-%d", &first, &last)
		require.Positive(t, n, "-seeds must be a number or FIRST-LAST")
		seeds = seedsFrom(first, max(first, last))
	}
	known, counts := regexp.MustCompile(*knownClasses), map[string]int{}
	isNew := func(v violation) bool { return !known.MatchString(v.class) }
	if *scenarioText != "" {
		s, err := parseScenario(*scenarioText)
		require.NoError(t, err)
		w := execute(s, isNew)
		t.Log("\n" + strings.Join(w.trace, "\n"))
		require.False(t, slices.ContainsFunc(w.violations, isNew), "the scenario violates a property")
		return
	}
	var all []namedScenario
	if *regressions {
		all = readRegressions(t)
	}
	for _, seed := range seeds {
		all = append(all, namedScenario{fmt.Sprint("seed ", seed), generate(seed)})
	}
	for _, s := range all {
		if !inTime() {
			break
		}
		if *withOption != "" && !s.scenario.has(*withOption) {
			continue
		}
		t.Log(s.name) // a panic does not name the scenario
		w := execute(s.scenario, isNew)
		for _, v := range w.violations {
			if counts[v.class]++; !isNew(v) {
				continue
			}
			small := w.scenario
			if counts[v.class] <= *shrinkLimit {
				same := func(other violation) bool { return other.class == v.class }
				small = shrink(small, func(candidate *scenario) bool {
					if !inTime() {
						return false
					}
					again := execute(*candidate, same)
					i := slices.IndexFunc(again.violations, same)
					if i >= 0 {
						v, *candidate = again.violations[i], again.scenario
					}
					return i >= 0
				})
			}
			t.Errorf("%s violates property %d: %s %v\n%s\n-scenario '%s'", s.name, v.property, v.class, v.history, v.detail, small)
			break // the other violations usually have the same cause
		}
	}
	for _, class := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%4d %s", counts[class], class)
	}
}
