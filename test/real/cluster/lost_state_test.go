package cluster_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: partitions whose checkpoints were deleted must halt, even if the worker restarts. A restarted worker
// used to mirror all their records again.
func TestRestartDoesNotLiftTheHaltOfALostCheckpoint(t *testing.T) {
	t.Parallel()
	d := newSmallCluster(t, "lost-checkpoints")
	const records = 200
	d.load(t, 0, records)
	d.awaitCopied(t, records)
	d.worker.Stop()
	testkit.Await(t, func() error { // the controller can store a document while the tree is being deleted
		return d.session.DeleteTree(t.Context(), "/consumers/"+d.cluster)
	})
	d.load(t, records, records)

	d.worker.Start()
	d.worker.API().AwaitState(d.topic, 2, "halted")
	d.controller.API().AwaitEvent("checkpoint_missing", d.topic)
	require.EqualValues(t, records, d.kafka.RecordCount(t, d.topic+".copy"))

	d.request(http.MethodPost, "/partitions/0/reset", `{"to":"target"}`)
	d.request(http.MethodPost, "/partitions/1/reset", `{"to":"target"}`)
	d.awaitCopied(t, 2*records)
	d.requireCopy(t, d.topic, 2*records)
}
