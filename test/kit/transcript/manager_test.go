package transcript

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// federation is the recorded deployment: a real ZooKeeper and two in-process Kafka clusters.
type federation struct {
	zookeeper string
	clusters  string // the path of clusters.properties
}

func newFederation(t *testing.T) federation {
	t.Helper()
	root := kafkatest.SharedZooKeeper(t).Addr() + "/" + kafkatest.Name(t, "root")
	s, err := zkconn.Connect(t.Context(), zkconn.Config{Address: root}, hclog.NewNullLogger())
	require.NoError(t, err)
	defer s.Close()
	var lines []string
	for _, name := range []string{"cluster1", "cluster2"} {
		kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(name),
			kfake.SeedTopics(4, "alpha"), kfake.SeedTopics(2, "beta"), kfake.SeedTopics(3, "gamma"), kfake.SeedTopics(8, "delta.v1"))
		require.NoError(t, err)
		t.Cleanup(kafka.Close)
		require.NoError(t, s.CreateAll(t.Context(), "/"+name, nil))
		lines = append(lines, "kafka.cluster.zkStr."+name+"="+root+"/"+name, "kafka.cluster.servers."+name+"="+kafka.ListenAddrs()[0])
	}
	return federation{zookeeper: root, clusters: writeProperties(t, lines...)}
}

func writeProperties(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.properties")
	require.NoError(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return path
}

func (f federation) startManager(t *testing.T) string {
	t.Helper()
	return start(t, "manager", "-managerPort", "/health", "-config", f.clusters, "-srcClusters", "cluster1", "-destClusters", "cluster2",
		"-zookeeper", f.zookeeper, "-deployment", "labdep", "-env", "dc1.lab", "-instanceId", "mgr01", "-hostname", "127.0.0.1",
		"-initMaxNumPartitionsPerRoute", "10", "-initMaxNumWorkersPerRoute", "2")
}

func (f federation) startController(t *testing.T) {
	t.Helper()
	start(t, "controller", "-port", "/health", "-config", f.clusters, "-srcClusters", "cluster1", "-destClusters", "cluster2",
		"-zookeeper", f.zookeeper, "-enableFederated", "true", "-deploymentName", "labdep", "-env", "dc1.lab", "-instanceId", "fctl01",
		"-hostname", "127.0.0.1")
}

func (f federation) startWorker(t *testing.T, id string) {
	t.Helper()
	start(t, "worker", "-worker_port", "/healthz", "-federated_enabled", "true", "-cluster_config", f.clusters, "-worker_hostname", "127.0.0.1",
		"-helix_config", writeProperties(t, "zkServer="+f.zookeeper, "instanceId="+id, "federated.deployment.name=labdep"),
		"-consumer_config", writeProperties(t, "auto.offset.reset=earliest"), "-producer_config", writeProperties(t))
}

// prepare sends a request that the recording does not have, to reach the state of the next section.
func prepare(t *testing.T, base, method, path string) {
	t.Helper()
	a, err := Call{Method: method, Path: path}.Do(http.DefaultClient, base)
	require.NoError(t, err)
	require.Contains(t, a.Body, "Successfully")
}

func TestManagerResponsesMatchUReplicator(t *testing.T) { //nolint:tparallel // the manager must have stopped before the next part
	t.Parallel()
	calls, err := Calls("testdata/manager-calls.jsonl")
	require.NoError(t, err)
	allowed, err := Differences("testdata/manager-differences.tsv")
	require.NoError(t, err)
	sections := map[string][]Call{}
	for _, c := range calls {
		sections[c.Section] = append(sections[c.Section], c)
	}
	f := newFederation(t)
	t.Run("manager alone", func(t *testing.T) {
		base := f.startManager(t)
		replay(t, base, sections["M0"], allowed)
		prepare(t, base, http.MethodDelete, "/topics/alpha?src=cluster1&dst=cluster2")
		prepare(t, base, http.MethodDelete, "/topics/@cluster1@cluster2")
	})

	// The controller starts first, so it leads, and the responses have its recorded name. The manager forwards to it.
	f.startController(t)
	base := f.startManager(t)
	f.startWorker(t, "fedWorker_01")
	f.startWorker(t, "fedWorker_02")
	for _, section := range []string{"M1", "M1-admin", "M2"} {
		replay(t, base, sections[section], allowed)
	}
	prepare(t, base, http.MethodPost, "/topics/delta.v1?src=cluster1&dst=cluster2")
	replay(t, base, sections["M5"], allowed)
	require.Empty(t, Unused(allowed), "lines of manager-differences.tsv that no call needs")
}
