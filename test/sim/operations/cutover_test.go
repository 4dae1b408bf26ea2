package operations

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// routeOf returns an entry of the section routes. Its name consists of the names of the source and the target.
func routeOf(name, topics string, more ...string) string {
	entry := fmt.Sprintf("name: %s, source: %s, target: %s, topics: {include: [%s]}", name, name[:1], name[1:], topics)
	return "{" + strings.Join(append(more, entry), ", ") + "}"
}

// renamingRouteOf is like routeOf, for the topic orders. The name of its copy starts with the name of the source.
func renamingRouteOf(name string, more ...string) string {
	return strings.Replace(routeOf(name, "orders", more...), "[orders]", "[orders], rename: '{source}.{topic}'", 1)
}

// startSites creates the topics orders and audit on each cluster, starts a process, and waits until it has caught up.
func (d *deployment) startSites(routes string, more ...string) {
	d.t.Helper()
	for _, c := range []*cluster{d.a, d.b, d.c} {
		c.create("orders", "audit")
	}
	d.startRoutes(routes, more...)
	d.run("wait")
}

// named returns the first command in an output that starts with some words, as an operator would paste it.
func (d *deployment) named(output, start string) string {
	d.t.Helper()
	found := regexp.MustCompile("`causeway (" + start + "[^`]*)`").FindStringSubmatch(output)
	require.NotNil(d.t, found, "no command %q in: %s", start, output)
	return found[1]
}

// requireCopy writes a record, and waits until other clusters have one more record.
func (d *deployment) requireCopy(topic string, from *cluster, to ...*cluster) {
	d.t.Helper()
	want := map[*cluster]int{}
	for _, c := range to {
		want[c] = c.count(topic) + 1
	}
	from.Produce(topic, "x")
	for _, c := range to {
		c.awaitCount(topic, want[c])
	}
}

func TestChainIsReversedOnlyFromItsStart(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.startSites(routeOf("ab", "orders") + "," + routeOf("bc", "orders"))
		d.requireCopy("orders", d.a, d.b, d.c)
		require.Contains(t, d.refused("promote --reverse --route bc --yes"), "route ab ")
		require.Contains(t, d.run("promote --route bc --yes"), "route ab ", "the warning")
		d.requireCopy("orders", d.a, d.b)
		d.awaitCondition(status.SourceWrittenAfterCutover, "--route bc")
		refusal := d.refused("failback --route bc --yes")
		d.refused("failback --rebuild --accept stranded_records --route bc --yes")

		d.run(d.named(refusal, "promote")+" --yes", "failback --accept stranded_records --route bc --yes")
		require.Contains(t, d.refused("cutovers undo --route ab --yes"), "route bc ")
		d.requireCopy("orders", d.c, d.b)
	})
}

func TestFirstRouteOfAChainFailsBackWhileTheSecondOneReads(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.startSites(routeOf("ab", "orders") + "," + routeOf("bc", "orders"))
		d.requireCopy("orders", d.a, d.b, d.c)
		d.run("promote --reverse --route ab --yes")
		d.requireCopy("orders", d.b, d.a, d.c)
		d.run("promote --reverse --route bc --yes")
		d.requireCopy("orders", d.c, d.b, d.a)
		d.refused("promote --to a --reverse --route ab --yes")
	})
}

func TestRouteOfATwoWaySetupCanBeReversed(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.startSites(renamingRouteOf("ab") + "," + renamingRouteOf("ba"))
		require.NotContains(t, d.run("promote --route ab --yes"), status.FailbackImpossible)
		d.run("failback --route ab --yes")
	})
}

func TestUndeclaredSecondRouteIntoATopicIsReported(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.startSites(routeOf("ac", "orders") + "," + routeOf("bc", "orders"))
		d.requireCopy("orders", d.a, d.c)
		d.requireCopy("orders", d.b, d.c)
		d.awaitCondition(status.KnownGaps, "--route ac")
		require.Contains(t, d.refused("topics rebuild orders --route ac --yes"), "route bc also writes")
		require.Contains(t, d.run("promote --route ac --yes"), "`shared`")
		require.Contains(t, d.refused("failback --route ac --yes"), "route bc ")
	})
}

func TestRunTimeRouteMakesARoundTripByDefault(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.startSites(routeOf("ab", "orders"))
		d.run("routes add added --source a --target b --topics audit")
		d.requireCopy("audit", d.a, d.b)
		require.NotContains(t, d.run("failover --accept source_reachable --route added --yes"), status.FailbackImpossible)
		d.run("failback --route added --yes")
		d.requireCopy("audit", d.b, d.a)
		d.refused("topics add orders --route added")
		d.run("promote --to a --reverse --route added --yes")
		d.requireCopy("audit", d.a, d.b)
	})
}

func TestFailoverWarnsAboutTheWayBackAndAboutOtherRoutes(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.startSites(routeOf("ab", "orders")+","+routeOf("ac", "orders"), "runtime_routes: {allow: []}")
		d.requireCopy("orders", d.a, d.b, d.c)
		require.Contains(t, d.run("promote --dry-run --route ab"), "runtime_routes.allow")

		d.a.Close()
		report := d.run("failover --accept source_reachable --route ab --yes")
		require.Contains(t, report, "runtime_routes.allow")
		require.NotContains(t, d.run(d.named(report, "failover")+" --accept source_reachable --yes"), "--route ab")
	})
}

func TestNameOfARoutePausesAndResumesBothDirections(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.startSites(routeOf("ab", "orders, audit") + "," + routeOf("ac", "audit"))
		paused := func(direction string) bool {
			return strings.Contains(d.get("/api/v1/routes/ab?direction="+direction).Body, `"paused":true`)
		}
		d.run("routes pause ab")
		d.awaitOutput(`"paused": 4`, "status -o json --route ab")
		d.run("promote --reverse --route ab --yes", "routes resume ab")
		require.False(t, paused("forward"), "the direction that is not listed")

		require.Equal(t, http.StatusOK, d.send(http.MethodPost, "/api/v1/routes/ab/pause?direction=forward").Status)
		report := d.run("promote --to a --reverse --route ab --topics orders --yes")
		d.run("routes pause ab")
		require.True(t, paused("reverse"))
		d.awaitStatusOf("ab", route.Forward, `"paused":2`)
		d.a.Produce("orders", "x")
		refusal := d.refused("promote --route ab --topics orders --yes")
		require.Equal(t, d.named(report, "routes resume"), d.named(refusal, "routes resume"))
		d.run(d.named(d.refused("status"), "routes resume"))
		require.False(t, paused("forward") || paused("reverse"))
	})
}

func TestCommandsFindTheDirectionOfATopic(t *testing.T) {
	simulateRepair(t, func(t *testing.T, d *deployment) {
		d.mirror()
		d.run("wait", "promote --reverse --yes --topics orders", "wait", "topics pause orders",
			"topics resume orders --route default", "topics pause clicks", "topics resume clicks", "routes pause default")
		d.awaitStatusOf("default", route.Forward, `"paused":true`)
		d.awaitStatusOf("default", route.Reverse, `"paused":true`)
		d.run("routes resume default", "wait")
		require.Contains(t, d.refused("promote --yes"), status.DestinationRequired)
		require.Contains(t, d.refused("topics list --route default.reverse"), "covers both directions")
		require.Contains(t, d.run("topics list"), "default (target -> source)")
		require.Regexp(t, `(?s)clicks.*orders`, d.run("offsets export"))
		require.Contains(t, d.get("/metrics").Body, `causeway_buffer_bytes{direction="reverse",route="default"}`)
		d.run("topics remove --yes orders", "topics add orders", "wait --topics orders")
		require.Contains(t, d.run("promote --to source --dry-run -o json --topics orders"), `"source": "target"`)
	})
}

func TestRebuildReportsTheStrandedRecordsThatItHasDeleted(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.startSites(routeOf("ab", "orders") + "," + routeOf("ac", "audit"))
		d.requireCopy("orders", d.a, d.b)
		d.run("promote --route ab --yes")
		d.run(d.named(d.run("status"), "failback") + " --dry-run")
		require.NotRegexp(t, `(?m)^(Data|Lost) .*unknown`, d.run("failback --rebuild --route ab --yes"))
		require.NotRegexp(t, `unknown|0 partitions`, d.run("failback --rebuild --route ab --yes"), "the stored report")
	})
}

func TestPromoteOmitsATopicThatWasJustDeleted(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.startSites(routeOf("ab", "'.*'"))
		d.a.deleteTopic("audit")
		require.NotContains(t, d.run("promote --yes"), "audit")
	})
}

func TestGroupMovesBetweenTwoSitesThatHaveTheirOwnDeployments(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		const groups = "sync: {groups: {include: [billing], interval: 200ms}}"
		d.startSites(renamingRouteOf("ab", groups))
		first := d.process
		// The copy at the site a starts at offset 4 of its original.
		d.b.Produce("orders", make([]string, 4)...)
		require.NoError(t, d.b.DeleteRecords("orders", 0, 4))
		d.a.Produce("orders", make([]string, 10)...)
		d.b.Produce("orders", make([]string, 10)...)
		d.useStateDir()
		d.startRoutes(renamingRouteOf("ba", groups))
		d.run("wait")

		d.a.Commit("billing", "orders", 0, 6)
		d.a.Commit("billing", "b.orders", 0, 3)
		d.b.AwaitCommitted("billing", "a.orders", 0, 6)
		d.b.AwaitCommitted("billing", "orders", 0, 7)
		first.awaitOutput(`"state": "exact"`, "failover --dry-run -o json")

		d.b.Commit("billing", "a.orders", 0, 8)
		d.b.Commit("billing", "orders", 0, 9)
		d.a.AwaitCommitted("billing", "orders", 0, 8)
		d.a.AwaitCommitted("billing", "b.orders", 0, 5)
	})
}

func TestPromoteChecksTheTopicsOfAnApplication(t *testing.T) {
	const sync = "sync: {groups: {include: [billing], outputs: {billing: [audit]}}}"
	type row struct{ route, command, blocker string }
	simulateEach(t, map[string]row{
		"only the input":      {routeOf("ab", "orders, audit", sync), "promote --topics orders", "application_split"},
		"only the output":     {routeOf("ab", "orders, audit", sync), "promote --topics audit", "application_split"},
		"output not mirrored": {routeOf("ab", "orders", sync), "promote", "outputs_not_mirrored"},
		"ignored":             {routeOf("ab", "orders", sync, "readiness: {ignore: [dependency_not_mirrored]}"), "promote", ""},
	}, func(t *testing.T, d *deployment, row row) {
		d.startSites(row.route)
		d.a.Commit("billing", "orders", 0, 0)
		if row.blocker != "" {
			require.Contains(t, d.refused(row.command+" --yes"), "--accept partial_move")
			require.Contains(t, d.refused(row.command+" --yes -o json"), row.blocker)
			row.command += " --accept partial_move"
		}
		require.Contains(t, d.run(row.command+" --yes"), "stateful_application")
	})
}

func TestPromotionDoesNotStopTheTopicOfAnotherSource(t *testing.T) {
	simulateRepair(t, func(t *testing.T, d *deployment) {
		d.mirror()
		d.run("wait", "promote --yes --topics orders")

		d.c.create("orders")
		d.c.write("orders")
		d.useStateDir()
		d.startWith("--topics orders --source " + d.c.address + " --target " + d.b.address)
		d.run("wait")
		require.Equal(t, 4, d.b.count("orders"))
	})
}

func TestDrillLeavesTheRouteAsItWas(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders")
		d.a.write("orders")
		d.start("--topics orders")
		d.run("wait", "failover --accept source_reachable --yes")
		d.a.write("orders")
		d.b.write("orders")
		for range 2 {
			export := filepath.Join(t.TempDir(), "stranded.jsonl")
			d.run("failback --accept stranded_records --yes --export-stranded " + export)
			require.Equal(t, 4, strings.Count(d.read(export), "\n"))
		}
		require.Contains(t, d.run("wait", "gaps list -o json"), `"accepted"`)

		verify := "verify --topics orders" + d.aToB()
		d.run(verify, "promote --reverse --to source --yes")
		d.a.write("orders")
		d.run("wait", verify)
		require.Equal(t, 12, d.b.count("orders"))
	})
}

// The names have 50 characters and are partly random, so that compression does not hide a record that grows with them.
func TestRouteWithManyTopicsStartsAndFailsOver(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		names := make([]string, 200)
		if testkit.Long() {
			names = make([]string, 20_000)
		}
		random := rand.New(rand.NewPCG(1, 1))
		for i := range names {
			names[i] = fmt.Sprintf("team.service.events.%05d.%016x.version", i, random.Uint64())
		}
		d.a = d.newCluster(kfake.SeedTopics(1, names...)) // CreateTopic would take quadratic time
		last := names[len(names)-1]
		d.a.Produce(last, "x")

		d.start("--topics team.*")
		require.Contains(t, d.run("wait --timeout 20m", "topics list"), last)
		require.Equal(t, 1, d.b.count(last))
		d.awaitProbe("/readyz")
		d.run("status")
		for _, value := range d.b.Values(stateTopic) {
			require.Less(t, len(value), len(names)*len(last)/2, "no record lists all topics")
		}

		d.a.Close()
		d.run("failover --yes --timeout 10m")
		d.Stop()
		d.start("--topics team.*")
		d.awaitOutput(last, "failover --to target --yes -o json") // the stored report
	})
}
