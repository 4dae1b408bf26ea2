package fetcher

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// handleResponse processes the response to the last request. buffer holds the record batches.
func (l *loop) handleResponse(ctx context.Context, resp *kmsg.FetchResponse, buffer *slab.Slab) {
	if resp.ErrorCode != 0 {
		l.handleTopLevelError(ctx, resp.ErrorCode)
		return
	}
	l.succeeded()
	l.session.advance(resp.SessionID)
	now := time.Now()
	l.f.responses.add(now, l.f.coldWait()+l.f.cfg.Linger)
	for i := range resp.Topics {
		t := &resp.Topics[i]
		name := t.Topic
		if name == "" {
			name = l.session.names[t.TopicID]
		}
		for j := range t.Partitions {
			rp := &t.Partitions[j]
			sl := l.slots[route.Partition{Topic: name, Partition: rp.Partition}]
			if sl == nil || sl.m == nil || !sl.listed || resp.Version > 12 && sl.sent.id != t.TopicID {
				continue // the partition was removed, or the topic was recreated
			}
			l.handlePartition(sl, rp, buffer, now)
		}
	}

	l.resize(buffer, resp.ThrottleMillis > 0)
	if broughtData := l.lastData.Equal(now); broughtData && !l.hot {
		l.warmWaiting(now)
	}
	if len(l.ranges) > 0 {
		ranges := l.ranges
		l.ranges = nil
		l.f.wg.Go(func() { l.f.checkOutOfRange(ctx, ranges) })
	}
}

// handleTopLevelError handles an error code that applies to the whole Fetch response.
func (l *loop) handleTopLevelError(ctx context.Context, code int16) {
	l.f.metrics.errors.WithLabelValues(codeName(code)).Inc()
	l.session.renew()
	switch code {
	case kerr.FetchSessionIDNotFound.Code, kerr.InvalidFetchSessionEpoch.Code, kerr.FetchSessionTopicIDError.Code:
		// The session was evicted, a response was lost, or the topics were assigned IDs. A new session fixes all three,
		// so the first retry is immediate. Repeated errors back off to avoid a busy loop.
		if l.backoff.Failures() == 0 {
			l.backoff.Next()
			return
		}
	case kerr.UnknownTopicID.Code, kerr.InconsistentTopicID.Code:
		// A topic was recreated. Brokers before 3.3 fail the whole fetch in that case, so refresh the metadata to find
		// the topic.
		l.f.router.post(routerMessage{kind: routeBrokerLost, broker: l.fetcher.broker})
	default:
		l.f.deps.Log.Debug("source broker rejected a Fetch request; retrying",
			"broker", l.fetcher.broker, "error", codeName(code))
	}
	_ = l.backoff.Wait(ctx) // fails only if ctx has ended
}

// handlePartition processes one partition of a response.
func (l *loop) handlePartition(partSlot *slot, rp *kmsg.FetchResponseTopicPartition, sl *slab.Slab, now time.Time) {
	switch {
	case rp.ErrorCode != 0:
		l.handlePartitionError(partSlot, rp.ErrorCode)
		return
	case rp.PreferredReadReplica >= 0 && rp.PreferredReadReplica != l.fetcher.broker && l.f.cfg.Rack != "":
		if partSlot.m.release(l) {
			l.f.router.post(routerMessage{kind: routeReplica, m: partSlot.m, broker: rp.PreferredReadReplica})
		}
		l.drop(partSlot)
		return
	}

	extent := route.LogOffsets{
		Start:      route.Offset(rp.LogStartOffset),
		LastStable: route.Offset(rp.LastStableOffset),
		End:        route.Offset(rp.HighWatermark),
	}
	if d := rp.DivergingEpoch; d.EndOffset >= 0 {
		l.diverged(partSlot, &DivergedError{d.Epoch, route.Offset(d.EndOffset)}, extent)
		return
	}
	if !l.verify(partSlot, rp, extent, now) {
		return
	}

	partSlot.m.recordSuccess()
	changed := extent != partSlot.extent
	partSlot.extent = extent
	partSlot.limit = l.limit(extent)
	if len(rp.RecordBatches) == 0 {
		lagging := partSlot.sent.at.Offset < partSlot.limit
		l.progress.add(false, lagging)
		if lagging && !l.hot { // the hot loop finds out whether the reads are slow
			l.warm(partSlot, now)
		}
		if changed {
			partSlot.m.extent(l, extent)
		}
		return
	}

	from := max(partSlot.sent.at.Offset, partSlot.reread.position)
	end, err := l.filter(from, rp)
	l.progress.batches += len(l.batches)
	l.progress.add(end.Offset > from, end.Offset < partSlot.limit)
	if end.Offset > from {
		extent.Compacted = l.compacted
		if !partSlot.m.append(l, delivery{partSlot.generation, sl, l.batches, end, extent, l.marks}) {
			l.drop(partSlot) // another fetch loop owns the partition now and fetches these records again
			return
		}
		l.lastData = now
		l.warm(partSlot, now)
	}
	clear(l.batches)
	if err != nil {
		l.handleCorruption(partSlot, end.Offset, codeCorrupt, err)
	}
}

// warm records that a partition has data, and moves it to the loop for active partitions or keeps it there.
func (l *loop) warm(s *slot, now time.Time) {
	s.lastData = now
	l.markDirty(s)
	if !l.hot {
		s.m.offer(l, l.fetcher.hot)
	} else if s.leaving != nil {
		s.m.cancelOffer(l, s.leaving)
		s.leaving = nil
	}
}

// warmWaiting moves lagging partitions from the fetch loop for idle partitions to the fetch loop for active partitions.
// The idle loop uses small responses, so it would catch up only one partition at a time. All partitions are checked,
// because an incremental Fetch response may omit the lagging partitions.
func (l *loop) warmWaiting(now time.Time) {
	for _, s := range l.slots {
		if s.lagging() {
			l.warm(s, now)
		}
	}
}

// handlePartitionError acts on a partition's error code.
func (l *loop) handlePartitionError(partSlot *slot, code int16) {
	name := codeName(code)
	l.f.metrics.errors.WithLabelValues(name).Inc()
	err := l.f.deps.Client.Denied(cluster.TopicACL("Read", partSlot.m.p.Topic), kerr.ErrorForCode(code))
	action, class := classify(code)
	if action == actionCheckRange && partSlot.m.placement.Load().leader != l.fetcher.broker {
		action = actionReroute // a follower may lag, so only the leader's response counts (KIP-392)
	}
	switch action {
	case actionRefetch:
		l.handleCorruption(partSlot, partSlot.sent.at.Offset, name, err)
	case actionReport:
		l.report(partSlot, &route.PartitionError{Class: class, Code: name, Err: err, LogOffsets: noLogOffsets})
	case actionCheckRange:
		if partSlot.m.park(l) {
			l.ranges = append(l.ranges, outOfRange{
				m:          partSlot.m,
				broker:     l.fetcher.broker,
				at:         partSlot.sent.at,
				generation: partSlot.generation,
				reread:     partSlot.reread,
			})
		}
		l.drop(partSlot)
	default:
		if action == actionRenewSession {
			l.session.renew()
		}
		l.reroute(partSlot, name)
	}
}

// reroute returns the partition to the router for a new metadata lookup.
func (l *loop) reroute(s *slot, name string) {
	l.f.deps.Log.Debug("fetch failed; refreshing partition metadata",
		"topic", s.p.Topic, "partition", s.p.Partition, "broker", l.fetcher.broker, "error", name)
	s.m.recordFailure(name)
	if s.m.release(l) {
		l.f.router.post(routerMessage{kind: routeStale, m: s.m})
	}
	l.drop(s)
}

// diverged handles a diverging epoch in a Fetch response: the broker's log differs from the records already read.
func (l *loop) diverged(s *slot, e *DivergedError, x route.LogOffsets) {
	switch {
	case s.m.placement.Load().leader != l.fetcher.broker:
		l.reroute(s, codeDiverged) // a follower may lag, so only the leader's response counts (KIP-392)
	case e.End >= s.sent.at.Offset:
		// No fetched record was lost. The broker just has no entry for the leader epoch. That happens when a replica
		// was built from a compacted log that no longer had records of that epoch. Fetch again without the last fetched
		// epoch.
		s.m.omitEpoch(s.sent.at)
		l.markDirty(s)
	default:
		l.report(s, &route.PartitionError{Class: route.SourceChanged, Code: codeDiverged, Err: e, LogOffsets: x})
	}
}

// handleCorruption fetches a corrupt batch once more over a new connection, because it may have been corrupted in
// transit. If the same offset fails again, it reports the error to the lane.
func (l *loop) handleCorruption(s *slot, at route.Offset, code string, err error) {
	if s.corruptAt != at {
		l.f.deps.Log.Warn("corrupt batch from source; fetching it again",
			"topic", s.p.Topic, "partition", s.p.Partition, "offset", int64(at), "error", err)
		s.corruptAt = at
		l.mustReconnect = true
		l.markDirty(s)
		return
	}
	s.corruptAt = route.NoOffset
	l.report(s, &route.PartitionError{Class: route.Corrupt, Code: code, Err: err, LogOffsets: s.extent})
}

// report passes a fetch error to the partition's Lane. The error is dropped if the fetch offset was rewound after the
// request was sent.
func (l *loop) report(s *slot, f *route.PartitionError) {
	if s.m.fail(l, s.generation, f) != outdated {
		l.drop(s)
		return
	}
	l.markDirty(s)
}
