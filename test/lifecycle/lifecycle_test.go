package lifecycle

import (
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rcrowley/go-metrics"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

var (
	seedRange    = flag.String("seeds", "", "run the seeds `FIRST-LAST`, or one seed")
	scenarioText = flag.String("scenario", "", "replay a printed `scenario`")
	shrinkLimit  = flag.Int("shrink", 1, "shrink this many scenarios of each class of violations")
	knownClasses = flag.String("known", "^$", "ignore the classes of violations that this `regexp` matches")
	realFor      = flag.Duration("real-for", 0, "run scenarios on real brokers for this long")
	showLogs     = flag.Bool("log", false, "print the steps, the commands and the logs of the processes")
)

// simulatedClock is true in a binary that was built with clock_test.go.
var simulatedClock bool

func TestMain(m *testing.M) {
	metrics.UseNilMetrics = true //nolint:reassign // sarama's meters share a ticker, which belongs to no synctest bubble
	debug.SetGCPercent(400)
	kafkatest.Main(m)
}

func TestLifecycle(t *testing.T) {
	if !simulatedClock {
		runWithSimulatedClock(t)
		return
	}
	seeds := seedsFrom(1, 10)
	if testing.Short() {
		seeds = seedsFrom(1, 4)
	} else if testkit.Long() {
		seeds = seedsFrom(1, 1000)
	}
	search(t, seeds, func() bool { return true }, func(s scenario, last func(violation) bool) (w *world) {
		synctest.Test(t, func(t *testing.T) {
			w = run(t, s, startEmbedded, last)
			time.Sleep(time.Hour) // lets the remaining requests time out
		})
		return w
	})
}

// runWithSimulatedClock runs TestLifecycle in another test binary, with the same flags.
func runWithSimulatedClock(t *testing.T) {
	t.Helper()
	args := []string{"test", "-vet=off", "-count=1", "-tags=simulatedclock", "-ldflags=-checklinkname=0", "-run=^TestLifecycle$"}
	flag.Visit(func(f *flag.Flag) {
		if name := strings.TrimPrefix(f.Name, "test."); name == f.Name || name == "short" || name == "timeout" {
			args = append(args, "-"+name+"="+f.Value.String())
		}
	})
	command := exec.CommandContext(t.Context(), "go", args...)
	command.Stdout, command.Stderr = t.Output(), t.Output()
	require.NoError(t, command.Run())
}

func TestLifecycleOnRealBrokers(t *testing.T) {
	duration := *realFor
	if duration == 0 && testkit.Long() {
		duration = 30 * time.Minute
	} else if duration == 0 {
		t.Skip("needs -real-for or CAUSEWAY_LONG=1")
	}
	first, end := uint64(time.Now().Unix()), time.Now().Add(duration)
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
	for _, seed := range seeds {
		if !inTime() {
			break
		}
		t.Log("seed", seed) // a panic does not name the seed
		w := execute(generate(seed), isNew)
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
			t.Errorf("seed %d violates property %d: %s %v\n%s\n-scenario '%s'", seed, v.property, v.class, v.history, v.detail, small)
			break // the other violations usually have the same cause
		}
	}
	for _, class := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%4d %s", counts[class], class)
	}
}
