package cluster_test

import (
	"strings"
	"testing"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// Without a producer ID, the broker would accept the old batches of a worker that was paused and has lost its
// partitions. They would end up after newer records.
func TestPausedWorkerDoesNotReorderWithAtLeastOnceDelivery(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	const partitions = 2
	l, topic := newLab(t), kafkatest.Name(t, "orders")
	l.kafka.CreateTopic(t, topic, partitions, nil)
	start := func(id string) *worker {
		w := newWorker(t, id, strings.Replace(workerConfig(l, id, l.servers), "route:\n", "route:\n  delivery: at-least-once\n", 1))
		w.start(t)
		w.ready(t)
		return w
	}
	load := func(first int) {
		kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: first, Records: 1000})
	}
	former, next := start("w1"), start("w2")
	load(0)
	l.assign(t, topic, partitions, "w1")
	former.caughtUp(t, topic, partitions)
	former.pause(t)
	load(1000) // the response to the pending fetch waits in the socket of the paused worker
	l.awaitGone(t, "w1")
	l.assign(t, topic, partitions, "w2")
	load(2000)
	next.caughtUp(t, topic, partitions)
	former.resume(t)
	former.ready(t)
	former.stop(t)
	load(3000)
	next.caughtUp(t, topic, partitions)
	next.stop(t)
	t.Log("repeated records:", kafkatest.Replays(t, l.kafka.Bootstrap(), l.kafka.Bootstrap(), topic, topic+".copy"))
}
