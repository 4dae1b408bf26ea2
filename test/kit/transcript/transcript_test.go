package transcript

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// worker is a Helix participant that completes every state transition immediately.
type worker struct{}

func (worker) Transition(context.Context, helix.Transition) error { return nil }
func (worker) Reset(context.Context, []helix.Partition)           {}
func (worker) Suspend()                                           {}
func (worker) Resume()                                            {}

// join runs a participant in the cluster until the test ends.
func join(t *testing.T, zookeeper, cluster, name string) {
	t.Helper()
	cfg := helix.DefaultParticipantConfig()
	cfg.ZooKeeper = zookeeper
	cfg.Cluster = helix.Cluster(cluster)
	cfg.Instance = name
	p := helix.NewParticipant(cfg, helix.ParticipantDeps{Handler: worker{}, Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }() // the test cleanup waits for this goroutine
	t.Cleanup(func() {
		cancel()
		<-done
	})
}

// start runs a program, and returns its base URL once it responds. The port is passed after portOption.
func start(t *testing.T, name, portOption, probe string, args ...string) string {
	t.Helper()
	address := harness.FreeAddress(t)
	_, port, _ := strings.Cut(address, ":")
	harness.Start(t, name, append([]string{"causeway-" + name, portOption, port}, args...)...).StopAtEnd()
	api := harness.NewAPI(t, address)
	api.Await(http.MethodGet, probe, "")
	return api.URL
}

// startController starts a controller with the options of uReplicator's start scripts.
func startController(t *testing.T, zookeeper, cluster string) string {
	t.Helper()
	return start(t, "controller", "-port", "/health",
		"-helixClusterName", cluster, "-zookeeper", zookeeper, "-instanceId", "ctl01", "-env", "dc1.lab",
		"-hostname", "127.0.0.1", "-srcKafkaZkPath", zookeeper, "-destKafkaZkPath", zookeeper, "-enableSrcKafkaValidation", "true",
		"-groupId", "urep-lab", "-offsetRefreshIntervalInSec", "1", "-autoRebalanceDelayInSeconds", "5",
		"-localBackupFilePath", t.TempDir(), "backUpToGit", "false",
	)
}

// startWorker starts a worker with uReplicator-style configuration files and no rate limit.
func startWorker(t *testing.T, kafka *kafkatest.Cluster, cluster string) string {
	t.Helper()
	brokers, zookeeper := "bootstrap.servers="+strings.Join(kafka.Bootstrap(), ","), kafka.ZooKeeper().Addr()
	return start(t, "worker", "-worker_port", "/healthz",
		"-helix_config", writeProperties(t, "zkServer="+zookeeper, "instanceId=urepWorker_02", "helixClusterName="+cluster),
		"-consumer_config", writeProperties(t, brokers, "zookeeper.connect="+zookeeper, "group.id=urep-lab"),
		"-producer_config", writeProperties(t, brokers),
		"-topic_mappings", writeProperties(t, "alpha=alpha.copy"),
	)
}

// replay sends one section of the recorded calls and compares the responses with the recorded ones. It retries GET
// requests, because state changes are asynchronous.
func replay(t *testing.T, base string, calls []Call, allowed []*Difference) {
	t.Helper()
	for _, c := range calls {
		testkit.Await(t, func() error {
			a, err := c.Do(http.DefaultClient, base)
			require.NoError(t, err, c)
			differs, err := Compare(c, a, allowed)
			require.NoError(t, err, c)
			if differs == "" {
				return nil
			}
			if c.Method == http.MethodGet {
				return fmt.Errorf("%s: %s", c, differs)
			}
			t.Errorf("%s: %s", c, differs)
			return nil
		})
	}
}

func TestResponsesMatchUReplicator(t *testing.T) {
	t.Parallel()
	const cluster = "testMirrorMaker"
	calls, err := Calls("testdata/calls.jsonl")
	require.NoError(t, err)
	allowed, err := Differences("testdata/differences.tsv")
	require.NoError(t, err)
	sections := map[string][]Call{}
	for _, c := range calls {
		sections[c.Section] = append(sections[c.Section], c)
	}
	kafka := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Config: map[string]string{
		"zookeeper.session.timeout.ms": "60000", // for a busy machine
	}})
	for topic, partitions := range map[string]int{"alpha": 4, "beta": 2, "gamma": 3, "delta.v1": 8} {
		kafka.CreateTopic(t, topic, partitions, nil)
	}
	zookeeper := kafka.ZooKeeper().Addr()
	base := startController(t, zookeeper, cluster)
	replay(t, base, sections["A"], allowed)
	join(t, zookeeper, cluster, "urepWorker_01")
	replay(t, base, sections["B"], allowed)
	replay(t, base, sections["C"], allowed)
	replay(t, startWorker(t, kafka, cluster), sections["W"], allowed)
	require.Empty(t, Unused(allowed), "lines of differences.tsv that no call needs")
}
