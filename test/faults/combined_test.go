package faults_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// TestEverythingAtOnceWithKRaft repeats a scenario of TestTargetOfThreeBrokers on Kafka 4.
func TestEverythingAtOnceWithKRaft(t *testing.T) { // not parallel: a small machine cannot run six brokers at once
	testkit.Integration(t)
	if !testkit.Long() {
		t.Skip("long runs only; test/chaos has similar faults on three KRaft brokers")
	}
	everythingAtOnce(t, kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka4, Brokers: 3, Proxy: true, Heap: "192m"}))
}

// everythingAtOnce runs two mirror processes on the same partitions. In random order, it kills and pauses these
// processes and the target brokers, and cuts the connections between them.
func everythingAtOnce(t *testing.T, dst *kafkatest.Cluster) {
	t.Helper()
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	topic := "tormented-" + dst.Version()
	src.CreateTopic(t, topic, 6, nil)
	dst.CreateTopic(t, topic, 6, map[string]string{"min.insync.replicas": "1"})
	flags := routeFlags(src.Bootstrap(), dst.ProxyBootstrap(), topic, "--commit-interval", "500ms")
	owners := []*mirrorProcess{newMirrorProcess(t, "one", flags...), newMirrorProcess(t, "two", flags...)}
	owners[0].start(t)
	owners[0].awaitMirroring(t, src, topic)
	owners[0].stop(t)
	owners[0].copyTo(t, owners[1])
	owners[0].start(t)
	owners[1].start(t)
	f := startFeed(t, src.Bootstrap(), topic, restartRate())
	for range rounds(16, 100) {
		randomDelay(t, 600*time.Millisecond)
		m, b := owners[rand.IntN(2)], dst.Broker(rand.IntN(3))
		fault := rand.IntN(8)
		t.Logf("%s fault %d", time.Now().UTC().Format("15:04:05.000"), fault)
		switch fault {
		case 0, 1:
			m.kill(t)
			randomDelay(t, 300*time.Millisecond)
			m.start(t)
		case 2:
			m.pause(t)
			randomDelay(t, 3*time.Second)
			m.resume(t)
		case 3, 4:
			b.Proxy().Cut()
		case 5:
			b.Proxy().HoldResponses()
			randomDelay(t, 2*time.Second)
			b.Proxy().Cut()
			require.NoError(t, b.Proxy().Heal())
		case 6:
			require.NoError(t, b.Pause())
			// The paused broker drops out of the ISR after 3 s. After 4 s, another broker becomes the leader, and the
			// paused broker does not know it.
			randomDelay(t, 7*time.Second)
			require.NoError(t, b.Resume())
			dst.AwaitInSync(t, topic)
		case 7:
			require.NoError(t, b.Kill())
			randomDelay(t, 3*time.Second)
			require.NoError(t, b.Start(t.Context()), "broker %d", b.ID())
			dst.AwaitInSync(t, topic)
		}
	}
	written := f.end(t)
	for _, m := range owners {
		m.caughtUp(t, topic)
	}
	for _, m := range owners {
		m.stop(t)
	}
	requireCopy(t, src.Bootstrap(), dst.Bootstrap(), topic, "", written)
}
