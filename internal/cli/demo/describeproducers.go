package demo

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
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
	topicID route.TopicID
	next    route.Offset
	last    map[int64]activeProducer
}

// describe builds the response by scanning the logs of the requested partitions.
func (s *scannedLogs) describe(ctx context.Context, req *kmsg.DescribeProducersRequest) *kmsg.DescribeProducersResponse {
	ctx, cancel := context.WithTimeout(ctx, embeddedTimeout)
	defer cancel()
	resp := req.ResponseKind().(*kmsg.DescribeProducersResponse) //nolint:errcheck,forcetypeassert // the request determines the response type
	s.mu.Lock()
	defer s.mu.Unlock()
	client, err := wire.NewClient(cluster.Config{Name: "demo", Bootstrap: s.cluster.ListenAddrs()}, hclog.NewNullLogger())
	if err == nil {
		defer client.Close()
	}
	for _, t := range req.Topics {
		topic := kmsg.NewDescribeProducersResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			part := kmsg.NewDescribeProducersResponseTopicPartition()
			part.Partition = p
			switch {
			case s.cluster.PartitionInfo(t.Topic, p) == nil:
				part.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case err != nil:
				part.ErrorCode = kerr.UnknownServerError.Code
			default:
				if part.ActiveProducers, err = s.producersLocked(ctx, client, route.Partition{Topic: t.Topic, Partition: p}); err != nil {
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
func (s *scannedLogs) producersLocked(ctx context.Context, client *wire.Client, p route.Partition) ([]activeProducer, error) {
	log, err := logscan.Open(ctx, client, p, false)
	if err != nil {
		return nil, err
	}
	scanned := s.logs[p]
	if scanned == nil || scanned.topicID != log.TopicID {
		scanned = &scannedLog{topicID: log.TopicID, last: map[int64]activeProducer{}}
		s.logs[p] = scanned
	}
	err = log.Each(ctx, max(scanned.next, log.Start), log.End, func(b batch.Batch) (bool, error) {
		if scanned.next = b.NextOffset(); b.ProducerID() >= 0 {
			one := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
			one.ProducerID, one.ProducerEpoch, one.LastTimestamp = b.ProducerID(), int32(b.ProducerEpoch()), b.MaxTimestamp()
			one.LastSequence, one.CoordinatorEpoch, one.CurrentTxnStartOffset = offsets.Plus(b.BaseSequence(), b.LastOffsetDelta()), -1, -1
			scanned.last[one.ProducerID] = one
		}
		return true, nil
	})
	return slices.SortedFunc(maps.Values(scanned.last), func(a, b activeProducer) int { return cmp.Compare(a.ProducerID, b.ProducerID) }), err
}
