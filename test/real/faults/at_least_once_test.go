package faults_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// atLeastOnceWithoutRead uses a target that denies Read. The route starts with exactly-once delivery, halts after a
// crash, continues at least once through a lost response and another crash, and returns to exactly-once delivery when
// Read is granted.
func atLeastOnceWithoutRead(t *testing.T, g *securedCluster) {
	t.Helper()
	const topic, target, valueBytes = "restricted", "copy.restricted", 500
	g.deny(t, writer, target, kadm.OpRead)
	g.CreateTopic(t, topic, 2, nil)
	g.CreateTopic(t, target, 2, map[string]string{"min.insync.replicas": "1"})
	m := newMirror(t, "mirror")
	config := m.WriteFile("causeway.yaml", fmt.Sprintf(`route:
  source: {bootstrap: [%s]}
  target: {bootstrap: [%s], tls: {ca_file: %s, cert_file: %s, key_file: %s}}
  topics: {include: [restricted], rename: "copy.{topic}"}
worker: {commit_interval: 1h}
`, g.Bootstrap()[0], g.ProxyBootstrap()[0], g.old.File, g.path(writer+".crt"), g.path(writer+".key")))
	m.Args = append(m.Args, "--config", config)
	first := 0
	load := func(records int) {
		kafkatest.Load(t, g.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: first, Records: records, ValueBytes: valueBytes, Codec: "none"})
		first += records
	}
	replays := func() []int { return kafkatest.Replays(t, g.Bootstrap(), g.Bootstrap(), topic, target) }
	atLeastOnce := []string{"--delivery", route.AtLeastOnce}

	check := []string{"causeway", "check", "--state", "state", "--config", config}
	failed := harness.Run(t, check...)
	require.Error(t, failed.Err())
	require.Contains(t, strings.Join(strings.Fields(failed.String()), " "), route.AtLeastOnceHint)
	harness.Run(t, append(check, atLeastOnce...)...).OK(t)

	load(100)
	m.Start()
	m.API().AwaitCaughtUp(topic)
	m.Kill()
	m.Start()
	require.Contains(t, m.API().AwaitState(topic, 2, "halted")[0].Reason, route.AtLeastOnceHint)
	m.Stop()

	m.Start(atLeastOnce...)
	m.API().AwaitCaughtUp(topic)
	m.API().AwaitBody("/api/v1/status", http.StatusOK, `"delivery":"at-least-once"`)
	m.API().AwaitBody("/api/v1/events", http.StatusOK, string(events.DeliveryDegraded), string(events.DuplicatesPossible))
	require.Equal(t, []int{50, 50}, replays(), "the records after the exactly-once checkpoint are repeated")

	// The broker stores the first batch of the backlog, but the response is lost.
	before := g.RecordCount(t, target)
	g.Broker(0).Proxy().HoldResponses()
	load(20_000)
	testkit.AwaitTrue(t, func() bool { return g.RecordCount(t, target) > before })
	g.Broker(0).Proxy().Cut()
	require.NoError(t, g.Broker(0).Proxy().Heal())
	testkit.AwaitTrue(t, func() bool { return g.RecordCount(t, target) > before+10_000 })
	m.Kill()
	m.Start(atLeastOnce...)
	m.API().AwaitCaughtUp(topic)
	repeated := replays()
	t.Log("repeated records:", repeated)
	require.Greater(t, len(repeated), 2)
	const bound = 1<<20 + 1<<20 // the uncommitted batches, and one batch in flight
	require.LessOrEqual(t, slices.Max(repeated), bound/valueBytes)
	m.Stop()

	g.grant(t, writer, target, kadm.OpRead)
	load(1000)
	m.Start()
	m.API().AwaitCaughtUp(topic)
	m.Kill()
	load(1000)
	m.Start()
	m.API().AwaitCaughtUp(topic)
	require.Equal(t, repeated, replays(), "exactly-once delivery adds no duplicate")
}
