package faults_test

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// lastStableOffsets returns a topic's last stable offsets, indexed by partition.
func lastStableOffsets(t *testing.T, k *kafkatest.Cluster, topic string) (stable []int64) {
	t.Helper()
	list, err := kadm.NewClient(k.Client(t)).ListCommittedOffsets(t.Context(), topic)
	require.NoError(t, err)
	for p := range int32(len(list[topic])) {
		o, _ := list.Lookup(topic, p)
		require.NoError(t, o.Err)
		stable = append(stable, o.Offset)
	}
	return stable
}

// firstBatchRecords returns the record count in the header of the first batch of a one-partition topic. The log cleaner
// can leave a batch with no records.
func firstBatchRecords(t *testing.T, cl *kgo.Client, topic string) int {
	t.Helper()
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), topic)
	require.NoError(t, err)
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.MaxWaitMillis = 1<<20, 100
	of := kmsg.NewFetchRequestTopic()
	of.Topic, of.TopicID = topic, topics[topic].ID
	part := kmsg.NewFetchRequestTopicPartition()
	part.PartitionMaxBytes = 1 << 20
	of.Partitions = append(of.Partitions, part)
	req.Topics = append(req.Topics, of)
	resp, err := req.RequestWith(t.Context(), cl)
	require.NoError(t, err)
	raw := resp.Topics[0].Partitions[0].RecordBatches
	require.Greater(t, len(raw), 60)
	return int(binary.BigEndian.Uint32(raw[57:])) // the record count in a v2 batch header (KIP-98)
}

// abort produces one record in a transaction and aborts the transaction.
func abort(t *testing.T, cl *kgo.Client, topic string) {
	t.Helper()
	require.NoError(t, cl.BeginTransaction())
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("aborted"), Value: []byte("x")}).FirstErr())
	require.NoError(t, cl.EndTransaction(t.Context(), kgo.TryAbort))
}

// TestC29LagIsZeroWhenNoVisibleRecordsRemain checks the lag when the end of the log is invisible to consumers. The log
// ends with a transaction marker, an aborted transaction, or batches that the log cleaner has emptied.
func TestC29LagIsZeroWhenNoVisibleRecordsRemain(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const committed, aborted, emptied = "tail.committed", "tail.aborted", "tail.emptied"
	k.CreateTopic(t, committed, 1, nil)
	k.CreateTopic(t, aborted, 1, nil)
	k.CreateTopic(t, emptied, 1, map[string]string{
		"cleanup.policy": "compact", "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "0",
	})
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: committed, Records: 1000, TxnRecords: 10})
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: aborted, Records: 100, TxnRecords: 10, AbortEvery: 10})
	cl := k.Client(t, kgo.DefaultProduceTopic(emptied))
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Key: []byte("k"), Value: []byte("v")}, &kgo.Record{Key: []byte("k")}).FirstErr())
	rolling := k.Client(t, kgo.TransactionalID("rolling"))
	require.Eventually(t, func() bool {
		abort(t, rolling, emptied) // roll the segment, because the active segment is never compacted
		return firstBatchRecords(t, cl, emptied) == 0
	}, time.Minute, 300*time.Millisecond, "the cleaner has not emptied the batch")
	require.Zero(t, kafkatest.Compare(t, k.Bootstrap(), k.Bootstrap(), emptied, emptied).Records)

	topics := []string{committed, aborted, emptied}
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), strings.Join(topics, ","), "--rename", "{topic}.copy")...)
	m.start(t)
	for _, topic := range topics {
		m.caughtUp(t, topic)
		stable := lastStableOffsets(t, k, topic)[0]
		require.Eventually(t, func() bool {
			p := m.partitions(t, topic)
			return len(p) == 1 && p[0].State == "mirroring" && p[0].LagRecords == 0 && p[0].Position == stable && p[0].Acked == stable
		}, 10*time.Second, 20*time.Millisecond, topic)
		require.Zero(t, m.metric(t, "causeway_lag_records", topic, 0))
	}
	m.stop(t)
	for topic, n := range map[string]int64{committed: 1000, aborted: 90, emptied: 0} {
		requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, topic+".copy", n)
	}
}

// metric returns the value of a per-partition metric.
func (m *mirrorProcess) metric(t *testing.T, name, topic string, partition int) float64 {
	t.Helper()
	_, body := get(t, m.api(t)+"/metrics")
	series := `(?m)^` + name + `\{partition="` + strconv.Itoa(partition) + `",[^}]*topic="` + regexp.QuoteMeta(topic) + `"\} (\S+)$`
	found := regexp.MustCompile(series).FindStringSubmatch(body)
	require.NotNil(t, found, "metric %s not found for %s-%d", name, topic, partition)
	value, err := strconv.ParseFloat(found[1], 64)
	require.NoError(t, err)
	return value
}

// limit sets a topic's rate limit in records per second. 0 removes the limit.
func (m *mirrorProcess) limit(t *testing.T, topic string, records int) {
	t.Helper()
	body := strings.NewReader(fmt.Sprintf(`{"records_per_second":%d}`, records))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, m.api(t)+"/api/v1/topics/"+topic+"/limits", body)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusAccepted, resp.StatusCode)
}

// brokerSnapshot holds, per partition, the source's last stable offset, the target's log end offset, and the size of the
// source's log in bytes.
type brokerSnapshot struct {
	at                   time.Time
	stable, copied, size []int64
}

func takeSnapshot(t *testing.T, k *kafkatest.Cluster, topic, to string) brokerSnapshot {
	t.Helper()
	j := brokerSnapshot{at: time.Now(), stable: lastStableOffsets(t, k, topic), copied: logEndOffsets(t, k, to)}
	j.size = make([]int64, len(j.stable))
	dirs, err := kadm.NewClient(k.Client(t)).DescribeAllLogDirs(t.Context(), nil)
	require.NoError(t, err)
	dirs.Each(func(d kadm.DescribedLogDir) {
		for p := range j.size {
			source, _ := d.Topics.Lookup(topic, int32(p))
			j.size[p] += source.Size
		}
	})
	return j
}

// TestC31LagMatchesBrokerOffsets samples the reported lag at random times, while the mirror falls behind and while it
// catches up. The test also computes the lag from the brokers' offsets, one poll interval before each sample and just
// after it. The reported lag must lie between those two values. Source and target offsets are equal in this test.
func TestC31LagMatchesBrokerOffsets(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	// A rate-limited partition learns the source's end offset only on its next fetch.
	const topic, to, poll = "measured", "measured.copy", 5 * time.Second
	k.CreateTopic(t, topic, 2, nil)
	k.CreateTopic(t, to, 2, nil)
	// The test derives the lag in bytes from the size of the source's log. Merged batches would be smaller.
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), topic, "--rename", "{topic}.copy", "--merge-batches=false")...)
	m.start(t)
	m.awaitMirroring(t, k, topic)
	m.limit(t, topic, 1000)
	f := feedSteps(t, k.Bootstrap(), func(step int) kafkatest.LoadOptions { // equal record sizes keep the lag estimate in bytes accurate
		return kafkatest.LoadOptions{Topic: topic, First: step * 1500, Records: 1500, Rate: 3000}
	})
	history, samples, maxLag, limited := []brokerSnapshot{takeSnapshot(t, k, topic, to)}, 0, int64(0), true
	sample := func() {
		randomDelay(t, 400*time.Millisecond)
		partitions := m.partitions(t, topic)
		require.Len(t, partitions, 2)
		metrics := []float64{m.metric(t, "causeway_lag_records", topic, 0), m.metric(t, "causeway_lag_records", topic, 1)}
		now := takeSnapshot(t, k, topic, to)
		for history = append(history, now); len(history) > 1 && now.at.Sub(history[1].at) > poll; history = history[1:] {
			continue
		}
		before := history[0]
		if now.at.Sub(before.at) < poll {
			return // no snapshot is old enough to compare with yet
		}
		samples++
		for i, p := range partitions {
			maxLag = max(maxLag, p.LagRecords)
			require.GreaterOrEqual(t, p.Acked+p.LagRecords, before.stable[i], "partition %d: below the source's last stable offset of %v ago", i, now.at.Sub(before.at))
			require.LessOrEqual(t, p.Acked+p.LagRecords, now.stable[i], "partition %d: above the source's last stable offset", i)
			require.GreaterOrEqual(t, p.Acked, before.copied[i], "partition %d: below the target's log end offset of %v ago", i, now.at.Sub(before.at))
			require.LessOrEqual(t, p.Acked, now.copied[i], "partition %d: above the target's log end offset", i)
			if limited && p.LagRecords > 1000 { // the estimate is too noisy for a small lag
				// Use the mean record size, because the mirror can copy a large batch between the sample and the snapshot.
				about := p.LagRecords * now.size[i] / now.stable[i]
				require.Greater(t, p.LagBytes, about/3, "partition %d: lag in bytes", i)
				require.Less(t, p.LagBytes, about*3, "partition %d: lag in bytes", i)
			}
			require.GreaterOrEqual(t, metrics[i], float64(before.stable[i]-now.copied[i]))
			require.LessOrEqual(t, metrics[i], float64(now.stable[i]-before.copied[i]))
		}
	}
	minimum := time.Duration(rounds(10, 60)) * time.Second // on a busy machine, the producer needs longer to build the lag
	lags := func() bool { return maxLag > 1000 && m.metric(t, "causeway_lag_seconds", topic, 0) > 2 }
	for started := time.Now(); samples < 10 || time.Since(started) < minimum || !lags(); {
		require.Less(t, time.Since(started), minimum+catchUpTimeout, "the mirror never lagged")
		sample()
	}
	m.limit(t, topic, 0)
	limited = false
	written := f.end(t)
	for range 5 {
		sample()
	}
	m.caughtUp(t, topic)

	// Records in an open transaction cannot be read yet, so they do not count as lag.
	cl := k.Client(t, kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic))
	require.NoError(t, cl.BeginTransaction())
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Value: []byte("open")}).FirstErr())
	idle := func() bool {
		partitions := m.partitions(t, topic)
		for i, p := range partitions {
			for _, unit := range []string{"records", "bytes", "seconds"} {
				if m.metric(t, "causeway_lag_"+unit, topic, i) != 0 {
					return false
				}
			}
			if p.LagRecords != 0 || p.LagBytes != 0 || p.LagSeconds != 0 {
				return false
			}
		}
		return len(partitions) == 2
	}
	require.Eventually(t, idle, 2*poll, 50*time.Millisecond, "the lag of an idle mirror is not 0")
	require.NoError(t, cl.EndTransaction(t.Context(), kgo.TryAbort))
	m.caughtUp(t, topic)
	m.stop(t)
	requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, to, written)
}
