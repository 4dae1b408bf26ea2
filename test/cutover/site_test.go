package cutover

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
)

// site is a Kafka cluster with the applications of a test.
type site struct {
	t       *testing.T
	name    string
	address string // of the only broker
	create  func(topic string, partitions int32)
	groupOf func(topic string) string // returns the consumer group that reads a topic
	fake    *kfake.Cluster            // nil for a real broker
	client  *kgo.Client
	admin   *kadm.Client
	down    atomic.Bool // an embedded cluster closes every connection
	serial  atomic.Int64
}

// newSite starts an embedded cluster.
func newSite(t *testing.T, name string, opts ...kfake.Opt) *site {
	t.Helper()
	c, err := embedded.NewCluster(t.Context(), append(opts, kfake.NumBrokers(1), kfake.ClusterID(name))...)
	require.NoError(t, err)
	s := siteAt(t, name, c.ListenAddrs()[0])
	s.use(c)
	return s
}

func (s *site) use(c *kfake.Cluster) {
	s.t.Cleanup(c.Close)
	s.fake, s.create = c, func(topic string, partitions int32) { require.NoError(s.t, c.CreateTopic(topic, partitions, nil)) }
	c.Control(func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if s.down.Load() {
			return nil, errors.New("the site is down"), true
		}
		return nil, nil, false
	})
}

// replace starts an empty cluster with another ID at the address of an embedded cluster.
func (s *site) replace() {
	s.t.Helper()
	s.fake.Close()
	port := int(netip.MustParseAddrPort(s.address).Port())
	c, err := embedded.NewCluster(s.t.Context(), kfake.NumBrokers(1), kfake.ClusterID("new-"+s.name), kfake.Ports(port))
	require.NoError(s.t, err)
	s.use(c)
	s.client = s.connect()
	s.admin = kadm.NewClient(s.client)
}

// takeOffline makes a partition of an embedded cluster leaderless until the returned function is called.
func (s *site) takeOffline(topic string, partition int32) (restore func()) {
	return s.fake.Fault(kfake.Fault{
		Keys:  []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch},
		Topic: topic, Partitions: []int32{partition}, Err: kerr.LeaderNotAvailable, Count: -1,
	}).Remove
}

// siteAt connects the applications to a running cluster. The caller sets the field create.
func siteAt(t *testing.T, name, address string) *site {
	t.Helper()
	s := &site{t: t, name: name, address: address, groupOf: func(string) string { return group }}
	s.client = s.connect()
	s.admin = kadm.NewClient(s.client)
	return s
}

func (s *site) connect(opts ...kgo.Opt) *kgo.Client {
	s.t.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.address), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.MetadataMinAge(10*time.Millisecond), kgo.FetchMaxWait(50*time.Millisecond))...)
	require.NoError(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

func (s *site) send(client *kgo.Client, topic string, n int) (values []string) {
	s.t.Helper()
	var records []*kgo.Record
	for range n {
		values = append(values, fmt.Sprint(s.name, s.serial.Add(1)))
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(values[len(values)-1])})
	}
	require.NoError(s.t, client.ProduceSync(s.t.Context(), records...).FirstErr())
	return values
}

// produce writes n unique records to partition 0, and returns their values.
func (s *site) produce(topic string, n int) []string { return s.send(s.client, topic, n) }

// begin is like produce, in a transaction that the returned function ends.
func (s *site) begin(topic string, n int) (values []string, end func(kgo.TransactionEndTry)) {
	s.t.Helper()
	client := s.connect(kgo.TransactionalID(fmt.Sprint("txn", s.serial.Add(1))), kgo.TransactionTimeout(10*time.Minute))
	require.NoError(s.t, client.BeginTransaction())
	return s.send(client, topic, n), func(try kgo.TransactionEndTry) { require.NoError(s.t, client.EndTransaction(s.t.Context(), try)) }
}

// transact writes an aborted transaction between two committed ones, and returns the committed values.
func (s *site) transact(topic string) (committed []string) {
	for _, try := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		values, end := s.begin(topic, 3)
		if end(try); try == kgo.TryCommit {
			committed = append(committed, values...)
		}
	}
	return committed
}

// keepProducing writes to a topic until the returned function is called.
func (s *site) keepProducing(topic string) (stop func()) {
	s.produce(topic, 1) // the first request also loads the metadata and a producer ID, which must not look like a quiet source
	ctx, cancel := context.WithCancel(s.t.Context())
	var producer sync.WaitGroup
	producer.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			s.client.ProduceSync(context.WithoutCancel(ctx), &kgo.Record{Topic: topic, Value: fmt.Append(nil, s.name, s.serial.Add(1))})
		}
	})
	stop = func() { cancel(); producer.Wait() }
	s.t.Cleanup(stop)
	return stop
}

// records returns the committed records of partition 0.
func (s *site) records(topic string) (all []*kgo.Record) {
	s.t.Helper()
	ends, err := s.admin.ListCommittedOffsets(s.t.Context(), topic)
	end, _ := ends.Lookup(topic, 0)
	starts, startErr := s.admin.ListStartOffsets(s.t.Context(), topic)
	if err != nil || startErr != nil || end.Offset <= max(0, starts[topic][0].Offset) {
		return nil
	}
	client := s.connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()
	for next := int64(0); next < end.Offset; {
		fetches := client.PollFetches(ctx)
		require.NoError(s.t, fetches.Err())
		for _, r := range fetches.Records() {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				all = append(all, r)
			}
		}
	}
	return all
}

func (s *site) values(topic string) (values []string) {
	for _, r := range s.records(topic) {
		values = append(values, string(r.Value))
	}
	return values
}

// byOffset returns the values of the committed records of partition 0.
func (s *site) byOffset(topic string) map[int64]string {
	values := map[int64]string{}
	for _, r := range s.records(topic) {
		values[r.Offset] = string(r.Value)
	}
	return values
}

// await waits until partition 0 has exactly the given records.
func (s *site) await(topic string, want []string) {
	s.t.Helper()
	await(s.t, func() error {
		if got := s.values(topic); !slices.Equal(got, want) {
			return fmt.Errorf("topic %s on site %s has %v instead of %v", topic, s.name, got, want)
		}
		return nil
	})
}

// committed returns the offset of the consumer group in partition 0, or -1.
func (s *site) committed(topic string) int64 {
	s.t.Helper()
	all, _ := s.admin.FetchOffsets(s.t.Context(), s.groupOf(topic))
	if at, found := all.Lookup(topic, 0); found {
		return at.At
	}
	return -1
}

// consume lets the consumer group process up to n records of partition 0, and returns their values.
func (s *site) consume(topic string, n int) (values []string) {
	s.t.Helper()
	from := s.committed(topic)
	var offsets kadm.Offsets
	for _, r := range s.records(topic) {
		if r.Offset >= from && len(values) < n {
			values, offsets = append(values, string(r.Value)), nil
			offsets.AddOffset(topic, 0, r.Offset+1, -1)
		}
	}
	if offsets != nil {
		require.NoError(s.t, s.admin.CommitAllOffsets(s.t.Context(), s.groupOf(topic), offsets))
	}
	return values
}
