package cluster_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Regression test: partitions whose checkpoints were deleted must halt, even if the worker restarts. A restarted worker
// used to mirror all their records again.
func TestRestartDoesNotLiftTheHaltOfALostCheckpoint(t *testing.T) {
	t.Parallel()
	d := newSmallCluster(t, "lost-checkpoints", 1<<20)
	const records = 200
	d.load(t, 0, records)
	d.awaitCopied(t, records)
	d.worker.stop(t)
	awaitNoError(t, func() error { // the controller can store a document while the tree is being deleted
		return d.zkSession.DeleteTree(t.Context(), "/consumers/"+d.cluster)
	})
	d.load(t, records, records)

	d.worker.start(t)
	require.Eventually(t, func() bool {
		_, body := get(t, d.controller.base+"/api/v1/events?type=checkpoint_missing")
		return strings.Contains(body, d.topic) && d.worker.states(t)["halted"] == 2
	}, catchUpTimeout, 50*time.Millisecond, "the partitions do not halt, or the controller does not show the event")
	require.EqualValues(t, records, d.copied(t))

	d.request(t, http.MethodPost, "/partitions/0/reset", `{"to":"target"}`)
	d.request(t, http.MethodPost, "/partitions/1/reset", `{"to":"target"}`)
	d.awaitCopied(t, 2*records)
	d.requireCopy(t, d.topic, 2*records)
}
