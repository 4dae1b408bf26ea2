package lifecycle

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var (
	seedRange    = flag.String("seeds", "", "run only the seeds `FIRST-LAST`, or one seed")
	scenarioText = flag.String("scenario", "", "replay a printed `scenario`")
	shrinkLimit  = flag.Int("shrink", 1, "shrink this many scenarios of each class of violations")
	knownClasses = flag.String("known", "", "ignore the classes of violations that this `regexp` matches")
	realFor      = flag.Duration("real-for", 0, "run scenarios on real brokers for this long")
	processCount = flag.Int("processes", 0, "run every scenario with 1 or 3 processes (default: the seed decides)")
	threeBrokers = flag.Bool("three-brokers", false, "give the clusters of every seed three brokers (default: the seed decides)")
	withOption   = flag.String("with", "", "run only the scenarios that have this `option`")
	showLogs     = flag.Bool("log", false, "print the steps, the commands and the logs of the processes")
)

func TestMain(m *testing.M) { simulation.Main(m) }

// firstSeeds is the number of seeds that TestLifecycle runs in `make test`.
const firstSeeds = 3

// TestLifecycle runs one scenario of each class, and one seed of each generator. The flags select other scenarios.
func TestLifecycle(t *testing.T) {
	simulation.SkipInUnitTier(t)
	if *requestFile != "" {
		serveRequest(t)
		return
	}

	var scenarios []namedScenario
	for _, class := range readRegressions(t) {
		scenarios = append(scenarios, class[0])
	}
	scenarios = append(scenarios, generateAll(1, testkit.Size[uint64](firstSeeds, 1000))...)
	if testing.Short() { // with the race detector
		scenarios = generateAll(1, 2)
	}

	if *scenarioText != "" { // a debugger and a profiler need the scenario in this process
		search{execute: simulate, parallel: 1}.run(t, nil)
		return
	}
	search{execute: simulateInChild, parallel: runtime.GOMAXPROCS(0)}.run(t, scenarios)
}

// TestRegressions runs the scenarios that once failed and some more seeds, except those that TestLifecycle runs.
// `make test-integration` runs a sample of them.
func TestRegressions(t *testing.T) {
	testkit.Integration(t)
	testkit.Alone(t)
	skipIfFlagsSelectScenarios(t)

	var scenarios []namedScenario
	for _, class := range readRegressions(t) {
		scenarios = append(scenarios, class[1:]...)
	}
	scenarios = append(scenarios, generateAll(firstSeeds+1, 12)...)
	search{execute: simulateInChild, parallel: runtime.GOMAXPROCS(0)}.run(t, testkit.Sample(scenarios, 8))
}

// The race detector sees a planned switch and a failover of running clients.
func TestClientSwitches(t *testing.T) {
	testkit.Race(t)
	skipIfFlagsSelectScenarios(t)

	const text = "gateway state second-gateway round-robin transactions same-offsets two-partitions hostile-client small-memory " +
		"hostile-viewer unchecked-groups; reverse all careful; settle; outage t1 active refuse; failover all accept"
	search{execute: simulateInChild, parallel: 1}.run(t, []namedScenario{parseNamed(t, "client-switches", text)})
}

// skipIfFlagsSelectScenarios leaves the scenarios of -seeds and -scenario to TestLifecycle.
func skipIfFlagsSelectScenarios(t *testing.T) {
	t.Helper()
	if *seedRange != "" || *scenarioText != "" {
		t.Skip(testkit.OtherTier + "go test without -seeds and -scenario")
	}
}

func TestLifecycleOnRealBrokers(t *testing.T) {
	if *realFor == 0 {
		testkit.LongOnly(t)
		*realFor = 30 * time.Minute
	}
	first := uint64(time.Now().Unix())
	search{execute: runOnRealBrokers, parallel: 1, deadline: time.Now().Add(*realFor)}.run(t, generateAll(first, first+10_000))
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

// Each exemption must stand for a limit that the documents state.
func TestExemptionsHaveDocumentedLimits(t *testing.T) {
	for _, e := range exemptions() {
		path, anchor, _ := strings.Cut(e.limit, "#")
		text, err := os.ReadFile("../../../docs/" + path)
		require.NoError(t, err, e.name)
		heading := `(?im)^#+ ` + strings.ReplaceAll(anchor, "-", " ") + `$`
		require.True(t, regexp.MustCompile(heading).Match(text), "%s: %s does not exist", e.name, e.limit)
		require.NotEmpty(t, e.scope, e.name)
	}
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
		s = withWaves(s, seed)
		s = withDeletion(s, seed)
		s = withRepetitions(s, seed)
		s = withSchemas(s, seed)
		s = withinAssumptions(s, seed)
		s = withRenames(s, seed)
		s = withUsedRegistries(s, seed)
		s = withBrokers(s, seed)
		all = append(all, namedScenario{s, fmt.Sprint("seed-", seed)})
	}
	return all
}

// readRegressions returns the scenarios of each class. A line that starts with "## " starts a class.
func readRegressions(t *testing.T) (classes [][]namedScenario) {
	t.Helper()
	text, err := os.ReadFile("testdata/regressions.txt")
	require.NoError(t, err)
	for i, line := range strings.Split(string(text), "\n") {
		switch {
		case strings.HasPrefix(line, "## "):
			classes = append(classes, nil)
		case line != "" && line[0] != '#':
			last := &classes[len(classes)-1]
			*last = append(*last, parseNamed(t, fmt.Sprint("regressions.txt:", i+1), line))
		}
	}
	return classes
}
