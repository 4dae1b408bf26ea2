package walkthrough_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// twoSites follows a guide with a route from sjc1 (Kafka 3) to dca1 (Kafka 4). The mirror reaches sjc1 through a proxy.
type twoSites struct {
	*site

	sjc1, dca1   *kafkatest.Cluster
	topic, group string
	written      int
}

// newTwoSites replaces the guide's topic with a unique name.
func newTwoSites(t *testing.T, guide, topic string, replacements ...string) *twoSites {
	t.Helper()
	s := &twoSites{
		sjc1: kafkatest.Shared(t, kafkatest.Kafka3), dca1: kafkatest.Shared(t, kafkatest.Kafka4),
		topic: kafkatest.Name(t, topic), group: kafkatest.Name(t, "billing"),
	}
	replacements = append(replacements, "kafka-a:9092", s.sjc1.ProxyBootstrap()[0], "kafka-b:9092", s.dca1.Bootstrap()[0],
		topic, s.topic, "billing", s.group, "dr-mirror", kafkatest.Name(t, "mirror"))
	s.site = newSite(t, guide, replacements...)
	return s
}

func (s *twoSites) produce(t *testing.T, on *kafkatest.Cluster, n int) {
	t.Helper()
	on.Load(t, s.topic, s.written, n)
	s.written += n
}

func (s *twoSites) committed(t *testing.T, on *kafkatest.Cluster) int64 {
	t.Helper()
	return kafkatest.NewSite(t, on.Bootstrap()).Committed(s.group, s.topic, 0)
}

// routes returns the label and the direction of each listed route.
func (s *twoSites) routes(t *testing.T) (all []string) {
	t.Helper()
	var list api.RouteList
	require.NoError(t, s.api.Get("/api/v1/routes").Decode(&list))
	for i := range list.Routes {
		r := &list.Routes[i]
		all = append(all, fmt.Sprintf("%s: %s to %s", r.Name, r.Source, r.Target))
	}
	return all
}

func (s *twoSites) requireEqualTopics(t *testing.T) {
	t.Helper()
	s.sjc1.RequireCopy(t, s.dca1, s.topic, s.topic, 1)
}

// The guide shows the output of its promotes from a journey. This test runs the first wave on real brokers.
func TestPlannedMigrationGuide(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	s := newTwoSites(t, "guides/planned-migration.md", "orders", ", users]", "]", ", signup]", "]")
	s.sjc1.CreateTopic(t, s.topic, 1, nil)
	s.produce(t, s.sjc1, 100)
	s.sjc1.CommitOffset(t, s.group, s.topic, 40)
	start := s.Block("start")
	s.Run(start[0])
	mirror := s.start("mirror", start[1])
	s.step("verify")
	s.produce(t, s.sjc1, 20)
	s.sjc1.CommitOffset(t, s.group, s.topic, 110)
	s.Run(command("causeway promote --reverse --to dca1 --topics orders --report promote.json --yes"))
	require.Contains(t, s.ReadFile("promote.json"), `"target_offset": 120`)
	require.EqualValues(t, 110, s.committed(t, s.dca1))

	s.produce(t, s.dca1, 30)
	s.dca1.CommitOffset(t, s.group, s.topic, 140)
	s.Run(command("causeway status"))
	require.Equal(t, []string{"default: dca1 to sjc1"}, s.routes(t))
	s.step("back")
	require.EqualValues(t, 140, s.committed(t, s.sjc1))
	require.Equal(t, []string{"default: sjc1 to dca1"}, s.routes(t))

	s.produce(t, s.sjc1, 10)
	s.Run(command("causeway promote --to dca1 --yes"), command("causeway cutovers retire --yes"))
	s.awaitAPI("/api/v1/status", `"healthy":true`)
	mirror.Stop()
	s.step("remove")
	s.requireEqualTopics(t)
	require.Empty(t, s.Unused(), "commands that no test runs")
}

// recoveryConfig is the mirror that docs/guides/disaster-recovery.md and docs/guides/dr-test.md assume.
const recoveryConfig = `route:
  source: {name: sjc1, bootstrap: ["kafka-a:9092"]}
  target: {name: dca1, bootstrap: ["kafka-b:9092"]}
  topics: {include: [orders]}
  sync: {groups: {include: [billing]}}
coordination: {backend: kafka, name: dr-mirror}
server: {listen: "127.0.0.1:8080"}
`

// The two guides show the output of their other commands from journeys.
func TestDisasterRecoveryAndDrillGuides(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	s := newTwoSites(t, "guides/disaster-recovery.md", "orders")
	s.sjc1.CreateTopic(t, s.topic, 1, nil)
	s.produce(t, s.sjc1, 100)
	s.sjc1.CommitOffset(t, s.group, s.topic, 40)
	s.WriteFile("causeway.yaml", recoveryConfig)
	s.start("mirror", command("causeway run --config causeway.yaml"))
	wait := command("causeway wait")
	s.Run(wait.With("--topics orders"), command("causeway groups sync billing"), command("causeway failover --to dca1 --dry-run"))

	link := s.sjc1.Broker(0).Proxy()
	link.Refuse()
	s.produce(t, s.sjc1, 7)
	s.Run(command("causeway failover --to dca1 --yes"))
	require.EqualValues(t, 40, s.committed(t, s.dca1))
	s.produce(t, s.dca1, 30)
	s.dca1.CommitOffset(t, s.group, s.topic, 110)

	require.NoError(t, link.Heal())
	s.awaitAPI("/api/v1/promotions", `"stranded":7`)
	s.step("failback")
	s.Run(command("causeway gaps accept --yes"))
	require.Equal(t, 7, strings.Count(s.ReadFile("stranded.jsonl"), "\n"))
	require.Equal(t, []string{"default: dca1 to sjc1"}, s.routes(t))
	s.step("home")
	require.EqualValues(t, 110+7, s.committed(t, s.sjc1))
	s.produce(t, s.sjc1, 5)

	require.Equal(t, []string{"default: sjc1 to dca1"}, s.routes(t))
	s.Run(wait, command("causeway verify --config causeway.yaml"))
	s.awaitReady()
	require.EqualValues(t, 142, s.sjc1.RecordCount(t, s.topic))
	require.EqualValues(t, 135, s.dca1.RecordCount(t, s.topic))

	// After a false alarm, the records that sjc1 has received in the meantime are copied.
	s.step("accept")
	s.produce(t, s.sjc1, 3)
	s.step("undo")
	s.Run(wait)
	require.EqualValues(t, 138, s.dca1.RecordCount(t, s.topic))

	// A rebuild removes both stranded tails from sjc1.
	s.step("accept")
	s.produce(t, s.sjc1, 2)
	s.step("gaps")
	require.Contains(t, s.ReadFile("gaps.jsonl"), `"offset":146`)
	s.Run(command("causeway failback --rebuild --topics orders --export-stranded only-on-sjc1.jsonl --yes"), wait)
	s.step("repair")
	s.Run(wait)
	s.requireEqualTopics(t)
	s.step("home")
	require.Empty(t, s.Unused(), "commands that no test runs")

	// In a drill, a test writes to dca1, while production continues on sjc1.
	drills := openDocument(t, "guides/dr-test.md")
	s.Run(drills.Block("drill")...)
	s.produce(t, s.dca1, 1)
	s.produce(t, s.sjc1, 2)
	s.Run(drills.Block("undo")...)
	require.Equal(t, 1, strings.Count(s.ReadFile("drill.jsonl"), "\n"))
	s.requireEqualTopics(t)
	s.Run(drills.Block("promote")...)
	require.Equal(t, []string{"default: dca1 to sjc1"}, s.routes(t))
	require.Empty(t, drills.Unused(), "commands that no test runs")
}

// TestPromotionInBrowser promotes a topic and fails it back, in the view "Failover" of the web UI.
func TestPromotionInBrowser(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	chromium := testkit.Browser(t)
	s := newSite(t, "guides/monitoring.md")
	s.useToken()
	source, target := inMemory(t, "a", "orders", "payments"), inMemory(t, "b")
	var offsets kadm.Offsets
	for p := range int32(4) {
		offsets.AddOffset("orders", p, int64(40+p), -1)
	}
	require.NoError(t, kafkatest.NewSite(t, []string{source}).Admin.CommitAllOffsets(t.Context(), "billing", offsets))
	s.WriteFile("causeway.yaml", fmt.Sprintf(`route:
  source: {name: sjc1, bootstrap: [%q]}
  target: {name: dca1, bootstrap: [%q]}
  topics: {include: [orders, payments]}
  sync: {groups: {include: [billing], interval: 1s}}
server: {listen: %q, auth: {token_file: /etc/causeway/token}}
`, source, target, s.address))
	s.start("mirror", command("causeway run --state state --config causeway.yaml"))
	s.awaitAPI("/api/v1/groups/billing", `"exact_count":4`)

	var report cutover.Plan
	saved := browse(t, chromium, "promote.mjs", s.api.URL, "orders", siteToken)
	require.NoError(t, json.Unmarshal([]byte(saved), &report))
	require.Equal(t, planstate.Done, report.State)
	want := cutover.Totals{Topics: 1, Partitions: 4, Groups: 1, ExactGroups: 1, RecoveryPoint: report.Totals.RecoveryPoint}
	require.Equal(t, want, report.Totals)
	s.awaitAPI("/api/v1/topics/orders", `"promoted":4`)
	s.awaitAPI("/api/v1/topics/payments", `"mirroring":4`)

	kafkatest.Load(t, []string{source}, kafkatest.LoadOptions{Topic: "orders", First: 200, Records: 6})
	s.awaitAPI("/api/v1/promotions", `"stranded":6`)
	saved = browse(t, chromium, "failback.mjs", s.api.URL, "orders", siteToken)
	require.Equal(t, 6, strings.Count(saved, `"topic":"orders"`))
	s.awaitAPI("/api/v1/topics/orders?route=default", `"mirroring":4`)
}

// TestFailoverInBrowser follows the section "Web UI" of docs/guides/monitoring.md.
func TestFailoverInBrowser(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	chromium := testkit.Browser(t)
	s := newSite(t, "guides/monitoring.md")
	source := inMemoryCluster(t, "a", "orders", "payments")
	groups := []string{"audit", "billing", "fraud", "invoices", "ledger", "mail", "refunds", "search", "shipping", "tax"}
	clients := kafkatest.NewSite(t, source.ListenAddrs())
	for _, group := range groups {
		for p := range int32(4) {
			clients.Commit(group, "orders", p, int64(40+len(group)))
		}
	}
	s.WriteFile("causeway.yaml", fmt.Sprintf(`route:
  source: {name: sjc1, bootstrap: [%q]}
  target: {name: dca1, bootstrap: [%q]}
  topics: {include: [orders, payments]}
  sync: {groups: {include: [".*"], interval: 1s}}
server: {listen: %q}
`, source.ListenAddrs()[0], inMemory(t, "b"), s.address))
	s.start("mirror", command("causeway run --state state --config causeway.yaml"))
	s.awaitAPI("/api/v1/groups", `"states":{"exact":10}`)
	s.awaitRoute(func(r *status.Route) bool { return r.Failover == status.Ready && !r.RecoveryPoint.IsZero() })

	source.Close()
	s.awaitAPI("/api/v1/groups", `"states":{"earlier":10}`)
	s.awaitRoute(func(r *status.Route) bool { return r.Unreachable == "source" && r.FailoverPossible })
	browse(t, chromium, "failover.mjs", s.api.URL)
	s.awaitAPI("/api/v1/topics/orders", `"promoted":4`)
}
