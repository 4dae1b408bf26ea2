package cluster_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// The worker's commit interval is so long that offsets are exact only if the leader asks for checkpoints. The second
// leader must recognize the offset that the first leader committed, because it follows a rewind.
func TestGroupSyncContinuesAfterLeaderChange(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: strings.ToLower(t.Name())}
	topic, group := kafkatest.Name(t, "orders"), kafkatest.Name(t, "billing")
	l.kafka.CreateTopic(t, topic, 1, nil)
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	startController := func(id string) *controllerProcess {
		b := newController(t, l, id, l.zookeeper.Addr())
		file, err := os.ReadFile(b.args[1])
		require.NoError(t, err)
		sync := fmt.Sprintf("route:\n  sync: {groups: {include: [%s], interval: 100ms}}\n", group)
		require.NoError(t, os.WriteFile(b.args[1], []byte(strings.Replace(string(file), "route:\n", sync, 1)), 0o600))
		b.start(t)
		return b
	}
	first := startController("first")
	w := newWorker(t, "w_1", strings.Replace(workerConfig(l, "w_1", l.zookeeper.Addr()), "commit_interval: 2s", "commit_interval: 1h", 1))
	w.start(t)
	w.ready(t)
	first.post(t, "/api/v1/topics", fmt.Sprintf(`{"topic":%q}`, topic), http.StatusCreated)
	second := startController("second")

	admin := kadm.NewClient(l.kafka.Client(t))
	commitAndAwait := func(offset int64) {
		var offsets kadm.Offsets
		offsets.AddOffset(topic, 0, offset, -1)
		require.Eventually(t, func() bool { return admin.CommitAllOffsets(t.Context(), group, offsets) == nil }, startTimeout, 50*time.Millisecond)
		require.Eventually(t, func() bool {
			all, _ := admin.FetchOffsets(t.Context(), group)
			synced, _ := all.Lookup(topic+".copy", 0)
			return synced.At == offset
		}, catchUpTimeout, 50*time.Millisecond, "offset %d was not synced", offset)
	}
	commitAndAwait(70)
	require.Eventually(t, func() bool { // the standby forwards the request
		_, body := get(t, second.base+"/api/v1/groups/"+group)
		return strings.Contains(body, `"exact_count":1`)
	}, startTimeout, 50*time.Millisecond)
	first.stop(t)
	commitAndAwait(30)
}
