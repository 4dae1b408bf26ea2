package fetcher

import (
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/internal/testkit"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

func TestRealBrokersWithCompactionAndFaults(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	for _, version := range []string{kafkatest.Kafka3, kafkatest.Kafka4} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := kafkatest.Start(t, kafkatest.Options{Version: version, Proxy: true, Config: map[string]string{
				"log.cleaner.backoff.ms": "100", "log.cleaner.min.cleanable.ratio": "0.01",
			}})
			cfg := fast()
			cfg.GoneAfter = 30 * time.Second
			r := newRigAt(t, c.ProxyBootstrap(), cfg, 64<<20)
			realCompaction(t, c, r)
			realFaults(t, c, r)
		})
	}
}

func TestRealBrokersWithoutFaults(t *testing.T) {
	t.Parallel()
	for _, version := range []string{kafkatest.Kafka3, kafkatest.Kafka4} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			c := kafkatest.Shared(t, version)
			cfg := fast()
			cfg.GoneAfter = 30 * time.Second
			realTransactions(t, c, newRigAt(t, c.Bootstrap(), cfg, 64<<20))
			realIdlePartitionThatComesBackHasAnExtent(t, c, cfg)
		})
	}
}

func realTransactions(t *testing.T, c *kafkatest.Cluster, r *rig) {
	t.Helper()
	topic := kafkatest.Name(t, "transactions")
	c.CreateTopic(t, topic, 1, nil)
	want := writeTransactions(t, c.Bootstrap(), topic, true)
	l := r.add(topic, 0, newLane(0))
	l.requireValues(t, want)
	eventually(t, func() bool { ok := false; l.with(func() { ok = l.position == l.extent.End }); return ok }, "the last marker is passed")
}

// A session that still held the partition told its next lane nothing of the log until that changed.
func realIdlePartitionThatComesBackHasAnExtent(t *testing.T, c *kafkatest.Cluster, cfg Config) {
	t.Helper()
	topic := kafkatest.Name(t, "idle")
	c.CreateTopic(t, topic, 1, nil)
	r := newRigAt(t, c.Bootstrap(), cfg, 64<<20)
	r.produce(topic, 0, 0, 3)
	for range 5 { // the hot and the cold session each tell it once
		l := r.add(topic, 0, newLane(3))
		eventually(t, func() bool { ok := false; l.with(func() { ok = l.extent.End == 3 }); return ok }, "the lane is told where the log ends")
		r.f.Remove(route.Partition{Topic: topic})
	}
}

// realCompaction leaves batches with gaps between and inside, and empty ones.
func realCompaction(t *testing.T, c *kafkatest.Cluster, r *rig) {
	t.Helper()
	c.CreateTopic(t, "compacted", 1, map[string]string{
		"cleanup.policy": "compact", "segment.ms": "500", "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0.01",
	})
	cl := newKgo(t, c.Bootstrap())
	write := func(key string, n int) {
		for i := range n {
			rec := &kgo.Record{Topic: "compacted", Key: []byte(key + strconv.Itoa(i%7)), Value: []byte(value(i))}
			require.NoError(t, cl.ProduceSync(t.Context(), rec).FirstErr())
		}
	}
	write("k", 70)
	compacted := func() bool {
		write("more", 1) // a segment is rolled by a write
		l := newLane(0)
		r.f.Add(route.Partition{Topic: "compacted"}, route.TopicID{}, l)
		defer r.f.Remove(route.Partition{Topic: "compacted"})
		eventually(t, func() bool {
			ok := false
			l.with(func() { ok = l.extent.End > 0 && l.position >= l.extent.End })
			return ok
		}, "read to the end")
		require.Empty(t, l.wrong)
		return l.count() < 70
	}
	require.Eventually(t, compacted, 60*time.Second, 300*time.Millisecond, "the log cleaner leaves gaps")
}

// realFaults cuts, silences, kills and restarts the broker while records are written.
func realFaults(t *testing.T, c *kafkatest.Cluster, r *rig) {
	t.Helper()
	c.CreateTopic(t, "faults", 2, nil)
	broker := c.Brokers()[0]
	a, b := r.add("faults", 0, newLane(0)), r.add("faults", 1, newLane(0))
	r.addrs = c.Bootstrap()
	r.cl = nil
	n := 0
	more := func() {
		r.produce("faults", 0, n, 20)
		r.produce("faults", 1, n, 20)
		n += 20
	}
	more()
	a.requireValues(t, values(0, n))
	broker.Proxy().Cut()
	more()
	a.requireValues(t, values(0, n))
	broker.Proxy().Blackhole()
	more()
	eventually(t, func() bool { return r.f.Reachable() != nil }, "silence is told")
	require.NoError(t, broker.Proxy().Heal())
	a.requireValues(t, values(0, n))
	eventually(t, func() bool { return r.f.Reachable() == nil }, "recovery is told")
	require.NoError(t, broker.Kill())
	eventually(t, func() bool { return r.f.Reachable() != nil }, "death is told")
	require.NoError(t, broker.Start(t.Context()))
	more()
	a.requireValues(t, values(0, n))
	b.requireValues(t, values(0, n))
	require.Nil(t, a.fault())
}

// Partitions that waited for their turn among many became cold, or stayed so, and came one by one: 60 of 10,000 a second, with the buffers empty.
// It takes a real broker, which names the ends also of those for which its answer has no room.
func TestPartitionsThatWaitForTheirTurnComeTogether(t *testing.T) {
	t.Parallel()
	const n = 200
	c := kafkatest.Shared(t, kafkatest.Kafka4)
	topic := kafkatest.Name(t, "crowd")
	c.CreateTopic(t, topic, n, nil)
	cfg := fast()
	cfg.Fetchers, cfg.ColdAfter, cfg.ColdBytes, cfg.MaxBytes = 1, 20*time.Millisecond, 1<<10, 32<<10
	r := newRigAt(t, c.Bootstrap(), cfg, 64<<20)
	cl := r.client(kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	write := func() {
		for p := range int32(n) {
			cl.Produce(t.Context(), &kgo.Record{Topic: topic, Partition: p, Value: make([]byte, 2<<10)}, nil)
		}
		require.NoError(t, cl.Flush(t.Context()))
	}
	answersOf := func(record int) int {
		answers := map[*slab.Slab]bool{}
		for _, l := range r.lanes {
			eventually(t, func() bool { return l.count() > record }, "its record")
			l.with(func() { answers[l.keep[record]] = true })
		}
		t.Log(len(answers), "answers")
		return len(answers)
	}
	write()
	var writing sync.RWMutex // makes a burst of what a slow broker appends little by little
	for p := range int32(n) {
		l := newLane(0)
		l.keeping = true
		l.inAppend = func() {
			writing.RLock()
			defer writing.RUnlock()
			<-time.After(5 * time.Millisecond) // a round takes longer than ten times ColdAfter
		}
		r.add(topic, p, l)
	}
	require.Less(t, answersOf(0), n/2, "a backlog")
	writing.Lock()
	func() {
		defer writing.Unlock()
		write()
	}()
	require.Less(t, answersOf(1), n/2, "a burst on partitions that have become cold")
}
