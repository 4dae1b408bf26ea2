package producer

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// item is one lane's batch in a request.
type item struct {
	slot  *Slot
	batch batch.Batch
}

// request holds a Produce request from when it is built until its response arrives. Request objects are reused.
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
	r.items = append(r.items, item{s, b})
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
	if topic := r.items[0].slot.target.Topic; slices.ContainsFunc(r.items, func(i item) bool { return i.slot.target.Topic != topic }) {
		slices.SortStableFunc(r.items, func(a, b item) int { return strings.Compare(a.slot.target.Topic, b.slot.target.Topic) })
	}
	r.wire.Timeout = cfg.RequestTimeout
	r.wire.Batches = r.wire.Batches[:0]
	for i := range r.items {
		it := &r.items[i]
		t := it.slot.target
		r.wire.Batches = append(r.wire.Batches, wire.ProduceBatch{Topic: t.Topic, Partition: t.Partition, Records: it.batch})
	}
	r.sent = time.Now()
}

// complete delivers the result of each batch to its partition. It is called exactly once, normally by the connection's
// reader goroutine. If the request could not be queued, the sender goroutine calls it instead.
func (r *request) complete(resp *kmsg.ProduceResponse, err error) {
	now := time.Now()
	trip := now.Sub(r.sent)
	r.link.complete(r, now, trip, resp)
	var f *route.PartitionError
	a := response{resp: resp}
	if err != nil {
		f = classify(err)
	} else {
		a.count()
	}
	for i := range r.items {
		it := &r.items[i]
		base, partitionErr := route.NoOffset, f
		switch {
		case partitionErr != nil:
		case a.entries < len(r.items) && r.batchCount(it.slot.target) > 1:
			// The request has two batches for this partition, so the result in the response could belong to either
			// batch.
			partitionErr = missingEntry()
		default:
			base, partitionErr = a.take(r.link.p.client, it.slot.target)
		}
		if partitionErr != nil {
			r.link.p.metrics.errors.WithLabelValues(partitionErr.Code).Inc()
		}
		it.slot.lane.HandleResponse(base, partitionErr)
		if it.slot.inFlight.Add(-1) == 0 && it.slot.waitsForResponses.Swap(false) {
			it.slot.Wake()
		}
		if it.slot.dedicated.Load() {
			it.slot.fast.Store(err == nil && trip < r.link.p.cfg.Late)
		}
	}
	r.link.p.recycle(r)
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

// response wraps a Produce response so that each partition entry is used for only one batch.
type response struct {
	resp    *kmsg.ProduceResponse
	entries int
	next    int // start of the next search; responses usually keep the request's order
}

func (a *response) count() {
	for i := range a.resp.Topics {
		a.entries += len(a.resp.Topics[i].Partitions)
	}
}

// taken is a placeholder partition number. It marks an entry of a Produce response as used, so that the entry cannot
// match a second batch.
const taken = -1

// take returns the base offset and the error of a partition, and marks its entry as used.
func (a *response) take(client *wire.Client, p route.Partition) (route.Offset, *route.PartitionError) {
	for k := range a.entries {
		at := (a.next + k) % a.entries
		t, i := 0, at
		for i >= len(a.resp.Topics[t].Partitions) {
			i -= len(a.resp.Topics[t].Partitions)
			t++
		}
		if e := &a.resp.Topics[t].Partitions[i]; e.Partition == p.Partition && a.resp.Topics[t].Topic == p.Topic {
			a.next, e.Partition = at+1, taken
			if e.ErrorCode == 0 {
				return route.Offset(e.BaseOffset), nil
			}
			return route.Offset(e.BaseOffset), classify(client.ProduceError(p.Topic, e.ErrorCode))
		}
	}
	return route.NoOffset, missingEntry()
}

// missingEntry returns the error for a batch that has no entry in the response.
func missingEntry() *route.PartitionError {
	return &route.PartitionError{Class: route.Ambiguous, Code: "NO_ANSWER", Err: errMissingEntry}
}
