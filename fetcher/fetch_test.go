package fetcher

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestEveryRecordInOrder(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name string
		opts []kfake.Opt
	}{
		{"newest", nil},
		{"before topic IDs", []kfake.Opt{kfake.MaxVersions(kversion.V2_7_0())}},
		{"before sessions", []kfake.Opt{kfake.MaxVersions(kversion.V1_0_0())}},
		{"session cache full", []kfake.Opt{kfake.BrokerConfigs(map[string]string{"max.incremental.fetch.session.cache.slots": "1"})}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			kc := kfaketest.NewCluster(t, append(row.opts, kfake.NumBrokers(3), kfake.SeedTopics(4, "a", "b"))...)
			r := newRig(t, kc, fast(), 64<<20)
			const n = 40
			r.produce("a", 0, 0, n) // partition a-0 has records before fetching starts
			for _, topic := range []string{"a", "b"} {
				for p := range int32(4) {
					r.add(topic, p, newLane(0))
				}
			}
			for i, l := range r.lanes {
				topic, p := "a", int32(i)
				if i >= 4 {
					topic, p = "b", int32(i-4)
				}
				if i > 0 {
					r.produce(topic, p, 0, n)
				}
				l.requireValues(t, values(0, n))
			}
			require.NoError(t, r.f.Reachable())
		})
	}
}

func TestFollowsLeaderChanges(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "a"))
	r := newRig(t, kc, fast(), 64<<20)
	l := r.add("a", 0, newLane(0))
	for i := range 6 {
		require.NoError(t, kc.MoveTopicPartition("a", 0, int32(i%3)))
		r.produce("a", 0, 10*i, 10)
		l.requireValues(t, values(0, 10*(i+1)))
	}
}

func TestTransientErrorsAreRetried(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		err      *kerr.Error
		topLevel bool
		count    int
	}{
		{kerr.NotLeaderForPartition, false, 3},
		{kerr.FencedLeaderEpoch, false, 2},
		{kerr.UnknownLeaderEpoch, false, 2},
		{kerr.LeaderNotAvailable, false, 1},
		{kerr.ReplicaNotAvailable, false, 1},
		{kerr.KafkaStorageError, false, 2},
		{kerr.OffsetNotAvailable, false, 2},
		{kerr.UnknownTopicOrPartition, false, 3},
		{kerr.UnknownTopicID, false, 3},
		{kerr.InconsistentTopicID, false, 2},
		{kerr.OffsetOutOfRange, false, 2}, // ListOffsets shows that the offset is in range
		{kerr.UnknownServerError, false, 2},
		{kerr.CorruptMessage, false, 1}, // one CORRUPT_MESSAGE error is retried
		{kerr.FetchSessionIDNotFound, true, 1},
		{kerr.InvalidFetchSessionEpoch, true, 3},
		{kerr.FetchSessionTopicIDError, true, 1},
		{kerr.UnknownTopicID, true, 2},
		{kerr.UnknownServerError, true, 2},
	} {
		t.Run(fmt.Sprint(row.err.Message, row.topLevel), func(t *testing.T) {
			t.Parallel()
			kc := kfaketest.NewCluster(t, kfake.SeedTopics(2, "a"))
			r := newRig(t, kc, fast(), 64<<20)
			a, b := r.add("a", 0, newLane(0)), r.add("a", 1, newLane(0))
			r.produce("a", 0, 0, 5)
			r.produce("a", 1, 0, 5)
			a.requireValues(t, values(0, 5))
			failure := kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: row.err, TopLevel: row.topLevel, Count: row.count}
			if !row.topLevel {
				failure.Topic, failure.Partitions = "a", []int32{0}
			}
			h := kc.Fault(failure)
			testkit.AwaitTrue(t, func() bool { return h.Hits() >= row.count }, "the injected error is returned")
			r.produce("a", 0, 5, 20)
			r.produce("a", 1, 5, 20)
			a.requireValues(t, values(0, 25))
			b.requireValues(t, values(0, 25))
			require.Nil(t, a.lastError())
			require.Nil(t, r.f.RetryStatus(route.Partition{Topic: "a"}))
			require.Positive(t, testutil.ToFloat64(r.f.metrics.errors.WithLabelValues(row.err.Message)))
		})
	}
}

func TestOutOfRangeReportsLogOffsets(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(2, "a"))
	r := newRig(t, kc, fast(), 64<<20)
	r.produce("a", 0, 0, 10)
	require.NoError(t, kc.DeleteRecords("a", 0, 4))
	expired, beyond := r.add("a", 0, newLane(1)), r.add("a", 1, newLane(77))
	for _, l := range []*fakeLane{expired, beyond} {
		testkit.AwaitTrue(t, func() bool { return l.lastError() != nil }, "the lane gets an error")
		require.Equal(t, route.SourceChanged, l.lastError().Class)
		require.Equal(t, "OFFSET_OUT_OF_RANGE", l.lastError().Code)
	}
	require.Equal(t, route.LogOffsets{Start: 4, LastStable: 10, End: 10}, expired.lastError().LogOffsets)
	require.Equal(t, route.LogOffsets{}, beyond.lastError().LogOffsets)
	expired.with(func() { expired.position, expired.generation = 4, 2 })
	r.wake("a", 0)
	expired.requireValues(t, values(4, 6))
	require.Empty(t, beyond.values)
}

func TestAuthorizationErrorParksUntilWake(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
	h := kc.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "a", Err: kerr.TopicAuthorizationFailed, Count: -1})
	r := newRig(t, kc, fast(), 64<<20)
	r.produce("a", 0, 0, 3)
	l := r.add("a", 0, newLane(0))
	testkit.AwaitTrue(t, func() bool { return l.lastError() != nil }, "the lane gets an error")
	require.Equal(t, route.Rejected, l.lastError().Class)
	require.ErrorIs(t, l.lastError(), kerr.TopicAuthorizationFailed)
	r.wake("a", 0)
	testkit.AwaitTrue(t, func() bool { n := 0; l.with(func() { n = len(l.errs) }); return n == 2 }, "the retry is rejected too")
	h.Remove()
	r.wake("a", 0)
	l.requireValues(t, values(0, 3))
}

// Regression test: an error may suspend a partition while a metadata lookup for it is scheduled. The fetcher must not
// keep sending Metadata requests for the suspended partition.
func TestParkedPartitionIsNotLookedUp(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
	h := kc.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "a", Err: kerr.TopicAuthorizationFailed, Count: -1})
	r := newRig(t, kc, fast(), 64<<20)
	r.produce("a", 0, 0, 3)
	l := r.add("a", 0, newLane(0))
	testkit.AwaitTrue(t, func() bool { return l.lastError() != nil }, "the lane gets an error")
	r.f.mu.Lock()
	m := r.f.members[route.Partition{Topic: "a"}]
	r.f.mu.Unlock()
	var lookups atomic.Int32
	kc.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		kc.KeepControl()
		lookups.Add(1)
		return nil, nil, false
	})
	r.f.router.post(routerMessage{kind: routeStale, m: m})
	testkit.AwaitTrue(t, func() bool { return lookups.Load() > 0 }, "metadata is requested")
	require.Never(t, func() bool { return lookups.Load() > 5 }, 300*time.Millisecond, 20*time.Millisecond) // MetadataMin is 10 ms
	h.Remove()
	r.wake("a", 0)
	l.requireValues(t, values(0, 3))
}

func TestDeletedTopicIsReportedAfterGracePeriod(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
	cfg := fast()
	cfg.GoneAfter = 500 * time.Millisecond
	r := newRig(t, kc, cfg, 64<<20)
	l := r.add("a", 0, newLane(0))
	r.produce("a", 0, 0, 3)
	l.requireValues(t, values(0, 3))

	started := time.Now()
	require.NoError(t, kc.DeleteTopic("a"))
	testkit.AwaitTrue(t, func() bool { return l.lastError() != nil }, "the lane gets an error")
	require.GreaterOrEqual(t, time.Since(started), cfg.GoneAfter)
	require.Equal(t, route.SourceChanged, l.lastError().Class)
	require.Equal(t, "UNKNOWN_TOPIC_OR_PARTITION", l.lastError().Code)

	// The topic is recreated. The old position is meaningless in it, so the partition must be removed and added again.
	require.NoError(t, kc.CreateTopic("a", 1, nil))
	r.cl = nil // the old client has cached the deleted topic
	l.with(func() { l.generation, l.values = 2, nil })
	r.produce("a", 0, 100, 10)
	r.wake("a", 0)
	testkit.AwaitTrue(t, func() bool { return l.lastError() != nil && l.lastError().Code == "INCONSISTENT_TOPIC_ID" }, "the lane gets an error")
	require.Empty(t, l.values)
	r.f.Remove(route.Partition{Topic: "a"})
	r.add("a", 0, newLane(0)).requireValues(t, values(100, 10))
}

// Regression test: a partition stays assigned to its fetch loop while the broker is down. The fetcher must not treat
// that assignment as evidence that the topic still exists.
func TestTopicDeletedWhileLeaderIsDownIsReported(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "a"))
	require.NoError(t, kc.MoveTopicPartition("a", 0, 0))
	var down atomic.Bool
	kc.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		kc.KeepControl()
		return nil, errGone, down.Load() && kc.CurrentNode() == 0 // closes the connection
	})
	cfg := fast()
	cfg.GoneAfter = 500 * time.Millisecond
	r := newRig(t, kc, cfg, 64<<20)
	r.produce("a", 0, 0, 3)
	l := r.add("a", 0, newLane(0))
	l.requireValues(t, values(0, 3))
	down.Store(true)
	testkit.AwaitTrue(t, func() bool { return r.f.Reachable() != nil }, "the broker is reported as unreachable")
	require.NoError(t, kc.DeleteTopic("a"))
	testkit.AwaitTrue(t, func() bool { return l.lastError() != nil }, "the lane gets an error")
	require.Equal(t, "UNKNOWN_TOPIC_OR_PARTITION", l.lastError().Code)
}

func TestFetchStopsAtRecreatedTopic(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
	r := newRig(t, kc, fast(), 64<<20)
	l := r.add("a", 0, newLane(0))
	r.produce("a", 0, 0, 3)
	l.requireValues(t, values(0, 3))
	require.NoError(t, kc.DeleteTopic("a"))
	require.NoError(t, kc.CreateTopic("a", 1, nil))
	r.cl = nil // the old client has cached the deleted topic
	r.produce("a", 0, 100, 10)
	testkit.AwaitTrue(t, func() bool { return l.lastError() != nil }, "the lane gets an error")
	require.Equal(t, "INCONSISTENT_TOPIC_ID", l.lastError().Code)
	require.Equal(t, values(0, 3), l.values)
}

// A fetch by name continues in the recreated topic without an error. Only the metadata shows the new topic ID.
func TestRecreatedTopicIsSeenInMetadata(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"), kfake.MaxVersions(kversion.V2_8_0()))
	cfg := fast()
	cfg.MetadataEvery = 100 * time.Millisecond
	r := newRig(t, kc, cfg, 64<<20)
	var fetches atomic.Int32
	kc.ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		fetches.Add(1)
		return nil, nil, false
	})
	l := r.add("a", 0, newLane(0))
	testkit.AwaitTrue(t, func() bool { return fetches.Load() > 1 }, "the partition is being fetched")
	require.NoError(t, kc.DeleteTopic("a"))
	require.NoError(t, kc.CreateTopic("a", 1, nil))
	testkit.AwaitTrue(t, func() bool { return l.lastError() != nil }, "the lane gets an error")
	require.Equal(t, "INCONSISTENT_TOPIC_ID", l.lastError().Code)
}

func TestUnreachableClusterIsReported(t *testing.T) {
	t.Parallel()
	kc, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "a"))
	require.NoError(t, err)
	r := newRig(t, kc, fast(), 64<<20)
	r.produce("a", 0, 0, 3)
	r.add("a", 0, newLane(0)).requireValues(t, values(0, 3))
	require.NoError(t, r.f.Reachable())
	before := time.Now()
	kc.Close()
	var e *UnreachableError
	testkit.AwaitTrue(t, func() bool { return errors.As(r.f.Reachable(), &e) && e.Broker < 0 }, "the whole cluster is reported as unreachable")
	require.False(t, e.Since.Before(before))
	require.Error(t, e.Err)
}

// Regression test: a failover removes all partitions while the source is down. No later request would clear the
// failure, so the route would stay degraded even after the source has returned.
func TestClusterWithoutPartitionsIsNotReported(t *testing.T) {
	t.Parallel()
	kc, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "a"))
	require.NoError(t, err)
	r := newRig(t, kc, fast(), 64<<20)
	r.produce("a", 0, 0, 3)
	r.add("a", 0, newLane(0)).requireValues(t, values(0, 3))
	kc.Close()
	var e *UnreachableError
	testkit.AwaitTrue(t, func() bool { return errors.As(r.f.Reachable(), &e) && e.Broker < 0 }, "the whole cluster is reported as unreachable")
	r.f.Remove(route.Partition{Topic: "a"})
	testkit.AwaitTrue(t, func() bool { return r.f.Reachable() == nil }, "the cluster is no longer reported")
}

// Regression test: a broker may stop after all its partitions have moved to other brokers. That broker must not be
// reported as unreachable, because the report would degrade the route.
func TestBrokerWithoutPartitionsIsNotReported(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "a"))
	require.NoError(t, kc.MoveTopicPartition("a", 0, 0))
	kc.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		kc.KeepControl()
		return nil, errGone, kc.CurrentNode() == 0 // closes the connection
	})
	r := newRig(t, kc, fast(), 64<<20)
	r.produce("a", 0, 0, 3)
	l := r.add("a", 0, newLane(0))
	testkit.AwaitTrue(t, func() bool { return r.f.Reachable() != nil }, "the disconnecting broker is reported as unreachable")
	require.NoError(t, kc.MoveTopicPartition("a", 0, 1))
	l.requireValues(t, values(0, 3))
	testkit.AwaitTrue(t, func() bool { return r.f.Reachable() == nil }, "the broker is no longer reported")
}

var errGone = errors.New("gone")

func TestMetricsPassLintAndAreUnregistered(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewPedanticRegistry()
	m := newMetrics(reg, "@a@b@1")
	m.errors.WithLabelValues(linkLabel).Inc()
	problems, err := testutil.GatherAndLint(reg)
	require.NoError(t, err)
	require.Empty(t, problems)
	m.close()
	left, err := reg.Gather()
	require.NoError(t, err)
	require.Empty(t, left)
}
