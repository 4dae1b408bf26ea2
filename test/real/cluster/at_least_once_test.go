package cluster_test

import (
	"testing"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Without a producer ID, the broker would accept the old batches of a worker that was paused and has lost its
// partitions. They would end up after newer records.
func TestPausedWorkerDoesNotReorderWithAtLeastOnceDelivery(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const partitions = 2
	l := newLab(t)
	l.sessionTimeout = shortSession
	l.lead(t)
	topic := kafkatest.Name(t, "orders")
	l.kafka.CreateTopic(t, topic, partitions, nil)
	start := func(id string) *harness.Process {
		w := l.newWorker(t, id, routeKey("delivery: at-least-once")...)
		w.Start()
		w.API().AwaitReady()
		return w
	}
	former, next := start("w1"), start("w2")
	l.kafka.Load(t, topic, 0, 1000)
	l.assign(t, topic, partitions, "w1")
	awaitShare(former, topic, partitions)
	former.Pause()
	l.kafka.Load(t, topic, 1000, 1000) // the response to the pending fetch waits in the socket of the paused worker
	l.awaitGone(t, "w1")
	l.assign(t, topic, partitions, "w2")
	l.kafka.Load(t, topic, 2000, 1000)
	awaitShare(next, topic, partitions)
	former.Resume()
	former.API().AwaitReady()
	former.Stop()
	l.kafka.Load(t, topic, 3000, 1000)
	awaitShare(next, topic, partitions)
	next.Stop()
	t.Log("repeated records:", kafkatest.Replays(t, l.kafka.Bootstrap(), l.kafka.Bootstrap(), topic, topic+".copy"))
}
