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
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestRealBrokersWithCompactionAndFaults(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	for _, version := range []string{kafkatest.Kafka3, kafkatest.Kafka4} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			if version == kafkatest.Kafka3 {
				testkit.LongOnly(t)
			}
			c := kafkatest.Start(t, kafkatest.Options{Version: version, Proxy: true, Config: map[string]string{
				"log.cleaner.backoff.ms": "100", "log.cleaner.min.cleanable.ratio": "0.01",
			}})
			cfg := fast()
			cfg.RequestTimeout = 2 * time.Second // detects the blackhole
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
	testkit.AwaitTrue(t, func() bool { ok := false; l.with(func() { ok = l.position == l.extent.End }); return ok }, "the position passes the last transaction marker")
}

// Regression test: a partition that is removed and added again must get its log offsets immediately, even if the fetch
// session still contains the partition.
func realIdlePartitionThatComesBackHasAnExtent(t *testing.T, c *kafkatest.Cluster, cfg Config) {
	t.Helper()
	topic := kafkatest.Name(t, "idle")
	c.CreateTopic(t, topic, 1, nil)
	r := newRigAt(t, c.Bootstrap(), cfg, 64<<20)
	r.produce(topic, 0, 0, 3)
	for range 5 { // the first two iterations could pass by accident, because both fetch sessions are new
		l := r.add(topic, 0, newLane(3))
		testkit.AwaitTrue(t, func() bool { ok := false; l.with(func() { ok = l.extent.End == 3 }); return ok }, "the lane gets the high watermark")
		r.f.Remove(route.Partition{Topic: topic})
	}
}

// realCompaction checks a compacted log, which has holes between and within batches, and empty batches.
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
		write("more", 1) // only a write rolls the segment
		l := newLane(0)
		r.f.Add(route.Partition{Topic: "compacted"}, route.TopicID{}, l)
		defer r.f.Remove(route.Partition{Topic: "compacted"})
		testkit.AwaitTrue(t, func() bool {
			ok := false
			l.with(func() { ok = l.extent.End > 0 && l.position >= l.extent.End })
			return ok
		}, "read to the end")
		require.Empty(t, l.violations)
		return l.count() < 70
	}
	testkit.AwaitTrue(t, compacted, "the log cleaner leaves holes")
}

// realFaults disconnects, blackholes, kills and restarts the broker while records are written.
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
	testkit.AwaitTrue(t, func() bool { return r.f.Reachable() != nil }, "the blackholed broker is reported as unreachable")
	require.NoError(t, broker.Proxy().Heal())
	a.requireValues(t, values(0, n))
	testkit.AwaitTrue(t, func() bool { return r.f.Reachable() == nil }, "the broker is reported as reachable again")
	require.NoError(t, broker.Kill())
	testkit.AwaitTrue(t, func() bool { return r.f.Reachable() != nil }, "the killed broker is reported as unreachable")
	require.NoError(t, broker.Start(t.Context()))
	more()
	a.requireValues(t, values(0, n))
	b.requireValues(t, values(0, n))
	require.Nil(t, a.lastError())
}

// Regression test: a lagging partition must not be treated as idle just because its records did not fit into a Fetch
// response. Such partitions used to be fetched one at a time. The test needs a real broker, which reports a partition's
// high watermark even if no records fit.
func TestLaggingPartitionsAreFetchedTogether(t *testing.T) {
	t.Parallel()
	const n = 200
	c := kafkatest.Shared(t, kafkatest.Kafka4)
	topic := kafkatest.Name(t, "crowd")
	c.CreateTopic(t, topic, n, nil)
	cfg := fast()
	cfg.Fetchers = 1
	cfg.ColdAfter = 20 * time.Millisecond
	cfg.ColdBytes = 1 << 10
	cfg.MaxBytes = 32 << 10
	r := newRigAt(t, c.Bootstrap(), cfg, 64<<20)
	cl := r.client(kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	write := func() {
		for p := range int32(n) {
			cl.Produce(t.Context(), &kgo.Record{Topic: topic, Partition: p, Value: make([]byte, 2<<10)}, nil)
		}
		require.NoError(t, cl.Flush(t.Context()))
	}
	responsesWith := func(record int) int {
		responses := map[*slab.Slab]bool{}
		for _, l := range r.lanes {
			testkit.AwaitTrue(t, func() bool { return l.count() > record }, "the lane receives its record")
			l.with(func() { responses[l.keep[record]] = true })
		}
		t.Log(len(responses), "responses")
		return len(responses)
	}
	write()
	var writing sync.RWMutex // blocks Append during the write, so that a slow broker still produces a burst
	for p := range int32(n) {
		l := newLane(0)
		l.keeping = true
		l.inAppend = func() {
			writing.RLock()
			defer writing.RUnlock()
			<-time.After(5 * time.Millisecond) // with this delay, one pass over all partitions exceeds the idle timeout (10 × ColdAfter)
		}
		r.add(topic, p, l)
	}
	require.Less(t, responsesWith(0), n/2, "a backlog")
	writing.Lock()
	func() {
		defer writing.Unlock()
		write()
	}()
	require.Less(t, responsesWith(1), n/2, "a burst on partitions that have become cold")
}
