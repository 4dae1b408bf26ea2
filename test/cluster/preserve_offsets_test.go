package cluster_test

import (
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// Two workers pad the partitions of one compacted topic, and both are killed while its cleanup.policy is changed.
func TestCompactedTopicIsPaddedByWorkersThatAreKilled(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: strings.ToLower(t.Name())}
	preserving := func(file string) string {
		return strings.Replace(file, "route:\n", "route:\n  preserve_offsets: true\n", 1)
	}
	b := newController(t, l, "boss", l.zookeeper.Addr())
	file, err := os.ReadFile(b.args[1])
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(b.args[1], []byte(preserving(string(file))), 0o600))
	b.start(t)
	topic := kafkatest.Name(t, "t")
	copied := topic + ".copy"
	l.kafka.CreateTopic(t, topic, 2, map[string]string{"retention.ms": "7200000"})
	var records []*kgo.Record
	for p := range int32(2) {
		require.NoError(t, kafkatest.AdvanceLog(t.Context(), l.kafka.Bootstrap(), topic, p, int64(p+2)*1_000_000))
		for i := range 10 {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Key: []byte(strconv.Itoa(i)), Value: []byte("value")})
		}
	}
	require.NoError(t, l.kafka.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), records...).FirstErr())
	l.kafka.SetTopicConfig(t, topic, "cleanup.policy", "compact")
	// With such small batches, the padding cannot finish before the kill.
	l.kafka.CreateTopic(t, copied, 2, map[string]string{"cleanup.policy": "compact", "retention.ms": "9000000", "max.message.bytes": "150"})
	var workers []*worker
	for _, id := range []string{"one", "two", "three", "four"} {
		workers = append(workers, newWorker(t, id, preserving(workerConfig(l, id, l.zookeeper.Addr()))))
	}
	for _, w := range workers[:2] {
		w.start(t)
		w.ready(t)
	}
	b.post(t, "/api/v1/topics", `{"topic":"`+topic+`"}`, http.StatusCreated)
	await := func(path string, condition func(body string) bool) {
		t.Helper()
		require.Eventually(t, func() bool {
			_, body := get(t, b.base+path)
			return condition(body)
		}, catchUpTimeout, poll, path)
	}
	await("/api/v1/partitions", func(body string) bool {
		return strings.Count(body, `"reached":`) == 2 && !strings.Contains(body, `"reached":0`)
	})
	require.Equal(t, "compact,delete", l.kafka.TopicConfig(t, copied, "cleanup.policy"))
	require.Equal(t, "-1", l.kafka.TopicConfig(t, copied, "retention.ms"))
	workers[0].kill(t)
	workers[1].kill(t)

	l.kafka.SetTopicConfig(t, copied, "max.message.bytes", "1048588")
	workers[2].start(t)
	workers[3].start(t)
	await("/api/v1/status", func(body string) bool { return strings.Contains(body, `"offsets":{"identical":2}`) })
	b.caughtUp(t, topic)
	kafkatest.RequireSameOffsets(t, l.kafka.Bootstrap(), l.kafka.Bootstrap(), topic, copied)
	require.Eventually(t, func() bool {
		return l.kafka.TopicConfig(t, copied, "cleanup.policy") == "compact" && l.kafka.TopicConfig(t, copied, "retention.ms") == "9000000"
	}, catchUpTimeout, poll)
	workers[2].stop(t)
	workers[3].stop(t)
	b.stop(t)
}
