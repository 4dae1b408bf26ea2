package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Special timestamps for ListOffsets.
const (
	AtEnd   int64 = -1 // the high watermark, or the last stable offset
	AtStart int64 = -2 // the log start offset
	// AtMaxTimestamp is the record with the largest timestamp (KIP-734, Kafka 3.0).
	AtMaxTimestamp int64 = -3
	// AtLogEnd is the log end offset, which includes unreplicated batches. It is not part of the protocol: a broker
	// returns that offset to the debugging replica ID. Followers respond too, and other Kafka implementations may
	// return an error.
	AtLogEnd int64 = math.MinInt64
)

// ListOffsets looks up one offset for each partition. The argument leaders maps the partitions to broker IDs. The
// argument at is AtEnd, AtStart or a timestamp in Unix milliseconds. If committed is true, the isolation level is
// read_committed.
//
// The result has an entry for every requested partition, and failures are reported in that entry's Err. The returned
// error is non-nil only if ctx has ended.
func (c *Client) ListOffsets(
	ctx context.Context, leaders map[route.Partition]int32, at int64, committed bool,
) (map[route.Partition]ListedOffset, error) {
	out := make(map[route.Partition]ListedOffset, len(leaders))
	c.listOffsetsOn(ctx, groupByLeader(leaders), at, committed, func(p route.Partition, listed ListedOffset) { out[p] = listed })
	return out, ctx.Err()
}

// groupByLeader returns the partition numbers by broker ID and topic.
func groupByLeader(leaders map[route.Partition]int32) map[int32]map[string][]int32 {
	topicsByLeader := map[int32]map[string][]int32{}
	for p, leader := range leaders {
		addPartition(topicsByLeader, leader, p)
	}
	return topicsByLeader
}

func addPartition(topicsByLeader map[int32]map[string][]int32, leader int32, p route.Partition) {
	topics := topicsByLeader[leader]
	if topics == nil {
		topics = map[string][]int32{}
		topicsByLeader[leader] = topics
	}
	topics[p.Topic] = append(topics[p.Topic], p.Partition)
}

// listOffsetsOn sends one request to each broker. It passes the result of each requested partition to found, in one
// goroutine at a time.
func (c *Client) listOffsetsOn(
	ctx context.Context, topicsByLeader map[int32]map[string][]int32, at int64, committed bool,
	found func(route.Partition, ListedOffset),
) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for broker, topics := range topicsByLeader {
		wg.Go(func() {
			responses, err := c.listOffsets(ctx, broker, topics, at, committed)
			if err == nil {
				err = kerr.UnknownServerError // for partitions that are missing from the response
			}
			mu.Lock()
			defer mu.Unlock()
			for topic, partitions := range topics {
				for _, n := range partitions {
					found(route.Partition{Topic: topic, Partition: n}, c.listedOffset(topic, responses[topic], n, err))
				}
			}
		})
	}
	wg.Wait()
}

// listOffsets returns the partitions of the response by topic, sorted by their numbers.
func (c *Client) listOffsets(
	ctx context.Context, broker int32, topics map[string][]int32, at int64, committed bool,
) (map[string][]kmsg.ListOffsetsResponseTopicPartition, error) {
	if broker < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	resp, err := request[*kmsg.ListOffsetsResponse](ctx, c, broker, c.listOffsetsRequest(topics, at, committed))
	if err != nil {
		return nil, err
	}
	return partitionsByTopic(resp), nil
}

func (c *Client) listOffsetsRequest(topics map[string][]int32, at int64, committed bool) *kmsg.ListOffsetsRequest {
	const debuggingReplica = -2
	req := kmsg.NewPtrListOffsetsRequest()
	if at == AtLogEnd {
		req.ReplicaID = debuggingReplica
		at = AtEnd
	}

	req.TimeoutMillis = clampMillis(c.cfg.RequestTimeout) // applies to lookups in tiered storage
	if committed {
		req.IsolationLevel = 1
	}
	req.Topics = make([]kmsg.ListOffsetsRequestTopic, 0, len(topics))
	for topic, parts := range topics {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = topic
		t.Partitions = make([]kmsg.ListOffsetsRequestTopicPartition, 0, len(parts))
		for _, p := range parts {
			rp := kmsg.NewListOffsetsRequestTopicPartition()
			rp.Partition = p
			rp.Timestamp = at
			t.Partitions = append(t.Partitions, rp)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

func partitionsByTopic(resp *kmsg.ListOffsetsResponse) map[string][]kmsg.ListOffsetsResponseTopicPartition {
	responses := make(map[string][]kmsg.ListOffsetsResponseTopicPartition, len(resp.Topics))
	for _, t := range resp.Topics {
		if earlier := responses[t.Topic]; earlier != nil {
			t.Partitions = append(earlier, t.Partitions...)
		}
		slices.SortFunc(t.Partitions, func(a, b kmsg.ListOffsetsResponseTopicPartition) int {
			return cmp.Compare(a.Partition, b.Partition)
		})
		responses[t.Topic] = t.Partitions
	}
	return responses
}

// listedOffset returns the result of a partition, or the error ifMissing if the response lacks it.
func (c *Client) listedOffset(
	topic string, responses []kmsg.ListOffsetsResponseTopicPartition, partition int32, ifMissing error,
) ListedOffset {
	i := sort.Search(len(responses), func(i int) bool { return responses[i].Partition >= partition })
	if i == len(responses) || responses[i].Partition != partition {
		return ListedOffset{Offset: route.NoOffset, Timestamp: -1, Err: ifMissing}
	}
	p := &responses[i]
	return ListedOffset{Offset: route.Offset(p.Offset), Timestamp: p.Timestamp, Err: c.topicError("Describe", topic, p.ErrorCode)}
}

// OffsetsForLeaderEpoch returns the end offsets of leader epochs, which callers use to detect log truncation (KIP-320).
// It returns ErrUnsupported for brokers before Kafka 2.0, whose response does not include the epoch.
func (c *Client) OffsetsForLeaderEpoch(
	ctx context.Context, broker int32, queries []EpochQuery,
) (map[route.Partition]EpochEnd, error) {
	const firstVersionWithEpoch = 1
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	index := make(map[string]int)
	for _, a := range queries {
		i, ok := index[a.Partition.Topic]
		if !ok {
			i = len(req.Topics)
			index[a.Partition.Topic] = i
			t := kmsg.NewOffsetForLeaderEpochRequestTopic()
			t.Topic = a.Partition.Topic
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		p.Partition = a.Partition.Partition
		p.CurrentLeaderEpoch = a.CurrentLeaderEpoch
		p.LeaderEpoch = a.LeaderEpoch
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, p)
	}

	resp, err := request[*kmsg.OffsetForLeaderEpochResponse](ctx, c, broker, req)
	if err != nil {
		return nil, err
	}
	if resp.Version < firstVersionWithEpoch {
		return nil, fmt.Errorf("cannot use OffsetForLeaderEpoch: %w", ErrUnsupported)
	}

	out := make(map[route.Partition]EpochEnd, len(queries))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			out[route.Partition{Topic: t.Topic, Partition: p.Partition}] = EpochEnd{
				LeaderEpoch: p.LeaderEpoch,
				End:         route.Offset(p.EndOffset),
				Err:         c.topicError("Describe", t.Topic, p.ErrorCode),
			}
		}
	}
	return out, nil
}

// DescribeProducers returns a broker's producer state for each partition (KIP-664). The result has an entry for every
// requested partition. Followers also serve this request, so the state may be stale. DescribeProducers returns
// ErrUnsupported for brokers before Kafka 2.8. The error of a partition can match ErrUnsupported too.
func (c *Client) DescribeProducers(
	ctx context.Context, broker int32, parts []route.Partition,
) (map[route.Partition]Producers, error) {
	if len(parts) == 0 {
		return map[route.Partition]Producers{}, nil
	}
	req := kmsg.NewPtrDescribeProducersRequest()
	for topic, parts := range byTopic(parts) {
		t := kmsg.NewDescribeProducersRequestTopic()
		t.Topic = topic
		t.Partitions = parts
		req.Topics = append(req.Topics, t)
	}

	resp, err := request[*kmsg.DescribeProducersResponse](ctx, c, broker, req)
	if err != nil {
		return nil, err
	}
	out := make(map[route.Partition]Producers, len(parts))
	for _, described := range resp.Topics {
		for _, p := range described.Partitions {
			active := make([]ActiveProducer, 0, len(p.ActiveProducers))
			for _, a := range p.ActiveProducers {
				active = append(active, ActiveProducer{
					ID:               a.ProducerID,
					Epoch:            int16(a.ProducerEpoch),
					LastSequence:     a.LastSequence,
					LastTimestamp:    a.LastTimestamp,
					CoordinatorEpoch: a.CoordinatorEpoch,
					InTransaction:    a.CurrentTxnStartOffset >= 0,
					TransactionStart: route.Offset(max(0, a.CurrentTxnStartOffset)),
				})
			}
			out[route.Partition{Topic: described.Topic, Partition: p.Partition}] = Producers{
				Active: active,
				Err:    c.producersError(described.Topic, p.ErrorCode),
			}
		}
	}

	for _, p := range parts {
		// Report an error, or the caller would conclude that the missing partition has no producers.
		if _, ok := out[p]; !ok {
			out[p] = Producers{Err: kerr.UnknownServerError}
		}
	}
	return out, nil
}

// producersError converts the error code of one partition. Some brokers have DescribeProducers only for some kinds of topics.
// A retry cannot help for the others, so callers must treat them as they treat a broker without the request.
func (c *Client) producersError(topic string, code int16) error {
	err := c.topicError("Read", topic, code)
	if errclass.Of(err) == errclass.Invalid {
		return fmt.Errorf("DescribeProducers request for topic %s on %s: %w: %w", topic, c.Label(), ErrUnsupported, err)
	}
	return err
}

// ActiveProducers calls DescribeProducers for each leader, and returns an entry for each partition. The argument
// leaders maps the partitions to broker IDs. A broker deletes the state of a producer after producer.id.expiration.ms.
func (c *Client) ActiveProducers(ctx context.Context, leaders map[route.Partition]int32) map[route.Partition]Producers {
	all := map[route.Partition]Producers{}
	for leader, parts := range byLeader(leaders) {
		var found map[route.Partition]Producers
		err := error(kerr.LeaderNotAvailable)
		if leader >= 0 {
			found, err = c.DescribeProducers(ctx, leader, parts)
		}
		for _, p := range parts {
			all[p] = Producers{Active: found[p].Active, Err: cmp.Or(err, found[p].Err)}
		}
	}
	return all
}

// InitProducerID obtains a new non-transactional producer ID from any broker. It retries a few times on
// COORDINATOR_LOAD_IN_PROGRESS, which a broker returns while it allocates a block of IDs.
func (c *Client) InitProducerID(ctx context.Context) (id int64, epoch int16, err error) {
	const tries = 6
	wait := backoff.New(c.cfg.RedialBackoff, c.cfg.RedialLimit)
	for {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionTimeoutMillis = math.MaxInt32 // unused without a transactional ID, but must be valid
		resp, err := request[*kmsg.InitProducerIDResponse](ctx, c, -1, req)
		if err != nil {
			return 0, 0, err
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
			return resp.ProducerID, resp.ProducerEpoch, nil
		}
		if !errors.Is(err, kerr.CoordinatorLoadInProgress) || wait.Failures() == tries {
			return 0, 0, fmt.Errorf("cannot obtain a producer ID: %w",
				c.Denied(cluster.ACLOnCluster("IdempotentWrite"), err))
		}
		if err := wait.Wait(ctx); err != nil {
			return 0, 0, err
		}
	}
}

var errPartitionMissing = errors.New("the partition is missing from the response")

// Write produces one batch with acks=all over the client's shared connection to the given leader. It is meant for
// occasional writes; the data path uses [Conn.Produce] on dedicated connections. The error matches ErrTooLarge,
// ErrRejected, a *LinkError or a retriable kerr value.
func (c *Client) Write(ctx context.Context, broker int32, partition route.Partition, records []byte) error {
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = int32(c.cfg.RequestTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic:      partition.Topic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition.Partition, Records: records}},
	}}
	resp, err := request[*kmsg.ProduceResponse](ctx, c, broker, req)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return fmt.Errorf("write to %s: %w", partition, errPartitionMissing)
	}

	err = c.ProduceError(partition.Topic, resp.Topics[0].Partitions[0].ErrorCode)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.MessageTooLarge), errors.Is(err, kerr.RecordListTooLarge):
		return fmt.Errorf("write to %s: %w: %w", partition, ErrTooLarge, err)
	case !kerr.IsRetriable(err):
		return fmt.Errorf("write to %s: %w: %w", partition, ErrRejected, err)
	}
	return fmt.Errorf("write to %s: %w", partition, err)
}

// DeleteRecords deletes the records of partitions below the given offsets, which become the log start offsets
// (KIP-107). The request has its own connection to the given leader, because the broker responds only after all
// replicas have deleted the records.
func (c *Client) DeleteRecords(ctx context.Context, leader int32, before map[route.Partition]route.Offset) error {
	conn, err := c.Dial(ctx, leader)
	if err != nil {
		return err
	}
	defer conn.Close()
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = clampMillis(c.cfg.RequestTimeout / 2)
	for name, numbers := range byTopic(slices.Collect(maps.Keys(before))) {
		topic := kmsg.DeleteRecordsRequestTopic{Topic: name}
		for _, n := range numbers {
			offset := before[route.Partition{Topic: name, Partition: n}]
			topic.Partitions = append(topic.Partitions, kmsg.DeleteRecordsRequestTopicPartition{
				Partition: n,
				Offset:    int64(offset),
			})
		}
		req.Topics = append(req.Topics, topic)
	}

	r, err := conn.Call(ctx, req)
	resp, ok := r.(*kmsg.DeleteRecordsResponse)
	if err != nil || !ok {
		return withRequestName(req, err)
	}
	for _, t := range resp.Topics {
		for _, result := range t.Partitions {
			if err := c.topicError("Delete", t.Topic, result.ErrorCode); err != nil {
				p := route.Partition{Topic: t.Topic, Partition: result.Partition}
				return fmt.Errorf("delete records of %s before offset %d: %w", p, before[p], err)
			}
		}
	}
	return nil
}

// request calls Request and converts the response to its concrete type.
func request[R kmsg.Response](ctx context.Context, c *Client, broker int32, req kmsg.Request) (resp R, err error) {
	r, err := c.Request(ctx, broker, req)
	if err != nil {
		return resp, withRequestName(req, err)
	}
	resp, ok := r.(R)
	if !ok {
		panic("BUG: unexpected response type for " + kmsg.NameForKey(req.Key()))
	}
	return resp, nil
}

// withRequestName adds the request's name to a bare context error. All other errors already describe what failed.
func withRequestName(req kmsg.Request, err error) error {
	if err != context.Canceled && err != context.DeadlineExceeded { //nolint:errorlint // wrapped ones are described
		return err
	}
	return fmt.Errorf("%s request: %w", kmsg.NameForKey(req.Key()), err)
}

func byTopic(parts []route.Partition) map[string][]int32 {
	out := make(map[string][]int32)
	for _, p := range parts {
		out[p.Topic] = append(out[p.Topic], p.Partition)
	}
	return out
}

// byLeader groups partitions by the IDs of their leaders.
func byLeader(leaders map[route.Partition]int32) map[int32][]route.Partition {
	out := make(map[int32][]route.Partition)
	for p, leader := range leaders {
		out[leader] = append(out[leader], p)
	}
	return out
}
