// Package embedded runs a Kafka cluster inside the process, for the demo and for tests. It adds the broker behaviour that
// the mirror relies on and that kfake lacks.
package embedded

import (
	"cmp"
	"context"
	"maps"
	"math"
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
// data. The cluster also honours the fence of a cutover.
// ctx limits the handling of those requests only. The cluster runs until Close is called.
func NewCluster(ctx context.Context, opts ...kfake.Opt) (*kfake.Cluster, error) {
	fake, err := kfake.NewCluster(opts...)
	if err != nil {
		return nil, err
	}
	logs := &scannedLogs{cluster: fake, logs: map[route.Partition]*scannedLog{}}
	fake.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		request, ok := req.(*kmsg.DescribeProducersRequest)
		if !ok {
			return nil, nil, false
		}
		var resp *kmsg.DescribeProducersResponse
		// Lets the cluster serve the fetches of the log scan.
		fake.SleepControl(func() { resp = logs.describe(ctx, request) })
		return resp, nil, true
	})
	fake.ControlKey(int16(kmsg.Fetch), limitByPartition)
	logs.enforceMarkers(ctx)
	return fake, nil
}

// limitByPartition moves the size limit of a Fetch request for one partition to that partition. If kfake reaches the
// limit of the whole request, it omits the aborted transactions from the response, and their records would count as
// committed.
func limitByPartition(req kmsg.Request) (kmsg.Response, error, bool) { //nolint:revive // kfake's signature
	f, ok := req.(*kmsg.FetchRequest)
	if ok && f.SessionEpoch < 0 && len(f.Topics) == 1 && len(f.Topics[0].Partitions) == 1 {
		p := &f.Topics[0].Partitions[0]
		p.PartitionMaxBytes = min(p.PartitionMaxBytes, f.MaxBytes)
		f.MaxBytes = math.MaxInt32
	}
	return nil, nil, false
}

// enforceMarkers rejects the batches of a producer epoch that a WriteTxnMarkers request has fenced. kfake appends such a
// marker, but keeps the producer's epoch. The log decides, because the cluster may have rejected the request.
func (s *scannedLogs) enforceMarkers(ctx context.Context) {
	var marked sync.Map // its keys are markedProducers
	checkProduce := func(req kmsg.Request) (kmsg.Response, error, bool) {
		if suspects := s.markedBatches(req, &marked); len(suspects) > 0 {
			s.cluster.SleepControl(func() { s.rejectFenced(ctx, req, suspects) })
		}
		return nil, nil, false
	}

	var first sync.Once // a cluster without markers does not pay for the check
	s.cluster.ControlKey(int16(kmsg.WriteTxnMarkers), func(req kmsg.Request) (kmsg.Response, error, bool) {
		for _, m := range req.(*kmsg.WriteTxnMarkersRequest).Markers { //nolint:errcheck,forcetypeassert // the key determines the type
			for _, t := range m.Topics {
				for _, n := range t.Partitions {
					if m.ProducerEpoch > 0 {
						marked.Store(markedProducer{route.Partition{Topic: t.Topic, Partition: n}, m.ProducerID}, true)
						first.Do(func() { s.cluster.ControlKey(int16(kmsg.Produce), checkProduce) })
					}
				}
			}
		}
		return nil, nil, false
	})
}

// markedProducer is a producer ID for which a partition may have a fence marker.
type markedProducer struct {
	partition route.Partition
	id        int64
}

// markedBatches describes the batches of a Produce request whose producers are marked.
func (s *scannedLogs) markedBatches(req kmsg.Request, marked *sync.Map) (found []wire.Marker) {
	for _, t := range req.(*kmsg.ProduceRequest).Topics { //nolint:errcheck,forcetypeassert // the key determines the type
		if info := s.cluster.TopicIDInfo(t.TopicID); info != nil {
			t.Topic = info.Topic
		}
		for _, part := range t.Partitions {
			p := route.Partition{Topic: t.Topic, Partition: part.Partition}
			if b, _, err := batch.Next(part.Records); err == nil {
				if _, isMarked := marked.Load(markedProducer{p, b.ProducerID()}); isMarked {
					found = append(found, wire.Marker{
						Partition:     p,
						ProducerID:    b.ProducerID(),
						ProducerEpoch: b.ProducerEpoch(),
					})
				}
			}
		}
	}
	return found
}

// rejectFenced makes one Produce request fail for each partition whose log has a higher epoch of the batch's producer ID.
func (s *scannedLogs) rejectFenced(ctx context.Context, req kmsg.Request, batches []wire.Marker) {
	query := kmsg.NewPtrDescribeProducersRequest()
	for _, b := range batches {
		query.Topics = append(query.Topics, kmsg.DescribeProducersRequestTopic{
			Topic:      b.Partition.Topic,
			Partitions: []int32{b.Partition.Partition},
		})
	}

	// A frozen worker can outlive the context, and its batches must still be rejected.
	for i, t := range s.describe(context.WithoutCancel(ctx), query).Topics {
		b := batches[i]
		fences := func(p activeProducer) bool {
			return p.ProducerID == b.ProducerID && p.ProducerEpoch > int32(b.ProducerEpoch)
		}
		if slices.ContainsFunc(t.Partitions[0].ActiveProducers, fences) {
			s.cluster.Fault(kfake.Fault{
				Keys:       []kmsg.Key{kmsg.Produce},
				Topic:      t.Topic,
				Partitions: []int32{b.Partition.Partition},
				Err:        kerr.InvalidProducerEpoch,
				When:       func(r kmsg.Request) bool { return r == req },
			})
		}
	}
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
	var logs *logscan.Set
	if err == nil {
		defer client.Close()
		var parts []route.Partition
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				parts = append(parts, route.Partition{Topic: t.Topic, Partition: p})
			}
		}
		logs = logscan.OpenAll(ctx, client, parts)
		defer logs.Close()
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
				part.ActiveProducers, err = s.producersLocked(ctx, logs, route.Partition{Topic: t.Topic, Partition: p})
				if err != nil {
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
func (s *scannedLogs) producersLocked(
	ctx context.Context, logs *logscan.Set, p route.Partition,
) ([]activeProducer, error) {
	log, err := logs.Log(p, false)
	if err != nil {
		return nil, err
	}
	scanned := s.logs[p]
	if scanned == nil || scanned.topicID != log.TopicID {
		scanned = &scannedLog{topicID: log.TopicID, last: map[int64]activeProducer{}}
		s.logs[p] = scanned
	}

	log.Skipped = func(marker batch.Batch) {
		scanned.next = marker.NextOffset()
		id := marker.ProducerID()
		epoch := int32(marker.ProducerEpoch())
		if epoch > scanned.last[id].ProducerEpoch {
			scanned.last[id] = activeProducer{
				ProducerID:            id,
				ProducerEpoch:         epoch,
				LastSequence:          -1,
				LastTimestamp:         marker.MaxTimestamp(),
				CurrentTxnStartOffset: -1,
			}
		} else if one, known := scanned.last[id]; known {
			one.CurrentTxnStartOffset = -1
			scanned.last[id] = one
		}
	}

	err = log.Each(ctx, max(scanned.next, log.Start), log.End, func(b batch.Batch) (bool, error) {
		scanned.next = b.NextOffset()
		if b.ProducerID() >= 0 {
			one := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
			one.ProducerID = b.ProducerID()
			one.ProducerEpoch = int32(b.ProducerEpoch())
			one.LastTimestamp = b.MaxTimestamp()
			one.LastSequence = offsets.Plus(b.BaseSequence(), b.LastOffsetDelta())
			one.CoordinatorEpoch = -1
			one.CurrentTxnStartOffset = -1
			if b.Transactional() { // the start of the latest batch is enough to show an open transaction
				one.CurrentTxnStartOffset = int64(b.BaseOffset())
			}
			scanned.last[one.ProducerID] = one
		}
		return true, nil
	})
	return slices.SortedFunc(maps.Values(scanned.last), func(a, b activeProducer) int {
		return cmp.Compare(a.ProducerID, b.ProducerID)
	}), err
}
