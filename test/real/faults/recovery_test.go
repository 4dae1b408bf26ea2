package faults_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// numberedRecord is a consumed record whose value is a number.
type numberedRecord struct {
	key    string
	number int
}

// readAll reads a one-partition topic up to its end.
func readAll(t *testing.T, k *kafkatest.Cluster, topic string) (all []numberedRecord) {
	t.Helper()
	for _, r := range kafkatest.Records(t, k.Bootstrap(), topic)[0] {
		number, err := strconv.Atoi(string(r.Value))
		require.NoError(t, err)
		all = append(all, numberedRecord{string(r.Key), number})
	}
	return all
}

// numberedProducer produces numbered records in batches of 50, cycling through its keys.
type numberedProducer struct {
	cl   *kgo.Client
	keys []string
	next int // the number of the next record
}

func newNumberedProducer(t *testing.T, k *kafkatest.Cluster, topic string, keys ...string) *numberedProducer {
	t.Helper()
	return &numberedProducer{cl: k.Client(t, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.Lz4Compression())), keys: keys}
}

// write produces n records. It stops early if the context "stopped" is canceled.
func (w *numberedProducer) write(ctx, stopped context.Context, n int) error {
	for end := w.next + n; w.next < end && stopped.Err() == nil; {
		var batch []*kgo.Record
		for number := w.next; len(batch) < 50 && number < end; number++ {
			batch = append(batch, kgo.KeySliceRecord([]byte(w.keys[number%len(w.keys)]), []byte(strconv.Itoa(number))))
		}
		if err := w.cl.ProduceSync(ctx, batch...).FirstErr(); err != nil {
			return err
		}
		w.next += len(batch)
	}
	return nil
}

// mustWrite produces n records and fails the test on an error.
func (w *numberedProducer) mustWrite(t *testing.T, n int) {
	t.Helper()
	require.NoError(t, w.write(t.Context(), t.Context(), n))
}

// TestFilterChangedAfterKill restarts the killed process with a different filter. The new filter forwards different
// records, so the old sequence numbers no longer identify source offsets. The target must match the old filter up to
// some record and the new filter after it, without duplicates or losses.
func TestFilterChangedAfterKill(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, to = "sieved", "sieved.copy"
	k.CreateTopic(t, topic, 1, nil)
	m := mirrorWithin(t, k, topic, "--commit-interval", "1h")
	files := []string{}
	for i, keys := range []string{"[ab]", "[bc]"} {
		text := fmt.Sprintf("route: {topics: {rules: [{match: %s, filter: {key: {matches: %q}}}]}}\n", topic, keys)
		files = append(files, m.WriteFile(strconv.Itoa(i)+".yaml", text))
	}
	w := newNumberedProducer(t, k, topic, "a", "b", "c")
	w.mustWrite(t, 600)
	m.Start("--config", files[0])
	m.API().AwaitCaughtUp(topic)
	steps := testkit.Size(3, 30)
	for step := range steps {
		stopped, stop := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- w.write(t.Context(), stopped, 1_000_000) }() // the loop iteration waits for this goroutine
		testkit.Sleep(t.Context(), 100*time.Millisecond+rand.N(400*time.Millisecond))
		m.Kill()
		m.Start("--config", files[(step+1)%2])
		m.API()
		randomDelay(t, time.Second)
		stop()
		require.NoError(t, <-done)
		if step == 0 { // make sure that the second filter forwards at least one record
			w.mustWrite(t, 3)
			m.API().AwaitCaughtUp(topic)
		}
	}
	m.API().AwaitCaughtUp(topic)
	require.Empty(t, m.API().Events("duplicates_possible"))
	m.Stop()
	copied := readAll(t, k, to)
	seen := map[int]bool{}
	for i, r := range copied {
		require.False(t, seen[r.number], "record %d is duplicated", r.number)
		seen[r.number] = true
		require.True(t, i == 0 || copied[i-1].number < r.number, "record %d comes after record %d", r.number, copied[max(0, i-1)].number)
	}
	// Infer from each record which filter was active, and count the switches between the two filters. A missing or an
	// extra record would show up as two additional switches.
	changes, first := 0, true
	for number := range w.next {
		key := w.keys[number%3]
		if key == "b" {
			require.True(t, seen[number], "record %d, which both filters keep, is missing", number)
			continue
		}
		if by := seen[number] == (key == "a"); by != first {
			changes, first = changes+1, by
		}
	}
	require.LessOrEqual(t, changes, steps, "more filter changes than restarts: a record is missing or extra")
	require.Positive(t, changes)
	t.Logf("%d records, %d mirrored, %d filter changes", w.next, len(copied), changes)
}

// TestSourceIsCompactedBeforeTheRestart kills the mirror before it has committed a checkpoint for the mirrored records.
// The log cleaner removes most of those records from the source before the restart. The mirror therefore cannot find
// its position by counting source records: it would skip records that were never mirrored.
func TestSourceIsCompactedBeforeTheRestart(t *testing.T) {
	// Each iteration can take a minute, because the mirror waits in case a new source leader is still catching up. Package
	// mirror tests the same cases without brokers.
	testkit.LongOnly(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic, to = "thinned", "thinned.copy"
	k.CreateTopic(t, topic, 1, map[string]string{
		"cleanup.policy": "compact", "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "0", "segment.bytes": "1048576",
	})
	k.CreateTopic(t, to, 1, map[string]string{"retention.ms": "-1"})
	m := mirrorWithin(t, k, topic, "--commit-interval", "1h")
	m.Start()
	w := newNumberedProducer(t, k, topic, "a", "b", "c", "d")
	others := newNumberedProducer(t, k, topic, "e", "f")
	rolling := newNumberedProducer(t, k, topic, "rolling")
	copied, count := []numberedRecord{}, func(of *numberedProducer, n int) {
		of.mustWrite(t, n)
		w.next, others.next, rolling.next = of.next, of.next, of.next
	}
	for range 5 {
		count(w, 2000)
		m.API().AwaitCaughtUp(topic)
		m.Kill()
		copied = readAll(t, k, to)
		before := len(readAll(t, k, topic))
		testkit.AwaitTrue(t, func() bool {
			count(rolling, 1) // roll the segment, because the active segment is never compacted
			return len(readAll(t, k, topic)) < before/2
		}, "the log cleaner did not compact the topic")
		left := readAll(t, k, topic)
		count(others, 500)
		m.Start()
		m.API().AwaitCaughtUp(topic)
		t.Logf("produced %d records, %d remained after compaction", w.next-500, len(left))
	}
	require.Empty(t, m.API().Events("range_skipped"))
	m.Stop()
	all := readAll(t, k, to)
	seen := map[int]int{}
	last := -1
	require.Equal(t, copied, all[:len(copied)], "the records mirrored before the kill must be unchanged")
	for _, r := range all {
		seen[r.number]++
		require.Greater(t, r.number, last, "duplicate or out-of-order record")
		last = r.number
	}
	for _, r := range readAll(t, k, topic) {
		require.Equal(t, 1, seen[r.number], "source record %d must be on the target exactly once", r.number)
	}
}

// TestKilledWithTargetWithoutDescribeProducers uses a target that does not support DescribeProducers (KIP-664), like
// brokers before Kafka 2.8. The mirror must read the target log to find the records that it wrote after the checkpoint.
func TestKilledWithTargetWithoutDescribeProducers(t *testing.T) {
	t.Parallel()
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	dst := kafkatest.Shared(t, kafkatest.Kafka3)
	dst.Broker(0).Proxy().LimitVersions(map[int16]int16{int16(kmsg.DescribeProducers): -1})
	const topic = "taciturn"
	src.CreateTopic(t, topic, 3, nil)
	m := newMirror(t, "mirror", routeFlags(src.Bootstrap(), dst.ProxyBootstrap(), topic, "--rename", "{topic}.copy")...)
	m.Start()
	awaitMirroring(t, m, src, topic)
	f := startFeed(t, src, topic, 3000)
	for round := range testkit.Size(4, 50) {
		randomDelay(t, time.Second)
		m.Kill()
		m.Start("--commit-interval", []string{"1h", "300ms"}[round%2])
		m.API()
	}
	written := f.End()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	src.RequireCopy(t, dst, topic, topic+".copy", written)
}
