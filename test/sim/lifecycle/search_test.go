package lifecycle

// This file runs many scenarios, each in its own process, and shrinks those that fail.

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// stopRule selects the violations at which a run ends.
type stopRule struct {
	Known string // a regular expression for the classes to ignore; may be empty
	Only  string // if it is set, all other classes are ignored
}

func (r stopRule) selects(v violation) bool {
	if r.Only != "" {
		return v.Class == r.Only
	}
	return r.Known == "" || !regexp.MustCompile(r.Known).MatchString(v.Class)
}

// request asks for one run.
type request struct {
	Scenario string
	Until    stopRule
}

// outcome is the result of one run.
type outcome struct {
	Scenario    string // without the steps after the violation that has ended the run
	Violations  []violation
	Exemptions  exemptionCounts
	Claims      claimCounts
	Steps, Logs string
}

func (w *world) outcome() outcome {
	return outcome{
		Scenario: w.scenario.String(), Violations: w.violations, Exemptions: w.countExemptions(), Claims: w.claims,
		Steps: strings.Join(w.trace, "\n"), Logs: w.logs.String(),
	}
}

func simulate(t *testing.T, r request) outcome {
	t.Helper()
	var w *world
	s := parseNamed(t, "request", r.Scenario).scenario
	simulation.Test(t, func(t *testing.T) { w = run(t, s, startEmbedded, r.Until) })
	return w.outcome()
}

// runOnRealBrokers uses a subtest, so that the brokers stop after each run.
func runOnRealBrokers(t *testing.T, r request) outcome {
	t.Helper()
	var w *world
	s := parseNamed(t, "request", r.Scenario).scenario
	t.Run("brokers", func(t *testing.T) { w = run(t, s, startReal, r.Until) })
	if w == nil {
		t.SkipNow() // the subtest has failed or was skipped
	}
	return w.outcome()
}

var requestFile = flag.String("request", "", "internal: run the request in this `file`, and write the outcome beside it")

const outcomeSuffix = ".outcome"

// simulateInChild is like simulate, in a copy of this test binary. One process cannot run two simulations at the same
// time; see simulation.Test.
func simulateInChild(t *testing.T, r request) (result outcome) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "request.json")
	writeJSON(t, file, r)

	binary, err := os.Executable()
	require.NoError(t, err)
	child := exec.CommandContext(t.Context(), binary, "-test.run=^TestLifecycle$", "-test.timeout=20m", "-request", file,
		fmt.Sprint("-log=", *showLogs))
	child.Env = append(os.Environ(), "GOMAXPROCS=1") // the other cores run other scenarios
	output, err := child.CombinedOutput()
	require.NoError(t, err, "-scenario '%s'\n%s", r.Scenario, output)
	if *showLogs {
		t.Logf("%s", output)
	}

	readJSON(t, file+outcomeSuffix, &result)
	return result
}

// serveRequest is the other end of simulateInChild.
func serveRequest(t *testing.T) {
	t.Helper()
	var r request
	readJSON(t, *requestFile, &r)
	writeJSON(t, *requestFile+outcomeSuffix, simulate(t, r))
}

func writeJSON(t *testing.T, file string, value any) {
	t.Helper()
	text, err := json.Marshal(value)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, text, 0o600))
}

func readJSON(t *testing.T, file string, value any) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, value))
}

// search runs scenarios, and shrinks those that violate a property.
type search struct {
	execute  func(*testing.T, request) outcome
	parallel int       // the number of scenarios that run at the same time
	deadline time.Time // zero if there is none
}

func (s search) expired() bool { return !s.deadline.IsZero() && time.Now().After(s.deadline) }

// tally counts what the scenarios of a search have found.
type tally struct {
	mu         sync.Mutex
	violations map[string]int             // by class
	exemptions map[string]exemptionCounts // by the name of the scenario
	claims     claimCounts
}

// add counts an outcome. It returns how often each class has been violated so far.
func (t *tally) add(name string, result outcome) map[string]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.exemptions[name] = result.Exemptions
	for origin, count := range result.Claims {
		t.claims[origin] += count
	}
	for _, v := range result.Violations {
		t.violations[v.Class]++
	}
	return maps.Clone(t.violations)
}

// run has a subtest for each scenario that the flags select, or else for each of the given scenarios. It then prints how
// often each exemption has applied.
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

	found := &tally{violations: map[string]int{}, exemptions: map[string]exemptionCounts{}, claims: claimCounts{}}
	var running errgroup.Group
	running.SetLimit(s.parallel)
	for _, one := range scenarios {
		running.Go(func() error {
			selected := *withOption == "" || one.has(*withOption)
			if selected && !s.expired() {
				t.Run(one.name, func(t *testing.T) { s.check(t, one, found) })
			}
			return nil
		})
	}
	require.NoError(t, running.Wait())

	require.NotEmpty(t, found.exemptions, "no scenario has finished; do the flags -seeds, -with and -run select one?")
	for _, class := range slices.Sorted(maps.Keys(found.violations)) {
		t.Logf("%4d %s", found.violations[class], class)
	}
	t.Logf("%swhat the oracle has excused in %d scenarios\n%s",
		testkit.SummaryHeading, len(found.exemptions), formatExemptions(found.exemptions))
	t.Logf("checked recovery points and limits: %s", found.claims)
}

// check runs a scenario, and fails the test at its first violation that is not known.
func (s search) check(t *testing.T, original namedScenario, found *tally) {
	t.Helper()
	rule := stopRule{Known: *knownClasses}
	result := s.execute(t, request{original.String(), rule})
	testkit.KeepLog(t, "processes", func() string { return result.Logs })
	testkit.KeepLog(t, "steps", func() string { return result.Steps })
	if *scenarioText != "" {
		t.Log("\n" + result.Steps)
	}

	counts := found.add(original.name, result)
	i := slices.IndexFunc(result.Violations, rule.selects) // the later violations usually have the same cause
	if i < 0 {
		return
	}
	v := result.Violations[i]
	failing := parseNamed(t, "outcome", result.Scenario).scenario
	if *scenarioText == "" && counts[v.Class] <= *shrinkLimit {
		failing, v = s.shrink(t, failing, v)
	}
	t.Fatalf("property %d is violated: %s %v\n%s\n-scenario '%s'", v.Property, v.Class, v.History, v.Detail, failing)
}

// shrink returns a small scenario that has a violation of the same class, and that violation.
func (s search) shrink(t *testing.T, failing scenario, v violation) (scenario, violation) {
	t.Helper()
	rule := stopRule{Only: v.Class}
	small := shrink(failing, func(candidate *scenario) bool {
		if s.expired() {
			return false
		}
		result := s.execute(t, request{candidate.String(), rule})
		i := slices.IndexFunc(result.Violations, rule.selects)
		if i < 0 {
			return false
		}
		v = result.Violations[i]
		*candidate = parseNamed(t, "outcome", result.Scenario).scenario
		return true
	})
	return small, v
}
