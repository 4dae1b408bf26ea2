package faults_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// recordsOf is how many offsets a topic has, over all partitions; 0 if there is no such topic.
func recordsOf(t *testing.T, k *kafkatest.Cluster, topic string) (sum int64) {
	t.Helper()
	cl := k.Client(t)
	defer cl.Close() // tests poll this function
	ends, err := kadm.NewClient(cl).ListEndOffsets(t.Context(), topic)
	require.NoError(t, err)
	ends.Each(func(o kadm.ListedOffset) { sum += max(o.Offset, 0) })
	return sum
}

// storedUnanswered holds a broker's answers back and says whether a topic was seen to grow then. It is not if all that a mirror sends without an
// answer is there before the first look.
func storedUnanswered(t *testing.T, k *kafkatest.Cluster, topic string) bool {
	t.Helper()
	k.Broker(0).Proxy().HoldAnswers()
	held := recordsOf(t, k, topic)
	for began := time.Now(); time.Since(began) < 2*time.Second; pass(t, 20*time.Millisecond) {
		if recordsOf(t, k, topic) > held {
			return true
		}
	}
	return false
}

// TestKilledBetweenAppendAndAnswer: the target stores batches and nobody is told. The process is killed then, or goes on and finds its
// connections lost.
func TestKilledBetweenAppendAndAnswer(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, to = "unanswered", "unanswered.copy"
	k.CreateTopic(t, topic, 4, nil)
	k.CreateTopic(t, to, 4, nil)
	proxy := k.Broker(0).Proxy()
	m := newMirrorer(t, "mirror", between(k.Bootstrap(), k.ProxyBootstrap(), topic, "--rename", "{topic}.copy", "--commit-interval", "100ms")...)
	m.start(t)
	m.flowing(t, k, topic)
	f := startFeed(t, k.Bootstrap(), topic, 3000)
	for round := range rounds(4, 30) {
		randomDelay(t, 300*time.Millisecond)
		for began := time.Now(); !storedUnanswered(t, k, to); m.caughtUp(t, topic) {
			require.Less(t, time.Since(began), time.Minute, "nothing is stored while answers are held")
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

// TestKilledBetweenAnswerAndCommit: everything is acknowledged and no position is stored, again and again: each start finds the first
// checkpoint and a target that is far ahead of it.
func TestKilledBetweenAnswerAndCommit(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, to = "uncommitted", "uncommitted.copy"
	k.CreateTopic(t, topic, 4, nil)
	k.CreateTopic(t, to, 4, nil)
	m := newMirrorer(t, "mirror", between(k.Bootstrap(), k.Bootstrap(), topic, "--rename", "{topic}.copy", "--commit-interval", "1h")...)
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
