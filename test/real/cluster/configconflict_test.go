package cluster_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestControllerShowsAConfigConflict checks that a worker's config_conflict event reaches the controller even if the
// topic is idle. Events are normally stored when checkpoints are committed, and an idle topic commits none.
func TestControllerShowsAConfigConflict(t *testing.T) {
	t.Parallel()
	d := newSmallCluster(t, "conflicting")
	const topic = "conflicting-retention"
	d.kafka.CreateTopic(t, topic, 2, map[string]string{"retention.ms": "-1"})
	d.kafka.CreateTopic(t, topic+".copy", 2, nil)
	addTopic(d.controller, topic)
	api := d.controller.API()
	api.AwaitState(topic, 2, "degraded")
	require.Contains(t, api.AwaitEvent("config_conflict", topic).Reason, "retention.ms=")
	require.Len(t, api.Events("config_conflict"), 1)
	// Retry, because on a busy machine the request can time out before the controller has read the offsets.
	testkit.AwaitTrue(t, func() bool {
		response := api.Get("/api/v1/wait?lag=0&timeout=500ms&topic=" + topic)
		require.Error(t, response.Err())
		return strings.Contains(response.Body, "retention.ms")
	})
}
