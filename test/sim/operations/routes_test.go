package operations

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestCommandsCoverAllRoutes(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders", "payments", "audit")
		d.a.write("orders", "payments", "audit")
		file := d.routes(routeOf("ab", "orders") + "," + routeOf("ac", "payments"))
		d.startWith(file)
		routesOf := func(line string) (names []string) {
			for _, found := range regexp.MustCompile(`"route": "(\w+)"`).FindAllStringSubmatch(d.run(line+" -o json"), -1) {
				names = append(names, found[1])
			}
			return names
		}

		for _, line := range []string{"wait", "wait --topics ord.*,pay.*", "topics list", "verify" + file} {
			require.Equal(t, []string{"ab", "ac"}, routesOf(line), line)
		}
		require.Equal(t, []string{"ac"}, routesOf("topics list --route ac"))
		d.awaitExit(exitOK, "status")
		d.run("topics describe payments", "wait --topics orders", "routes describe ac")
		d.refused("wait --topics orders,audit --timeout 0s")

		// A paused route is not a success, even while it has no lag.
		d.run("routes pause ac")
		d.awaitExit(exitFailure, "status")
		require.Contains(t, d.refused("wait --timeout 0s"), "route ac")
		d.awaitOutput(`"paused": 2`, "status -o json --route ac")
		d.a.write("payments")
		d.run("wait --route ab", "routes resume ac", "wait")

		// A route that is added at run time is not in the file, so verify reads its definition from the API.
		d.run("routes add extra --source a --target b --topics audit,x{1,2} --rename a.{topic}", "wait")
		var extra api.RouteInfo
		d.decode("routes describe extra", &extra)
		require.Equal(t, []string{"audit", "x{1,2}"}, extra.Topics)
		require.Contains(t, d.run("verify -o json --route extra"+file), `"records": 4`)
		d.run("routes remove --yes extra")
		d.refused("routes remove --yes ab")
		d.exits(exitIncomparable, "verify --route extra"+file)

		// The route's record has the earlier rename pattern, so the route fails its check.
		d.refused("routes add extra --source a --target b --topics audit --rename other.{topic}")
		require.Contains(t, d.run("routes list"), status.StateFailed)
		d.refused("status")
		require.Contains(t, d.refused("wait --timeout 0s"), "route extra")

		d.Stop()
		d.a.write("payments")
		d.refused("verify" + file)
		d.run("verify --route ab --topics orders" + file)
		d.exits(exitIncomparable, "verify --topics orders"+file)
	})
}

func TestMistypedPatternFailsEveryCommandWithTwoRoutes(t *testing.T) {
	simulateRepair(t, func(t *testing.T, d *deployment) {
		d.a.create("audit")
		d.mirror()
		d.run("wait", "routes add extra --source source --target target --topics audit", "wait --topics audit")
		for _, line := range []string{
			"gaps list --topics orders,audit",
			"partitions list --topics orders,audit",
			"gaps accept --yes --route extra --topics audit",
			"gaps export --route extra " + d.backup + " --topics audit",
			"offsets export --route extra --topics audit",
		} {
			d.run(line)
			require.Contains(t, d.refused(line+",typo"), `"typo"`, line)
		}
		d.run("promote --yes --route extra", "gaps list --topics audit")
	})
}

func TestAPIShowsTheMaskedConfigurationOfARoute(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.startWith("--streams 7" + d.config(`
clusters:
  a: {bootstrap: ["127.0.0.1:1"], sasl: {mechanism: PLAIN, username: mirror, password: hunter2}}
  b: {bootstrap: ["127.0.0.1:2"]}
routes: [`+routeOf("ab", "orders")+","+routeOf("ba", "payments")+"]"))
		response := d.get("/api/v1/config?route=ba")
		require.NoError(t, response.Err())
		for text, shown := range map[string]bool{
			"payments": true, "streams: 7": true, "username: mirror": true, "hunter2": false, "orders": false,
		} {
			require.Equal(t, shown, strings.Contains(response.Body, text), text)
		}
	})
}

// The topics resemble the exclude patterns that the import adds, but do not match them.
func TestImportedFlowsInBothDirectionsAreHealthy(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("heartbeats-app", "AUDIT.INTERNAL")
		d.b.create("heartbeats-app", "AUDIT.INTERNAL")
		properties := d.file("clusters=a,b\nenabled=true\ntopics=.*\nreplication.factor=1\nsync.topic.acls.enabled=false\n" +
			"a.bootstrap.servers=" + d.a.address + "\nb.bootstrap.servers=" + d.b.address)
		imported := d.bed.Run("config", "import", "--mirrormaker2", properties)
		d.startWith(d.config(imported.OK(t)))
		d.run("wait")
		require.NotContains(t, d.try("status -o json").Stdout, "topic_pattern")
		d.awaitExit(exitOK, "status")
	})
}

func TestOnlyRouteIsRenamedByARestart(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.a.create("orders")
		for _, name := range []string{"old", "new"} {
			d.a.write("orders")
			d.startRoutes("{name: " + name + ", source: a, target: b, topics: {include: [orders]}}")
			d.run("wait")
			d.requireEqual("orders")
			d.Stop()
		}

		d.a = d.newCluster() // a topic of the same name on another source belongs to another deployment
		d.a.create("orders")
		d.startRoutes("{name: theirs, source: a, target: b, topics: {include: [orders]}}").awaitFailure()
	})
}

func TestRenamedRouteKeepsItsStartAndTheChangesOfOperators(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		const settings = ", source: a, target: b, start: latest, topics: {include: ['x.*']}}"
		topics := []string{"x-grows", "x-removed", "x-paused", "manual"}
		d.a.create(topics...)
		d.a.write(topics...)
		d.startRoutes("{name: old" + settings)
		d.run("wait", "topics add manual", "wait", "topics remove --yes x-removed", "topics pause x-paused")
		d.Stop()

		d.a.create("x-new")
		d.a.addPartition("x-grows")
		d.a.write(append(topics, "x-new")...)
		d.startRoutes("{name: new" + settings)
		d.run("wait --topics x-grows,x-new,manual")
		require.NotContains(t, d.run("topics list"), "x-removed")
		for topic, want := range map[string]int{"x-grows": 5, "x-new": 4, "manual": 4, "x-paused": 0, "x-removed": 0} {
			require.Equal(t, want, d.b.count(topic), topic)
		}
	})
}

func TestStartLatestSkipsNothingOfATopicThatIsHandedOver(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders", "clicks")
		d.startRoutes(routeOf("ab", "orders"))
		d.run("wait", "topics add clicks", "wait", "topics remove --yes clicks")
		d.a.addPartition("clicks")
		d.run("routes add new --source a --target b --topics c.* --start latest", "wait --route new")
		require.Equal(t, 1, d.b.count("clicks"))
	})
}

func TestPromotionOutlastsARename(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		const settings = ", source: a, target: b, start: target, topics: {include: [orders, clicks]}}"
		d.a.create("orders", "clicks")
		d.a.write("orders", "clicks")
		d.startRoutes("{name: old" + settings)
		d.run("wait", "promote --yes --topics orders", "backup --file "+d.backup)
		d.Stop()
		d.a.write("orders", "clicks")
		d.startRoutes("{name: new" + settings)
		d.awaitCondition(status.Promoted)
		d.run("wait --topics clicks")
		d.refused("restore --route new " + d.backup) // the backup has the old name

		// A route that selects only the promoted topic is no rename.
		d.Stop()
		d.startRoutes(routeOf("ab", "orders") + ", {name: rest, source: a, target: b, topics: {include: [clicks]}}")
		d.awaitCondition(status.RouteConflict, "--route ab")
		d.run("topics remove --yes orders --route ab") // the command that the condition names
		require.Equal(t, 4, d.b.count("orders"))
	})
}
