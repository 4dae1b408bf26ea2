package walkthrough_test

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
	"github.com/causeway-mirror/causeway/test/kit/transcript"
)

func zooKeeperSession(t *testing.T, address string) *helix.Session {
	t.Helper()
	s, err := zkconn.Connect(t.Context(), zkconn.Config{Address: address}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return &helix.Session{Session: s}
}

// copyAsUReplicator copies a topic record by record without a producer ID, and commits the offsets as uReplicator's
// worker does. It returns the number of records in each partition.
func copyAsUReplicator(t *testing.T, source, target *kafkatest.Cluster, offsets *helix.Session, topic string) (counts []int64) {
	t.Helper()
	producer := target.Client(t, kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for p, copies := range kafkatest.Records(t, source.Bootstrap(), topic) {
		require.NotEmpty(t, copies)
		for i, r := range copies {
			copies[i] = &kgo.Record{Topic: topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp}
		}
		require.NoError(t, producer.ProduceSync(t.Context(), copies...).FirstErr())
		node := "/consumers/ureplicator-cluster1-cluster2/offsets/" + topic + "/" + strconv.Itoa(p)
		require.NoError(t, offsets.CreateAll(t.Context(), node, []byte(strconv.Itoa(len(copies)))))
		counts = append(counts, int64(len(copies)))
	}
	return counts
}

// refused runs a documented command that must exit with code 1, and returns its output.
func (s *site) refused(step harness.Step, replacements ...string) string {
	s.t.Helper()
	p := s.Start("refused", step, replacements...)
	require.Equal(s.t, 1, p.AwaitExit())
	return p.Log()
}

// isFederated reports whether a code block belongs to the guide's section on the federated mode.
func isFederated(tag string) bool { return strings.HasPrefix(tag, "federated-") }

// writeFederatedFiles writes the files with which the federated uReplicator ran. The guide uses them unchanged.
func writeFederatedFiles(s *site) {
	s.WriteFile("clusters.properties", `kafka.cluster.zkStr.cluster1=zk-a:2181
kafka.cluster.servers.cluster1=kafka-a:9092
kafka.cluster.zkStr.cluster2=zk-b:2181
kafka.cluster.servers.cluster2=kafka-b:9092
`)
	s.WriteFile("helix.properties", `zkServer=zk1:2181
instanceId=fedWorker_01
federated.deployment.name=labdep
`)
	s.WriteFile("consumer.properties", "auto.offset.reset=earliest\n")
	s.WriteFile("producer.properties", "offset.commit.interval.ms=2000\n")
}

// managerCalls are the requests of an operator's scripts, which must work unchanged after the migration.
var managerCalls = []harness.Step{
	{
		Line:   "curl -X POST 'http://manager-1:8100/topics/gamma?src=cluster2&dst=cluster1'",
		Output: `200 {"message":"Successfully add new topic: gamma from: cluster2 to: cluster1"`,
	},
	{
		Line:   "curl -X DELETE 'http://manager-1:8100/topics/beta?src=cluster1&dst=cluster2'",
		Output: `200 {"message":"Successfully delete topic: beta from cluster1 to cluster2"`,
	},
}

// TestFederatedUReplicatorIsReplaced follows "Federated mode" in docs/guides/migrate-from-ureplicator.md, starting from the
// recorded ZooKeeper tree.
func TestFederatedUReplicatorIsReplaced(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	source, target := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	root := kafkatest.SharedZooKeeper(t).Addr() + "/" + kafkatest.Name(t, "root")
	manager, controller := harness.FreeAddress(t), harness.FreeAddress(t)
	s := newSite(t, uReplicatorGuide, "zk1:2181", root, "zk-a:2181", root+"/a", "zk-b:2181", root+"/b",
		"kafka-a:9092", source.Bootstrap()[0], "kafka-b:9092", target.Bootstrap()[0], "manager-1:8100", manager,
		"127.0.0.1:8100", manager,
		"-managerPort 8100", "-managerPort "+portOf(manager), "-port 9000", "-port "+portOf(controller),
		"-worker_port 8090", "-worker_port "+portOf(harness.FreeAddress(t)),
	)
	writeFederatedFiles(s)
	written := map[string]int64{}
	produce := func(topic string) {
		written[topic] += kafkatest.Load(t, source.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: int(written[topic]), Records: 300}).Committed
	}
	operator, uReplicator := zooKeeperSession(t, root), zooKeeperSession(t, root)
	require.NoError(t, transcript.WriteTree(t.Context(), uReplicator.Session))
	require.NoError(t, operator.CreateAll(t.Context(), "/b", nil))
	copied := map[string][]int64{}
	for topic, partitions := range map[string]int{"alpha": 6, "beta": 2} {
		source.CreateTopic(t, topic, partitions, nil)
		target.CreateTopic(t, topic, partitions, nil)
		produce(topic)
		copied[topic] = copyAsUReplicator(t, source, target, zooKeeperSession(t, root+"/a"), topic)
		produce(topic) // arrives while no mirror is running
	}
	require.NoError(t, operator.Update(t.Context(), "/controller-worker-cluster1-cluster2-0/IDEALSTATES/beta", "beta", func(r *helix.Record) error {
		r.Map["1"] = map[string]string{"fedWorker_02": "OFFLINE"} // blacklisted
		return nil
	}))
	managerSteps := s.Blocks("federated-manager", 2)
	workerStart := s.Block("federated-worker")[0]
	controllerStart := s.Block("federated-controller")[0]
	managerStart := managerSteps[0][0]

	for _, c := range []harness.Step{managerStart, workerStart, controllerStart} {
		require.Contains(t, s.refused(c), "/manager-worker-labdep/LIVEINSTANCES/fedWorker_02")
	}
	uReplicator.Close()
	testkit.AwaitTrue(t, func() bool {
		live, _, err := operator.Exists(t.Context(), "/manager-worker-labdep/CONTROLLER/LEADER", nil)
		return err == nil && !live
	})
	require.Contains(t, s.refused(managerStart, "zk-a:2181", root+"/b"), "kafka.cluster.zkStr.cluster1")
	require.Contains(t, s.refused(managerStart, "-srcClusters cluster1,", "-srcClusters "), "-srcClusters")
	created, _, err := operator.Exists(t.Context(), "/causeway-labdep", nil)
	require.NoError(t, err)
	require.False(t, created, "a refused process must change nothing")

	first := s.start("mgr01", managerStart)
	s.Run(managerSteps[1]...)
	harness.NewAPI(t, manager).AwaitBody("/admin/autoscaling_status", http.StatusOK, `{"autoscaling_status":false}`)
	s.start("fedWorker_01", workerStart)
	s.start("fedWorker_02", workerStart, "fedWorker_01", "fedWorker_02", "-worker_port 8090", "-worker_port "+portOf(harness.FreeAddress(t)))
	s.start("fctl01", controllerStart)
	s.step("federated-check")
	requireMirrored := func(from, to *kafkatest.Cluster, topic string) {
		kafkatest.AwaitRecords(t, to.Bootstrap(), topic, written[topic])
		from.RequireCopy(t, to, topic, "", 1)
	}
	requireMirrored(source, target, "alpha")
	unpaused := int64(len(kafkatest.Records(t, source.Bootstrap(), "beta")[0]))
	kafkatest.AwaitRecords(t, target.Bootstrap(), "beta", unpaused+copied["beta"][1])

	target.CreateTopic(t, "gamma", 3, nil)
	written["gamma"] = kafkatest.Load(t, target.Bootstrap(), kafkatest.LoadOptions{Topic: "gamma", Records: 300}).Committed
	source.CreateTopic(t, "gamma", 3, nil)
	s.Run(managerCalls...)
	require.False(t, slices.ContainsFunc(s.Unused(), isFederated), "commands that no test runs: %v", s.Unused())
	requireMirrored(target, source, "gamma")

	// The controller becomes the leader. It must not import the deleted topic again.
	first.Stop()
	harness.NewAPI(t, controller).AwaitBody("/topics", http.StatusOK, `"topics":["alpha","gamma"]`)
	produce("alpha")
	requireMirrored(source, target, "alpha")
	require.Equal(t, unpaused+copied["beta"][1], target.RecordCount(t, "beta"), "the blacklisted partition must stay paused")

	require.NoError(t, operator.CreateEphemeral(t.Context(), "/manager-worker-labdep/LIVEINSTANCES/forgotten", nil))
	harness.NewAPI(t, controller).AwaitBody("/health", http.StatusServiceUnavailable, "forgotten")
}

func TestManagerDifferencesAreDocumented(t *testing.T) {
	allowed, err := transcript.Differences("../../kit/transcript/testdata/manager-differences.tsv")
	require.NoError(t, err)
	require.NotEmpty(t, allowed)
	_, section, found := strings.Cut(openDocument(t, "reference/ureplicator.md").Text, "<!-- test=manager-differences -->")
	require.True(t, found)
	section, _, _ = strings.Cut(section, "\nThe recording does not")
	for _, d := range allowed {
		path, _, _ := strings.Cut(d.Path, "?")
		switch {
		case strings.HasPrefix(path, "/topics/@"):
			path = "/topics/{pipeline}"
		case strings.HasPrefix(path, "/topics/"):
			path = "/topics/{topic}"
		}
		require.Contains(t, section, "`"+d.Method+" "+path+"`", "line %d of manager-differences.tsv", d.Line)
	}
}
