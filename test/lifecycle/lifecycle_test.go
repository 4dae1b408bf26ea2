package lifecycle

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/simulation"
	"github.com/causeway-mirror/causeway/test/testkit"
)

var (
	seedRange    = flag.String("seeds", "", "run only the seeds `FIRST-LAST`, or one seed")
	scenarioText = flag.String("scenario", "", "replay a printed `scenario`")
	shrinkLimit  = flag.Int("shrink", 1, "shrink this many scenarios of each class of violations")
	knownClasses = flag.String("known", "", "ignore the classes of violations that this `regexp` matches")
	realFor      = flag.Duration("real-for", 0, "run scenarios on real brokers for this long")
	processCount = flag.Int("processes", 0, "run every scenario with 1 or 3 processes (default: the seed decides)")
	withOption   = flag.String("with", "", "run only the scenarios that have this `option`")
	showLogs     = flag.Bool("log", false, "print the steps, the commands and the logs of the processes")
)

func TestMain(m *testing.M) { simulation.Main(m) }

// clientSwitches lets the race detector, which uses short mode, see a planned switch and a failover of running clients.
const clientSwitches = "gateway state second-gateway round-robin transactions same-offsets two-partitions " +
	"hostile-client small-memory hostile-viewer unchecked-groups; reverse all careful; settle; outage t1 active refuse; failover all accept"

// TestLifecycle runs one scenario at a time; see simulation.Test.
func TestLifecycle(t *testing.T) {
	if os.Getenv("GOMAXPROCS") == "" { // a simulation has little parallel work, and a second thread costs 30 % more CPU time
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	seeds := testkit.Size[uint64](12, 1000) // `make test` has time for that many, beside the regressions
	scenarios := slices.Concat(readRegressions(t), generateAll(1, seeds))
	if testing.Short() {
		scenarios = append(generateAll(1, 2), parseNamed(t, "client-switches", clientSwitches))
	}

	search{execute: simulate}.run(t, scenarios)
}

func simulate(t *testing.T, s scenario, last func(violation) bool) (w *world) {
	t.Helper()
	simulation.Test(t, func(t *testing.T) { w = run(t, s, startEmbedded, last) })
	return w
}

func TestLifecycleOnRealBrokers(t *testing.T) {
	if *realFor == 0 {
		testkit.LongOnly(t)
		*realFor = 30 * time.Minute
	}
	first := uint64(time.Now().Unix())
	search{execute: runOnRealBrokers, deadline: time.Now().Add(*realFor)}.run(t, generateAll(first, first+10_000))
}

func TestOnlyValidScenariosAreParsed(t *testing.T) {
	readRegressions(t)
	for _, generated := range generateAll(1, testkit.Size[uint64](100, 1000)) {
		parseNamed(t, generated.name, generated.String())
	}
	for _, mistyped := range []string{"promote all careful", "gatway; settle", "; promote all acept", "; produce t9 active x3", "; during 2"} {
		_, err := parseScenario(mistyped)
		require.Error(t, err, mistyped)
	}
}

// runOnRealBrokers uses a subtest, so that the brokers stop after each run.
func runOnRealBrokers(t *testing.T, s scenario, last func(violation) bool) (w *world) {
	t.Helper()
	t.Run("brokers", func(t *testing.T) { w = run(t, s, startReal, last) })
	if w == nil {
		t.SkipNow() // the subtest has failed or was skipped
	}
	return w
}

type namedScenario struct {
	scenario

	name string
}

func parseNamed(t *testing.T, name, text string) namedScenario {
	t.Helper()
	s, err := parseScenario(text)
	require.NoError(t, err, name)
	return namedScenario{s, name}
}

func generateAll(first, last uint64) (all []namedScenario) {
	for seed := first; seed <= last; seed++ {
		s := withRules(withDataOptions(generate(seed), seed), seed)
		s = withMistakes(s, seed)
		s = withRepetitions(s, seed)
		s = withSchemas(s, seed)
		all = append(all, namedScenario{s, fmt.Sprint("seed-", seed)})
	}
	return all
}

func readRegressions(t *testing.T) (all []namedScenario) {
	t.Helper()
	text, err := os.ReadFile("testdata/regressions.txt")
	require.NoError(t, err)
	for i, line := range strings.Split(string(text), "\n") {
		if line != "" && line[0] != '#' {
			all = append(all, parseNamed(t, fmt.Sprint("regressions.txt:", i+1), line))
		}
	}
	return all
}

// search runs scenarios, and shrinks those that violate a property.
type search struct {
	execute  func(t *testing.T, s scenario, last func(violation) bool) *world
	deadline time.Time // zero if there is none
}

func (s search) expired() bool { return !s.deadline.IsZero() && time.Now().After(s.deadline) }

// run has a subtest for each scenario that the flags select, or else for each of the given scenarios.
func (s search) run(t *testing.T, scenarios []namedScenario) {
	t.Helper()
	if *seedRange != "" {
		require.Regexp(t, `^[1-9]\d*(-[1-9]\d*)?$`, *seedRange, "-seeds must be a positive number or FIRST-LAST")
		var first, last uint64
		_, _ = fmt.Sscanf(*seedRange, "%d-%d", &first, &last) // the second number is optional
		scenarios = generateAll(first, cmp.Or(last, first))
	}
	if *scenarioText != "" {
		scenarios = []namedScenario{parseNamed(t, "replay", *scenarioText)}
	}

	started := 0
	counts := map[string]int{}
	for _, one := range scenarios {
		selected := *withOption == "" || one.has(*withOption)
		if selected && !s.expired() {
			t.Run(one.name, func(t *testing.T) {
				started++
				s.check(t, one.scenario, counts)
			})
		}
	}
	require.Positive(t, started, "the flags -seeds, -with and -run select no scenario")
	for _, class := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%4d %s", counts[class], class)
	}
}

// check runs a scenario, and adds its violations to the counts of their classes.
func (s search) check(t *testing.T, original scenario, counts map[string]int) {
	t.Helper()
	known := regexp.MustCompile(*knownClasses)
	isNew := func(v violation) bool { return *knownClasses == "" || !known.MatchString(v.class) }
	w := s.execute(t, original, isNew)
	w.keepLogs(t)
	if *scenarioText != "" {
		t.Log("\n" + strings.Join(w.trace, "\n"))
	}

	for _, v := range w.violations {
		counts[v.class]++
		if !isNew(v) {
			continue
		}
		failing := w.scenario
		if *scenarioText == "" && counts[v.class] <= *shrinkLimit {
			failing, v = s.shrink(t, failing, v)
		}
		// The other violations usually have the same cause.
		t.Fatalf("property %d is violated: %s %v\n%s\n-scenario '%s'", v.property, v.class, v.history, v.detail, failing)
	}
}

// shrink returns a small scenario that has a violation of the same class, and that violation.
func (s search) shrink(t *testing.T, failing scenario, v violation) (scenario, violation) {
	t.Helper()
	same := func(other violation) bool { return other.class == v.class }
	small := shrink(failing, func(candidate *scenario) bool {
		if s.expired() {
			return false
		}
		w := s.execute(t, *candidate, same)
		i := slices.IndexFunc(w.violations, same)
		if i < 0 {
			return false
		}
		v = w.violations[i]
		*candidate = w.scenario
		return true
	})
	return small, v
}
