package faults_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// The target denies Read. The route starts with exactly-once delivery, halts after a crash, continues at least once
// through a lost response and another crash, and returns to exactly-once delivery when Read is granted.
func TestAtLeastOnceDeliveryToATargetThatDeniesRead(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	kafkatest.Require(t)
	const topic, target, valueBytes = "orders", "copy.orders", 500
	g := newSecuredCluster(t)
	g.deny(t, writer, target, kadm.OpRead)
	g.issueClientCerts(t, g.old, time.Hour)
	g.CreateTopic(t, topic, 2, nil)
	g.CreateTopic(t, target, 2, map[string]string{"min.insync.replicas": "1"})
	config := g.path("causeway.yaml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `route:
  source: {bootstrap: [%s]}
  target: {bootstrap: [%s], tls: {ca_file: %s, cert_file: %s, key_file: %s}}
  topics: {include: [orders], rename: "copy.{topic}"}
worker: {commit_interval: 1h}
`, g.Bootstrap()[0], g.ProxyBootstrap()[0], g.old.File, g.path(writer+".crt"), g.path(writer+".key")), 0o600))
	first := 0
	load := func(records int) {
		kafkatest.Load(t, g.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: first, Records: records, ValueBytes: valueBytes, Codec: "none"})
		first += records
	}
	stored := func() (n int64) {
		ends, err := g.admin.ListEndOffsets(t.Context(), target)
		require.NoError(t, err)
		ends.Each(func(o kadm.ListedOffset) { n += o.Offset })
		return n
	}
	replays := func() []int { return kafkatest.Replays(t, g.Bootstrap(), g.Bootstrap(), topic, target) }
	atLeastOnce := []string{"--delivery", route.AtLeastOnce}

	out, err := exec.CommandContext(t.Context(), program, "check", "--state", "state", "--config", config).CombinedOutput()
	require.Error(t, err, string(out))
	require.Contains(t, strings.Join(strings.Fields(string(out)), " "), route.AtLeastOnceHint)
	out, err = exec.CommandContext(t.Context(), program, append([]string{"check", "--state", "state", "--config", config}, atLeastOnce...)...).CombinedOutput()
	require.NoError(t, err, string(out))

	load(100)
	m := newMirrorProcess(t, "mirror", "--config", config)
	m.start(t)
	m.caughtUp(t, topic)
	m.kill(t)
	m.start(t)
	m.awaitBody(t, "/api/v1/partitions", `"halted"`, route.AtLeastOnceHint)
	m.stop(t)

	m.start(t, atLeastOnce...)
	m.caughtUp(t, topic)
	m.awaitBody(t, "/api/v1/status", `"delivery":"at-least-once"`)
	m.awaitBody(t, "/api/v1/events", string(events.DeliveryDegraded), string(events.DuplicatesPossible))
	require.Equal(t, []int{50, 50}, replays(), "the records after the exactly-once checkpoint are repeated")

	// The broker stores the first batch of the backlog, but the response is lost.
	before := stored()
	g.Broker(0).Proxy().HoldResponses()
	load(20_000)
	require.Eventually(t, func() bool { return stored() > before }, catchUpTimeout, 20*time.Millisecond)
	g.Broker(0).Proxy().Cut()
	require.NoError(t, g.Broker(0).Proxy().Heal())
	require.Eventually(t, func() bool { return stored() > before+10_000 }, catchUpTimeout, 5*time.Millisecond)
	m.kill(t)
	m.start(t, atLeastOnce...)
	m.caughtUp(t, topic)
	repeated := replays()
	t.Log("repeated records:", repeated)
	require.Greater(t, len(repeated), 2)
	const bound = 1<<20 + 1<<20 // the uncommitted batches, and one batch in flight
	require.LessOrEqual(t, slices.Max(repeated), bound/valueBytes)
	m.stop(t)

	g.grant(t, writer, target, kadm.OpRead)
	load(1000)
	m.start(t)
	m.caughtUp(t, topic)
	m.kill(t)
	load(1000)
	m.start(t)
	m.caughtUp(t, topic)
	require.Equal(t, repeated, replays(), "exactly-once delivery adds no duplicate")
}

// awaitBody waits until the response of the API contains all of the texts. Whitespace is ignored.
func (m *mirrorProcess) awaitBody(t *testing.T, path string, texts ...string) {
	t.Helper()
	compact := func(text string) string { return strings.Join(strings.Fields(text), "") }
	for deadline := time.Now().Add(catchUpTimeout); ; sleep(t, 50*time.Millisecond) {
		code, body := get(t, m.api(t)+path)
		missing := func(text string) bool { return !strings.Contains(compact(body), compact(text)) }
		if code == http.StatusOK && !slices.ContainsFunc(texts, missing) {
			return
		}
		require.True(t, time.Now().Before(deadline), "%s lacks %q: %s", path, texts, body)
	}
}
