package walkthrough_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/javahelix"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
	"github.com/causeway-mirror/causeway/test/kit/transcript"
)

// writeLegacyOffsets writes the offsets that uReplicator had committed before the migration.
func writeLegacyOffsets(t *testing.T, zookeeper, topic string, offsets ...int) {
	t.Helper()
	s, err := helix.Open(t.Context(), helix.Config{ZooKeeper: zookeeper, Cluster: "mirrors", SessionTimeout: time.Minute}, hclog.NewNullLogger())
	require.NoError(t, err)
	defer s.Close()
	for p, offset := range offsets {
		require.NoError(t, s.CreateAll(t.Context(), "/consumers/mirror-group/offsets/"+topic+"/"+strconv.Itoa(p), []byte(strconv.Itoa(offset))))
	}
}

const uReplicatorGuide = "guides/migrate-from-ureplicator.md"

// writeUReplicatorFiles writes the files with which uReplicator's workers ran. The guide uses them unchanged.
func writeUReplicatorFiles(s *site) {
	s.WriteFile("helix.properties", `zkServer=zk1:2181
instanceId=mirror_1
helixClusterName=mirrors
`)
	s.WriteFile("consumer.properties", `bootstrap.servers=kafka-a:9092
zookeeper.connect=zk1:2181
group.id=mirror-group
auto.offset.reset=earliest
num.consumer.fetchers=2
consumer.num.of.messages.rate=50000
`)
	s.WriteFile("producer.properties", `bootstrap.servers=kafka-b:9092
num.of.producers=2
offset.commit.interval.ms=2000
max.in.flight.requests.per.connection=5
`)
	s.WriteFile("topicmapping.properties", "orders sjc1.orders\n")
}

// controllerCalls are the requests of an operator's scripts, which must work unchanged after the migration.
var controllerCalls = []harness.Step{
	{Line: "curl http://controller-1:9000/health", Output: "200 OK"},
	{Line: "curl http://controller-1:9000/topics/orders", Output: `200 {"externalView":{"0":{"mirror_1":"ONLINE"}`},
	{
		Line:   "curl -X POST http://controller-1:9000/topics/payments",
		Output: "200 Successfully add new topic: {topic: payments, partition: 2, pipeline: null}",
	},
	{
		Line:   `curl -X POST -d '{"topic":"audit","numPartitions":1}' http://controller-1:9000/topics`,
		Output: "200 Successfully add new topic: {topic: audit, partition: 1, pipeline: null}",
	},
	{
		Line:   "curl -X POST http://controller-1:9000/topics/payments",
		Output: "404 Failed to add new topic: payments, it is already existed!",
	},
	{
		Line:   `curl -X PUT -d '{"topic":"audit","numPartitions":2}' http://controller-1:9000/topics`,
		Output: "200 Successfully expand topic: {topic: audit, partition: 2, pipeline: null}",
	},
	{Line: "curl -X DELETE http://controller-1:9000/topics/audit", Output: "200 Successfully finished delete topic: audit"},
	{Line: "curl http://controller-1:9000/validation", Output: `200 {"ExternalView":{`},
	{Line: "curl http://controller-1:9000/validation/srcKafka", Output: `200 {"mismatchedTopicPartitions":{`},
	{Line: "curl http://controller-1:9000/offset/orders/0", Output: `200 {"commitOffset":`},
	{Line: "curl http://controller-1:9000/noprogress", Output: "200 {"},
	{Line: "curl -X POST 'http://controller-1:9000/blacklist?topic=payments&partition=1&opt=blacklist'", Output: "200 OK"},
	{
		Line:   "curl http://controller-1:9000/blacklist",
		Output: `200 {"blacklist":[{"partition":1,"topic":"payments"},{"partition":0,"topic":"refunds"}]}`,
	},
	{Line: "curl -X POST 'http://controller-1:9000/blacklist?topic=payments&partition=1&opt=whitelist'", Output: "200 OK"},
	{Line: "curl -X DELETE http://controller-1:9000/instances/mirror_2", Output: "200 Instance mirror_2 is blacklisted"},
	{Line: "curl -X POST http://controller-1:9000/instances/mirror_2", Output: "200 Instance mirror_2 is whitelisted"},
	{Line: "curl -X POST http://controller-1:9000/instances", Output: "200 Cluster is rebalanced"},
	{Line: "curl -X POST http://controller-1:9000/admin/disable_autobalancing", Output: `200 {"auto_balancing":false`},
	{Line: "curl -X POST http://controller-1:9000/admin/enable_autobalancing", Output: `200 {"auto_balancing":true`},
	{Line: "curl http://controller-1:9000/admin/workloadinfo", Output: `200 {"autoBalancingEnabled":true`},
	{Line: "curl -X PUT 'http://mirror-1:8090/ratelimiter?messagerate=20000'", Output: "200 Successfully set rate: 20000"},
}

// TestUReplicatorIsReplaced follows docs/guides/migrate-from-ureplicator.md. It starts with a controller and participants of
// Helix 0.6.8, replaces the workers one by one, and then replaces the controller. Only the records after uReplicator's
// committed offsets may be mirrored, each exactly once.
func TestUReplicatorIsReplaced(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	javahelix.Require(t)
	kafka := kafkatest.Shared(t, kafkatest.Kafka3)
	zookeeper := kafka.ZooKeeper().Addr()
	first := harness.FreeAddress(t)
	second := harness.FreeAddress(t)
	controller := harness.FreeAddress(t)
	s := newSite(t, uReplicatorGuide,
		"zk1:2181", zookeeper, "kafka-a:9092", kafka.Bootstrap()[0], "kafka-b:9092", kafka.Bootstrap()[0],
		"mirror-1:8090", first, "mirror-2:8090", second, "controller-1:9000", controller,
		"127.0.0.1:8090", first, "127.0.0.1:9000", controller,
	)
	writeUReplicatorFiles(s)
	kafka.CreateTopic(t, "orders", 2, nil)
	kafka.CreateTopic(t, "payments", 2, nil)
	kafka.CreateTopic(t, "refunds", 1, nil)
	written := kafkatest.Load(t, kafka.Bootstrap(), kafkatest.LoadOptions{Topic: "orders", Records: 400, Keys: -1}).Committed
	writeLegacyOffsets(t, zookeeper, "orders", 150, 120)
	const committed = 150 + 120

	// The initial state: a controller and two workers of Helix 0.6.8.
	java := javahelix.Start(t, javahelix.Helix06, zookeeper, time.Minute)
	admin := java.Admin(t, "mirrors")
	admin.AddCluster(map[string]string{"allowParticipantAutoJoin": "true"})
	leader := java.Controller(t, "mirrors", "old_1")
	old := []*javahelix.Participant{java.Participant(t, "mirrors", "mirror_1"), java.Participant(t, "mirrors", "mirror_2")}
	owners := map[string]map[string]string{"0": {"mirror_1": "ONLINE"}, "1": {"mirror_2": "ONLINE"}}
	admin.AddResource("orders", javahelix.Record{Simple: map[string]string{"REPLICAS": "1"}, Replicas: owners})
	off := map[string]map[string]string{"0": {"mirror_1": "OFFLINE"}}
	admin.AddResource("refunds", javahelix.Record{Simple: map[string]string{"REPLICAS": "1"}, Replicas: off})
	settled := func() {
		t.Helper()
		testkit.AwaitTrue(t, func() bool {
			view := admin.ExternalView("orders").Replicas
			return view["0"]["mirror_1"] == "ONLINE" && view["1"]["mirror_2"] == "ONLINE" && len(view["0"]) == 1 && len(view["1"]) == 1
		})
	}
	settled()
	more := func() {
		t.Helper()
		written += kafkatest.Load(t, kafka.Bootstrap(), kafkatest.LoadOptions{Topic: "orders", First: int(written), Records: 100, Keys: -1}).Committed
	}

	blocks := s.Blocks("one-worker", 2)
	old[0].Stop()
	s.start("mirror_1", blocks[0][0], "-worker_port 8090", "-worker_port "+portOf(first))
	s.Run(blocks[1]...)
	settled()
	more()

	old[1].Stop()
	s.start("mirror_2", blocks[0][0], "-worker_port 8090", "-worker_port "+portOf(second), "instanceId=mirror_1", "instanceId=mirror_2")
	s.Run(blocks[1][0].Replace("mirror-1", "mirror-2"))
	settled()
	more()

	blocks = s.Blocks("controllers", 3)
	s.start("controller_1", blocks[0][0], "-port 9000", "-port "+portOf(controller))
	s.Run(blocks[1]...)
	leader.Stop()
	s.Run(blocks[2]...)
	more()

	s.Run(controllerCalls...)
	require.Empty(t, slices.DeleteFunc(s.Unused(), isFederated), "commands that no test runs")
	more()
	kafkatest.AwaitRecords(t, kafka.Bootstrap(), "sjc1.orders", written-committed)
	testkit.AwaitTrue(t, func() bool {
		body := harness.NewAPI(t, controller).Get("/validation").Body
		return strings.Contains(body, `"numOnlineTopicPartitions":4`) && strings.Contains(body, `"numErrorTopicPartitions":0`)
	})
	require.Equal(t, written-committed, kafka.RecordCount(t, "sjc1.orders"), "the target must have each record after uReplicator's committed offsets exactly once")
}

// TestDifferencesAreDocumented checks that the reference page lists every allowed difference from uReplicator's
// recorded responses.
func TestDifferencesAreDocumented(t *testing.T) {
	allowed, err := transcript.Differences("../../kit/transcript/testdata/differences.tsv")
	require.NoError(t, err)
	require.NotEmpty(t, allowed)
	_, section, found := strings.Cut(openDocument(t, "reference/ureplicator.md").Text, "<!-- test=differences -->")
	require.True(t, found)
	section, _, _ = strings.Cut(section, "\n## ")
	for _, d := range allowed {
		resource, _, _ := strings.Cut(strings.Trim(d.Path, "/"), "?")
		resource, rest, _ := strings.Cut(resource, "/")
		call := d.Method + " /" + resource
		if resource == "offset" && rest != "" {
			call += "/{topic}/{partition}"
		}
		require.Contains(t, section, "`"+call+"`", "line %d of differences.tsv", d.Line)
	}
}
