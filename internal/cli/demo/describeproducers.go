package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// embeddedTimeout limits the log scan for one DescribeProducers request.
const embeddedTimeout = 10 * time.Second

// NewCluster starts an in-process cluster that handles DescribeProducers (KIP-664) like a Kafka broker. kfake's own
// handler omits non-transactional producers, so a restarted mirror would conclude that the target had lost all its
// data. ctx limits the handling of those requests only. The cluster runs until Close is called.
func NewCluster(ctx context.Context, opts ...kfake.Opt) (*kfake.Cluster, error) {
	c, err := kfake.NewCluster(opts...)
	if err != nil {
		return nil, err
	}
	logs := &scannedLogs{cluster: c, logs: map[route.Partition]*scannedLog{}}
	c.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		request, ok := req.(*kmsg.DescribeProducersRequest)
		if !ok {
			return nil, nil, false
		}
		var resp *kmsg.DescribeProducersResponse
		c.SleepControl(func() { resp = logs.describe(ctx, request) }) // lets the cluster serve the fetches of the log scan
		return resp, nil, true
	})
	return c, nil
}

// scannedLogs remembers how far each partition has been scanned, so that each request reads only new batches.
type scannedLogs struct {
	cluster *kfake.Cluster

	mu   sync.Mutex // held while a request is handled
	logs map[route.Partition]*scannedLog
}

// scannedLog holds the state of each producer in a partition. The state covers the batches that were scanned so far.
// The field "next" is the offset at which the next scan starts.
type scannedLog struct {
	topicID [16]byte
	next    int64
	last    map[int64]activeProducer
}

// describe builds the response by scanning the logs of the requested partitions.
func (s *scannedLogs) describe(ctx context.Context, req *kmsg.DescribeProducersRequest) *kmsg.DescribeProducersResponse {
	ctx, cancel := context.WithTimeout(ctx, embeddedTimeout)
	defer cancel()
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse) //nolint:errcheck,forcetypeassert // the request determines the response type
	s.mu.Lock()
	defer s.mu.Unlock()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.ListenAddrs()...))
	if err == nil {
		defer client.Close()
	}
	for _, t := range req.Topics {
		topic := kmsg.NewDescribeProducersResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			part := kmsg.NewDescribeProducersResponseTopicPartition()
			part.Partition = p
			switch info := s.cluster.PartitionInfo(t.Topic, p); {
			case info == nil:
				part.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case err != nil:
				part.ErrorCode = kerr.UnknownServerError.Code
			default:
				if part.ActiveProducers, err = s.producersLocked(ctx, client, t.Topic, info); err != nil {
					part.ErrorCode = kerr.UnknownServerError.Code
				}
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

type activeProducer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

// producersLocked scans the new batches of a partition and returns its producers.
func (s *scannedLogs) producersLocked(ctx context.Context, client *kgo.Client, topic string, info *kfake.PartitionInfo) ([]activeProducer, error) {
	key := route.Partition{Topic: topic, Partition: info.Partition}
	log := s.logs[key]
	if id := s.cluster.TopicInfo(topic); log == nil || id == nil || log.topicID != id.TopicID {
		log = &scannedLog{last: map[int64]activeProducer{}}
		if id != nil {
			log.topicID = id.TopicID
		}
		s.logs[key] = log
	}
	for log.next = max(log.next, info.LogStartOffset); log.next < info.HighWatermark; {
		records, err := fetchRaw(ctx, client, key, info.Leader, log)
		if err != nil {
			return nil, err
		}
		before := log.next
		if err = log.scan(records); err != nil {
			return nil, fmt.Errorf("read %s: %w", key, err)
		}
		if log.next == before {
			return nil, fmt.Errorf("read %s: no batch at offset %d", key, before)
		}
	}
	var all []activeProducer
	for _, id := range slices.Sorted(maps.Keys(log.last)) {
		all = append(all, log.last[id])
	}
	return all, nil
}

func (l *scannedLog) scan(records []byte) error {
	for {
		b, rest, err := batch.Next(records)
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, batch.ErrTruncated):
			return nil
		case err != nil:
			return err
		}
		l.next, records = int64(b.NextOffset()), rest
		if b.ProducerID() < 0 || b.Control() {
			continue
		}
		p := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		p.ProducerID, p.ProducerEpoch, p.LastTimestamp = b.ProducerID(), int32(b.ProducerEpoch()), b.MaxTimestamp()
		p.LastSequence = int32((int64(b.BaseSequence()) + int64(b.LastOffsetDelta())) & math.MaxInt32)
		p.CoordinatorEpoch, p.CurrentTxnStartOffset = -1, -1
		l.last[p.ProducerID] = p
	}
}

// fetchRaw returns undecoded record batches, starting at log.next.
func fetchRaw(ctx context.Context, client *kgo.Client, at route.Partition, leader int32, log *scannedLog) ([]byte, error) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.SessionEpoch, req.ReplicaID = 16<<20, -1, -1
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = at.Topic, log.topicID // Fetch version 13 and later use the topic ID
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes, p.CurrentLeaderEpoch = at.Partition, log.next, 16<<20, -1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	raw, err := client.Broker(int(leader)).Request(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", at, err)
	}
	resp, ok := raw.(*kmsg.FetchResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("read %s: unexpected Fetch response", at)
	}
	partition := resp.Topics[0].Partitions[0]
	return partition.RecordBatches, kerr.ErrorForCode(partition.ErrorCode)
}
