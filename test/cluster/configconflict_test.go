package cluster_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestControllerShowsAConfigConflict checks that a worker's config_conflict event reaches the controller even if the
// topic is idle. Events are normally stored when checkpoints are committed, and an idle topic commits none.
func TestControllerShowsAConfigConflict(t *testing.T) {
	t.Parallel()
	d := newSmallCluster(t, "conflicting", 2_000_000)
	const topic = "conflicting-retention"
	d.kafka.CreateTopic(t, topic, 2, map[string]string{"retention.ms": "-1"})
	d.kafka.CreateTopic(t, topic+".copy", 2, nil)
	d.controller.post(t, "/topics", `{"topic":"`+topic+`","numPartitions":2}`, http.StatusOK)
	require.Eventually(t, func() bool {
		states, _ := partitionStates(t, d.controller.base, topic)
		_, listed := get(t, d.controller.base+"/api/v1/events?type=config_conflict")
		return slices.Equal(states, []string{"degraded", "degraded"}) && strings.Count(listed, "retention.ms=") == 1
	}, startTimeout, 50*time.Millisecond)
	// Retry, because on a busy machine the request can time out before the controller has read the offsets.
	require.Eventually(t, func() bool {
		code, body := get(t, d.controller.base+"/api/v1/wait?lag=0&timeout=500ms&topic="+topic)
		require.NotEqual(t, http.StatusOK, code, body)
		return strings.Contains(body, "retention.ms")
	}, startTimeout, 50*time.Millisecond)
}
