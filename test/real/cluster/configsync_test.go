package cluster_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// A worker creates the topic and records that in ZooKeeper. The controller must sync the topic, although the broker has
// no authorizer and ACL sync therefore has nothing to copy.
func TestControllerSyncsTheConfigsOfATopicThatAWorkerCreated(t *testing.T) {
	t.Parallel()
	topic := kafkatest.Name(t, "synced")
	l := newLab(t)
	changes := append(routeKey("sync: {acls: {enabled: true}}"), "topics: {", "topics: {discover_interval: 500ms, ")
	controller := l.newController(t, "boss", changes...)
	worker := l.newWorker(t, "one", changes...)
	l.kafka.CreateTopic(t, topic, 2, map[string]string{"retention.ms": "3600000"})
	controller.Start()
	worker.Start()
	worker.API().AwaitReady()
	addTopic(controller, topic)

	awaitRetention := func(want string) {
		testkit.AwaitTrue(t, func() bool { return l.kafka.TopicConfig(t, topic+".copy", "retention.ms") == want }, want)
	}
	awaitRetention("3600000")
	l.kafka.SetTopicConfig(t, topic, "retention.ms", "7200000")
	awaitRetention("7200000")
	controller.API().AwaitBody("/api/v1/events", http.StatusOK, `"config_synced"`)
	require.Empty(t, controller.API().Events("acl_sync_failed"))
	plan := controller.API().Body("/api/v1/sync/plan")
	require.Contains(t, plan, "SECURITY_DISABLED")
}
