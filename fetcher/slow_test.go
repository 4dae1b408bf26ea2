package fetcher

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// tieredBroker responds to Fetch requests as Kafka 3.7 does, without fetch sessions. Each partition of the topic "a" has
// one-record batches, and those of the topic "tiered" are in remote storage.
type tieredBroker struct {
	batch      []byte        // the batch at offset 0
	read       time.Duration // the duration of a remote read
	unreadable int32         // a tiered partition whose reads never end
	liveEnd    atomic.Int64  // the log end offset of the topic "a"
}

const tieredRecords = 3

// respond returns a response and the time after which the broker sends it.
func (b *tieredBroker) respond(req *kmsg.FetchRequest) (*kmsg.FetchResponse, time.Duration) {
	resp := &kmsg.FetchResponse{Version: req.Version}
	maxWait := time.Duration(req.MaxWaitMillis) * time.Millisecond
	delay := maxWait
	remote := false // a request has at most one remote read
	for _, topic := range req.Topics {
		out := kmsg.FetchResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			rp := kmsg.NewFetchResponseTopicPartition()
			rp.Partition = p.Partition
			rp.HighWatermark = tieredRecords
			if topic.Topic == "a" {
				rp.HighWatermark = b.liveEnd.Load()
			}
			rp.LastStableOffset = rp.HighWatermark
			switch {
			case p.FetchOffset == rp.HighWatermark:
			case topic.Topic == "a":
				rp.RecordBatches = b.batchAt(p.FetchOffset)
				if !remote {
					delay = 0
				}
			case !remote:
				remote = true
				delay = maxWait
				if b.read <= maxWait && p.Partition != b.unreadable {
					delay = b.read
					rp.RecordBatches = b.batchAt(p.FetchOffset)
				}
			}
			out.Partitions = append(out.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp, delay
}

func (b *tieredBroker) batchAt(offset int64) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(offset)), b.batch[8:]...) // the CRC omits the base offset
}

// Regression test: each read from tiered storage was canceled after the short max wait of active partitions.
func TestSlowReadsCompleteAndDelayNoOtherPartition(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		const tiered = 6
		kc := kfaketest.NewCluster(t, kfake.SeedTopics(tiered, "a", "tiered"), kfake.MaxVersions(kversion.V2_8_0()))
		cl := kfaketest.NewClient(t, kc, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "a"}).FirstErr())
		broker := &tieredBroker{batch: rawBatches(t.T, cl), read: 2 * time.Second, unreadable: 0}
		kc.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			kc.KeepControl()
			resp, delay := broker.respond(req.(*kmsg.FetchRequest))
			kc.SleepControl(func() { testkit.Sleep(t.Context(), delay) })
			return resp, nil, true
		})

		r := newRig(t, kc, DefaultConfig(), 64<<20)
		live := r.add("a", 0, newLane(0))
		var readable []*fakeLane
		for p := range int32(tiered) {
			readable = append(readable, r.add("tiered", p, newLane(0)))
		}
		readable = readable[1:]

		deadline := time.Now().Add(20 * time.Minute)
		for slices.ContainsFunc(readable, func(l *fakeLane) bool { return l.count() < tieredRecords }) {
			require.True(t, time.Now().Before(deadline), "the tiered partitions were not read")
			written := broker.liveEnd.Add(1)
			testkit.Sleep(t.Context(), 300*time.Millisecond)
			require.EqualValues(t, written, live.count(), "the live partition was delayed")
		}

		m := r.f.members[route.Partition{Topic: "tiered", Partition: 1}]
		testkit.AwaitTrue(t, func() bool { return !m.owner.Load().isSlow() }, "a partition that has caught up is still slow")
	})
}

// With read_committed, the records of an open transaction are no lag.
func TestOpenTransactionLeavesAPartitionIdle(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
	r := newRig(t, kc, fast(), 1<<20)
	r.produce("a", 0, 0, 1)
	cl := r.client(kgo.TransactionalID("open"))
	require.NoError(t, cl.BeginTransaction())
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "a"}).FirstErr())

	r.add("a", 0, newLane(0)).requireValues(t, values(0, 1))
	m := r.f.members[route.Partition{Topic: "a"}]
	testkit.AwaitTrue(t, func() bool { return !m.owner.Load().hot }, "the partition did not become idle")
}
