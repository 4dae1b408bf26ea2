package cluster_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// A worker creates the topic and records that in ZooKeeper. The controller must sync the topic, although the broker has
// no authorizer and ACL sync therefore has nothing to copy.
func TestControllerSyncsTheConfigsOfATopicThatAWorkerCreated(t *testing.T) {
	t.Parallel()
	topic := kafkatest.Name(t, "synced")
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: strings.ToLower(topic)}
	file := func(id string) string {
		return strings.Replace(workerConfig(l, id, l.zookeeper.Addr()), `"{topic}.copy"}`,
			`"{topic}.copy", discover_interval: 500ms}`+"\n  sync: {acls: {enabled: true}}", 1)
	}
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	address := kafkad.Loopback(ports[0])
	controller := &controllerProcess{worker: newWorker(t, "boss", strings.ReplaceAll(file("boss"), "127.0.0.1:0", address)), base: "http://" + address}
	worker := newWorker(t, "one", file("one"))
	l.kafka.CreateTopic(t, topic, 2, map[string]string{"retention.ms": "3600000"})
	controller.start(t)
	worker.start(t)
	worker.ready(t)
	controller.post(t, "/topics", fmt.Sprintf(`{"topic":%q,"numPartitions":2}`, topic), http.StatusOK)

	admin := kadm.NewClient(l.kafka.Client(t))
	awaitRetention := func(want string) {
		require.Eventually(t, func() bool {
			described, err := admin.DescribeTopicConfigs(t.Context(), topic+".copy")
			return err == nil && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
				return c.Key == "retention.ms" && c.MaybeValue() == want
			})
		}, startTimeout, 50*time.Millisecond, "retention.ms=%s", want)
	}
	awaitRetention("3600000")
	_, err = admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("7200000")}}, topic)
	require.NoError(t, err)
	awaitRetention("7200000")
	require.Eventually(t, func() bool {
		_, listed := get(t, controller.base+"/api/v1/events")
		return strings.Contains(listed, `"config_synced"`) && !strings.Contains(listed, `"acl_sync_failed"`)
	}, startTimeout, 50*time.Millisecond)
	_, plan := get(t, controller.base+"/api/v1/sync/plan")
	require.Contains(t, plan, "SECURITY_DISABLED")
}
