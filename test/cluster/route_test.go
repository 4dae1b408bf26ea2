package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// Regression test: a worker of a different route must refuse to join, even if it has the same coordination.cluster
// setting. Such a worker used to be assigned partitions, and wrote their records to the wrong target.
func TestAProcessOfAnotherRouteRefusesToJoin(t *testing.T) {
	t.Parallel()
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: kafkatest.Name(t, "route")}
	l.connect(t)
	topic := kafkatest.Name(t, "orders")
	l.kafka.CreateTopic(t, topic, 1, nil)
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 10})
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	const topics = `topics: {rename: "{topic}.copy"`
	source, target := "src, bootstrap: ["+l.brokers(), "dst, bootstrap: ["+l.brokers()
	otherSource, otherTarget := "src, bootstrap: ["+kafkad.Loopback(ports[0]), "dst, bootstrap: ["+kafkad.Loopback(ports[0])
	file := func(id string, changes ...string) string {
		return strings.NewReplacer(changes...).Replace(workerConfig(l, id, l.zookeeper.Addr()))
	}
	start := func(id string, changes ...string) *worker {
		w := newWorker(t, id, file(id, changes...))
		w.start(t)
		return w
	}
	record := helix.Cluster(l.cluster).Property("causeway", "route")
	requireRejection := func(w *worker, key, value string) {
		require.Eventually(t, func() bool { return !w.run.Running() }, startTimeout, poll, "%s keeps running", w.id)
		require.Equal(t, 1, w.run.ExitCode())
		for _, text := range []string{key, value, record} {
			require.Contains(t, w.log(), text)
		}
	}

	b := newController(t, l, "boss", l.zookeeper.Addr())
	b.start(t)
	own := start("own", topics, topics+", mapping: {unmirrored: x}")
	b.post(t, "/api/v1/topics", fmt.Sprintf(`{"topic":%q}`, topic), http.StatusCreated)
	own.caughtUp(t, topic, 1)

	// This worker is configured with a different target cluster. It cannot detect the mismatch yet, because that
	// cluster is not running. The checkpoints do not reveal the mismatch either, because the worker has its own
	// checkpoint store.
	late := start("late", target, otherTarget, "offsets: {", fmt.Sprintf("offsets: {zookeeper: %q, ", kafkatest.StartZooKeeper(t).Addr()))
	b.post(t, "/api/v1/topics/"+topic+"/partitions/0/move", `{"worker":"late"}`, http.StatusAccepted)
	require.Eventually(t, func() bool { return len(late.states(t)) > 0 }, startTimeout, poll)
	other, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(ports[0]), kfake.ClusterID("other-cluster"))
	require.NoError(t, err)
	t.Cleanup(other.Close)
	requireRejection(late, "route.target.bootstrap", "other-cluster")
	require.Nil(t, other.TopicInfo(topic+".copy"), "the worker created a topic on its own target")

	foreignController := &controllerProcess{worker: newWorker(t, "foreign", file("foreign", source, otherSource))}
	foreignController.start(t)
	requireRejection(foreignController.worker, "route.source.bootstrap", "other-cluster")
	requireRejection(start("target", target, otherTarget), "route.target.bootstrap", "other-cluster")
	requireRejection(start("rename", "{topic}.copy", "ams.{topic}"), "route.topics.rename", "ams.{topic}")
	mapped := start("mapping", topics, topics+", mapping: {"+topic+": "+topic+".elsewhere}")
	requireRejection(mapped, "route.topics.mapping."+topic, topic+".elsewhere")
	instances, err := l.session.Children(t.Context(), "/"+l.cluster+"/INSTANCES", nil)
	require.NoError(t, err)
	require.Equal(t, []string{"late", "own"}, instances)

	// Some configuration differences must not stop a worker from joining: other broker addresses, other cluster names,
	// and a different mapping for a topic that is not mirrored.
	direct := "new, bootstrap: [" + strings.Join(l.kafka.Bootstrap(), ", ")
	same := start("same", target, direct, topics, topics+", mapping: {unmirrored: y}")
	require.Eventually(t, func() bool { return l.live(t, "same") }, startTimeout, poll)

	// Change the route by following the documented procedure.
	for _, w := range []*worker{b.worker, own, same} {
		w.stop(t)
	}
	require.NoError(t, l.session.Delete(t.Context(), record, helix.AnyVersion))
	mapped.start(t)
	require.Eventually(t, func() bool { return l.live(t, "mapping") }, startTimeout, poll)
}
