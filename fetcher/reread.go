package fetcher

import (
	"errors"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// This file connects LogIdentity to the fetch loops. To detect a recreated topic, a loop fetches a previously read
// batch again. That fetch (a reread) is an ordinary partition entry with an earlier offset, so it needs no separate
// request.

var errRecreated = errors.New("the source topic was probably recreated: " +
	"it no longer contains the fetched batches (the broker has no topic IDs)")

func recreatedError() *route.PartitionError {
	return &route.PartitionError{
		Class:      route.SourceChanged,
		Code:       route.CodeTopicRecreated,
		Err:        errRecreated,
		LogOffsets: noLogOffsets,
	}
}

// planReread decides whether the partition must be checked for a recreated topic. If so, it sets the fetch offset in demand
// to the offset of a previously read batch.
func (l *loop) planReread(partSlot *slot, demand *fetchDemand, at *placement) {
	partSlot.reread = reread{}
	id := partSlot.m.identity
	if id == nil {
		return
	}
	switch {
	case !at.id.IsZero(): // no check is needed: the broker now reports topic IDs, and a recreated topic gets a new ID
	case l.hot:
		id.hotFetch(time.Now(), l.f.cfg.ColdWait)
	default:
		id.paused()
	}
	partSlot.reread = id.nextReread(demand.at.Offset)
	if partSlot.reread.active {
		demand.at = route.Position{Offset: partSlot.reread.offset, LeaderEpoch: -1}
	}
}

// verify checks that a partition's response does not come from a recreated topic, and reports whether the response may
// be passed to the lane.
func (l *loop) verify(partSlot *slot, rp *kmsg.FetchResponseTopicPartition, extent route.LogOffsets, now time.Time) bool {
	m := partSlot.m
	if m.identity == nil {
		return true
	}
	if m.owner.Load() != l {
		l.drop(partSlot) // the partition has moved to another fetch loop, which fetches the same offset again
		return false
	}
	if partSlot.reread.active {
		return l.afterReread(partSlot, rp, extent, now)
	}
	ok, err := m.identity.admit(!l.hot && len(rp.RecordBatches) > 0 && partSlot.sent.id.IsZero())
	switch {
	case err != nil:
		l.report(partSlot, &route.PartitionError{Class: route.SourceChanged, Code: codeDiverged, Err: err, LogOffsets: extent})
	case !ok:
		l.lastData = now
		l.warm(partSlot, now)
	}
	return ok
}

// afterReread handles the response to a check for a recreated topic. The check fetches a previously read batch again. afterReread
// returns true if the batches after that batch can be processed as a normal Fetch response.
func (l *loop) afterReread(partSlot *slot, rp *kmsg.FetchResponseTopicPartition, extent route.LogOffsets, now time.Time) bool {
	part := partSlot.m
	offset := partSlot.sent.at.Offset
	partSlot.limit = l.limit(extent)
	current, err := batchAt(rp.RecordBatches, offset)
	found := aboveHighWatermark
	switch {
	case err != nil:
		l.handleCorruption(partSlot, offset, codeCorrupt, err)
		return false
	case current != nil:
		found = part.identity.inspect(partSlot.reread, current)
		l.lastData = now
	case extent.End > offset:
		// The broker returned no batch for this partition. Either other partitions have filled the response, or
		// compaction has removed all remaining records. The loop keeps fetching this offset until the broker returns a
		// batch.
		if extent.End >= partSlot.reread.position {
			part.extent(l, extent)
		}
		return false
	}

	l.warm(partSlot, now)
	result := part.identity.afterReread(partSlot.reread, found)
	switch {
	case result == logRecreated:
		l.report(partSlot, recreatedError())
	case result == logUnchanged && extent.End >= partSlot.reread.position:
		part.recordSuccess()
		partSlot.extent = extent
		part.extent(l, extent)
		return found == sameBatch && current.NextOffset() == partSlot.reread.position
	case current == nil || result == logTruncated:
		l.session.renew() // start a new fetch session, because the existing session omits unchanged partitions
	}
	return false
}

// batchAt returns the first complete batch that ends at or after offset, or nil if there is none.
func batchAt(records []byte, offset route.Offset) (batch.Batch, error) {
	for {
		b, rest, err := batch.Next(records)
		if errors.Is(err, io.EOF) || errors.Is(err, batch.ErrTruncated) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		if err := b.Check(); err != nil {
			return nil, err
		}
		if b.NextOffset() > offset {
			return b, b.CheckCRC()
		}
		records = rest
	}
}

// resolve handles a fetch offset that is outside the range of the log. x has the log's start and end offsets. resolve
// returns the error for the lane, or nil if the partition should be fetched again.
func (r outOfRange) resolve(x route.LogOffsets, cause *route.PartitionError) *route.PartitionError {
	id := r.m.identity
	beyondEnd := r.at.Offset > x.End
	if !r.reread.active {
		if beyondEnd && id.beyondLogEnd() {
			return nil
		}
		return cause
	}
	found := noEvidence
	if beyondEnd {
		found = aboveLogEnd
	}
	if id.afterReread(r.reread, found) == logRecreated {
		return recreatedError()
	}
	return nil
}
