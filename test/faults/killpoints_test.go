package faults_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// recordsOf returns the sum of a topic's log end offsets, or 0 if the topic does not exist.
func recordsOf(t *testing.T, k *kafkatest.Cluster, topic string) (sum int64) {
	t.Helper()
	cl := k.Client(t)
	defer cl.Close() // close the client now, because tests call this function repeatedly
	ends, err := kadm.NewClient(cl).ListEndOffsets(t.Context(), topic)
	require.NoError(t, err)
	ends.Each(func(o kadm.ListedOffset) { sum += max(o.Offset, 0) })
	return sum
}

// appendedWithoutResponse holds back the broker's responses and reports whether the topic still grows. The topic does
// not grow if the broker had already appended all of the mirror's in-flight batches.
func appendedWithoutResponse(t *testing.T, k *kafkatest.Cluster, topic string) bool {
	t.Helper()
	k.Broker(0).Proxy().HoldResponses()
	held := recordsOf(t, k, topic)
	for started := time.Now(); time.Since(started) < 2*time.Second; sleep(t, 20*time.Millisecond) {
		if recordsOf(t, k, topic) > held {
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
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.ProxyBootstrap(), topic, "--rename", "{topic}.copy", "--commit-interval", "100ms")...)
	m.start(t)
	m.awaitMirroring(t, k, topic)
	f := startFeed(t, k.Bootstrap(), topic, 3000)
	for round := range rounds(4, 30) {
		randomDelay(t, 300*time.Millisecond)
		for started := time.Now(); !appendedWithoutResponse(t, k, to); m.caughtUp(t, topic) {
			require.Less(t, time.Since(started), time.Minute, "no batch was appended while responses were withheld")
			require.NoError(t, proxy.Heal())
		}
		randomDelay(t, 500*time.Millisecond)
		if round%2 == 0 {
			m.kill(t)
			require.NoError(t, proxy.Heal())
			m.start(t)
		} else {
			proxy.Cut()
			require.NoError(t, proxy.Heal())
		}
		m.caughtUp(t, topic)
	}
	written := f.end(t)
	m.caughtUp(t, topic)
	m.stop(t)
	requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, to, written)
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
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), topic, "--rename", "{topic}.copy", "--commit-interval", "1h")...)
	f := startFeed(t, k.Bootstrap(), topic, 3000)
	for range rounds(4, 30) {
		m.start(t)
		kafkatest.AwaitRecords(t, k.Bootstrap(), to, recordsOf(t, k, to)+1000, time.Minute)
		m.kill(t)
	}
	written := f.end(t)
	m.start(t)
	m.caughtUp(t, topic)
	m.stop(t)
	requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, to, written)
}
