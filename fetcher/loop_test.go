package fetcher

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/route"
)

// A session names a partition's end once (KIP-227). Partitions that left a loop and were back before its next request were taken for idle, and
// came one by one. The loop is driven by hand, since that order of events is rare.
func TestPartitionThatComesBackToItsSessionIsNotTakenForIdle(t *testing.T) {
	t.Parallel()
	r := newRig(t, newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "a")), fast(), 1<<20)
	cl := r.client(kgo.MaxVersions(kversion.V2_8_0()))
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "a"}).FirstErr())
	served, waiting := kmsg.NewFetchResponseTopicPartition(), kmsg.NewFetchResponseTopicPartition()
	served.HighWatermark, served.LastStableOffset, served.RecordBatches = 1, 1, rawBatches(t, cl)
	waiting.Partition, waiting.HighWatermark, waiting.LastStableOffset = 1, 1, 1

	p := newPair(r.f, 0)
	next := func(l *loop) *loop {
		join := func(partition int32) *member {
			m := &member{p: route.Partition{Topic: "a", Partition: partition}, lane: newLane(0)}
			m.place.Store(&place{pair: p, epoch: -1})
			m.owner.Store(l)
			l.adopt(m)
			return m
		}
		fetch := func(said ...kmsg.FetchResponseTopicPartition) {
			l.gather(time.Time{})
			l.request(1<<20, 0)
			l.answer(t.Context(), &kmsg.FetchResponse{SessionID: 1, Topics: []kmsg.FetchResponseTopic{{Topic: "a", Partitions: said}}}, nil)
		}
		l.session.versioned(12)
		join(0)
		m := join(1)
		fetch(waiting)
		l.drop(l.slots[m.p])
		l.adopt(m)
		require.NotZero(t, l.session.epoch, "the same lane needs no new session")
		fetch(served)
		l.gather(l.lastData.Add(2 * r.f.cfg.ColdAfter))
		return m.next
	}
	require.Nil(t, next(p.hot), "it stays hot")
	require.Same(t, p.hot, next(p.cold), "it becomes hot")
}
