package faults_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// numbers returns the record numbers of a one-partition topic in order.
func numbers(t *testing.T, k *kafkatest.Cluster, topic string) (all []int) {
	t.Helper()
	for _, r := range kafkatest.Records(t, k.Bootstrap(), topic)[0] {
		number, err := strconv.Atoi(string(r.Value[:12]))
		require.NoError(t, err)
		all = append(all, number)
	}
	return all
}

// ranges returns all numbers in the given half-open ranges.
func ranges(bounds ...[2]int) (all []int) {
	for _, b := range bounds {
		for i := b[0]; i < b[1]; i++ {
			all = append(all, i)
		}
	}
	return all
}

// discoverOften is a configuration that shortens the topic discovery interval from its default of 30 s.
const discoverOften = "route: {topics: {discover_interval: 1s}}\n"

// TestC6PurgedBeforeTheyWereCopied deletes source records while the mirror is stopped. The mirror must report the
// deleted offset range and mirror all other records.
func TestC6PurgedBeforeTheyWereCopied(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, to = "purged", "purged.copy"
	k.CreateTopic(t, topic, 1, nil)
	k.Load(t, topic, 0, 100)
	m := mirrorWithin(t, k, topic)
	m.Start()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	k.Load(t, topic, 100, 900)
	k.DeleteRecords(t, topic, 600)

	m.Start()
	for _, kind := range []string{"source_truncated", "range_skipped"} {
		e := m.API().AwaitEvent(kind, topic)
		require.Equal(t, [3]int64{0, 100, 599}, [3]int64{int64(e.Partition), e.FirstOffset, e.LastOffset})
	}
	m.API().AwaitCaughtUp(topic)
	require.Regexp(t, `\b100\b.*\b599\b`, m.API().Partitions(topic)[0].Reason)
	require.EqualValues(t, 500, m.API().Metric(`causeway_skipped_records_total{reason="source_truncated"`))
	m.Stop()
	require.Equal(t, ranges([2]int{0, 100}, [2]int{600, 1000}), numbers(t, k, to))
}

// TestC14RecreatedWhileStopped checks that a recreated topic is mirrored from its first record, even if the old
// checkpoint's offset is valid in the new log.
func TestC14RecreatedWhileStopped(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	topics := map[string]int{"reborn-shorter": 200, "reborn-longer": 800}
	m := mirrorWithin(t, k, "reborn-shorter,reborn-longer")
	for topic := range topics {
		k.CreateTopic(t, topic, 1, nil)
		k.Load(t, topic, 0, 500)
	}
	m.Start()
	for topic := range topics {
		m.API().AwaitCaughtUp(topic)
	}
	m.Stop()
	for topic, n := range topics {
		k.RecreateTopic(t, topic, 1)
		k.Load(t, topic, 1000, n)
	}
	m.Start()
	for topic, n := range topics {
		m.API().AwaitEvent("topic_recreated", topic)
		m.API().AwaitCaughtUp(topic)
		require.Equal(t, ranges([2]int{0, 500}, [2]int{1000, 1000 + n}), numbers(t, k, topic+".copy"))
	}
	m.Stop()
}

// TestC15NewTopicsAndLatest tests --start latest. An existing topic starts at its log end offset, and a topic that is
// created later starts at its first record. A restart skips no records.
func TestC15NewTopicsAndLatest(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const old, fresh = "appear.old", "appear.fresh"
	k.CreateTopic(t, old, 1, nil)
	k.Load(t, old, 0, 100)
	m := newMirror(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), `appear\..*`, "--rename", "copy.{topic}", "--start", "latest")...)
	m.Configure(discoverOften)
	m.Start()
	m.API().AwaitPartitions(old, 1, func(p harness.Partition) bool { return p.State == "mirroring" && p.Acked == 100 })

	k.CreateTopic(t, fresh, 1, nil)
	k.Load(t, fresh, 0, 1000)
	m.API().AwaitEvent("topic_discovered", fresh)
	kafkatest.AwaitRecords(t, k.Bootstrap(), "copy."+fresh, 1000)
	k.Load(t, old, 100, 50)
	m.API().AwaitCaughtUp(old)
	m.Stop()
	k.Load(t, old, 150, 50)
	m.Start()
	m.API().AwaitCaughtUp(old)
	m.API().AwaitCaughtUp(fresh)
	m.Stop()
	require.Equal(t, ranges([2]int{100, 200}), numbers(t, k, "copy."+old))
	k.RequireCopy(t, k, fresh, "copy."+fresh, 1000)
}

// startKeyedProducer produces keyed records to a topic, including partitions that are added later. The returned
// function stops the producer and returns the number of records written.
func startKeyedProducer(t *testing.T, k *kafkatest.Cluster, topic string) (end func() int64) {
	t.Helper()
	cl := k.Client(t, kgo.DefaultProduceTopic(topic), kgo.MetadataMaxAge(time.Second))
	ctx, stop := context.WithCancel(t.Context())
	ended, written := make(chan struct{}), int64(0)
	go func() { // the returned function and the test cleanup wait for this goroutine
		defer close(ended)
		for i := 0; ctx.Err() == nil; i++ {
			r := &kgo.Record{Key: fmt.Appendf(nil, "k%d", i%100), Value: fmt.Appendf(nil, "%012d", i)}
			if cl.ProduceSync(context.WithoutCancel(ctx), r).FirstErr() == nil {
				written++
			}
			testkit.Sleep(ctx, 2*time.Millisecond)
		}
	}()
	t.Cleanup(func() {
		stop()
		<-ended
	})
	return func() int64 {
		stop()
		<-ended
		return written
	}
}

// TestC16PartitionsAreAdded checks that partitions added under load are mirrored completely, each to the target
// partition with the same number. The same mapping applies if the target has more partitions. If the target has fewer
// partitions and cannot be expanded, the topic halts.
func TestC16PartitionsAreAdded(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const grown, wider, narrower = "grown.keyed", "grown.wider", "grown.narrower"
	k.CreateTopic(t, grown, 2, nil)
	k.CreateTopic(t, wider, 2, nil)
	k.CreateTopic(t, "copy."+wider, 4, nil)
	k.CreateTopic(t, narrower, 4, nil)
	k.CreateTopic(t, "copy."+narrower, 2, nil)
	k.Load(t, wider, 0, 1000)
	k.Load(t, narrower, 0, 1000)
	m := newMirror(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), grown+","+wider, "--rename", "copy.{topic}")...)
	m.Configure(discoverOften)
	m.Start()
	fixed := newMirror(t, "fixed", routeFlags(k.Bootstrap(), k.Bootstrap(), narrower, "--rename", "copy.{topic}", "--create-topics=false")...)
	fixed.Start()
	end := startKeyedProducer(t, k, grown)
	m.API().AwaitCaughtUp(grown)

	admin := kadm.NewClient(k.Client(t))
	_, err := admin.CreatePartitions(t.Context(), 4, grown)
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool { return len(k.EndOffsets(t, "copy."+grown)) == 6 })
	testkit.AwaitTrue(t, func() bool { return !slices.Contains(k.EndOffsets(t, grown), 0) }, "the new partitions received no records")
	written := end()
	m.API().AwaitCaughtUp(grown)
	m.API().AwaitCaughtUp(wider)
	fixed.API().AwaitEvent("partition_halted", narrower)
	for _, p := range fixed.API().Partitions(narrower) {
		require.Equal(t, "halted", p.State)
	}
	m.Stop()
	fixed.Stop()
	k.RequireCopy(t, k, grown, "copy."+grown, written)
	require.Equal(t, append(k.EndOffsets(t, wider), 0, 0), k.EndOffsets(t, "copy."+wider))
	require.Equal(t, []int64{0, 0}, k.EndOffsets(t, "copy."+narrower))
}

// TestC17NamesThatLookLikeCopies checks that a topic is not mistaken for a mirrored topic because its name contains a
// dot or starts with the target cluster's name.
func TestC17NamesThatLookLikeCopies(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	topics := []string{"backup.orders", "a.b.c", "orders.replica", "x-internal"}
	for _, topic := range topics {
		k.CreateTopic(t, topic, 1, nil)
		k.Load(t, topic, 0, 10)
	}
	patterns := strings.ReplaceAll(strings.Join(topics, ","), ".", `\.`)
	m := newMirror(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), patterns, "--target-name", "backup", "--rename", "copy.{topic}")...)
	m.Start()
	for _, topic := range topics {
		m.API().AwaitCaughtUp(topic)
		k.RequireCopy(t, k, topic, "copy."+topic, 10)
	}
	m.Stop()
}
