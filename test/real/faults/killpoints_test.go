package faults_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// appendedWithoutResponse holds back the broker's responses and reports whether the topic still grows. The topic does
// not grow if the broker had already appended all of the mirror's in-flight batches.
func appendedWithoutResponse(t *testing.T, k *kafkatest.Cluster, topic string) bool {
	t.Helper()
	k.Broker(0).Proxy().HoldResponses()
	held := k.RecordCount(t, topic)
	for started := time.Now(); time.Since(started) < time.Second; testkit.Sleep(t.Context(), 20*time.Millisecond) {
		if k.RecordCount(t, topic) > held {
			return true
		}
	}
	return false
}

// TestKilledBetweenAppendAndResponse lets the target append batches whose responses never reach the mirror. Then the
// mirror is either killed or loses its connections.
func TestKilledBetweenAppendAndResponse(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, to = "unanswered", "unanswered.copy"
	k.CreateTopic(t, topic, 4, nil)
	k.CreateTopic(t, to, 4, nil)
	proxy := k.Broker(0).Proxy()
	m := newMirror(t, "mirror", routeFlags(k.Bootstrap(), k.ProxyBootstrap(), topic, "--rename", "{topic}.copy", "--commit-interval", "100ms")...)
	m.Start()
	awaitMirroring(t, m, k, topic)
	f := startFeed(t, k, topic, 3000)
	for round := range testkit.Size(4, 30) {
		randomDelay(t, 300*time.Millisecond)
		testkit.AwaitTrue(t, func() bool {
			if appendedWithoutResponse(t, k, to) {
				return true
			}
			require.NoError(t, proxy.Heal())
			m.API().AwaitCaughtUp(topic)
			return false
		}, "no batch was appended while responses were withheld")
		randomDelay(t, 500*time.Millisecond)
		if round%2 == 0 {
			m.Kill()
			require.NoError(t, proxy.Heal())
			m.Start()
		} else {
			proxy.Cut()
			require.NoError(t, proxy.Heal())
		}
		m.API().AwaitCaughtUp(topic)
	}
	written := f.End()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	k.RequireCopy(t, k, topic, to, written)
}

// TestKilledBetweenResponseAndCommit repeatedly kills the mirror after records are acknowledged but before a checkpoint
// is stored. After each restart, the mirror has only its initial checkpoint, and the target is far ahead of that
// checkpoint.
func TestKilledBetweenResponseAndCommit(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, to = "uncommitted", "uncommitted.copy"
	k.CreateTopic(t, topic, 4, nil)
	k.CreateTopic(t, to, 4, nil)
	m := mirrorWithin(t, k, topic, "--commit-interval", "1h")
	f := startFeed(t, k, topic, 3000)
	for range testkit.Size(4, 30) {
		m.Start()
		kafkatest.AwaitRecords(t, k.Bootstrap(), to, k.RecordCount(t, to)+1000)
		m.Kill()
	}
	written := f.End()
	m.Start()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	k.RequireCopy(t, k, topic, to, written)
}
