package wire

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fetchRequest builds a request for offset 0 of one partition.
func fetchRequest(topic string, id route.TopicID, partition int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = 100
	req.MinBytes = 1
	req.MaxBytes = 1 << 20
	rt := kmsg.NewFetchRequestTopic()
	rt.Topic, rt.TopicID = topic, id
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.Partition, rp.PartitionMaxBytes = partition, 1<<20
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

func TestProduceAndFetchThroughRealFrames(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name    string
		opts    []kfake.Opt
		byID    bool
		version int16
	}{
		{name: "newest", byID: true, version: maxFetch},
		{name: "without topic IDs", version: maxFetchByName},
		{name: "Kafka 1.0", opts: []kfake.Opt{kfake.MaxVersions(kversion.V1_0_0())}, byID: true, version: 6},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			kc := kfaketest.NewCluster(t, append(row.opts, kfake.NumBrokers(3), kfake.SeedTopics(6, "a", "b"))...)
			c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, DefaultConfig())
			m, err := c.Metadata(t.Context(), "a")
			require.NoError(t, err)
			require.Len(t, m.Brokers, 3)
			require.Len(t, m.Topics, 1)
			require.Len(t, m.Topics["a"].Partitions, 6)
			part := m.Topics["a"].Partitions[3]
			conn := dialBroker(t, c, part.Leader)

			want := someBatch(3, 100)
			resp, err := produce(t, conn, &Produce{Timeout: testkit.Timeout, Batches: []ProduceBatch{{Topic: "a", Partition: part.Partition, Records: want}}})
			require.NoError(t, err)
			require.NoError(t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))

			pool := newPool(10 << 20)
			require.NoError(t, pool.Budget().Reserve(t.Context(), 2<<20))
			var id route.TopicID
			if row.byID {
				id = m.Topics["a"].ID
			}
			req := fetchRequest("a", id, part.Partition)
			got, s, err := conn.Fetch(t.Context(), req, pool, 2<<20)
			require.NoError(t, err)
			require.Equal(t, row.version, got.Version)
			require.Equal(t, "a", got.Topics[0].Topic)
			require.NoError(t, kerr.ErrorForCode(got.Topics[0].Partitions[0].ErrorCode))
			records := got.Topics[0].Partitions[0].RecordBatches
			require.Equal(t, want[16:], records[16:], "everything after the offset, length and leader epoch must be unchanged")
			require.Equal(t, int64(len(s.Bytes())), pool.Budget().Used())
			s.Release()
			require.Equal(t, byte(0xdb), records[30], "the batch must be a slice of the slab")
			require.Zero(t, pool.Budget().Used())
		})
	}
}

func TestQueries(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.NumBrokers(2), kfake.SeedTopics(4, "a"))
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, DefaultConfig())
	m, err := c.Metadata(t.Context())
	require.NoError(t, err)
	leaders := make(map[route.Partition]int32)
	for _, p := range m.Topics["a"].Partitions {
		require.NoError(t, p.Err)
		leaders[route.Partition{Topic: "a", Partition: p.Partition}] = p.Leader
	}
	id, epoch, err := c.InitProducerID(t.Context())
	require.NoError(t, err)
	require.Zero(t, epoch)
	p0 := route.Partition{Topic: "a", Partition: 0}
	conn := dialBroker(t, c, leaders[p0])
	resp, err := produce(t, conn, &Produce{Timeout: testkit.Timeout, Batches: []ProduceBatch{{Topic: "a", Records: idempotent(someBatch(5, 10), id, epoch, 0)}}})
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))

	for _, row := range []struct {
		at   int64
		want route.Offset
	}{{AtEnd, 5}, {AtStart, 0}} {
		got, err := c.ListOffsets(t.Context(), leaders, row.at, true)
		require.NoError(t, err)
		require.Len(t, got, 4)
		require.NoError(t, got[p0].Err)
		require.Equal(t, row.want, got[p0].Offset)
	}
	kc.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) { // kfake reports only transactional producers
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		rp := kmsg.NewDescribeProducersResponseTopicPartition()
		rp.ActiveProducers = []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{{ProducerID: id, ProducerEpoch: 7, LastSequence: 4, LastTimestamp: 99}}
		resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "a", Partitions: []kmsg.DescribeProducersResponseTopicPartition{rp}}}
		return resp, nil, true
	})
	described, err := c.DescribeProducers(t.Context(), leaders[p0], []route.Partition{p0})
	require.NoError(t, err)
	require.NoError(t, described[p0].Err)
	require.Equal(t, []ActiveProducer{{ID: id, Epoch: 7, LastSequence: 4, LastTimestamp: 99, InTransaction: true}}, described[p0].Active)

	ends, err := c.OffsetsForLeaderEpoch(t.Context(), leaders[p0], []EpochQuery{{Partition: p0, CurrentLeaderEpoch: -1, LeaderEpoch: m.Topics["a"].Partitions[0].LeaderEpoch}})
	require.NoError(t, err)
	require.NoError(t, ends[p0].Err)
	require.Equal(t, route.Offset(5), ends[p0].End)
}

func idempotent(b []byte, id int64, epoch int16, sequence int32) []byte {
	patched := kmsg.RecordBatch{}
	if err := patched.ReadFrom(b); err != nil {
		panic(err)
	}
	patched.ProducerID = id
	patched.ProducerEpoch = epoch
	patched.FirstSequence = sequence
	return withCRC(patched.AppendTo(nil))
}

func TestInitProducerIDRetriesWhileCoordinatorLoads(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t)
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, quick())
	kc.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.CoordinatorLoadInProgress, TopLevel: true, Count: 3})
	_, _, err := c.InitProducerID(t.Context())
	require.NoError(t, err)
	kc.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.CoordinatorLoadInProgress, TopLevel: true, Count: -1})
	_, _, err = c.InitProducerID(t.Context())
	require.ErrorIs(t, err, kerr.CoordinatorLoadInProgress)
}

func TestWriteClassifiesRejections(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, quick())
	p := route.Partition{Topic: "a"}
	require.NoError(t, c.Write(t.Context(), 0, p, someBatch(5, 10)))
	ends, err := c.ListOffsets(t.Context(), map[route.Partition]int32{p: 0}, AtEnd, false)
	require.NoError(t, err)
	require.Equal(t, route.Offset(5), ends[p].Offset)
	for code, want := range map[*kerr.Error]error{
		kerr.MessageTooLarge: ErrTooLarge, kerr.InvalidTimestamp: ErrRejected, kerr.TopicAuthorizationFailed: ErrRejected, kerr.NotEnoughReplicas: nil,
	} {
		kc.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: code, Count: 1})
		err := c.Write(t.Context(), 0, p, someBatch(1, 10))
		require.ErrorIs(t, err, code)
		if want != nil {
			require.ErrorIs(t, err, want)
		} else {
			require.NotErrorIs(t, err, ErrRejected)
		}
	}
}

func TestListOffsetsFailsPerPartition(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, quick())
	good := route.Partition{Topic: "a"}
	leaderless := route.Partition{Topic: "a", Partition: 1}
	unknown := route.Partition{Topic: "a", Partition: 2}
	got, err := c.ListOffsets(t.Context(), map[route.Partition]int32{good: 0, leaderless: -1, unknown: 77}, AtEnd, false)
	require.NoError(t, err)
	require.NoError(t, got[good].Err)
	require.ErrorIs(t, got[leaderless].Err, kerr.LeaderNotAvailable)
	var link *LinkError
	require.ErrorAs(t, got[unknown].Err, &link)
	require.Equal(t, int32(77), link.Broker)
}

// If a partition is missing from the DescribeProducers response, the client must not conclude that the partition has no
// producers.
func TestDescribeProducersFailsForMissingPartition(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(2, "a"))
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, quick())
	kc.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
		resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: "a", Partitions: []kmsg.DescribeProducersResponseTopicPartition{{Partition: 1}}}}
		return resp, nil, true
	})
	silent, known := route.Partition{Topic: "a"}, route.Partition{Topic: "a", Partition: 1}
	got, err := c.DescribeProducers(t.Context(), 0, []route.Partition{silent, known})
	require.NoError(t, err)
	require.NoError(t, got[known].Err)
	require.ErrorIs(t, got[silent].Err, kerr.UnknownServerError)
}

func TestUnsupportedRequests(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"), kfake.MaxVersions(kversion.V1_0_0()))
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, quick())
	_, err := c.Metadata(t.Context())
	require.NoError(t, err)
	_, err = c.DescribeProducers(t.Context(), 0, []route.Partition{{Topic: "a"}})
	require.ErrorIs(t, err, ErrUnsupported)
	_, err = c.OffsetsForLeaderEpoch(t.Context(), 0, []EpochQuery{{Partition: route.Partition{Topic: "a"}}})
	require.ErrorIs(t, err, ErrUnsupported)
}

func TestMetadataOfUnknownTopicCreatesNothing(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.AllowAutoTopicCreation())
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, quick())
	for range 2 {
		m, err := c.Metadata(t.Context(), "nosuch")
		require.NoError(t, err)
		require.ErrorIs(t, m.Topics["nosuch"].Err, kerr.UnknownTopicOrPartition)
	}
}

// silentAddr returns the address of a listener that never responds, like a paused broker.
func silentAddr(t testing.TB) string {
	t.Helper()
	l, err := program.HostOf(t.Context()).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

func TestMetadataSkipsUnreachableAddresses(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
		c := newClient(t, cluster.Config{Bootstrap: append([]string{silentAddr(t), "localhost:999"}, kc.ListenAddrs()...)}, DefaultConfig())
		for range 3 {
			m, err := c.Metadata(t.Context())
			require.NoError(t, err)
			require.Contains(t, m.Topics, "a")
		}
	})
}

func TestKnownBrokersServeWhenBootstrapIsGone(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "a"))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	through := make(chan struct{})
	go func() {
		defer close(through)
		in, err := l.Accept()
		if err != nil {
			return
		}
		defer in.Close()
		out, err := net.Dial("tcp", kc.ListenAddrs()[0])
		if err != nil {
			return
		}
		defer out.Close()
		pipe(in, out)
	}()
	c := newClient(t, cluster.Config{Bootstrap: []string{l.Addr().String()}}, quick())
	_, err = c.Metadata(t.Context())
	require.NoError(t, err)
	c.mu.Lock()
	ctl := c.controls[l.Addr().String()]
	c.mu.Unlock()
	require.NoError(t, l.Close())
	ctl.live().Close()
	<-through
	for range 4 {
		_, err = c.Metadata(t.Context())
		require.NoError(t, err)
	}
}

// If a broker's address is reassigned to a broker of another cluster, the client must refuse the connection.
func TestBrokerOfAnotherClusterIsRejected(t *testing.T) {
	t.Parallel()
	otherCluster := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"), kfake.ClusterID("stranger"))
	original := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"), kfake.ClusterID("ours"))
	c := newClient(t, cluster.Config{Bootstrap: original.ListenAddrs()}, quick())
	m, err := c.Metadata(t.Context())
	require.NoError(t, err)
	require.Equal(t, "ours", m.ClusterID)
	c.setBrokers([]int32{0}, map[int32]Broker{0: {ID: 0, Addr: otherCluster.ListenAddrs()[0]}})
	_, err = c.Dial(t.Context(), 0)
	var wrong *ClusterError
	require.ErrorAs(t, err, &wrong)
	require.Equal(t, ClusterError{Want: "ours", Got: "stranger"}, *wrong)
	m, err = c.Metadata(t.Context(), "a")
	require.NoError(t, err, "the bootstrap address still belongs to the original cluster")
	require.Equal(t, "ours", m.ClusterID)
	require.Equal(t, original.ListenAddrs()[0], m.Brokers[0].Addr)
}

func TestRedialBacksOff(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	dials := make(chan struct{}, 1<<16)
	go func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			dials <- struct{}{}
			_ = nc.Close()
		}
	}()
	cfg := quick()
	cfg.RedialBackoff, cfg.RedialLimit = time.Hour, time.Hour
	c := newClient(t, cluster.Config{Bootstrap: []string{l.Addr().String()}}, cfg)
	for range 100 {
		_, err := c.Metadata(t.Context())
		var link *LinkError
		require.ErrorAs(t, err, &link)
	}
	require.LessOrEqual(t, len(dials), 2)
}

func TestRequestSharesOneConnectionAndRedials(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "a"))
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, quick())
	send := func() error {
		_, err := c.Request(t.Context(), 0, kmsg.NewPtrMetadataRequest())
		return err
	}
	require.NoError(t, send())
	first := c.controls[kc.ListenAddrs()[0]].live()
	require.NoError(t, send())
	require.Same(t, first, c.controls[kc.ListenAddrs()[0]].live())
	first.Close()
	require.NoError(t, send())
	require.NotSame(t, first, c.controls[kc.ListenAddrs()[0]].live())
}

func TestClosedClientRejectsRequests(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	cfg.DialTimeout = time.Hour
	cfg.ProbeTimeout = time.Hour
	cfg.RequestTimeout = time.Hour
	c := newClient(t, cluster.Config{Bootstrap: []string{silentAddr(t)}}, cfg)
	got := make(chan error, 1)
	go func() {
		_, err := c.Metadata(context.WithoutCancel(t.Context()))
		got <- err
	}()
	testkit.AwaitTrue(t, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.controls) > 0
	})
	c.Close()
	require.ErrorIs(t, testkit.Receive(t, got, "Close did not cancel the dial in progress"), ErrClosed)
	_, err := c.Metadata(t.Context())
	require.ErrorIs(t, err, ErrClosed)
}

func TestProbeTimeoutAdapts(t *testing.T) {
	t.Parallel()
	cfg := quick()
	cfg.ProbeTimeout, cfg.RequestTimeout = 20*time.Millisecond, 30*time.Second
	c := newClient(t, cluster.Config{Bootstrap: []string{silentAddr(t)}}, cfg)
	testkit.AwaitTrue(t, func() bool {
		_, err := c.Metadata(t.Context())
		require.Error(t, err)
		return time.Duration(c.probeTimeout.Load()) >= 4*cfg.ProbeTimeout
	})
	kc := kfaketest.NewCluster(t)
	c.setProbeTimeout(cfg.RequestTimeout)
	c.setBrokers([]int32{0}, map[int32]Broker{0: {Addr: kc.ListenAddrs()[0]}})
	_, err := c.Metadata(t.Context())
	require.NoError(t, err)
	require.Less(t, time.Duration(c.probeTimeout.Load()), cfg.RequestTimeout)
}

// registry is a cluster.BrokerLookup whose brokers a test can replace.
type registry struct{ brokers []string }

func (*registry) String() string { return "zookeeper:2181" }

func (r *registry) Brokers(context.Context) ([]string, error) { return r.brokers, nil }

func TestBrokersAreLookedUpAgainWhenNoneResponds(t *testing.T) {
	t.Parallel()
	before := kfaketest.NewCluster(t, kfake.ClusterID("ours"))
	after := kfaketest.NewCluster(t, kfake.ClusterID("ours"), kfake.SeedTopics(1, "moved"))
	lookup := &registry{before.ListenAddrs()}
	c := newClient(t, cluster.Config{Lookup: lookup}, quick())
	_, err := c.Metadata(t.Context())
	require.NoError(t, err)

	before.Close()
	lookup.brokers = after.ListenAddrs()
	m, err := c.Metadata(t.Context())
	require.NoError(t, err)
	require.Contains(t, m.Topics, "moved")
}

func TestLogOffsetsOfAGrowingPartitionShowOnlyRealTransactions(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(2, "a"))
	c := newClient(t, cluster.Config{Bootstrap: kc.ListenAddrs()}, quick())
	plain, blocked := route.Partition{Topic: "a"}, route.Partition{Topic: "a", Partition: 1}
	const firstOfTransaction = 7

	end := int64(10)
	kc.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		kc.KeepControl()
		end += 10 // producers write between the requests
		listed := []kmsg.ListOffsetsResponseTopicPartition{{Partition: 0, Offset: end}, {Partition: 1, Offset: end}}
		switch list := req.(*kmsg.ListOffsetsRequest); {
		case list.Topics[0].Partitions[0].Timestamp == AtStart:
			listed[0].Offset, listed[1].Offset = 0, 0
		case list.IsolationLevel == 1:
			listed[1].Offset = firstOfTransaction
		}
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "a", Partitions: listed}}
		return resp, nil, true
	})

	got := c.LogOffsets(t.Context(), map[route.Partition]int32{plain: 0, blocked: 0})
	require.Equal(t, LogOffsets{LastStable: 40, End: 40}, got[plain])
	require.EqualValues(t, firstOfTransaction, got[blocked].LastStable)
	require.Greater(t, got[blocked].End, got[blocked].LastStable)
}
