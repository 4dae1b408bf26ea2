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

// A session names a partition's end once (KIP-227). One loop had told it before a fault, the other one's answer came when the partition had left it:
// an idle partition stayed halted, or starting, until a record came.
func TestLaneThatAwaitsAnAnswerIsNotLeftToASessionThatHasGivenIt(t *testing.T) {
	t.Parallel()
	idle := kmsg.NewFetchResponseTopicPartition()
	idle.HighWatermark, idle.LastStableOffset = 7, 7
	answer := &kmsg.FetchResponse{SessionID: 1, Topics: []kmsg.FetchResponseTopic{{Topic: "a", Partitions: []kmsg.FetchResponseTopicPartition{idle}}}}
	for name, meet := range map[string]func(l *loop, m *member){
		"after a fault": func(l *loop, m *member) {
			l.answer(t.Context(), answer, nil)
			m.fail(l, 1, &route.Fault{Class: route.Refused})
			m.unpark()
		},
		"its first": func(l *loop, m *member) {
			m.pull()
			l.answer(t.Context(), answer, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPair(newRig(t, newKfake(t, kfake.NumBrokers(1)), fast(), 1<<20).f, 0)
			l, m := p.cold, &member{p: route.Partition{Topic: "a"}, lane: newLane(7)}
			m.place.Store(&place{pair: p, epoch: -1})
			l.session.versioned(12)
			join := func() *kmsg.FetchRequest {
				m.owner.Store(l)
				l.adopt(m)
				l.gather(time.Time{})
				return l.request(1<<20, 0)
			}
			join()
			meet(l, m)
			l.drop(l.slots[m.p])
			again := join()
			require.Zero(t, again.SessionEpoch, "the broker would say nothing")
			require.Len(t, again.Topics, 1)
		})
	}
}
