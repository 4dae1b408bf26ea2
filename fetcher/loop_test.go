package fetcher

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// Regression test: a lagging partition must still be fetched as an active partition if it leaves a fetch loop and
// returns before the next request. The broker does not repeat the high watermark in that case (KIP-227), so such
// partitions used to be treated as idle. The test calls the loop's methods directly because this sequence of events is
// rare.
func TestLaggingPartitionStaysHotAfterRejoiningSession(t *testing.T) {
	t.Parallel()
	r := newRig(t, kfaketest.NewCluster(t, kfake.SeedTopics(1, "a")), fast(), 1<<20)
	cl := r.client(kgo.MaxVersions(kversion.V2_8_0()))
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "a"}).FirstErr())
	served, waiting := kmsg.NewFetchResponseTopicPartition(), kmsg.NewFetchResponseTopicPartition()
	served.HighWatermark, served.LastStableOffset, served.RecordBatches = 1, 1, rawBatches(t, cl)
	waiting.Partition = 1
	waiting.HighWatermark = 1
	waiting.LastStableOffset = 1

	p := newFetcher(r.f, 0)
	next := func(l *loop) *loop {
		join := func(partition int32) *member {
			m := &member{p: route.Partition{Topic: "a", Partition: partition}, lane: newLane(0), health: &health{}}
			m.placement.Store(&placement{fetcher: p, epoch: -1})
			m.owner.Store(l)
			l.adopt(m)
			return m
		}
		fetch := func(partitions ...kmsg.FetchResponseTopicPartition) {
			l.queryLanes(time.Time{})
			l.request(1<<20, 0)
			l.handleResponse(t.Context(), &kmsg.FetchResponse{SessionID: 1, Topics: []kmsg.FetchResponseTopic{{Topic: "a", Partitions: partitions}}}, nil)
		}
		l.session.setVersion(12)
		join(0)
		m := join(1)
		fetch(waiting)
		l.drop(l.slots[m.p])
		l.adopt(m)
		require.NotZero(t, l.session.epoch, "the same lane needs no new session")
		fetch(served)
		l.queryLanes(l.lastData.Add(2 * r.f.cfg.ColdAfter))
		return m.next
	}
	require.Nil(t, next(p.hot), "the partition stays hot")
	require.Same(t, p.hot, next(p.cold), "the partition becomes hot")
}

// Regression test: a partition must get its high watermark again after an error or a pause in fetching. A fetch session
// reports the high watermark only when it changes (KIP-227). An idle partition therefore used to stay in the halted or
// starting state until its next record arrived.
func TestLaneWithoutLogOffsetsOpensNewSession(t *testing.T) {
	t.Parallel()
	idle := kmsg.NewFetchResponseTopicPartition()
	idle.HighWatermark, idle.LastStableOffset = 7, 7
	response := &kmsg.FetchResponse{SessionID: 1, Topics: []kmsg.FetchResponseTopic{{Topic: "a", Partitions: []kmsg.FetchResponseTopicPartition{idle}}}}
	for name, prepare := range map[string]func(l *loop, m *member){
		"after an error": func(l *loop, m *member) {
			l.handleResponse(t.Context(), response, nil)
			m.fail(l, 1, &route.PartitionError{Class: route.Rejected})
			m.unpark()
		},
		"first response was missed": func(l *loop, m *member) {
			m.revoke()
			l.handleResponse(t.Context(), response, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newFetcher(newRig(t, kfaketest.NewCluster(t, kfake.NumBrokers(1)), fast(), 1<<20).f, 0)
			l, m := p.cold, &member{p: route.Partition{Topic: "a"}, lane: newLane(7), health: &health{}}
			m.placement.Store(&placement{fetcher: p, epoch: -1})
			l.session.setVersion(12)
			join := func() *kmsg.FetchRequest {
				m.owner.Store(l)
				l.adopt(m)
				l.queryLanes(time.Time{})
				return l.request(1<<20, 0)
			}
			join()
			prepare(l, m)
			l.drop(l.slots[m.p])
			again := join()
			require.Zero(t, again.SessionEpoch, "the old session would omit the partition")
			require.Len(t, again.Topics, 1)
		})
	}
}

// After a start, all idle partitions leave the hot loop at once.
func TestLoopWithNothingToFetchFreesItsDroppedPartitions(t *testing.T) {
	t.Parallel()
	p := newFetcher(newRig(t, kfaketest.NewCluster(t, kfake.NumBrokers(1)), fast(), 1<<20).f, 0)
	l := p.hot
	l.session.setVersion(12)
	for n := range int32(manyDropped + 1) {
		m := &member{p: route.Partition{Topic: "a", Partition: n}, lane: newLane(7), health: &health{}}
		m.placement.Store(&placement{fetcher: p, epoch: -1})
		m.owner.Store(l)
		l.adopt(m)
	}
	l.queryLanes(time.Time{})
	l.request(1<<20, 0)
	l.session.advance(1)

	waiting := l.slots[route.Partition{Topic: "a"}]
	l.setPaused(waiting, true)
	for _, s := range l.slots {
		if s != waiting {
			l.drop(s)
		}
	}
	l.releaseDropped()
	require.Len(t, l.slots, 1)

	l.queryLanes(time.Time{})
	next := l.request(1<<20, 0)
	require.Zero(t, next.SessionEpoch, "the old session still has the dropped partitions")
	require.Len(t, next.Topics[0].Partitions, 1)
}
