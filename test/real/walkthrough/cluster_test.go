package walkthrough_test

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestClusterGuide follows docs/guides/zookeeper.md with one controller and two workers. The second worker starts after the
// inspection commands. Then the test runs the cluster commands in docs/reference/commands.md.
func TestClusterGuide(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	kafka := kafkatest.Shared(t, kafkatest.Kafka3)
	s := newSite(t, "guides/zookeeper.md",
		"zk1:2181", kafka.ZooKeeper().Addr(), "kafka-a:9092", kafka.Bootstrap()[0], "kafka-b:9092", kafka.Bootstrap()[0],
		// One cluster is the source and the target, so the copies need other names, and groups cannot be synced.
		"include: [orders]", `include: [clicks], rename: "{source}.{topic}"`, "orders", "clicks", "sync: {groups: {include: [billing]}}", "",
		"dr-mirror", "sjc1-dca1",
	)
	s.Replace("controller-1:8080", s.address)
	s.useToken()
	kafka.CreateTopic(t, "clicks", 2, nil)
	kafka.CreateTopic(t, "shipments", 2, nil)
	kafka.CreateTopic(t, "audit", 3, nil)
	written := kafkatest.Load(t, kafka.Bootstrap(), kafkatest.LoadOptions{Topic: "clicks", Records: 300}).Committed

	programs := s.Block("start")
	startWorker := func(id string) {
		s.start(id, programs[1].With("--id "+id), ":8080", harness.FreeAddress(t))
	}
	s.start("controller-1", programs[0], ":8080", s.address)
	startWorker("mirror-1")
	s.step("look")
	startWorker("mirror-2")
	s.step("assign")
	callUReplicatorEndpoints(s)
	callOtherEndpoints(t, s)
	requireRunExceptSections(t, s.Document, "move-", "lost-")
	runChangeExamples(t, s)
	awaitCommands(t, kafka.ZooKeeper().Addr(), "sjc1-dca1")
	written += kafkatest.Load(t, kafka.Bootstrap(), kafkatest.LoadOptions{Topic: "clicks", First: int(written), Records: 100}).Committed
	kafkatest.AwaitRecords(t, kafka.Bootstrap(), "sjc1.clicks", written)
	kafka.RequireCopy(t, kafka, "clicks", "sjc1.clicks", written)
}

// callUReplicatorEndpoints adds a topic through uReplicator's REST API, waits until a worker has it, and removes it.
func callUReplicatorEndpoints(s *site) {
	s.t.Helper()
	const topics = "http://controller-1:8080/topics"
	s.Run(
		harness.Step{Line: `curl -H "$AUTH" -d '{"topic":"shipments","numPartitions":2}' ` + topics, Output: "200 Successfully add new topic"},
		harness.Step{Line: "curl " + topics + "/shipments", Output: `200 {"externalView":{"0":{"mirror-`},
		harness.Step{Line: `curl -H "$AUTH" -X DELETE ` + topics + "/shipments", Output: "200 Successfully finished delete topic"},
	)
}

// callOtherEndpoints sends the requests that the guide does not show, including invalid ones. It removes the topic that the
// guide has added, and undoes its own changes.
func callOtherEndpoints(t *testing.T, s *site) {
	t.Helper()
	for _, c := range []struct {
		method, path, body string
		status             int
		response           string
	}{
		{"POST", "topics", `{"topic":"audit"}`, 409, `{"code":"conflict"`},
		{"POST", "topics/audit/expand", `{"partitions":2}`, 422, `{"code":"invalid"`},
		{"POST", "topics/audit/pause", "", 202, ""},
		{"POST", "topics/audit/resume", "", 202, ""},
		{"DELETE", "topics/audit", "", 204, ""},
		{"DELETE", "topics/audit", "", 404, `{"code":"not_found"`},
		{"PUT", "topics/clicks/limits", `{"records_per_second":500}`, 202, ""},
		{"PUT", "topics/clicks/limits", `{"records_per_second":0}`, 202, ""},
		{"POST", "topics/clicks/partitions/0/reset", `{"to":"latest"}`, 202, ""},
		{"POST", "topics/clicks/partitions/0/reset", `{"to":9999999}`, 422, `{"code":"invalid"`},
		{"POST", "topics/clicks/partitions/0/retry", "", 202, ""},
		{"POST", "workers/mirror-1/drain", "", 202, ""},
		{"GET", "workers?filter=draining", "", 200, `{"items":[{"id":"mirror-1","state":"draining","partitions":0`},
		{"POST", "workers/mirror-1/enable", "", 202, ""},
		{"POST", "topics/clicks/partitions/0/move", `{"worker":"mirror-1"}`, 202, ""},
		{"POST", "topics/clicks/partitions/0/move", `{"worker":""}`, 202, ""},
		{"GET", "backup", "", 200, `{"v":1,`},
	} {
		line := fmt.Sprintf(`curl -H "$AUTH" 'http://controller-1:8080/api/v1/%s'`, c.path)
		if c.method != http.MethodGet {
			line += fmt.Sprintf(" -X %s -d '%s'", c.method, c.body)
		}
		s.Run(harness.Step{Line: line, Output: fmt.Sprintf("%d %s", c.status, c.response)})
	}
}

// awaitCommands waits until the workers have executed all admin commands. A reset to the latest offset can stay pending
// while its partition moves between workers. If the test produced records during that time, the delayed reset would
// skip them.
func awaitCommands(t *testing.T, zookeeper, cluster string) {
	t.Helper()
	zkSession, err := helix.Open(t.Context(), helix.Config{ZooKeeper: zookeeper, Cluster: helix.Cluster(cluster), SessionTimeout: time.Minute}, hclog.NewNullLogger())
	require.NoError(t, err)
	defer zkSession.Close()
	testkit.AwaitTrue(t, func() bool {
		waiting, err := zkSession.Children(t.Context(), "/"+cluster+"/PROPERTYSTORE/causeway/commands", nil)
		return err == nil && len(waiting) == 0 || errors.Is(err, helix.ErrNotFound)
	}, "admin commands are still pending")
}
