package faults_test

import (
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestC30ManyLargeBatchesInLittleMemory mirrors batches whose total size exceeds the memory limit. Resident memory may
// exceed the limit by at most a quarter. Long test runs use 10,000 partitions and separate brokers.
func TestC30ManyLargeBatchesInLittleMemory(t *testing.T) {
	testkit.Integration(t)
	testkit.Alone(t)
	src := kafkatest.Shared(t, kafkatest.Kafka4)
	dst := src
	if testkit.Long() { // so many partitions bring a broker close to its file and mmap limits, and delay its heartbeats
		large := kafkatest.Options{Heap: "3g", Config: map[string]string{"broker.session.timeout.ms": "300000"}}
		src = kafkatest.Start(t, large)
		dst = kafkatest.Start(t, large)
	}
	// The Kafka controller creates at most 10,000 partitions in one request.
	topics := testkit.Size([]string{"heavy-0"}, []string{"heavy-0", "heavy-1", "heavy-2", "heavy-3"})
	partitions := testkit.Size(800, 2500)
	memoryMiB := testkit.Size(128, 768)

	noise := make([]byte, 256<<10-100) // with its header, each batch has 256 KiB
	_, err := rand.Read(noise)
	require.NoError(t, err)
	cl := src.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	smallIndex := map[string]string{"segment.index.bytes": "4096"}
	for _, topic := range topics {
		src.CreateTopic(t, topic, partitions, smallIndex)
		dst.CreateTopic(t, topic+".copy", partitions, smallIndex)
		for p := range int32(partitions) {
			require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: p, Value: noise}).FirstErr())
		}
	}

	m := newMirror(t, "mirror", routeFlags(src.Bootstrap(), dst.Bootstrap(), `heavy-[0-9]+`, "--rename", "{topic}.copy")...)
	m.Start("--memory", fmt.Sprintf("%dMiB", memoryMiB))
	for _, topic := range topics {
		m.API().AwaitCaughtUp(topic)
	}
	require.Less(t, m.PeakMemory(), memoryMiB<<20*5/4)
	m.Stop()
	for _, topic := range topics {
		src.RequireCopy(t, dst, topic, topic+".copy", int64(partitions))
	}
}
