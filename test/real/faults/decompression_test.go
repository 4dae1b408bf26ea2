package faults_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// zstdBatch returns one batch of n records that all have the same value. Every tenth record has the key "drop", the others "keep".
func zstdBatch(t *testing.T, n int, value []byte) []byte {
	t.Helper()
	var payload bytes.Buffer
	encoder, err := zstd.NewWriter(&payload, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(2<<20), zstd.WithEncoderLevel(zstd.SpeedBetterCompression))
	require.NoError(t, err)
	var body []byte
	for i := range n {
		r := kmsg.Record{OffsetDelta: int32(i), Key: []byte("keep"), Value: value}
		if i%10 == 9 {
			r.Key = []byte("drop")
		}
		body = r.AppendTo(body[:0]) // the encoded record starts with a one-byte length field of 0, which is replaced below
		_, err = encoder.Write(binary.AppendVarint(nil, int64(len(body)-1)))
		require.NoError(t, err)
		_, err = encoder.Write(body[1:])
		require.NoError(t, err)
	}
	require.NoError(t, encoder.Close())
	now := time.Now().UnixMilli()
	b := (&kmsg.RecordBatch{
		Length: int32(49 + payload.Len()), Magic: 2, Attributes: 4, LastOffsetDelta: int32(n - 1), FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: int32(n), Records: payload.Bytes(),
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}

// produceBatch writes an encoded batch to a cluster of one broker.
func produceBatch(t *testing.T, k *kafkatest.Cluster, topic string, partition int32, b []byte) {
	t.Helper()
	client := k.Client(t)
	metadata := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	described, err := metadata.RequestWith(t.Context(), client)
	require.NoError(t, err)
	req := kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 120_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: described.Topics[0].TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b}},
	}}}
	resp, err := req.RequestWith(t.Context(), client)
	require.NoError(t, err)
	require.Zero(t, resp.Topics[0].Partitions[0].ErrorCode)
}

// TestHighlyCompressedBatchesStayWithinTheMemoryLimit measures peak resident memory with batches that take a few
// kilobytes on disk and 240 MB when decompressed. The process filters these batches, and translates offsets in them for
// many clients at once.
func TestHighlyCompressedBatchesStayWithinTheMemoryLimit(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const filtered, raw, expanding, oversized = "bomb.filtered", "bomb.raw", "bomb.expanding", "bomb.oversized"
	const memory = 256 << 20
	zeros := zstdBatch(t, 240, make([]byte, 1_000_000))
	k.CreateTopic(t, filtered, 4, nil)
	for p := range int32(4) {
		produceBatch(t, k, filtered, p, zeros)
	}
	// These records compress well only because they repeat the same random value. After filtering, the rebuilt batch is
	// many times larger than the source batch.
	noise := make([]byte, 700_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for topic, b := range map[string][]byte{raw: zeros, expanding: zstdBatch(t, 100, noise), oversized: zstdBatch(t, 1, make([]byte, 40<<20))} {
		k.CreateTopic(t, topic, 1, nil)
		produceBatch(t, k, topic, 0, b)
	}
	m := mirrorWithin(t, k, `bomb\.[a-z]+`, "--memory", "256MiB", "--commit-interval", "200ms")
	m.Configure(fmt.Sprintf("route: {topics: {rules: [{match: '%s|%s|%s', filter: {key: {matches: keep}}}]}}",
		filtered, expanding, oversized))
	m.Start()
	for topic, want := range map[string]int{filtered: 4 * 216, raw: 240, expanding: 90} {
		m.API().AwaitCaughtUp(topic)
		require.EqualValues(t, want, k.RecordCount(t, topic+".copy"), topic)
	}
	t.Logf("peak after mirroring: %d MiB", m.PeakMemory()>>20)
	require.Less(t, m.PeakMemory(), memory)

	halted := m.API().AwaitState(oversized, 1, "halted")[0]
	// The error must name the error code, the size and the config key.
	for _, part := range []string{"MEMORY_LIMIT", "419430", "worker.memory"} {
		require.Contains(t, halted.Reason, part)
	}

	awaitCheckpoint(m, raw, 240)
	api := m.API()
	var wg sync.WaitGroup
	bodies := make([]string, 3)
	for i := range bodies {
		wg.Go(func() { bodies[i] = api.Get("/api/v1/offsets/translate?offset=100&topic=" + raw).Body })
	}
	wg.Wait()
	for _, body := range bodies {
		require.Contains(t, body, `"target_offset":100`)
	}
	t.Logf("peak after translating: %d MiB", m.PeakMemory()>>20)
	require.Less(t, m.PeakMemory(), memory)
	m.Stop()
}
