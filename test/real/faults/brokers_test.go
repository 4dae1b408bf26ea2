package faults_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Outside long runs, TestTargetOfThreeBrokers kills brokers under load.
func TestBrokersKilledAndRestarted(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	src := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Heap: "256m"})
	dst := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka4, Heap: "256m"})
	const topic = "orders"
	src.CreateTopic(t, topic, 4, nil)
	m := newMirror(t, "mirror", routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--commit-interval", "300ms")...)
	m.Start()
	awaitMirroring(t, m, src, topic)
	f := harness.StartFeed(t, src, func(step int) kafkatest.LoadOptions {
		return stepOptions(topic, step, restartRate()) // a transaction would fail when the source broker is killed
	})
	bounce := func(b *kafkatest.Broker) {
		m.API().AwaitCaughtUp(topic)
		randomDelay(t, 2*time.Second)
		require.NoError(t, b.Kill())
		randomDelay(t, 2*time.Second)
		require.NoError(t, b.Start(t.Context()))
	}
	for range 10 {
		bounce(dst.Broker(0))
		bounce(src.Broker(0))
		bounce(dst.Broker(0))
	}
	written := f.End()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	src.RequireCopy(t, dst, topic, "", written)
}
