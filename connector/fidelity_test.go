package connector_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// caughtUp waits until the target has acknowledged all records up to the current end of the source topic.
func caughtUp(t testing.TB, c *connector.Connector, topic string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	testkit.Await(t, func() error { // the topic may be unknown to the brokers for a moment
		lag, ok, err := c.Waiter.WaitCaughtUp(ctx, topic, 0)
		if ok {
			return nil
		}
		return errors.Join(fmt.Errorf("%s is %d records behind: %+v", topic, lag, c.Shown()), err)
	})
}

// parts returns the n partitions of a topic.
func parts(topic string, n int32) (ps []route.Partition) {
	for p := range n {
		ps = append(ps, route.Partition{Topic: topic, Partition: p})
	}
	return ps
}

// read returns the n records of a one-partition topic, as a read_committed consumer sees them.
func read(t *testing.T, bootstrap []string, topic string, n int) (rs []*kgo.Record) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	require.NoError(t, err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	for len(rs) < n {
		fs := cl.PollFetches(ctx)
		require.NoError(t, ctx.Err(), "%s has %d records, not %d", topic, len(rs), n)
		rs = append(rs, fs.Records()...)
	}
	require.Len(t, rs, n)
	return rs
}

func equal(t *testing.T, k *kafkatest.Cluster, topic string) {
	t.Helper()
	d := kafkatest.Compare(t, k.Bootstrap(), k.Bootstrap(), topic, topic+"-copy")
	require.True(t, d.Equal(), d.String())
}

func produce(t testing.TB, cl *kgo.Client, rs ...*kgo.Record) {
	t.Helper()
	require.NoError(t, cl.ProduceSync(t.Context(), rs...).FirstErr())
}

func TestC1AbortedAndOpenTransactionsAreNotCopied(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	k.CreateTopic(t, "txn", 1, nil)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: "txn", Records: 200, TxnRecords: 10, AbortEvery: 2})
	cl := k.Client(t, kgo.TransactionalID("open"), kgo.DefaultProduceTopic("txn"))
	require.NoError(t, cl.BeginTransaction())
	for i := range 10 {
		produce(t, cl, &kgo.Record{Value: fmt.Appendf(nil, "open %d", i)})
	}
	c, _ := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), nil)
	c.Assignment.Add(parts("txn", 1)...)
	testkit.AwaitTrue(t, func() bool {
		p := c.Shown()[0]
		return p.LagRecords == 0 && p.HeldBackRecords == 10
	})
	require.Len(t, read(t, k.Bootstrap(), "txn-copy", 100), 100)
	equal(t, k, "txn")

	require.NoError(t, cl.EndTransaction(t.Context(), kgo.TryCommit))
	caughtUp(t, c, "txn")
	require.Len(t, read(t, k.Bootstrap(), "txn-copy", 110), 110)
	equal(t, k, "txn")
	require.Zero(t, c.Shown()[0].LagRecords, "the transaction marker at the end of the log must not count as lag")
}

func TestC3NullsHeadersAndUnusualRecordsArePreserved(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	k.CreateTopic(t, "odd", 1, nil)
	cl := k.Client(t, kgo.DefaultProduceTopic("odd"))
	var hundred []kgo.RecordHeader
	for i := range 100 {
		hundred = append(hundred, kgo.RecordHeader{Key: fmt.Sprintf("h%d", i), Value: []byte{byte(i)}})
	}
	produce(t, cl,
		&kgo.Record{Key: []byte("k1"), Value: []byte("v1")}, &kgo.Record{Key: []byte("k1")}, &kgo.Record{Key: []byte("k2"), Value: []byte{}},
		&kgo.Record{Value: []byte("null key")}, &kgo.Record{Key: []byte{}, Value: []byte("empty key")},
		&kgo.Record{Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "a", Value: []byte("2")}, {Key: "a"}, {Key: "", Value: []byte("empty")}}},
		&kgo.Record{Headers: []kgo.RecordHeader{{Key: "größe ✓", Value: []byte(strings.Repeat("\x00\xff", 5<<10))}}},
		&kgo.Record{Value: []byte("hundred"), Headers: hundred},
	)
	c, _ := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), nil)
	c.Assignment.Add(parts("odd", 1)...)
	caughtUp(t, c, "odd")
	equal(t, k, "odd")
	rs := read(t, k.Bootstrap(), "odd-copy", 8)
	require.Nil(t, rs[1].Value)
	require.NotNil(t, rs[2].Value)
	require.Nil(t, rs[3].Key)
	require.Empty(t, rs[0].Headers, "the default configuration adds no headers")
}

// compacted returns topic configs that make the log cleaner run as soon as possible.
func compacted() map[string]string {
	return map[string]string{
		"cleanup.policy": "compact", "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "0", "segment.bytes": "1048576",
	}
}

func TestCompactedBatchesAreCopiedWithoutHoles(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	k.CreateTopic(t, "thin", 1, compacted())
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: "thin", Records: 3000, Keys: 700, BatchBytes: 8 << 10})
	cl := k.Client(t, kgo.DefaultProduceTopic("thin"))
	kept := func() int { // count the records that remain after compaction; producing one more record rolls the log segment
		produce(t, cl, &kgo.Record{Key: []byte("roll"), Value: []byte("x")})
		d := kafkatest.Compare(t, k.Bootstrap(), k.Bootstrap(), "thin", "thin")
		return int(d.Records)
	}
	testkit.AwaitTrue(t, func() bool { return kept() < 1000 }, "the cleaner did not run")
	c, _ := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), nil)
	c.Assignment.Add(parts("thin", 1)...)
	caughtUp(t, c, "thin")
	p := c.Shown()[0]
	require.Less(t, p.TargetEnd, p.SourceEnd, "no record was compacted, so the test proves nothing")
	equal(t, k, "thin")
}

func TestC2DeletedKeyIsAbsentAfterCleaningTheCopy(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	k.CreateTopic(t, "gone", 1, map[string]string{"cleanup.policy": "compact"})
	k.CreateTopic(t, "gone-copy", 1, compacted())
	cl := k.Client(t, kgo.DefaultProduceTopic("gone"))
	produce(t, cl, &kgo.Record{Key: []byte("k1"), Value: []byte("v1")}, &kgo.Record{Key: []byte("k1")}, &kgo.Record{Key: []byte("k2"), Value: []byte{}})
	c, _ := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), nil)
	c.Assignment.Add(parts("gone", 1)...)
	caughtUp(t, c, "gone")
	equal(t, k, "gone")
	testkit.AwaitTrue(t, func() bool {
		produce(t, cl, &kgo.Record{Key: []byte("roll"), Value: []byte("x")})
		caughtUp(t, c, "gone")
		return !hasKey(t, k, "gone-copy", "k1") && hasKey(t, k, "gone-copy", "k2")
	}, "k1 still exists, or k2 is missing")
}

func hasKey(t *testing.T, k *kafkatest.Cluster, topic, key string) bool {
	t.Helper()
	records := kafkatest.Records(t, k.Bootstrap(), topic)[0]
	return slices.ContainsFunc(records, func(r *kgo.Record) bool { return string(r.Key) == key })
}

func TestC4TimestampTypes(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	for _, src := range []string{"CreateTime", "LogAppendTime"} {
		for _, dst := range []string{"CreateTime", "LogAppendTime"} {
			for _, codec := range []string{"none", "lz4"} {
				topic := strings.ToLower(src + "-" + dst + "-" + codec)
				t.Run(topic, func(t *testing.T) {
					t.Parallel()
					k.CreateTopic(t, topic, 1, map[string]string{"message.timestamp.type": src})
					k.CreateTopic(t, topic+"-copy", 1, map[string]string{"message.timestamp.type": dst})
					kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100, Codec: codec})
					started := time.Now()
					c, _ := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), nil)
					c.Assignment.Add(parts(topic, 1)...)
					caughtUp(t, c, topic)
					d, err := kafkatest.CompareTopics(t.Context(), kafkatest.Comparison{
						Source: k.Bootstrap(), Target: k.Bootstrap(), Topic: topic, ToTopic: topic + "-copy", IgnoreTimestamps: dst == "LogAppendTime",
					})
					require.NoError(t, err)
					require.True(t, d.Equal(), d.String())
					want := "raw"
					if src == "LogAppendTime" && dst == "CreateTime" {
						want = "rewrite" // otherwise consumers of the target would see the producers' timestamps
					}
					require.Equal(t, want, c.Shown()[0].Path)
					if dst == "LogAppendTime" {
						require.WithinRange(t, read(t, k.Bootstrap(), topic+"-copy", 100)[99].Timestamp, started.Add(-time.Second), time.Now())
					}
				})
			}
		}
	}
}

func TestC5UnsupportedFormatsAreConverted(t *testing.T) { //nolint:tparallel // the subtests share one broker
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Proxy: true, Config: map[string]string{
		"inter.broker.protocol.version": "2.8", "log.message.format.version": "2.8",
	}})
	k.Broker(0).Proxy().LimitVersions(map[int16]int16{int16(kmsg.Produce): 6, int16(kmsg.DescribeProducers): -1})

	t.Run("zstd to Produce 6", func(t *testing.T) {
		k.CreateTopic(t, "zstd", 2, nil)
		kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: "zstd", Records: 1000, Codec: "zstd"})
		c, stop := start(t, k.Bootstrap(), k.ProxyBootstrap(), t.TempDir(), nil)
		c.Assignment.Add(parts("zstd", 2)...)
		caughtUp(t, c, "zstd")
		require.Equal(t, "rewrite", c.Shown()[0].Path)
		stop()
		equal(t, k, "zstd")
	})
	t.Run("magic 1 at the source", func(t *testing.T) {
		k.CreateTopic(t, "old", 2, map[string]string{"message.format.version": "0.10.2"})
		old := k.Client(t, kgo.MaxVersions(kversion.V0_10_2()), kgo.DisableIdempotentWrite(), kgo.DefaultProduceTopic("old"),
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.GzipCompression()))
		for i := range 1000 {
			old.Produce(t.Context(), &kgo.Record{Key: fmt.Appendf(nil, "k%d", i), Value: fmt.Appendf(nil, "value %d", i)}, nil)
		}
		require.NoError(t, old.Flush(t.Context()))
		c, stop := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), nil)
		c.Assignment.Add(parts("old", 2)...)
		caughtUp(t, c, "old")
		require.Equal(t, "rewrite", c.Shown()[0].Path)
		stop()
		equal(t, k, "old")
	})
	t.Run("target recompresses", func(t *testing.T) {
		k.CreateTopic(t, "gzip", 2, nil)
		k.CreateTopic(t, "gzip-copy", 2, map[string]string{"compression.type": "gzip"})
		kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: "gzip", Records: 1000})
		store := openDir(t, t.TempDir())
		log := newLogRecorder(t)
		c, _, stop := startLogged(t, bootstraps{k.Bootstrap(), k.Bootstrap()}, store, log, func(*connector.Config, *handler.Config) {})
		c.Assignment.Add(parts("gzip", 2)...)
		caughtUp(t, c, "gzip")
		require.Equal(t, "raw", c.Shown()[0].Path)
		require.Equal(t, 1, log.count(recompresses("gzip-copy", "gzip")))
		stop()
		equal(t, k, "gzip")
	})
}

func TestOversizedBatchIsSplit(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	k.CreateTopic(t, "large", 1, nil)
	k.CreateTopic(t, "large-copy", 1, map[string]string{"max.message.bytes": "20000"})
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: "large", Records: 2000, ValueBytes: 500, Codec: "none"})
	c, _ := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), nil)
	c.Assignment.Add(parts("large", 1)...)
	caughtUp(t, c, "large")
	require.Equal(t, "rewrite", c.Shown()[0].Path)
	equal(t, k, "large")
}
