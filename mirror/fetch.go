package mirror

import (
	"fmt"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// This file has the methods that a fetcher calls, and the rules for how much a lane may fetch.

// minFetch is the smallest fetch size of a lane, in bytes. A broker returns no data for a partition whose next batch
// exceeds the requested size, unless the partition is the first in the response (KIP-74). Requesting less than a
// typical batch would waste round trips.
const minFetch = 64 << 10

// Error codes of a fetch. The fetcher reports a missing topic only if the error persists.
const (
	CodeOutOfRange = "OFFSET_OUT_OF_RANGE"        // the fetch offset is outside the log
	codeNoTopic    = "UNKNOWN_TOPIC_OR_PARTITION" // the topic or the partition does not exist
	codeOtherTopic = "INCONSISTENT_TOPIC_ID"      // the topic has another ID, so it was recreated
	// The fetcher's code for a log that differs from the records already read (KIP-320).
	codeDiverged = "DIVERGING_EPOCH"
)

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
	if l.stoppedLocked() || l.in.blocked() || !l.out.acceptsBatches() {
		return 0
	}
	due, most := l.limiters.allow(now, l.meter.bytesPerRecord())
	if !due {
		return 0
	}
	capacity := l.freeBytesLocked(now, most)
	if capacity == 0 && l.in.allPrepared() && l.out.allStored() {
		// The lane can neither send nor free a batch until it has fetched more records, so it must fetch although its
		// buffer is full. The queue holds only the records of the target's last batch, but the previous owner may have
		// merged that batch from more records than fit into this lane's buffer.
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
	if l.out.state() == takeover.Confirming && l.out.takeover.Stuck(now) {
		limit = minFetch // one batch is enough to retry the Produce request
	}
	capacity := limit - l.mem.held
	if l.mem.held > 0 && capacity < max(limit/4, min(limit/2, worthFetching)) {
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

// recheckCapacity wakes the fetcher if a throttled lane may fetch again.
func (l *Lane) recheckCapacity() {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wakeFetcherLocked(now)
}

// Append adds fetched batches to the queue in offset order. next is the position after everything that the fetcher has
// read, including filtered ranges such as aborted transactions. The batches point into the buffer s. The lane adds a
// reference to s for each batch that it keeps, and the caller keeps its own reference. The call is ignored if the fetch
// position was reset after Want returned generation.
func (l *Lane) Append(generation uint32, s *slab.Slab, batches []batch.Batch, next route.Position, extent route.LogOffsets) {
	now := l.stream.now()
	l.lock()
	defer l.mu.Unlock()
	in := &l.in
	if generation != in.generation || l.closingLocked() {
		return
	}

	before := len(in.entries)
	bytes, records := in.append(now, s, batches, next)
	l.limiters.charge(records, bytes)
	l.sourceRespondedLocked(now, extent)
	if bytes > 0 && !in.requestedAt.IsZero() {
		l.meter.fetched(now.Sub(in.requestedAt))
		in.requestedAt = time.Time{}
	}
	l.scheduleLocked()
	if in.prepare == prepareAwaitingMerge && l.out.slow() {
		detach(in.entries[before:])
	}
}

// Extent updates the source's log offsets from a fetch response without records.
func (l *Lane) Extent(x route.LogOffsets) {
	now := l.stream.now()
	l.lock()
	defer l.mu.Unlock()
	l.sourceRespondedLocked(now, x)
}

// sourceRespondedLocked processes any successful fetch response. It updates the lag. If the partition was halted by a
// source error, it reports the recovery.
func (l *Lane) sourceRespondedLocked(now time.Time, x route.LogOffsets) {
	l.in.responded(x)
	if x.Compacted {
		l.pos.fetchedCompacted(now)
	}
	atEnd := l.in.end() >= 0 && l.in.position >= l.in.end()
	switch {
	case !atEnd:
	case l.needsExclusiveEpochLocked(): // the first copy fetches these records again in the new epoch
		l.wake.Sink()
	default:
		l.pos.checkpoint.Continuity = l.pos.checkpoint.Continuity.CaughtUp(now)
	}
	l.pos.updateLag(now, l.in.reportedEnd())
	if l.report.end(condDeleted) {
		l.report.begin(condHalted) // so that partition_recovered is emitted
	}
	l.clearErrorLocked()
}

// Fail reports a source error that the fetcher cannot resolve by retrying. The lane stops fetching, but still sends the
// batches that it has. The call is ignored if the fetch position was reset after Want returned generation.
func (l *Lane) Fail(generation uint32, failure *route.PartitionError) {
	l.lock()
	defer l.mu.Unlock()
	if generation != l.in.generation || l.closingLocked() {
		return
	}

	// A broker returns OFFSET_OUT_OF_RANGE at both ends of its log. Below the log start offset, the source has deleted
	// records that were not copied yet. Above the log end offset, it has lost records that were already fetched.
	if failure.Code == CodeOutOfRange && failure.LogOffsets.Start > l.in.position && failure.LogOffsets.Start >= 0 {
		l.truncatedLocked(failure.LogOffsets, failure.Purged)
		return
	}

	code := haltCode(failure)
	if failure.Code == codeDiverged || failure.Code == CodeOutOfRange {
		l.report.diverged(l.in.position, failure)
		code = status.SourceDiverged
		failure = l.applyDivergedPolicyLocked(failure)
	}
	if failure.Code == route.CodeTopicRecreated {
		l.pos.requestBump(EpochBump{Cause: RecreatedWithoutID, Reason: failure.Error()})
	}
	deleted := failure.Class == route.SourceChanged && failure.Code == codeNoTopic
	recreated := failure.Class == route.SourceChanged && (failure.Code == codeOtherTopic || failure.Code == route.CodeTopicRecreated)
	if deleted || recreated {
		l.report.uncopiedAtDeletion(l.pos.checkpoint.SourceTopicID, span{l.in.position, l.in.reportedEnd()})
		l.in.forgetOffsets() // they belong to the deleted topic
	}
	if deleted {
		l.report.topicDeleted(l.plan.On.Deleted, failure)
	}

	switch {
	case deleted && l.plan.On.Deleted == Stop:
		l.in.fail(failure)
	case recreated && l.plan.On.Deleted == Stop && l.plan.On.Recreated != Halt: // the connector starts the new topic
		l.report.begin(condDeleted)
		l.in.fail(failure)
	default:
		l.report.end(condDeleted)
		l.haltFetchingLocked(code, failure)
	}
}

// haltFetchingLocked stops fetching until the next retry, and reports the halt.
func (l *Lane) haltFetchingLocked(code status.Code, f *route.PartitionError) {
	l.in.fail(f)
	l.report.sourceHalt = halt{code: code, message: f.Error(), at: l.in.position}
	l.report.halted(l.pos.checkpoint.SourceOffset, f)
}

// applyDivergedPolicyLocked applies the route.on.diverged policy to a fetch error, and returns the error to
// report.
func (l *Lane) applyDivergedPolicyLocked(failure *route.PartitionError) *route.PartitionError {
	switch l.plan.On.Diverged {
	case Recopy:
		l.pos.requestBump(EpochBump{Cause: CopyAgain, Reason: failure.Error()})
	case Continue:
		at, known := l.in.divergedAt(failure.Err)
		if !known {
			unknown := *failure
			unknown.Err = fmt.Errorf(
				"%w; cannot continue because the offset where the logs diverge is unknown; choose an offset with %s",
				failure.Err, route.ResetCommand(l.stream.deps.Route, l.plan.Source, "OFFSET"),
			)
			return &unknown
		}
		l.pos.requestBump(EpochBump{Cause: Diverged, At: at, Reason: failure.Error()})
	case Halt, Skip, DeadLetter, Raise, Stop: // only Halt is valid for this kind of error
		at, known := l.in.divergedAt(failure.Err)
		if !known {
			at = route.NoOffset
		}
		return l.withResetCommand(failure, at)
	}
	return failure
}

// withResetCommand adds the command that continues a diverged partition without skipping a record. The source has the
// copied records before the offset at, which is NoOffset if no such offset is known.
func (l *Lane) withResetCommand(failure *route.PartitionError, at route.Offset) *route.PartitionError {
	effect := "continue"
	position := strconv.FormatInt(int64(at), 10)
	if at == route.NoOffset {
		effect = "copy the whole partition again after the old copies"
		position = "earliest"
	}
	completed := *failure
	completed.Err = fmt.Errorf("%w; to %s, run %s", failure.Err, effect,
		route.ResetCommand(l.stream.deps.Route, l.plan.Source, position))
	return &completed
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
	return !l.report.has(condDeleted) &&
		(l.in.withheld || l.capacityLocked(now) == 0 || l.in.state == fetchRetrying || l.in.listedEndUnconfirmed())
}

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
	l.in.listed = end
	l.pos.updateLag(now, l.in.reportedEnd())
	if l.stopReasons == 0 {
		l.activateLocked()
	}
}
