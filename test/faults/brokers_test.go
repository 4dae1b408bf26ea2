package faults_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestBrokersKilledAndRestarted(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	src := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Heap: "256m"})
	dst := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka4, Heap: "256m"})
	const topic = "orders"
	src.CreateTopic(t, topic, 4, nil)
	m := newMirrorProcess(t, "mirror", routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--commit-interval", "300ms")...)
	m.start(t)
	m.awaitMirroring(t, src, topic)
	f := startPlainFeed(t, src.Bootstrap(), topic, restartRate())
	bounce := func(b *kafkatest.Broker) {
		m.caughtUp(t, topic)
		randomDelay(t, 2*time.Second)
		require.NoError(t, b.Kill())
		randomDelay(t, 2*time.Second)
		require.NoError(t, b.Start(t.Context()))
	}
	for range rounds(1, 10) {
		bounce(dst.Broker(0))
		bounce(src.Broker(0))
		bounce(dst.Broker(0))
	}
	written := f.end(t)
	m.caughtUp(t, topic)
	m.stop(t)
	requireCopy(t, src.Bootstrap(), dst.Bootstrap(), topic, "", written)
}
