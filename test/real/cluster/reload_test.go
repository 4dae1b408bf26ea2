package cluster_test

import (
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// reload replaces the configuration file of a process, sends SIGHUP and waits for an event.
func reload(t *testing.T, w *harness.Process, file string, outcome events.Type) {
	t.Helper()
	before := strings.Count(w.Log(), string(outcome))
	w.Configure(file)
	w.Signal(syscall.SIGHUP)
	testkit.AwaitTrue(t, func() bool { return strings.Count(w.Log(), string(outcome)) > before }, "%s: no %s", w.Name, outcome)
}

func TestDeselectedTopicsStopAndResumeAfterReloads(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	b := l.newController(t, "boss")
	w := l.newWorker(t, "one")
	file := func(p *harness.Process, topics string) string {
		return l.config(t, p.Name, "topics: {", "topics: {"+topics+", ", "commit_interval: 2s", "commit_interval: 100ms")
	}
	const both, kept, dropped, manual = "include: [reload-kept, reload-dropped]", "reload-kept", "reload-dropped", "reload-manual"
	b.Configure(file(b, both))
	w.Configure(file(w, both))
	load := func(first int) {
		for _, topic := range []string{kept, dropped, manual} {
			l.kafka.Load(t, topic, first, 10)
		}
	}
	b.Start()
	w.Start()
	for _, topic := range []string{kept, dropped, manual} {
		l.kafka.CreateTopic(t, topic, 1, nil)
	}
	load(0)
	w.API().AwaitReady()
	addTopic(b, manual)
	b.API().AwaitCaughtUp("")

	// The next leader controller must learn from ZooKeeper which topics were discovered automatically and which were
	// added manually.
	b.Stop()
	b.Configure(file(b, "include: [reload-kept]"))
	b.Start()
	w.API().AwaitState("", 2, "mirroring")
	load(10)
	b.API().AwaitCaughtUp("")
	require.EqualValues(t, 10, l.kafka.RecordCount(t, dropped+".copy"))
	topics := b.API().Body("/api/v1/topics")
	require.Regexp(t, kept+`\.copy","origin":"discovered".*`+manual+`\.copy","origin":"manual"`, topics)

	for _, p := range []*harness.Process{w, b} {
		reload(t, p, file(p, "include: ['(']"), events.ConfigReloadFailed)
		reload(t, p, file(p, both+", rules: [{match: reload-kept, rename: elsewhere}]"), events.ConfigReloadFailed)
	}
	w.API().AwaitState("", 2, "mirroring")

	const next = both + ", exclude: [reload-manual]"
	reload(t, w, file(w, next), events.ConfigReloaded)
	reload(t, b, file(b, next), events.TopicDeselected)
	b.API().AwaitCaughtUp("")
	l.requireCopy(t, dropped, 20)
	w.API().AwaitState("", 2, "mirroring")
	excluded := b.API().Body("/api/v1/excluded-topics?filter=" + manual)
	require.Contains(t, excluded, "exclude pattern")

	// A leader with a new filter stops the running partition, until the worker has that filter too.
	const filtered = next + ", rules: [{match: reload-kept, filter: {key: {matches: '^public-'}}}]"
	b.Stop()
	b.Configure(file(b, filtered))
	b.Start()
	w.API().AwaitBody("/api/v1/partitions", http.StatusOK, string(status.FingerprintMismatch))
	load(20)
	reload(t, w, file(w, filtered), events.ConfigReloaded)
	b.API().AwaitCaughtUp("")
	require.EqualValues(t, 20, l.kafka.RecordCount(t, kept+".copy"))
}
