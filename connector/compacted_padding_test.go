package connector_test

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const compactedEnd = 110_000

func scattered(offset int64) bool { return offset%200 < 2 }

// newCompactedRig returns a rig whose first partitions have live records at the given offsets.
func newCompactedRig(t *testing.T, k *kafkatest.Cluster, live ...func(int64) bool) *paddingRig {
	t.Helper()
	r := &paddingRig{k: k, topic: kafkatest.Name(t, "t"), state: t.TempDir(), stop: func() {}}
	k.CreateTopic(t, r.topic, 2, map[string]string{"cleanup.policy": "compact"})
	for n := range live {
		log := kafkatest.CompactedLog{Topic: r.topic, Partition: int32(n), Offsets: compactedEnd, Live: live[n], ValueBytes: 50}
		require.NoError(t, log.Write(t.Context(), k.Bootstrap()))
	}
	return r
}

func inBatchesOf(records int32) func(*connector.Config) {
	return func(cfg *connector.Config) {
		cfg.PreserveOffsets, cfg.Padding.BatchRecords = records > 0, max(records, 1)
		cfg.Padding.CleanerTimeout, cfg.Padding.RetryBackoffMax = 3*time.Second, 200*time.Millisecond
	}
}

func (r *paddingRig) awaitPadded(t *testing.T, to route.Offset) {
	t.Helper()
	r.await(t, 0, func(p status.Partition) bool {
		return p.Padding != nil && p.Padding.Reached >= to || p.State == status.StateMirroring
	})
}

func (r *paddingRig) awaitRestored(t *testing.T) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		return r.k.TopicConfig(t, r.topic+"-copy", topicconfig.MaxCompactionLagMs) == topicconfig.Unlimited
	})
}

func (r *paddingRig) requireSameRecords(t *testing.T) {
	t.Helper()
	d := kafkatest.Compare(t, r.k.Bootstrap(), r.k.Bootstrap(), r.topic, r.topic+"-copy")
	require.True(t, d.Equal(), d.String())
	r.awaitRestored(t)
}

func TestCompactedPaddingSurvivesRestarts(t *testing.T) {
	t.Parallel()
	testkit.Integration(t)
	var k *kafkatest.Cluster
	if testkit.Long() {
		k = kafkatest.Start(t, kafkatest.Options{Brokers: 3})
	} else {
		k = kafkatest.Shared(t, kafkatest.Kafka3)
	}
	r := newCompactedRig(t, k, scattered, func(offset int64) bool { return offset > compactedEnd-3000 })
	for to := route.Offset(1); to < compactedEnd+30_000; to += rand.N[route.Offset](30_000) {
		records := 500 + rand.Int32N(2000)
		t.Logf("copying to offset %d in batches of %d", to, records)
		r.restart(t, inBatchesOf(records))
		r.awaitPadded(t, min(to, compactedEnd-100))
	}
	r.restart(t, inBatchesOf(50_000))
	r.awaitCopied(t, 0, compactedEnd, "identical")
	r.awaitCopied(t, 1, compactedEnd, "identical")
	r.requireCopiedByPadding(t)
}

func (r *paddingRig) requireCopiedByPadding(t *testing.T) {
	t.Helper()
	k := r.k
	kafkatest.RequireSameOffsets(t, k.Bootstrap(), k.Bootstrap(), r.topic, r.topic+"-copy")
	r.requireSameRecords(t)
	copied := kafkatest.Records(t, k.Bootstrap(), r.topic+"-copy")[0]
	require.NotEqual(t, copied[0].ProducerID, copied[len(copied)-1].ProducerID, "the padding has copied the first record")
}

func TestCompactedPaddingInterrupted(t *testing.T) {
	t.Parallel()
	testkit.Integration(t)
	finish := func(t *testing.T, r *paddingRig, records int32) {
		t.Helper()
		r.restart(t, inBatchesOf(records))
		r.await(t, 0, func(p status.Partition) bool { return p.Acked == compactedEnd })
	}
	keys := func(t *testing.T, r *paddingRig, topic string) (keys []string) {
		t.Helper()
		for _, record := range kafkatest.Records(t, r.k.Bootstrap(), topic)[0] {
			keys = append(keys, string(record.Key))
		}
		return keys
	}
	for name, test := range map[string]func(*testing.T, *paddingRig){
		"switched off": func(t *testing.T, r *paddingRig) {
			t.Helper()
			finish(t, r, 0)
			r.requireSameRecords(t)
			require.False(t, r.emitted(events.SourceTruncated))
		},
		"tombstones expire": func(t *testing.T, r *paddingRig) {
			t.Helper()
			r.stop()
			r.k.SetTopicConfig(t, r.topic, topicconfig.DeleteRetentionMs, "1")
			r.k.SetTopicConfig(t, r.topic+"-copy", topicconfig.DeleteRetentionMs, "1")
			finish(t, r, 50_000)
			require.True(t, r.emitted(events.SourceTruncated))
		},
		"reset": func(t *testing.T, r *paddingRig) {
			t.Helper()
			require.NoError(t, r.reset(t, 0, "latest"))
			require.True(t, r.emitted(events.RangeSkipped))
			r.stop()
			copied := keys(t, r, r.topic+"-copy")
			require.Equal(t, keys(t, r, r.topic)[:max(3, len(copied))], copied)
		},
		"another producer": func(t *testing.T, r *paddingRig) {
			t.Helper()
			foreign := &kgo.Record{Topic: r.topic + "-copy", Key: []byte("foreign"), Value: []byte("x"), Timestamp: time.Now().Add(-time.Hour)}
			require.NoError(t, r.k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), foreign).FirstErr())
			finish(t, r, 0)
			require.ElementsMatch(t, append(keys(t, r, r.topic), "foreign"), keys(t, r, r.topic+"-copy"))
		},
		"source retention": func(t *testing.T, r *paddingRig) {
			t.Helper()
			r.stop()
			r.k.SetTopicConfig(t, r.topic, topicconfig.RetentionMs, "-1")
			r.k.SetTopicConfig(t, r.topic, topicconfig.CleanupPolicy, "compact,delete")
			testkit.AwaitTrue(t, func() bool {
				return kafkatest.AdvanceLog(t.Context(), r.k.Bootstrap(), r.topic, 0, compactedEnd-1) == nil
			})
			r.restart(t, inBatchesOf(1000))
			testkit.AwaitTrue(t, func() bool { return r.emitted(events.SourceTruncated) })
			r.stop()
			require.NotContains(t, keys(t, r, r.topic+"-copy"), "causeway.filler")
		},
		"lost checkpoint": func(t *testing.T, r *paddingRig) {
			t.Helper()
			r.state = t.TempDir()
			r.restart(t, preserve)
			r.await(t, 0, func(p status.Partition) bool { return status.Has(p.Conditions, status.CheckpointMissing) })
		},
		"pause, and other topic configs": func(t *testing.T, r *paddingRig) {
			t.Helper()
			r.Commands.Configure(r.topic, route.TopicSettings{Paused: true})
			r.await(t, 0, func(p status.Partition) bool { return p.State == status.StatePaused })
			for key, value := range map[string]string{
				"min.cleanable.dirty.ratio": "1.0", "min.compaction.lag.ms": "100000000", "compression.type": "gzip", "max.message.bytes": "5000",
			} {
				r.k.SetTopicConfig(t, r.topic+"-copy", key, value)
			}
			r.restart(t, inBatchesOf(50_000))
			r.awaitCopied(t, 0, compactedEnd, "identical")
			r.requireSameRecords(t)
		},
		"recreated target, and a start offset": func(t *testing.T, r *paddingRig) {
			t.Helper()
			r.stop()
			r.k.DeleteTopic(t, r.topic+"-copy")
			r.restart(t, inBatchesOf(50_000))
			require.NoError(t, r.reset(t, 0, "1"))
			r.awaitCopied(t, 0, compactedEnd, "identical")
			r.requireCopiedByPadding(t)
		},
		"log cleaner does not run": func(t *testing.T, r *paddingRig) {
			t.Helper()
			r.k.SetTopicConfig(t, r.topic+"-copy", topicconfig.RetentionMs, "-1")
			r.k.SetTopicConfig(t, r.topic+"-copy", topicconfig.CleanupPolicy, "delete")
			r.restart(t, inBatchesOf(50_000))
			r.await(t, 0, func(p status.Partition) bool { return strings.Contains(p.LastError, padding.ErrNotCleaned.Error()) })
			r.k.SetTopicConfig(t, r.topic+"-copy", topicconfig.CleanupPolicy, "compact")
			r.awaitCopied(t, 0, compactedEnd, "identical")
			r.requireSameRecords(t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newCompactedRig(t, kafkatest.Shared(t, kafkatest.Kafka3), scattered)
			r.restart(t, inBatchesOf(4))
			r.awaitPadded(t, 300)
			test(t, r)
		})
	}
}

func TestSourceLeaderChangeDuringCompactedPadding(t *testing.T) {
	t.Parallel()
	testkit.Integration(t)
	for name, unclean := range map[string]bool{"clean": false, "unclean": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &paddingRig{k: kafkatest.Shared(t, kafkatest.Kafka3), topic: kafkatest.Name(t, "t"), state: t.TempDir(), stop: func() {}}
			source, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.MaxVersions(kversion.V2_6_0())) // kfake ignores the epoch of Fetch v12
			require.NoError(t, err)
			t.Cleanup(source.Close)
			require.NoError(t, source.CreateTopic(r.topic, 2, map[string]string{"cleanup.policy": "compact", "retention.ms": "-1"}))
			r.source = source.ListenAddrs()
			client, err := kgo.NewClient(kgo.SeedBrokers(r.source...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			require.NoError(t, err)
			t.Cleanup(client.Close)
			var end route.Offset
			for _, n := range []int{100, compactedEnd - 101, 1} { // each part has its own leader epoch
				records := make([]*kgo.Record, n)
				for i := range records {
					key := []byte(strconv.Itoa(int(end+50) / 100))
					records[i], end = &kgo.Record{Topic: r.topic, Key: key, Value: key, Timestamp: time.Now().Add(-time.Hour)}, end+1
				}
				require.NoError(t, client.ProduceSync(t.Context(), records...).FirstErr())
				source.ShufflePartitionLeaders()
			}
			source.Compact()
			r.restart(t, inBatchesOf(4))
			r.awaitPadded(t, 300)
			r.stop()

			// After an unclean election, the stored leader epoch ends before the copied offsets. So does epoch 0.
			store := openDir(t, r.state)
			stored, err := store.Load(t.Context(), []route.Partition{r.partition(0)})
			require.NoError(t, err)
			old, next := stored[r.partition(0)], stored[r.partition(0)]
			require.Positive(t, old.Padding.LeaderEpoch)
			if unclean {
				next.Padding.LeaderEpoch = 0
				require.NoError(t, store.Begin(t.Context(), &old, next))
			}
			require.NoError(t, store.Close())
			source.ShufflePartitionLeaders()
			r.restart(t, inBatchesOf(50_000))
			r.await(t, 0, func(p status.Partition) bool { return p.Acked == end || r.emitted(events.SourceDiverged) })
			require.Equal(t, unclean, r.emitted(events.SourceDiverged))
		})
	}
}
