package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestWebUIControlsCluster clicks the buttons in the web UI of a real controller, and checks the effects on the workers
// and brokers.
func TestWebUIControlsCluster(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	chromium := testkit.Browser(t)
	l := newLab(t)
	b, workers := l.startCluster(t, 2)
	d := &smallCluster{lab: l, controller: b, topic: "steered"}
	press := func(view string, args ...string) {
		args = append([]string{b.API().URL + "/ui/#/" + view}, args...)
		harness.BrowserScript(chromium, "act.mjs", args...).Run(t).OK(t)
	}
	l.kafka.CreateTopic(t, d.topic, 2, nil)
	l.kafka.CreateTopic(t, d.topic+".copy", 2, nil)
	d.load(t, 0, 100)

	press("topics", "Add a topic", "Topic", d.topic)
	d.awaitCopied(t, 100)

	press("workers", "Drain w_1")
	workers[1].API().AwaitState(d.topic, 2, "mirroring")

	press("topics/steered", "Pause steered")
	workers[1].API().AwaitState(d.topic, 2, "paused")
	d.load(t, 100, 100)

	press("topics/steered", "Resume steered")
	d.awaitCopied(t, 200)
	l.requireCopy(t, d.topic, 200)

	ends := l.kafka.EndOffsets(t, d.topic)
	require.Equal(t, []int64{100, 100}, ends)
	press("topics/steered", "Reset steered-0", "To", "earliest")
	d.awaitCopied(t, 300)
}
