package kafkatest

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// AdvanceLog makes an empty partition start at the given offset, as if retention had deleted that many records. It appends
// records without a key and deletes them, so the topic must not be compacted. It shares no code with Causeway's padding,
// and is the baseline of the padding benchmark.
func AdvanceLog(ctx context.Context, bootstrap []string, topic string, partition int32, to int64) error {
	const perBatch = 100_000
	cl, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...))
	if err != nil {
		return fmt.Errorf("create client: %w", err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	ends, err := adm.ListEndOffsets(ctx, topic)
	if err != nil || ends.Error() != nil {
		return fmt.Errorf("list the end offsets of %s: %w", topic, errorOf(err, ends.Error))
	}
	meta, err := adm.Metadata(ctx, topic)
	if err != nil {
		return fmt.Errorf("describe %s: %w", topic, err)
	}
	leader := cl.Broker(int(meta.Topics[topic].Partitions[partition].Leader))
	var records []byte
	for left := to - ends[topic][partition].Offset; left > 0; left -= perBatch {
		if records == nil || left < perBatch {
			if records, err = emptyRecords(int32(min(left, perBatch))); err != nil {
				return err
			}
		}
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, 30_000
		req.Topics = []kmsg.ProduceRequestTopic{{
			Topic: topic, TopicID: meta.Topics[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}},
		}}
		resp, err := req.RequestWith(ctx, leader)
		if err = errorOf(err, func() error { return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode) }); err != nil {
			return fmt.Errorf("append to %s: %w", topic, err)
		}
	}
	var before kadm.Offsets
	before.AddOffset(topic, partition, to, -1)
	deleted, err := adm.DeleteRecords(ctx, before)
	if err = errorOf(err, deleted.Error); err != nil {
		return fmt.Errorf("delete the records of %s: %w", topic, err)
	}
	return nil
}

// errorOf returns the error of a request, or else the error in its response.
func errorOf(request error, response func() error) error {
	if request != nil {
		return request
	}
	return response()
}

// emptyRecords returns a zstd batch of n records without key, value or headers.
func emptyRecords(n int32) ([]byte, error) {
	var records []byte
	for i := range int64(n) {
		body := binary.AppendVarint([]byte{0, 0}, i) // attributes, timestamp delta, offset delta
		body = append(body, 1, 1, 0)                 // null key, null value, no headers
		records = append(binary.AppendVarint(records, int64(len(body))), body...)
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, fmt.Errorf("create encoder: %w", err)
	}
	const zstdAttribute, lengthAt, lengthEnd, crcAt, crcEnd = 4, 8, 12, 17, 21
	now := time.Now().UnixMilli()
	raw := (&kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: zstdAttribute, LastOffsetDelta: n - 1, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: n, Records: encoder.EncodeAll(records, nil),
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(raw[lengthAt:], uint32(len(raw)-lengthEnd))
	binary.BigEndian.PutUint32(raw[crcAt:], crc32.Checksum(raw[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return raw, nil
}

// RequireSameOffsets fails the test unless both topics have the same records at the same offsets, and no other records.
func RequireSameOffsets(t testing.TB, src, dst []string, topic, toTopic string) {
	t.Helper()
	describe := func(partitions [][]*kgo.Record) (all []string) {
		for _, r := range slices.Concat(partitions...) {
			all = append(all, fmt.Sprintf("partition %d, offset %d: %q=%q", r.Partition, r.Offset, r.Key, r.Value))
		}
		return all
	}
	want, got := describe(Records(t, src, topic)), describe(Records(t, dst, toTopic))
	if len(want) == 0 || len(want) != len(got) {
		t.Fatalf("topic %s has %d records, and topic %s has %d", topic, len(want), toTopic, len(got))
	}
	for i := range want {
		if want[i] != got[i] {
			t.Fatalf("the source has %s, and the target has %s", want[i], got[i])
		}
	}
}

// SetTopicConfig changes one config of a topic, and waits until the cluster reports the new value.
func (c *Cluster) SetTopicConfig(t testing.TB, topic, key, value string) {
	t.Helper()
	altered, err := kadm.NewClient(c.Client(t)).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	require.NoError(t, errorOf(err, func() error { return altered[0].Err }))
	testkit.AwaitTrue(t, func() bool { return c.TopicConfig(t, topic, key) == value })
}

// TopicConfig returns the value of a topic config, or "" if it cannot be read.
func (c *Cluster) TopicConfig(t testing.TB, topic, key string) string {
	t.Helper()
	described, _ := kadm.NewClient(c.Client(t)).DescribeTopicConfigs(t.Context(), topic)
	for _, resource := range described {
		for _, config := range resource.Configs {
			if config.Key == key {
				return config.MaybeValue()
			}
		}
	}
	return ""
}
