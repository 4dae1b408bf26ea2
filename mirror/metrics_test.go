package mirror

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: the records of a new partition must be counted in the metrics, even if the topic's only other
// partition is removed at the same moment.
func TestMetricsSurviveConcurrentAddAndForget(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	m := r.mirror.metrics
	last := r.lane
	for range testkit.Size(5000, 200_000) { // the two calls overlap in only a few rounds
		at := firstAt(0)
		at.Partition.Partition = last.plan.Source.Partition + 1
		plan := Plan{Source: at.Partition, Target: route.Partition{Topic: "u", Partition: at.Partition.Partition}}
		var both sync.WaitGroup
		var added *Lane
		both.Go(func() { r.mirror.Remove(last) })
		both.Go(func() { added = r.mirror.Add(plan, at, Wakers{Source: func() {}, Sink: func() {}}) })
		both.Wait()
		require.Same(t, m.topics["t"], added.counts)
		last = added
	}
	r.mirror.Remove(last)
	require.Empty(t, m.topics, "the series must be removed with the last lane")
}
