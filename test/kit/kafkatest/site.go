package kafkatest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Site is a Kafka cluster as the applications of a test see it. The cluster can be real, embedded or simulated. The methods
// that read wait until the cluster responds, so an outage never looks like an empty topic.
type Site struct {
	Bootstrap []string
	Client    *kgo.Client // writes each record to the partition that the record names
	Admin     *kadm.Client

	t       testing.TB
	options []kgo.Opt
}

// NewSite connects to a running cluster. The options, such as a dialer or a login, apply to all clients of the site.
func NewSite(t testing.TB, bootstrap []string, options ...kgo.Opt) *Site {
	t.Helper()
	s := &Site{Bootstrap: bootstrap, t: t, options: options}
	s.Reconnect()
	return s
}

// Reconnect replaces Client and Admin. A client cannot write to a topic that was recreated, because it keeps the old ID.
func (s *Site) Reconnect() {
	s.t.Helper()
	if s.Client != nil {
		s.Client.Close()
	}
	s.Client = s.Connect()
	s.Admin = kadm.NewClient(s.Client)
}

// Connect returns another client, which is closed when the test ends.
func (s *Site) Connect(options ...kgo.Opt) *kgo.Client {
	s.t.Helper()
	defaults := []kgo.Opt{
		kgo.SeedBrokers(s.Bootstrap...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.FetchMaxWait(50 * time.Millisecond),
	}
	client, err := kgo.NewClient(slices.Concat(defaults, s.options, options)...)
	require.NoError(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

// Send writes records, and waits for their acknowledgements.
func (s *Site) Send(records ...*kgo.Record) {
	s.t.Helper()
	s.send(s.Client, records)
}

// Produce writes a record for each value to partition 0.
func (s *Site) Produce(topic string, values ...string) {
	s.t.Helper()
	s.send(s.Client, recordsOf(topic, values))
}

// Begin is like Produce, in a transaction of a new producer. The returned function commits or aborts the transaction. A
// real coordinator writes the transaction marker only after it has responded.
func (s *Site) Begin(topic string, values ...string) (end func(kgo.TransactionEndTry)) {
	s.t.Helper()
	client := s.Connect(kgo.TransactionalID(rand.Text()), kgo.TransactionTimeout(10*time.Minute))
	require.NoError(s.t, client.BeginTransaction())
	s.send(client, recordsOf(topic, values))
	return func(try kgo.TransactionEndTry) {
		defer client.Close()
		require.NoError(s.t, client.EndTransaction(s.t.Context(), try))
	}
}

func recordsOf(topic string, values []string) (records []*kgo.Record) {
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(value)})
	}
	return records
}

func (s *Site) send(client *kgo.Client, records []*kgo.Record) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), testkit.Timeout)
	defer cancel()
	require.NoError(s.t, client.ProduceSync(ctx, records...).FirstErr())
}

// EndOffsets returns the log end offset of each partition of a topic, or nil if the topic does not exist.
func (s *Site) EndOffsets(topic string) []int64 {
	s.t.Helper()
	client := s.Connect() // an older client may have cached that the topic does not exist
	defer client.Close()
	var offsets []int64
	testkit.Await(s.t, func() error {
		listed, err := kadm.NewClient(client).ListEndOffsets(s.t.Context(), topic)
		err = errors.Join(err, listed.Error())
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("list the offsets of topic %s at %v: %w", topic, s.Bootstrap, err)
		}
		offsets = make([]int64, len(listed[topic]))
		listed.Each(func(o kadm.ListedOffset) { offsets[o.Partition] = o.Offset })
		return nil
	})
	return offsets
}

// Records returns the committed records of a topic, one partition after the other. A missing topic has no records.
func (s *Site) Records(topic string) (records []*kgo.Record) {
	s.t.Helper()
	err := kafkad.Poll(s.t.Context(), testkit.Timeout, func(ctx context.Context) error {
		records = nil
		_, err := visit(ctx, s.Bootstrap, topic, func(r *kgo.Record) { records = append(records, r) }, s.options...)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil
		}
		return err
	})
	require.NoError(s.t, err, "read topic %s at %v", topic, s.Bootstrap)
	slices.SortStableFunc(records, func(a, b *kgo.Record) int { return cmp.Compare(a.Partition, b.Partition) })
	return records
}

// Values returns the values of Records.
func (s *Site) Values(topic string) (values []string) {
	s.t.Helper()
	for _, r := range s.Records(topic) {
		values = append(values, string(r.Value))
	}
	return values
}

// AwaitValues waits until Values returns exactly the wanted values.
func (s *Site) AwaitValues(topic string, want []string) {
	s.t.Helper()
	testkit.Await(s.t, func() error {
		if got := s.Values(topic); !slices.Equal(got, want) {
			return fmt.Errorf("topic %s at %v has %v instead of %v", topic, s.Bootstrap, got, want)
		}
		return nil
	})
}

// Commit sets the committed offset of a group without members. It retries while the coordinator starts or moves.
func (s *Site) Commit(group, topic string, partition int32, offset int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, partition, offset, -1)
	testkit.Await(s.t, func() error { return s.Admin.CommitAllOffsets(s.t.Context(), group, offsets) })
}

// Committed returns the committed offset of a group, or -1 if it has none.
func (s *Site) Committed(group, topic string, partition int32) int64 {
	s.t.Helper()
	var offsets kadm.OffsetResponses
	testkit.Await(s.t, func() (err error) {
		offsets, err = s.Admin.FetchOffsets(s.t.Context(), group)
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return errors.Join(err, offsets.Error())
	})
	if offset, found := offsets.Lookup(topic, partition); found {
		return offset.At
	}
	return -1
}

// AwaitCommitted waits until a group has the wanted committed offset.
func (s *Site) AwaitCommitted(group, topic string, partition int32, want int64) {
	s.t.Helper()
	testkit.Await(s.t, func() error {
		if got := s.Committed(group, topic, partition); got != want {
			return fmt.Errorf("group %s at %v has the offset %d for %s-%d instead of %d", group, s.Bootstrap, got, topic, partition, want)
		}
		return nil
	})
}
