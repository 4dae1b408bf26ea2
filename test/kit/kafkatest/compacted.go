package kafkatest

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// dropEmpty finds the partitions in which compaction has removed all unread records. It deletes them from the map of
// end offsets, so that the caller stops waiting for them. To a consumer, such a partition looks the same as a slow
// broker, so dropEmpty queries the partition leaders directly.
func dropEmpty(ctx context.Context, connect func(...kgo.Opt) (*kgo.Client, error), topic string, next, ends map[int32]int64) error {
	// Use the last Fetch version with topic names, so that topic IDs are not needed.
	cl, err := connect(kgo.MaxVersions(kversion.V2_8_0()))
	if err != nil {
		return fmt.Errorf("create client: %w", err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	topics, err := adm.ListTopics(ctx, topic)
	if err != nil {
		return fmt.Errorf("find leaders of %s: %w", topic, err)
	}
	starts, err := adm.ListStartOffsets(ctx, topic)
	if err := errors.Join(err, starts.Error()); err != nil {
		return fmt.Errorf("list log start offsets of %s: %w", topic, err)
	}
	for p := range ends {
		start, _ := starts.Lookup(topic, p)
		from := max(next[p], start.Offset)
		left, err := hasRecordsFrom(ctx, cl.Broker(int(topics[topic].Partitions[p].Leader)), topic, p, from)
		if err != nil {
			return fmt.Errorf("fetch %s/%d from offset %d: %w", topic, p, from, err)
		}
		if !left {
			delete(ends, p)
		}
	}
	return nil
}

// hasRecordsFrom reports whether the leader has any record between the given offset and the last stable offset.
func hasRecordsFrom(ctx context.Context, leader *kgo.Broker, topic string, p int32, from int64) (bool, error) {
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes = 1
	req.MaxWaitMillis = 100
	req.MaxBytes = 1 << 20
	req.IsolationLevel = 1
	req.SessionEpoch = -1
	t, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	t.Topic = topic
	part.Partition = p
	part.FetchOffset = from
	part.PartitionMaxBytes = 1 << 20
	t.Partitions = append(t.Partitions, part)
	req.Topics = append(req.Topics, t)
	response, err := leader.RetriableRequest(ctx, req)
	if err != nil {
		return false, err
	}
	resp, ok := response.(*kmsg.FetchResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return false, fmt.Errorf("response %T does not contain the partition", response)
	}
	a := &resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(a.ErrorCode); err != nil {
		return false, err
	}
	var b kmsg.RecordBatch
	for rest := a.RecordBatches; len(rest) > 12 && b.ReadFrom(rest) == nil; rest = rest[min(12+int(b.Length), len(rest)):] {
		if b.NumRecords > 0 {
			return true, nil
		}
	}
	return false, nil
}
