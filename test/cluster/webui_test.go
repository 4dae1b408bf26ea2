package cluster_test

import (
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/testkit"
)

// TestWebUIControlsCluster clicks the buttons in the web UI of a real controller, and checks the effects on the workers
// and brokers.
func TestWebUIControlsCluster(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	chromium := testkit.Browser(t)
	l, b, workers := startCluster(t, 2)
	d := &smallCluster{lab: l, controller: b, topic: "steered"}
	press := func(view string, args ...string) {
		act := exec.CommandContext(t.Context(), "node", append([]string{"../ui/act.mjs", b.base + "/ui/#/" + view}, args...)...)
		act.Env = append(os.Environ(), "CHROMIUM="+chromium)
		out, err := act.CombinedOutput()
		require.NoError(t, err, string(out))
	}
	awaitSecondWorker := func(state string) {
		require.Eventually(t, func() bool {
			states, _ := partitionStates(t, workers[1].api(t), d.topic)
			return slices.Equal(states, []string{state, state})
		}, catchUpTimeout, poll, state)
	}
	l.kafka.CreateTopic(t, d.topic, 2, nil)
	l.kafka.CreateTopic(t, d.topic+".copy", 2, nil)
	d.load(t, 0, 100)

	press("topics", "Add a topic", "Topic", d.topic)
	d.awaitCopied(t, 100)

	press("workers", "Drain w_1")
	awaitSecondWorker("mirroring")

	press("topics/steered", "Pause steered")
	awaitSecondWorker("paused")
	d.load(t, 100, 100)

	press("topics/steered", "Resume steered")
	d.awaitCopied(t, 200)
	l.requireCopy(t, d.topic, 200)

	ends := l.ends(t, d.topic)
	require.Equal(t, []int64{100, 100}, ends)
	press("topics/steered", "Reset steered-0", "To", "earliest")
	d.awaitCopied(t, 300)
}
