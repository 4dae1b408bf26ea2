package operations

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// simulateOverlap is like simulate, for a process with a state directory whose routes compete for the topic audit.
func simulateOverlap(t *testing.T, test func(*testing.T, *deployment)) {
	t.Helper()
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders", "audit")
		test(t, d)
	})
}

// restartWith starts or restarts the process. Its file has two routes for the topic orders, and the given routes.
func (d *deployment) restartWith(routes ...string) {
	d.t.Helper()
	if d.process != nil {
		d.Stop()
	}
	routes = append(routes,
		"{name: base, source: a, target: b, topics: {include: [orders]}}",
		"{name: base2, source: alias, target: b, topics: {include: [orders], rename: 'alias.{topic}'}}")
	d.startRoutes(strings.Join(routes, ", "))
	d.run("wait --route base")
}

// requireOneCopy writes more records to the topic audit on a, and waits until b has each record of a and c once.
func (d *deployment) requireOneCopy() {
	d.t.Helper()
	d.a.write("audit")
	want := append(d.a.Values("audit"), d.c.Values("audit")...)
	d.b.awaitCount("audit", len(want))
	require.ElementsMatch(d.t, want, d.b.Values("audit"))
}

func TestTopicThatWasAddedByHandIsNotCopiedByASecondRoute(t *testing.T) {
	simulateOverlap(t, func(t *testing.T, d *deployment) {
		d.restartWith()
		d.run("topics add audit --route base")
		d.requireOneCopy()

		require.Contains(t, d.refused("routes add second --source alias --target b --topics aud.*"), "--route base")
		d.run("routes add second --source alias --target b")
		require.Contains(t, d.refused("topics add audit --route second"), "--route base")

		d.restartWith("{name: third, source: a, target: b, topics: {include: ['aud.*']}}")
		d.awaitCondition(status.RouteConflict, "--route third")
		d.refused("wait --timeout 0s --route third")
		d.requireOneCopy()
		d.run("topics remove --yes audit --route base") // the command that the condition names
		d.requireOneCopy()
		d.run("wait --route third")

		d.restartWith(routeOf("ac", "orders"), routeOf("ab", "audit"))
		d.run("topics add audit --route ac", "wait --route ac") // another target cluster is no conflict
		require.Equal(t, d.a.count("audit"), d.c.count("audit"))
	})
}

func TestRemovedRouteThatIsAddedAgainCopiesNothingTwice(t *testing.T) {
	simulateOverlap(t, func(_ *testing.T, d *deployment) {
		const addOld = "routes add old --source a --target b --topics aud.*"
		d.restartWith()
		d.run(addOld)
		d.requireOneCopy()
		d.run("routes remove --yes old", "routes add new --source a --target b --topics a.* --start target")
		d.requireOneCopy()
		d.refused(addOld)

		d.run("routes remove --yes new", addOld)
		d.requireOneCopy()
	})
}

func TestRouteThatIsRenamedInTheFileContinuesItsTopics(t *testing.T) {
	simulateOverlap(t, func(_ *testing.T, d *deployment) {
		for _, name := range []string{"old, start: earliest", "new, start: target", "old, start: earliest"} {
			d.restartWith("{name: " + name + ", source: a, target: b, topics: {include: [audit]}}")
			d.requireOneCopy()
		}
	})
}

func TestTwoSourceClustersMayShareATargetTopic(t *testing.T) {
	simulateOverlap(t, func(_ *testing.T, d *deployment) {
		// Real clusters also have the same ID if they are set up from one image.
		d.c = d.newCluster(kfake.ClusterID(d.a.address))
		d.c.create("audit")
		d.c.write("audit")
		d.restartWith(routeOf("ab", "audit"), routeOf("cb", "audit"))
		d.requireOneCopy()
		require.Contains(t, d.exits(exitIncomparable, "verify --route ab"+d.routes(routeOf("ab", "audit"))), "fan-in")
	})
}

// The commands follow each other without a pause, so routes start while others are still draining. Package ownership
// tests the interleavings of several processes with a model.
func TestRandomRouteChangesCopyEachRecordOnce(t *testing.T) {
	seeds := uint64(1)
	if testkit.Long() {
		seeds = 10
	}
	for seed := range seeds {
		simulateOverlap(t, func(t *testing.T, d *deployment) {
			random := rand.New(rand.NewPCG(seed, 0))
			try := func(format string, args ...any) {
				line := fmt.Sprintf(format, args...)
				t.Logf("seed %d: %s: exit code %d", seed, line, d.try(line).Code)
			}
			add := func(n int) {
				try("routes add r%d --source %s --target b --topics a.{%[1]d}.*", n, []string{"a", "alias"}[n%2])
			}

			d.restartWith()
			for range 25 {
				d.a.write("audit")
				n := random.IntN(3)
				switch random.IntN(8) {
				case 0, 1, 2:
					add(n)
				case 3, 4:
					try("routes remove --yes r%d", n)
				case 5:
					try("topics %s audit --route r%d", []string{"add", "remove --yes"}[random.IntN(2)], n)
				case 6:
					d.restartWith(slices.Repeat([]string{routeOf("ab", "'.*t'")}, random.IntN(2))...)
				default: // the timeout only decides how far the routes get
					try("wait --topics audit --timeout 1s")
				}
			}
			for n := range 3 {
				try("routes remove --yes r%d", n)
			}
			d.restartWith()
			add(3)
			d.requireOneCopy()
		})
	}
}

func TestRouteCannotWriteToAnInternalTopic(t *testing.T) {
	simulateOverlap(t, func(t *testing.T, d *deployment) {
		const add = "routes add bad --source a --target b "
		d.a.create("state-x")
		d.restartWith()
		d.refused(add + "--topics audit --mapping audit=__causeway-state-x")
		d.refused(add + "--topics state-x --rename __causeway-{topic}")
		d.run(add + "--rename __causeway-{topic}")
		d.refused("topics add state-x --route bad")
		d.run("routes add worse --source a --target b --topics stat.* --rename __causeway-{topic}")
		d.awaitCondition(status.ConfigurationInvalid, "--route worse")
		require.Nil(t, d.b.TopicInfo("__causeway-state-x"))

		d.useStateDir()
		d.start("--topics orders" + d.config("route: {dead_letter: {topic: __consumer_offsets}}"))
		require.Contains(t, d.awaitFailure(), "route.dead_letter.topic")
	})
}
