package mirror

import (
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// minFetch is the smallest fetch size of a lane, in bytes. A broker returns no data for a partition whose next batch
// exceeds the requested size, unless the partition is the first in the response (KIP-74). Requesting less than a
// typical batch would waste round trips.
const minFetch = 64 << 10

// fetchQueue holds a partition's fetch position, and the fetched batches that have not been prepared for sending yet.
type fetchQueue struct {
	splitBytes int // larger batches are split because they do not fit into a request; 0 = unlimited

	position     route.Offset // next source offset to fetch
	epoch        int32        // the source's leader epoch of the record before position; -1 if unknown
	handled      route.Offset // source offset after the last entry that was prepared for sending
	handledEpoch int32        // the source's leader epoch of the last record that was prepared for sending
	generation   uint32       // incremented when the position is reset; responses for an older generation are dropped
	entries      []entry
	held         int64 // bytes in the fetch queue and the send queue
	withheld     bool  // Want returned 0 bytes, so the fetcher must be woken when the lane has capacity again
	err          *route.PartitionError
	retried      bool // a fetch is being retried after an error, and the source has not responded yet
	extent       route.LogOffsets
	requestedAt  time.Time     // when Want last returned a fetch size above 0
	gap          route.Offset  // the source has deleted the records from position up to this offset; 0 = no gap
	reportedGap  span          // the range of deleted source offsets in the latest source_truncated event
	awaitCommit  route.Offset  // fetching waits until this offset, which follows deleted records, is committed; 0 = no wait
	lookupSince  time.Time     // when the pending lookup of producer IDs for loop detection began; zero if there is none
	rejected     rejectedRange // the batch or record that the target has rejected
	epochs       leaderEpochs
	// stalledSince is when fetching stopped because the target was slow or failing. idleSince is when the partition
	// became idle.
	stalledSince, idleSince time.Time
}

// span is the half-open range of source offsets [from, to).
type span struct{ from, to route.Offset }

// Want returns the parameters of the partition's next fetch: the offset with its leader epoch, the generation number to
// pass to Append or Fail, and the maximum size in bytes. A size of 0 means that the partition must not be fetched now;
// Wakers.Source is called when that changes. The fetcher calls Want immediately before each fetch.
func (l *Lane) Want() (at route.Position, generation uint32, maxBytes int32) {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	capacity := l.capacityLocked(now)
	l.in.withheld = capacity == 0
	if capacity > 0 {
		l.in.requestedAt = now
	} else {
		l.activateLocked()
	}
	return route.Position{Offset: l.in.position, LeaderEpoch: l.in.epoch}, l.in.generation, int32(capacity)
}

// capacityLocked returns how many bytes may be fetched for the partition now. It returns 0 while requests to the target
// are failing, because the partitions of one dead broker would otherwise use up the worker's memory.
func (l *Lane) capacityLocked(now time.Time) int64 {
	switch {
	case l.heldLocked(), l.closing, l.in.err != nil, l.takeover.State() == takeover.Halted, l.in.gap > 0, l.in.awaitCommit > 0, !l.in.lookupSince.IsZero(), l.in.rejected.blocks(l.in.position):
		return 0
	case l.takeover.State() == takeover.Querying && l.takeover.Failures() > 0, l.takeover.State() == takeover.Failing:
		return 0
	}
	due, most := l.rateAllowsLocked(now)
	if !due {
		return 0
	}
	capacity := l.freeBytesLocked(now, most)
	if capacity == 0 && l.reconcileNeedsRecordsLocked() {
		return minFetch
	}
	return capacity
}

// freeBytesLocked returns the size of a fetch that fits into the lane's buffer, or 0 if the buffer is full. most limits
// the size of the buffer.
func (l *Lane) freeBytesLocked(now time.Time, most int64) int64 {
	if batches := l.stream.cfg.LaneBatches; batches > 0 && len(l.in.entries)+l.out.queue.len() >= batches {
		return 0
	}
	limit := min(l.meter.limit(now, l.stream.cfg.LaneBytes), most)
	if l.takeover.State() == takeover.Confirming && l.takeover.Stuck(now) {
		limit = minFetch // one batch is enough to retry the Produce request
	}
	capacity := limit - l.in.held
	if l.in.held > 0 && capacity < max(limit/4, min(limit/2, worthFetching)) {
		return 0 // wait for more capacity, because many small fetches are expensive for the brokers
	}
	return max(capacity, minFetch)
}

// wakeFetcherLocked wakes the fetcher if Want last returned 0 bytes and the lane has capacity again.
func (l *Lane) wakeFetcherLocked(now time.Time) {
	if l.in.withheld && l.capacityLocked(now) > 0 {
		l.in.withheld = false
		l.wake.Source()
	}
}

// Append adds fetched batches to the queue in offset order. next is the position after everything that the fetcher has
// read, including filtered ranges such as aborted transactions. The batches point into the buffer s. The lane adds a
// reference to s for each batch that it keeps, and the caller keeps its own reference. The call is ignored if the fetch
// position was reset after Want returned generation.
func (l *Lane) Append(generation uint32, s *slab.Slab, batches []batch.Batch, next route.Position, x route.LogOffsets) {
	now := l.stream.now()
	l.lock()
	defer l.mu.Unlock()
	if generation != l.in.generation || l.closing {
		return
	}
	in := &l.in
	in.extent = x
	if l.awaitLoopFilterLocked(now, batches) {
		l.sourceRespondedLocked(now)
		return
	}
	bytes, records, before := int64(0), int64(0), len(in.entries)
	in.entries = slices.Grow(in.entries, len(batches))
	for _, b := range batches {
		if b.NextOffset() <= in.position {
			continue // already queued; a fetch response can start before the position
		}
		if in.rejected.blocks(b.BaseOffset()) {
			break
		}
		in.epochs.add(b.LeaderEpoch(), b.BaseOffset())
		if l.isLoopedLocked(b) {
			continue
		}
		s.Retain(1)
		end := in.rejected.clamp(b.NextOffset())
		in.entries = append(in.entries, entry{batch: b, slab: s, first: b.BaseOffset(), next: end, epoch: b.LeaderEpoch(), fetched: now})
		in.position, in.epoch = end, b.LeaderEpoch()
		bytes += int64(len(b))
		records += int64(b.Records())
	}
	if kept := len(in.entries) - before; kept > freeEntries {
		s.Charge(int64(kept) * batch.PieceOverhead) // the entry of a tiny batch can be larger than the batch
	}
	for _, p := range l.limiters {
		p.charge(records, bytes)
	}
	if in.rejected.blocks(next.Offset) {
		next = route.Position{Offset: in.rejected.first, LeaderEpoch: -1}
	}
	if next.Offset > in.position {
		in.entries = append(in.entries, entry{first: in.position, next: next.Offset, epoch: next.LeaderEpoch, fetched: now})
		in.position, in.epoch = next.Offset, next.LeaderEpoch
	}
	in.held += bytes
	l.sourceRespondedLocked(now)
	if bytes > 0 && !in.requestedAt.IsZero() {
		l.meter.fetched(now.Sub(in.requestedAt))
		in.requestedAt = time.Time{}
	}
	if l.scheduleLocked(); l.merging.waiting && l.waitsLocked() {
		detach(in.entries[before:])
	}
}

// isLoopedLocked reports whether another route copied the batch from this lane's target. Copying it back would create a
// replication loop, so the lane skips it as it skips an aborted batch.
func (l *Lane) isLoopedLocked(b batch.Batch) bool {
	if l.plan.LoopFilter == nil {
		return false
	}
	returned, _ := l.plan.LoopFilter.Copies(b.ProducerID())
	if returned {
		l.counts.returned.Add(float64(b.Records()))
	}
	return returned
}

// awaitLoopFilterLocked reports whether any fetched batch has an unknown producer ID. Such an ID must be looked up to
// detect a replication loop. In that case the lane discards the batches that are not prepared for sending yet, and
// fetches them again after the lookup. It also increments the fetch generation, so that a caller such as package spill
// can see that the batches were not accepted.
func (l *Lane) awaitLoopFilterLocked(now time.Time, batches []batch.Batch) bool {
	if l.plan.LoopFilter == nil {
		return false
	}
	var unknown []int64
	bytes, records := int64(0), int64(0)
	for _, b := range batches {
		if _, known := l.plan.LoopFilter.Copies(b.ProducerID()); !known && !slices.Contains(unknown, b.ProducerID()) {
			unknown = append(unknown, b.ProducerID())
		}
		bytes += int64(len(b))
		records += int64(b.Records())
	}
	if unknown == nil {
		return false
	}
	for _, p := range l.limiters {
		p.charge(records, bytes) // the fetch counts against the rate limits, although it will be repeated
	}
	l.in.lookupSince = now
	l.rereadLocked()
	l.plan.LoopFilter.Ask(unknown, l.loopFilterReady)
	return true
}

// loopFilterReady resumes fetching after the producer IDs have been looked up for replication loop detection.
func (l *Lane) loopFilterReady() {
	l.lock()
	defer l.mu.Unlock()
	l.in.lookupSince = time.Time{}
	l.wake.Source()
}

// scheduleLocked adds the lane to its stream's work queue if fetched batches are waiting to be prepared for sending.
func (l *Lane) scheduleLocked() {
	due := !l.queued && len(l.in.entries) > 0
	if l.merging.waiting = due && l.awaitsMergeLocked(); due && !l.merging.waiting {
		l.queued = true
		l.stream.notify(l)
	}
}

// Extent updates the source's log offsets from a fetch response without records.
func (l *Lane) Extent(x route.LogOffsets) {
	now := l.stream.now()
	l.lock()
	defer l.mu.Unlock()
	l.in.extent = x
	l.sourceRespondedLocked(now)
}

// sourceRespondedLocked processes any successful fetch response. It updates the lag. If the partition was halted by a
// source error, it reports the recovery.
func (l *Lane) sourceRespondedLocked(now time.Time) {
	l.updateLagLocked(now)
	l.in.retried = false
	if l.pos.stopped {
		l.pos.stopped, l.pos.halted = false, true // so that partition_recovered is emitted
	}
	l.clearErrorLocked()
}

// clearErrorLocked emits the partition_recovered event for a halted partition. It does so only if the partition is
// replicating again or has nothing to send.
func (l *Lane) clearErrorLocked() {
	if l.pos.halted && (l.takeover.State() == takeover.Replicating || l.caughtUpLocked()) {
		l.reportRecoveryLocked()
	}
}

// Fail reports a source error that the fetcher cannot resolve by retrying. The lane stops fetching, but still sends the
// batches that it has. The call is ignored if the fetch position was reset after Want returned generation.
func (l *Lane) Fail(generation uint32, f *route.PartitionError) {
	l.lock()
	defer l.mu.Unlock()
	if generation != l.in.generation || l.closing {
		return
	}
	if f.Code == CodeOutOfRange && f.LogOffsets.Start > l.in.position && f.LogOffsets.Start >= 0 {
		l.truncatedLocked(f.LogOffsets)
		return
	}
	if f.Code == codeDiverged || f.Code == CodeOutOfRange {
		l.reportDivergedLocked(l.in.position, f)
		f = l.applyDivergedPolicyLocked(f)
	}
	if f.Code == route.CodeTopicRecreated {
		l.bumpEpochLocked(EpochBump{Cause: RecreatedWithoutID, Reason: f.Error()})
	}
	if f.Class == route.SourceChanged && (f.Code == codeNoTopic || f.Code == codeOtherTopic || f.Code == route.CodeTopicRecreated) {
		l.in.extent, l.pos.listed = unknownExtent(), route.NoOffset // these offsets belong to the deleted topic
	}
	l.in.err = f
	if f.Class == route.SourceChanged && f.Code == codeNoTopic {
		l.sourceDeletedLocked(f)
		return
	}
	l.pos.stopped = false
	l.reportHaltLocked(f)
}

// ReasonDeleted is the status reason of a partition in the state Stopped.
const ReasonDeleted = "the source topic or partition no longer exists"

// sourceDeletedLocked emits the topic_deleted event once and applies the route.on.deleted policy.
func (l *Lane) sourceDeletedLocked(f *route.PartitionError) {
	severity, reported := events.Error, l.pos.halted
	if l.plan.On.Deleted == Stop {
		severity, reported = events.Warning, l.pos.stopped
	}
	if !reported {
		l.emit(events.Of(l.plan.Source, events.TopicDeleted, severity, ReasonDeleted).Because(f.Error()))
	}
	if l.plan.On.Deleted == Stop {
		l.pos.stopped = true
		return
	}
	l.reportHaltLocked(f)
}

// reportDivergedLocked emits the source_diverged event for an offset, unless the partition is already halted.
func (l *Lane) reportDivergedLocked(at route.Offset, f *route.PartitionError) {
	if !l.pos.halted {
		l.emit(events.Of(l.plan.Source, events.SourceDiverged, events.Error, "the source log has diverged: it no longer has records that were already read").Range(at, at).Because(f.Error()))
	}
}

func unknownExtent() route.LogOffsets {
	return route.LogOffsets{Start: route.NoOffset, LastStable: route.NoOffset, End: route.NoOffset}
}

// codeNoTopic is Kafka's error code for a missing topic or partition. The fetcher reports it only if it persists.
const codeNoTopic = "UNKNOWN_TOPIC_OR_PARTITION"

// reportHaltLocked stores the error and emits the partition_halted event, unless the partition is already halted.
func (l *Lane) reportHaltLocked(f *route.PartitionError) {
	l.pos.lastError = f.Error()
	if l.pos.halted {
		return
	}
	l.pos.halted = true
	at := l.pos.checkpoint.SourceOffset
	l.emit(events.Of(l.plan.Source, events.PartitionHalted, events.Error, "partition halted").Range(at, at).Because(f.Error()))
}

// reportRecoveryLocked emits the partition_recovered event if the partition was halted. After a source error, it does
// nothing until a fetch has succeeded.
func (l *Lane) reportRecoveryLocked() {
	if l.in.err != nil || l.in.retried {
		return
	}
	if l.pos.halted {
		l.pos.halted = false
		l.emit(events.Of(l.plan.Source, events.PartitionRecovered, events.Info, "partition recovered"))
	}
	l.pos.lastError = ""
}

// needsOperatorLocked reports whether the lane is halted for a reason that an automatic retry cannot resolve.
func (l *Lane) needsOperatorLocked() bool {
	f := l.takeover.Err()
	return l.rejectedForSizeLocked() && l.out.excess > 0 || f != nil && (f.Code == codeForeign || f.Code == codeTargetChanged)
}

// Retry retries a halted lane immediately, at an operator's request.
func (l *Lane) Retry() { l.retry(true) }

// retryOnTimer retries a halted lane, unless the retry is certain to fail. For example, a batch above the known size
// limit is not sent again. The connector checks separately whether the limit has changed.
func (l *Lane) retryOnTimer() { l.retry(false) }

func (l *Lane) retry(byOperator bool) {
	l.lock()
	defer l.mu.Unlock()
	if l.closing {
		return
	}
	if l.in.err != nil {
		l.in.err, l.in.retried = nil, true
		l.wake.Source()
	}
	if l.takeover.State() == takeover.Halted && l.pos.bump.Cause == 0 && (byOperator || !l.needsOperatorLocked()) {
		l.takeover.Retry()
		l.wake.Sink()
	}
}

// leaderEpochs lists the most recent leader epochs of the fetched source batches, oldest first. It is similar to a
// broker's leader epoch cache (KIP-101). The list is never empty, because it starts with the checkpoint's leader epoch.
type leaderEpochs []leaderEpoch

type leaderEpoch struct {
	epoch int32
	start route.Offset // NoOffset if unknown
}

const maxLeaderEpochs = 8

// add records the leader epoch of a batch that begins at start.
func (es *leaderEpochs) add(epoch int32, start route.Offset) {
	last := (*es)[len(*es)-1]
	if epoch <= last.epoch {
		return
	}
	if last.epoch < 0 { // the earlier records may be of this epoch too
		start = route.NoOffset
	}
	if *es = append(*es, leaderEpoch{epoch, start}); len(*es) > maxLeaderEpochs {
		*es = (*es)[1:]
		(*es)[0].start = route.NoOffset
	}
}

// divergence returns the offset where the source log may start to differ from the records that were already fetched. It
// returns false if that offset is unknown. The arguments are the diverging epoch and its end offset from the fetch
// response (KIP-320). If the fetched records switched to a later leader epoch before that end offset, the result is the
// offset of the switch.
func (es *leaderEpochs) divergence(epoch int32, end route.Offset) (route.Offset, bool) {
	for _, e := range *es {
		if e.epoch > epoch {
			return min(end, e.start), e.start >= 0
		}
	}
	return 0, false
}

// A lane normally learns the source's end offset from its fetch responses. If the lane does not fetch, its reported lag
// would stay constant while the real lag grows. The connector therefore gets the end offset of such a partition with
// ListOffsets. That offset is used only to report lag. It does not prove that the partition can be fetched, so it does
// not clear the halted state, and does not show that a new owner of the partition is ready.

// NeedsEndOffset reports whether the source's end offset may be stale, because no fetch response is updating it. The
// caller should then get the offset with ListOffsets and pass it to SetListedEnd. Only lanes that are in the active
// set, paused or suspended need to be checked.
func (l *Lane) NeedsEndOffset() bool {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.pos.stopped && (l.in.withheld || l.capacityLocked(now) == 0 || l.in.retried || l.listedEndUnconfirmedLocked())
}

// listedEndUnconfirmedLocked reports whether ListOffsets returned a higher source end offset than the latest fetch
// response did. In that case the ListOffsets request is repeated periodically. Otherwise the stale end offset would be
// reported as lag forever after the source log was truncated.
func (l *Lane) listedEndUnconfirmedLocked() bool { return l.pos.listed > l.endLocked() }

// SetListedEnd stores the source's end offset from a ListOffsets response: the last stable offset, or the high
// watermark with read_uncommitted. id is the ID of the topic to which the offset belongs.
func (l *Lane) SetListedEnd(id route.TopicID, end route.Offset) {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	if end < c.SourceOffset || !id.IsZero() && !c.SourceTopicID.IsZero() && id != c.SourceTopicID {
		end = route.NoOffset // the offset is out of date, or belongs to a recreated topic
	}
	l.pos.listed = end
	l.updateLagLocked(now)
	if !l.heldLocked() {
		l.activateLocked()
	}
}

// reportedEndLocked returns the end offset from which lag is calculated.
func (l *Lane) reportedEndLocked() route.Offset { return max(l.endLocked(), l.pos.listed) }

// reportedOffsetsLocked returns the source's log offsets, adjusted to agree with the reported lag.
func (l *Lane) reportedOffsetsLocked() route.LogOffsets {
	x := l.in.extent
	x.End = max(x.End, l.pos.listed)
	if !l.stream.cfg.ReadUncommitted {
		x.LastStable = max(x.LastStable, l.pos.listed)
	}
	return x
}
