package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: a worker of a different route must refuse to join, even if it has the same coordination.cluster
// setting. Such a worker used to be assigned partitions, and wrote their records to the wrong target.
func TestAProcessOfAnotherRouteRefusesToJoin(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.connect(t)
	topic := kafkatest.Name(t, "orders")
	l.kafka.CreateTopic(t, topic, 1, nil)
	l.kafka.Load(t, topic, 0, 10)
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	const topics = `topics: {rename: "{topic}.copy"`
	source, target := "src, bootstrap: ["+l.brokers(), "dst, bootstrap: ["+l.brokers()
	otherSource, otherTarget := "src, bootstrap: ["+kafkad.Loopback(ports[0]), "dst, bootstrap: ["+kafkad.Loopback(ports[0])
	start := func(id string, changes ...string) *harness.Process {
		w := l.newWorker(t, id, changes...)
		w.Start()
		return w
	}
	record := helix.Cluster(l.cluster).Property("causeway", "route")
	requireRejection := func(w *harness.Process, key, value string) {
		require.Equal(t, 1, w.AwaitExit())
		for _, text := range []string{key, value, record} {
			require.Contains(t, w.Log(), text)
		}
	}

	b := l.newController(t, "boss")
	b.Start()
	own := start("own", topics, topics+", rules: [{match: unmirrored, rename: x}]")
	addTopic(b, topic)
	awaitShare(own, topic, 1)

	// This worker is configured with a different target cluster. It cannot detect the mismatch yet, because that
	// cluster is not running. The checkpoints do not reveal the mismatch either, because the worker has its own
	// checkpoint store.
	chroot := "/" + l.cluster + "-late"
	require.NoError(t, l.session.CreateAll(t.Context(), chroot, nil))
	late := start("late", target, otherTarget, "offsets: {", fmt.Sprintf("offsets: {zookeeper: %q, ", l.zookeeper.Addr()+chroot))
	b.API().Await(http.MethodPost, "/api/v1/topics/"+topic+"/partitions/0/move", `{"worker":"late"}`)
	testkit.AwaitTrue(t, func() bool { return len(late.API().Partitions(topic)) > 0 })
	other, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(ports[0]), kfake.ClusterID("other-cluster"))
	require.NoError(t, err)
	t.Cleanup(other.Close)
	requireRejection(late, "route.target.bootstrap", "other-cluster")
	require.Nil(t, other.TopicInfo(topic+".copy"), "the worker created a topic on its own target")

	foreignController := l.newController(t, "foreign", source, otherSource)
	foreignController.Start()
	requireRejection(foreignController, "route.source.bootstrap", "other-cluster")
	requireRejection(start("target", target, otherTarget), "route.target.bootstrap", "other-cluster")
	requireRejection(start("rename", "{topic}.copy", "ams.{topic}"), "route.topics.rename", "ams.{topic}")
	mapped := start("mapping", topics, topics+", rules: [{match: "+topic+", rename: "+topic+".elsewhere}]")
	requireRejection(mapped, "the target of topic "+topic, topic+".elsewhere")
	instances, err := l.session.Children(t.Context(), "/"+l.cluster+"/INSTANCES", nil)
	require.NoError(t, err)
	require.Equal(t, []string{"late", "own"}, instances)

	// Some configuration differences must not stop a worker from joining: other broker addresses, other cluster names,
	// and a different mapping for a topic that is not mirrored.
	direct := "new, bootstrap: [" + strings.Join(l.kafka.Bootstrap(), ", ")
	same := start("same", target, direct, topics, topics+", rules: [{match: unmirrored, rename: y}]")
	testkit.AwaitTrue(t, func() bool { return l.live(t, "same") })

	// Change the route by following the documented procedure.
	for _, w := range []*harness.Process{b, own, same} {
		w.Stop()
	}
	require.NoError(t, l.session.Delete(t.Context(), record, helix.AnyVersion))
	mapped.Start()
	testkit.AwaitTrue(t, func() bool { return l.live(t, "mapping") })
}
