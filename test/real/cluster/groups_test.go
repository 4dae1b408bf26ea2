package cluster_test

import (
	"net/http"
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The worker's commit interval is so long that offsets are exact only if the leader asks for checkpoints. The second
// leader must recognize the offset that the first leader committed, because it follows a rewind.
func TestGroupSyncContinuesAfterLeaderChange(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	l := newLab(t)
	topic, group := kafkatest.Name(t, "orders"), kafkatest.Name(t, "billing")
	l.kafka.CreateTopic(t, topic, 1, nil)
	l.kafka.Load(t, topic, 0, 100)
	sync := routeKey("sync: {groups: {include: [" + group + "], interval: 100ms}}")
	first := l.newController(t, "first", sync...)
	first.Start()
	w := l.newWorker(t, "w_1", "commit_interval: 2s", "commit_interval: 1h")
	w.Start()
	w.API().AwaitReady()
	addTopic(first, topic)
	second := l.newController(t, "second", sync...)
	second.Start()

	commitAndAwait := func(offset int64) {
		l.kafka.CommitOffset(t, group, topic, offset)
		l.kafka.AwaitCommittedOffset(t, group, topic+".copy", offset)
	}
	commitAndAwait(70)
	second.API().AwaitBody("/api/v1/groups/"+group, http.StatusOK, `"exact_count":1`) // the standby forwards the request
	first.Stop()
	commitAndAwait(30)
}
