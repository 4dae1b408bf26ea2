package statelog_test

import (
	"bytes"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kvtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// slotKey has the form of the Kafka record key of a versioned key.
const slotKey = "n#AAAAAAAAAAAAAAAA"

func config(t testing.TB, bootstrap []string) statelog.Config {
	t.Helper()
	cfg := statelog.DefaultConfig()
	cfg.Cluster, cfg.Topic = cluster.Config{Name: "state", Bootstrap: bootstrap}, kafkatest.Name(t, "state")
	return cfg
}

func open(t testing.TB, cfg statelog.Config) *statelog.Log {
	t.Helper()
	l, err := statelog.Open(t.Context(), cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func value(t testing.TB, l *statelog.Log, key string) string {
	t.Helper()
	found, err := l.Get(t.Context(), key)
	require.NoError(t, err)
	return string(found[key].Value)
}

// synchronize waits until the process has read all completed writes.
func synchronize(t testing.TB, l *statelog.Log) error {
	t.Helper()
	_, err := l.Get(t.Context())
	return err
}

// awaitDamage waits until an operation reports the damage. No operation may return a wrong value before that.
func awaitDamage(t *testing.T, l *statelog.Log) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		found, err := l.Get(t.Context(), "n")
		if err == nil && string(found["n"].Value) != "1" {
			t.Error("lost state was reported as absent")
		}
		return errors.Is(err, kv.ErrDamaged)
	})
	require.ErrorIs(t, kvtest.Increment(t.Context(), l, "n"), kv.ErrDamaged)
	require.ErrorIs(t, l.Problem(), kv.ErrDamaged)
}

func TestCompetingWritersLoseNoUpdateWhileTheLogCleanerRuns(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	cfg := config(t, k.Bootstrap())
	cfg.TopicConfigs = map[string]string{"segment.ms": "100", "delete.retention.ms": "0", "min.cleanable.dirty.ratio": "0"}
	cfg.TopicConfigs["min.compaction.lag.ms"] = "2000" // a writer that falls behind the cleaner would get an unknown outcome
	writers := []*statelog.Log{open(t, cfg), open(t, cfg), open(t, cfg)}
	require.NoError(t, synchronize(t, writers[0]))

	// Compete until the cleaner has removed most records. Each round ends with a new process that reads the whole topic.
	var applied, unknown atomic.Int64 // an outcome is unknown only after a stall of the machine
	testkit.AwaitTrue(t, func() bool {
		var group errgroup.Group
		for i := range 12 {
			group.Go(func() error {
				err := kvtest.Increment(t.Context(), writers[i%len(writers)], "a", "b")
				if errors.Is(err, kv.ErrUnavailable) {
					unknown.Add(1)
					return nil
				}
				applied.Add(1)
				return err
			})
		}
		require.NoError(t, group.Wait())
		require.NoError(t, writers[0].Close())
		writers = append(writers[1:], open(t, cfg))
		for _, l := range writers {
			for _, key := range []string{"a", "b"} {
				stored, err := strconv.ParseInt(value(t, l, key), 10, 64)
				require.NoError(t, err)
				require.GreaterOrEqual(t, stored, applied.Load(), "an update was lost")
				require.LessOrEqual(t, stored, applied.Load()+unknown.Load(), "an update was applied twice")
			}
		}

		left := kafkatest.Records(t, k.Bootstrap(), cfg.Topic)[0]
		written := left[len(left)-1].Offset
		return applied.Load() >= 120 && int64(len(left)) < written/4
	}, "the log cleaner did not shrink the topic")
}

func TestOnlyALogCleanerThatIsBehindIsReported(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	cfg := config(t, k.Bootstrap())
	cfg.CleanerInterval = time.Second
	cfg.TopicConfigs = map[string]string{"segment.bytes": strconv.Itoa(1 << 20), "min.compaction.lag.ms": "3600000"}
	l := open(t, cfg)
	write := func(kilobytes int) {
		for range kilobytes / 50 {
			require.NoError(t, l.Put(t.Context(), map[string][]byte{"p": random(50_000)}))
		}
	}
	write(4000)
	awaitCondition(t, l, status.StateNotCompacted, true)
	_, err := kadm.NewClient(k.Client(t)).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "min.compaction.lag.ms", Value: new("0")}}, cfg.Topic)
	require.NoError(t, err)
	awaitCondition(t, l, status.StateNotCompacted, false)
	testkit.AwaitTrue(t, func() bool {
		left := kafkatest.Records(t, k.Bootstrap(), cfg.Topic)[0]
		return left[1].Offset > 40 // only the first record is never replaced
	})

	cfg.TopicConfigs = map[string]string{"segment.bytes": strconv.Itoa(1 << 20)} // only the preferred settings are checked
	l = open(t, cfg)
	write(900) // the cleaner leaves these records in the active segment
	require.Never(t, func() bool { return len(l.Conditions("any")) > 0 }, 4*cfg.CleanerInterval, 20*time.Millisecond)
}

func TestConformance(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	kvtest.Run(t, func(t *testing.T) func() kv.Store {
		t.Helper()
		cfg := config(t, k.Bootstrap())
		return func() kv.Store { return open(t, cfg) }
	})
}

func TestWatchSeesWritesAndDeletionsOfAnotherProcess(t *testing.T) {
	t.Parallel()
	cfg := config(t, kafkatest.Shared(t, kafkatest.Kafka3).Bootstrap())
	writer := open(t, cfg)
	reader := open(t, cfg)
	ctx := t.Context()
	require.NoError(t, kvtest.Increment(ctx, writer, "r/versioned", "other"))
	require.NoError(t, writer.Put(ctx, map[string][]byte{"r/plain": []byte("x")}))
	require.NoError(t, synchronize(t, reader))
	watch := reader.Watch("r/")
	defer watch.Close()
	<-watch.Ready()
	require.Equal(t, map[string][]byte{"versioned": []byte("1"), "plain": []byte("x")}, watch.Take())

	require.NoError(t, writer.Update(ctx, []string{"r/versioned"}, func(string, []byte) ([]byte, error) { return nil, nil }))
	require.NoError(t, writer.Put(ctx, map[string][]byte{"r/plain": nil}))
	require.NoError(t, synchronize(t, reader))
	<-watch.Ready()
	require.Equal(t, map[string][]byte{"versioned": nil, "plain": nil}, watch.Take())
	require.NoError(t, kvtest.Increment(ctx, reader, "r/versioned"))
	require.Equal(t, "1", value(t, writer, "r/versioned"))
}

func TestDamagedTopicIsNeverReadAsEmpty(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	start := func(t *testing.T) (statelog.Config, *statelog.Log) {
		t.Helper()
		cfg := config(t, k.Bootstrap())
		l := open(t, cfg)
		require.NoError(t, kvtest.Increment(t.Context(), l, "n"))
		return cfg, l
	}
	t.Run("truncated", func(t *testing.T) {
		t.Parallel()
		cfg, l := start(t)
		admin := kadm.NewClient(k.Client(t))
		setPolicy := func(policy string) {
			_, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: &policy}}, cfg.Topic)
			require.NoError(t, err)
		}
		setPolicy("delete")
		testkit.AwaitTrue(t, func() bool {
			deleted, err := admin.DeleteRecords(t.Context(), kadm.Offsets{cfg.Topic: {0: {Topic: cfg.Topic, At: -1}}})
			return err == nil && deleted.Error() == nil
		})
		setPolicy("compact")
		awaitDamage(t, l)
		awaitDamage(t, open(t, cfg))
	})
	t.Run("recreated", func(t *testing.T) {
		t.Parallel()
		cfg, l := start(t)
		k.RecreateTopic(t, cfg.Topic, 1)
		awaitDamage(t, l)
	})
	t.Run("foreign record that may replace state", func(t *testing.T) {
		t.Parallel()
		cfg, l := start(t)
		client := k.Client(t, kgo.DefaultProduceTopic(cfg.Topic))
		require.NoError(t, client.ProduceSync(t.Context(), kgo.KeyStringRecord(slotKey, "hello")).FirstErr())
		awaitDamage(t, l)
		awaitDamage(t, open(t, cfg))
		require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Key: []byte(slotKey)}).FirstErr())
		testkit.AwaitTrue(t, func() bool { return synchronize(t, l) == nil })
		require.Equal(t, "1", value(t, open(t, cfg), "n"))
	})
}

func TestUnsafeTopicIsNotUsed(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	for partitions, policy := range map[int]string{1: "compact,delete", 2: "compact"} {
		t.Run(strconv.Itoa(partitions), func(t *testing.T) {
			t.Parallel()
			cfg := config(t, k.Bootstrap())
			cfg.Timeout = time.Second
			k.CreateTopic(t, cfg.Topic, partitions, map[string]string{"cleanup.policy": policy})
			require.ErrorIs(t, kvtest.Increment(t.Context(), open(t, cfg), "n"), kv.ErrUnavailable)
			require.Empty(t, kafkatest.Records(t, k.Bootstrap(), cfg.Topic)[0])
		})
	}
}

func TestWritesResumeAfterAnOutage(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	cfg := config(t, k.ProxyBootstrap())
	cfg.Timeout = time.Second
	l, large := open(t, cfg), bytes.Repeat([]byte("x"), 900_000)
	write := func() error {
		return l.Update(t.Context(), []string{"k"}, func(string, []byte) ([]byte, error) { return large, nil })
	}
	testkit.AwaitTrue(t, func() bool { return synchronize(t, l) == nil })
	k.Broker(0).Proxy().Refuse()
	require.ErrorIs(t, write(), kv.ErrUnavailable)
	require.ErrorIs(t, l.Problem(), kv.ErrUnavailable)
	require.NoError(t, k.Broker(0).Proxy().Heal())
	testkit.AwaitTrue(t, func() bool { return write() == nil && l.Problem() == nil })
}

// Brokers before Kafka 2.0 have no usable leader epochs, and those before 2.8 have no topic IDs.
func TestOldBrokersHoldState(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, version := range []string{kafkatest.Kafka1, kafkatest.Kafka2} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Shared(t, version)
			cfg := config(t, k.Bootstrap())
			l := open(t, cfg)
			require.NoError(t, kvtest.Increment(t.Context(), l, "n"))
			statelog.Reconnect(l)
			require.NoError(t, kvtest.Increment(t.Context(), l, "n"))
			require.Equal(t, "2", value(t, open(t, cfg), "n"))
			require.Empty(t, l.Conditions("any"))
		})
	}
}
