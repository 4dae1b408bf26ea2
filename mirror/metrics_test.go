package mirror

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Regression test: the records of a new partition must be counted in the metrics, even if the topic's only other
// partition is removed at the same moment.
func TestMetricsSurviveConcurrentAddAndForget(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	at := firstAt(0)
	at.Partition.Partition = 1
	m := r.mirror.metrics
	m.mu.Lock()
	var both sync.WaitGroup
	both.Go(func() {
		r.mirror.Add(Plan{Source: at.Partition, Target: route.Partition{Topic: "u", Partition: 1}}, at, Wakers{Source: func() {}, Sink: func() {}})
	})
	time.Sleep(20 * time.Millisecond) // give Add time to block on the lock
	both.Go(func() { r.mirror.Remove(r.lane) })
	time.Sleep(20 * time.Millisecond)
	m.mu.Unlock()
	both.Wait()
	begun := r.mirror.Lanes()
	require.Len(t, begun, 1)
	require.Same(t, m.topics["t"], begun[0].counts)
	r.mirror.Remove(begun[0])
	require.Empty(t, m.topics, "the series must be removed with the last lane")
}
