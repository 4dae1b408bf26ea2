package cluster_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// This test shortens settle_time and otherwise uses the default settings. The tests in package controller cover the
// default settle_time and uneven loads.
func TestRollingRestartEndsBalanced(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const partitions, share = 12, 4
	l := newLab(t)
	b, workers := l.startCluster(t, 3)
	topic := kafkatest.Name(t, "orders")
	l.kafka.CreateTopic(t, topic, partitions, nil)
	f := l.startFeed(t, topic, 60)
	addTopic(b, topic)
	awaitBalance := func() {
		for _, w := range workers {
			w.API().AwaitState(topic, share, "mirroring")
		}
	}
	awaitBalance()
	before, _ := b.API().LookupMetric("causeway_rebalance_moves_total{") // absent until the first move

	awaitWorkers := func(count int) {
		testkit.AwaitTrue(t, func() bool { return int(b.API().Metric("causeway_workers{")) == count })
	}
	// A worker restarts faster than the controller reads ZooKeeper. Without these waits, the controller could see two
	// workers missing at once, and would give all partitions to the third.
	for i, w := range workers {
		id := fmt.Sprintf("w_%d", i+1)
		w.Stop()
		b.API().AwaitPartitions(topic, partitions, func(p harness.Partition) bool { return p.Worker != id })
		awaitWorkers(len(workers) - 1)

		w.Start()
		w.API().AwaitReady()
		awaitWorkers(len(workers))
	}
	awaitBalance()
	// Every partition moves once when its worker stops. The first worker's partitions move a second time. At the end,
	// some partitions also move to the worker that was restarted last.
	moves := int(b.API().Metric("causeway_rebalance_moves_total{") - before)
	require.Positive(t, moves)
	require.LessOrEqual(t, moves, partitions+2*share)
	written := f.End()
	b.API().AwaitCaughtUp(topic)
	l.requireCopy(t, topic, written)
}
