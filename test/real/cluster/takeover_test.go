package cluster_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// writeIdealState writes a topic's ideal state in uReplicator's format. owners is indexed by partition. The prefix "-"
// blacklists the partition.
func (l *lab) writeIdealState(t *testing.T, topic string, owners ...string) {
	t.Helper()
	parts := map[string]map[string]string{}
	for p, owner := range owners {
		state := "ONLINE"
		if id, off := strings.CutPrefix(owner, "-"); off {
			owner, state = id, "OFFLINE"
		}
		parts[strconv.Itoa(p)] = map[string]string{owner: state}
	}
	n := strconv.Itoa(len(owners))
	l.writeRecord(t, "/"+l.cluster+"/IDEALSTATES/"+topic, map[string]any{
		"id": topic, "mapFields": parts, "listFields": map[string]any{},
		"simpleFields": map[string]string{
			"IDEAL_STATE_MODE": "CUSTOMIZED", "MAX_PARTITIONS_PER_INSTANCE": n, "NUM_PARTITIONS": n, "REBALANCE_MODE": "CUSTOMIZED", "REPLICAS": "1",
			"STATE_MODEL_DEF_REF": "OnlineOffline", "STATE_MODEL_FACTORY_NAME": "DEFAULT",
		},
	})
}

// writeWorkerConfig writes a participant's configuration in the format of Helix 0.6.8, and creates the participant's
// standard nodes.
func (l *lab) writeWorkerConfig(t *testing.T, id string, tags ...string) {
	t.Helper()
	host, port, _ := strings.Cut(id, "_")
	l.writeRecord(t, "/"+l.cluster+"/CONFIGS/PARTICIPANT/"+id, map[string]any{
		"id": id, "mapFields": map[string]any{}, "listFields": map[string]any{"TAG_LIST": append([]string{}, tags...)},
		"simpleFields": map[string]string{"HELIX_ENABLED": "true", "HELIX_HOST": host, "HELIX_PORT": port},
	})
	for _, node := range []string{"MESSAGES", "CURRENTSTATES", "ERRORS", "STATUSUPDATES"} {
		require.NoError(t, l.session.CreateAll(t.Context(), "/"+l.cluster+"/INSTANCES/"+id+"/"+node, nil))
	}
}

func (l *lab) writeRecord(t *testing.T, path string, record map[string]any) {
	t.Helper()
	text, err := json.MarshalIndent(record, "", "  ")
	require.NoError(t, err)
	require.NoError(t, l.session.CreateAll(t.Context(), path, text))
}

// values returns the values of a topic by partition, in order.
func values(t *testing.T, kafka *kafkatest.Cluster, topic string) map[int][]string {
	t.Helper()
	all := map[int][]string{}
	for p, records := range kafkatest.Records(t, kafka.Bootstrap(), topic) {
		for _, r := range records {
			all[p] = append(all[p], string(r.Value))
		}
	}
	return all
}

// TestUReplicatorStateIsTakenOver starts a controller and three workers with uReplicator's flags, on ZooKeeper state in
// uReplicator's format: assignments, offsets, and a blacklisted partition, topic and worker. Each partition must resume
// at its committed offset, and the blacklists must stay in effect.
func TestUReplicatorStateIsTakenOver(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	// The broker is not shared, because discovery would find other tests' topics.
	kafka := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, LongSessions: true})
	l := &lab{kafka: kafka, zookeeper: kafka.ZooKeeper(), cluster: "taken"}
	servers := l.zookeeper.Addr()
	l.setUp(t)
	left := map[string][]int{"orders": {150, 120}, "refunds": {20, 30}, "idle": {50}}
	const records = 400 // per topic
	for _, topic := range []string{"orders", "refunds", "idle", "gone", "found"} {
		kafka.CreateTopic(t, topic, max(1, len(left[topic])), nil)
		kafka.CreateTopic(t, "copy."+topic, max(1, len(left[topic])), nil)
		kafkatest.Load(t, kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: records, Keys: -1})
		for p, offset := range left[topic] {
			require.NoError(t, l.session.CreateAll(t.Context(), l.offsetPath(topic, p), []byte(strconv.Itoa(offset))))
		}
	}
	l.writeIdealState(t, "orders", "w_1", "w_2")
	l.writeIdealState(t, "refunds", "w_2", "-w_1")
	l.writeIdealState(t, "idle", "w_1")
	require.NoError(t, l.session.CreateAll(t.Context(), "/taken/BLACKLISTED_TOPICS/gone", nil))
	l.writeWorkerConfig(t, "w_1")
	l.writeWorkerConfig(t, "w_2")
	l.writeWorkerConfig(t, "w_3", "blacklisted")

	_, port, _ := strings.Cut(harness.FreeAddress(t), ":")
	b := harness.Start(t, "ctl", "causeway-controller",
		"-helixClusterName", "taken", "-zookeeper", servers, "-port", port, "-instanceId", "ctl", "-env", "dc1.taken",
		"-srcKafkaZkPath", servers, "-destKafkaZkPath", servers, "-groupId", l.cluster, "-enableAutoWhitelist", "true",
		"-patternToExcludeTopics", `copy\..*`, "-initWaitTimeInSeconds", "2", "-refreshTimeInSeconds", "2", "-autoRebalanceDelayInSeconds", "8",
		"-offsetRefreshIntervalInSec", "1", "-localBackupFilePath", "backup",
	)
	var mapping strings.Builder
	for _, topic := range []string{"orders", "refunds", "idle", "gone", "found"} {
		mapping.WriteString(topic + " copy." + topic + "\n")
	}
	var workers []*harness.Process
	for _, id := range []string{"w_1", "w_2", "w_3"} {
		// Start from the earliest offset by default, so that a lost committed offset shows up as duplicates.
		w := l.newLegacyWorker(t, id, mapping.String(), "earliest")
		w.Start()
		workers = append(workers, w)
	}
	b.API().AwaitBody("/topics", http.StatusOK, "[found, idle, orders, refunds]")
	b.API().AwaitBody("/blacklist", http.StatusOK, `{"blacklist":[{"partition":1,"topic":"refunds"}]}`)
	b.API().AwaitBody("/instances", http.StatusOK, `"blacklisted":["w_3"]`)
	for _, topic := range []string{"orders", "idle", "found"} {
		b.API().AwaitCaughtUp(topic)
	}
	copied := func(topic string, from []int) {
		t.Helper()
		source := values(t, kafka, topic)
		n := 0
		for p, offset := range from {
			source[p] = source[p][offset:]
			n += len(source[p])
		}
		kafkatest.AwaitRecords(t, kafka.Bootstrap(), "copy."+topic, int64(n))
		require.Equal(t, source, values(t, kafka, "copy."+topic), topic)
	}
	copied("orders", left["orders"])
	copied("idle", left["idle"])
	copied("found", []int{0})
	kafkatest.AwaitRecords(t, kafka.Bootstrap(), "copy.refunds", records/2-20)
	require.Equal(t, "30", l.stored(t, "refunds", 1), "blacklisted")
	owned := b.API().Body("/topics/orders")
	require.Contains(t, owned, `"0":{"w_1":"ONLINE"}`, "existing assignments must not change")
	require.Contains(t, owned, `"1":{"w_2":"ONLINE"}`)
	owned = b.API().Body("/instances")
	require.NotContains(t, owned, `"w_3":[`)

	b.API().Await(http.MethodPost, "/blacklist?topic=refunds&partition=1&opt=whitelist", "")
	copied("refunds", left["refunds"])
	require.Zero(t, kafka.RecordCount(t, "copy.gone"), "a blacklisted topic was discovered again")
	for _, w := range workers {
		w.Stop()
	}
	b.Stop()
}
