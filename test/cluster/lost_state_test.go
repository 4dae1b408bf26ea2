package cluster_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A running worker halted when its checkpoints were deleted, but a restart lifted the halt and copied everything again.
func TestRestartDoesNotLiftTheHaltOfALostCheckpoint(t *testing.T) {
	t.Parallel()
	d := newDesk(t, "lost-checkpoints", 1<<20)
	const records = 200
	d.load(t, 0, records)
	d.awaitCopied(t, records)
	d.one.stop(t)
	require.NoError(t, d.look.DeleteTree(t.Context(), "/consumers/"+d.cluster))
	d.load(t, records, records)

	d.one.start(t)
	require.Eventually(t, func() bool {
		_, body := get(t, d.boss.base+"/api/v1/events?type=checkpoint_missing")
		return strings.Contains(body, d.topic) && d.one.states(t)["halted"] == 2
	}, caughtWithin, 50*time.Millisecond, "the partitions do not halt, or the controller does not show the event")
	require.EqualValues(t, records, d.copied(t))

	d.ask(t, http.MethodPost, "/partitions/0/reset", `{"to":"target"}`)
	d.ask(t, http.MethodPost, "/partitions/1/reset", `{"to":"target"}`)
	d.awaitCopied(t, 2*records)
	d.requireCopy(t, d.topic, 2*records)
}
