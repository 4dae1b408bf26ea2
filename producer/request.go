package producer

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// item is one lane's part of a request: either a batch or markers.
type item struct {
	slot    *Slot
	batch   batch.Batch
	markers offsets.Markers
}

// request holds a Produce or WriteTxnMarkers request from when it is built until its response arrives.
// Produce requests are reused.
type request struct {
	link     *link
	items    []item
	size     int
	overhead int  // upper bound for the request's size in bytes, excluding the batches
	alone    bool // no other request was in flight when this request was sent
	sent     time.Time
	wire     wire.Produce
	done     func(*kmsg.ProduceResponse, error) // the method value r.complete, created once to avoid an allocation per request
}

func (r *request) add(s *Slot, b batch.Batch) {
	r.items = append(r.items, item{slot: s, batch: b})
	r.size += len(b)
	r.overhead += wire.BatchOverhead(s.target.Topic)
	s.inFlight.Add(1)
}

func (r *request) has(target route.Partition) bool {
	for i := range r.items {
		if r.items[i].slot.target == target {
			return true
		}
	}
	return false
}

// seal prepares the request for sending. It groups the batches by topic.
func (r *request) seal(cfg Config) {
	topic := r.items[0].slot.target.Topic
	if slices.ContainsFunc(r.items, func(i item) bool { return i.slot.target.Topic != topic }) {
		slices.SortStableFunc(r.items, func(a, b item) int {
			return strings.Compare(a.slot.target.Topic, b.slot.target.Topic)
		})
	}
	r.wire.Timeout = cfg.RequestTimeout
	r.wire.Batches = r.wire.Batches[:0]
	for i := range r.items {
		it := &r.items[i]
		t := it.slot.target
		r.wire.Batches = append(r.wire.Batches, wire.ProduceBatch{Topic: t.Topic, Partition: t.Partition, Records: it.batch})
	}
}

// complete delivers the result of each batch to its partition. It is called exactly once, normally by the connection's
// reader goroutine. If the request could not be queued, the sender goroutine calls it instead.
func (r *request) complete(resp *kmsg.ProduceResponse, err error) {
	now := time.Now()
	trip := now.Sub(r.sent)
	r.link.complete(r, now, trip, resp)
	var f *route.PartitionError
	var result response
	if err != nil {
		f = classify(err)
	} else {
		result = newResponse(resp)
	}
	for i := range r.items {
		it := &r.items[i]
		base := route.NoOffset
		partitionErr := f
		switch {
		case partitionErr != nil:
		case len(result) < len(r.items) && r.batchCount(it.slot.target) > 1:
			// The request has two batches for this partition, so the result in the response could belong to either
			// batch.
			partitionErr = missingEntry()
		default:
			base, partitionErr = result.take(r.link.p.client, it)
		}
		r.deliver(it, base, partitionErr, err == nil && trip < r.link.p.cfg.Late)
	}
	r.link.delivered()
	r.link.p.recycle(r)
}

// deliver passes the result of an item to its lane. fast is true if the broker has responded in time.
func (r *request) deliver(it *item, offset route.Offset, f *route.PartitionError, fast bool) {
	s := it.slot
	if f != nil {
		r.link.p.metrics.errors.WithLabelValues(f.Code).Inc()
	}
	if it.batch != nil {
		s.lane.HandleResponse(offset, f)
	} else {
		s.lane.HandleMarkers(offset, f)
	}
	if s.inFlight.Add(-1) == 0 && s.waitsForResponses.Swap(false) {
		s.Wake()
	}
	if s.dedicated.Load() {
		s.fast.Store(fast)
	}
}

// sendMarkers sends a request whose items are markers, and delivers the results when they arrive.
func (r *request) sendMarkers(ctx context.Context, conn *wire.Conn) {
	var all []wire.Marker
	var list []route.Partition
	for _, it := range r.items {
		for range it.markers.Count {
			all = append(all, wire.Marker{
				Partition:        it.slot.target,
				ProducerID:       it.markers.ProducerID,
				CoordinatorEpoch: it.markers.CoordinatorEpoch,
			})
		}
		if it.markers.ListEnd {
			list = append(list, it.slot.target)
		}
	}

	conn.WriteMarkers(ctx, all, list, func(failed map[route.Partition]error, ends map[route.Partition]wire.ListedOffset) {
		now := time.Now()
		trip := now.Sub(r.sent)
		r.link.complete(r, now, trip, nil)
		for i := range r.items {
			it := &r.items[i]
			end := route.NoOffset
			f := classify(failed[it.slot.target])
			if f == nil && it.markers.ListEnd {
				end = ends[it.slot.target].Offset
			} else if f != nil && wire.MarkersRefused(f.Err) {
				f.Class = route.Rejected
			}
			r.deliver(it, end, f, f == nil && trip < r.link.p.cfg.Late)
		}
		r.link.delivered()
	})
}

// batchCount returns the number of batches for a target partition.
func (r *request) batchCount(target route.Partition) (n int) {
	for i := range r.items {
		if r.items[i].slot.target == target {
			n++
		}
	}
	return n
}

// response has the partition entries of a Produce response, sorted by partition. A broker returns them in the order of a
// hash map, so a linear search would take seconds for a request with thousands of partitions.
type response []responseEntry

type responseEntry struct {
	target route.Partition
	result *kmsg.ProduceResponseTopicPartition // nil after a batch has used it
}

func newResponse(resp *kmsg.ProduceResponse) (entries response) {
	for i := range resp.Topics {
		topic := &resp.Topics[i]
		entries = slices.Grow(entries, len(topic.Partitions))
		for j := range topic.Partitions {
			result := &topic.Partitions[j]
			entries = append(entries, responseEntry{route.Partition{Topic: topic.Topic, Partition: result.Partition}, result})
		}
	}
	// The entries of two batches for one partition must keep their order.
	slices.SortStableFunc(entries, func(a, b responseEntry) int { return a.target.Compare(b.target) })
	return entries
}

// take returns the base offset and the error of a batch. Each entry is used for only one batch.
func (r response) take(client *wire.Client, it *item) (route.Offset, *route.PartitionError) {
	target := it.slot.target
	i, _ := slices.BinarySearchFunc(r, target, func(e responseEntry, p route.Partition) int { return e.target.Compare(p) })
	for i < len(r) && r[i].target == target && r[i].result == nil {
		i++
	}
	if i == len(r) || r[i].target != target {
		return route.NoOffset, missingEntry()
	}

	result := r[i].result
	r[i].result = nil
	if result.ErrorCode != 0 {
		return route.Offset(result.BaseOffset), classify(client.ProduceError(target.Topic, result.ErrorCode))
	}
	if result.LogAppendTime > 0 {
		it.slot.lane.HandleTimestamp(result.LogAppendTime)
	}
	return route.Offset(result.BaseOffset), nil
}

// missingEntry returns the error for a batch that has no entry in the response.
func missingEntry() *route.PartitionError {
	return &route.PartitionError{Class: route.Ambiguous, Code: "NO_ANSWER", Err: errMissingEntry}
}
