package mirror

import (
	"errors"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/offsets"
)

// fetchState says whether the source has returned an error that the fetcher cannot resolve by retrying.
//
//	Healthy ── fail ──► Failed ── retry ──► Retrying ── responded ──► Healthy
//	                       ▲                   │
//	                       └────── fail ───────┘
//
// The partition is reported as halted in both Failed and Retrying. Otherwise its status would flap between halted and
// healthy at each periodic retry.
type fetchState int8

const (
	fetchHealthy  fetchState = iota
	fetchFailed              // the lane does not fetch; fetchSide.err has the error
	fetchRetrying            // the lane fetches again, and the source has not responded yet
)

// prepareState says whether the stream will prepare a lane's fetched batches. Lane.scheduleLocked chooses the state.
//
//	Idle ── batches fetched ──► Scheduled ── the stream takes the batches ──► Idle
//	  │                             ▲
//	  └──► AwaitingMerge ───────────┘
type prepareState int8

const (
	prepareIdle          prepareState = iota // there are no fetched batches, or they wait for memory (see outputBudget)
	prepareAwaitingMerge                     // the batches are small, and wait to be merged with those of later fetches
	prepareScheduled                         // the lane is in its stream's work queue
)

// fetchSide is the part of a lane that faces the source. It holds the fetch position, the fetched batches that have not
// been prepared for sending yet, and the reasons why the source must not be fetched. It knows nothing about the target.
//
// Invariants:
//   - checkpoint ≤ handled ≤ position.
//   - The source offsets from handled to position are in entries, or the stream is preparing them.
//   - generation changes whenever position moves back. A fetch or a preparation that began in an older generation is
//     dropped, because its batches would not follow the queued batches.
//   - err is not nil exactly in the state fetchFailed.
type fetchSide struct {
	mem             *laneMemory
	readUncommitted bool

	position     route.Offset // next source offset to fetch
	epoch        int32        // the source's leader epoch of the record before position; -1 if unknown
	handled      route.Offset // source offset after the last entry that was prepared for sending
	handledEpoch int32        // the source's leader epoch of the last record that was prepared for sending
	generation   uint32
	entries      []entry
	prepare      prepareState
	preparing    time.Time // timestamp of the first record that the stream is preparing; zero if there is none
	epochs       leaderEpochs

	// The following fields can each stop fetching, independently of one another.
	state       fetchState
	err         *route.PartitionError
	deletedTo   route.Offset  // the source has deleted the records from position up to this offset; 0 = none
	awaitCommit route.Offset  // fetching waits until this offset, which follows deleted records, is committed; 0 = no wait
	rejected    rejectedRange // the batch or record that the target has rejected

	extent route.LogOffsets // the source's log offsets from the latest fetch response
	listed route.Offset     // the source's end offset from SetListedEnd; NoOffset if unknown

	withheld    bool      // Want returned 0 bytes, so the fetcher must be woken when the lane has capacity again
	requestedAt time.Time // when Want last returned a fetch size above 0
	// stalledSince is when fetching stopped because the target was slow or failing. idleSince is when the partition
	// became idle. Only Lane.Flow uses them.
	stalledSince, idleSince time.Time
}

func newFetchSide(mem *laneMemory, at *offsets.Checkpoint, readUncommitted bool) fetchSide {
	in := fetchSide{
		mem:             mem,
		readUncommitted: readUncommitted,
		epochs:          leaderEpochs{{at.LeaderEpoch, route.NoOffset}},
		position:        at.SourceOffset,
		epoch:           at.LeaderEpoch,
		handled:         at.SourceOffset,
		handledEpoch:    at.LeaderEpoch,
	}
	in.forgetOffsets()
	return in
}

// append queues the batches of a fetch response, and advances the position to next. It returns the number of
// bytes and records that it has queued.
func (in *fetchSide) append(
	now time.Time, buffer *slab.Slab, batches []batch.Batch, next route.Position,
) (bytes, records int64) {
	before := len(in.entries)
	in.entries = slices.Grow(in.entries, len(batches))
	for _, current := range batches {
		if current.NextOffset() <= in.position {
			continue // already queued; a fetch response can start before the position
		}
		if in.rejected.blocks(current.BaseOffset()) {
			break
		}
		in.epochs.add(current.LeaderEpoch(), current.BaseOffset())
		buffer.Retain(1)
		end := in.rejected.clamp(current.NextOffset())
		in.entries = append(in.entries, entry{
			batch:   current,
			slab:    buffer,
			first:   current.BaseOffset(),
			next:    end,
			epoch:   current.LeaderEpoch(),
			fetched: now,
		})
		in.position = end
		in.epoch = current.LeaderEpoch()
		bytes += int64(len(current))
		records += int64(current.Records())
	}

	if kept := len(in.entries) - before; kept > freeEntries {
		buffer.Charge(int64(kept) * batch.PieceOverhead) // the entry of a tiny batch can be larger than the batch
	}
	if in.rejected.blocks(next.Offset) {
		next = route.Position{Offset: in.rejected.first, LeaderEpoch: -1}
	}

	// The response can end with offsets that have nothing to copy, such as a transaction marker. They get an entry
	// without a batch. Otherwise the checkpoint would stay before them, and the partition would always show a lag.
	if next.Offset > in.position {
		in.entries = append(in.entries, entry{first: in.position, next: next.Offset, epoch: next.LeaderEpoch, fetched: now})
		in.position = next.Offset
		in.epoch = next.LeaderEpoch
	}
	in.mem.held += bytes
	return bytes, records
}

// take removes and returns all entries, for the stream to prepare. spare is an unused slice that the lane may keep.
func (in *fetchSide) take(spare []entry) []entry {
	taken := in.entries
	in.preparing = firstTimeOf(taken)
	in.entries = spare[:0]
	in.prepare = prepareIdle
	if cap(spare) > freeEntries {
		in.entries = nil
	}
	return taken
}

// oldest returns the timestamp of the first record that is not prepared for sending yet, or the zero time.
func (in *fetchSide) oldest() time.Time {
	if !in.preparing.IsZero() {
		return in.preparing
	}
	return firstTimeOf(in.entries)
}

func firstTimeOf(entries []entry) time.Time {
	for i := range entries {
		if len(entries[i].batch) > 0 {
			return entries[i].firstTime()
		}
	}
	return time.Time{}
}

// reread discards the batches that have not been prepared for sending yet, so that they are fetched again.
func (in *fetchSide) reread() {
	in.mem.releaseAll(in.entries)
	in.entries = in.entries[:0]
	in.position = in.handled
	in.epoch = in.handledEpoch
	in.deletedTo = 0
	in.generation++
}

// reset discards all fetched batches, and moves the position to a checkpoint.
func (in *fetchSide) reset(c *offsets.Checkpoint) {
	in.handled = c.SourceOffset
	in.handledEpoch = c.LeaderEpoch
	in.reread()
	if in.rejected.endsBefore(c.SourceOffset) { // the source has deleted the rejected record in the meantime
		in.rejected = rejectedRange{}
	}
}

// fail stops fetching until the next retry.
func (in *fetchSide) fail(err *route.PartitionError) {
	in.state = fetchFailed
	in.err = err
}

// topicRecreated reports whether fetching has failed because the source topic has another ID.
func (in *fetchSide) topicRecreated() bool { return in.err != nil && in.err.Code == codeOtherTopic }

// retry resumes fetching after fail. It reports whether fetching had failed.
func (in *fetchSide) retry() bool {
	if in.state != fetchFailed {
		return false
	}
	in.state = fetchRetrying
	in.err = nil
	return true
}

// responded records a successful fetch response.
func (in *fetchSide) responded(x route.LogOffsets) {
	in.extent = x
	if in.state == fetchRetrying {
		in.state = fetchHealthy
	}
}

// blocked reports whether fetching has stopped at a source error, at deleted records or at a rejected record.
func (in *fetchSide) blocked() bool {
	return in.state == fetchFailed || in.deletedTo > 0 || in.awaitCommit > 0 || in.rejected.blocks(in.position)
}

// allPrepared reports whether everything that was fetched has reached the send side.
func (in *fetchSide) allPrepared() bool { return in.handled == in.position }

// exhausted reports whether the source has been read to its end, and everything has reached the send side.
func (in *fetchSide) exhausted() bool {
	end := in.end()
	return in.state != fetchFailed && in.deletedTo == 0 && in.allPrepared() && end >= 0 && in.position >= end
}

// idle reports whether the fetch side needs no periodic work.
func (in *fetchSide) idle() bool {
	return in.state == fetchHealthy && len(in.entries) == 0 && in.deletedTo == 0 && in.awaitCommit == 0 &&
		in.rejected.err == nil
}

// forgetOffsets makes the source's log offsets unknown.
func (in *fetchSide) forgetOffsets() {
	in.extent = route.LogOffsets{Start: route.NoOffset, LastStable: route.NoOffset, End: route.NoOffset}
	in.listed = route.NoOffset
}

// end returns the source's end offset from the latest fetch response. That is the last stable offset, because later
// records may still be aborted, or the high watermark with ReadUncommitted.
func (in *fetchSide) end() route.Offset {
	if in.extent.LastStable >= 0 && !in.readUncommitted {
		return in.extent.LastStable
	}
	return in.extent.End
}

// listedEndUnconfirmed reports whether ListOffsets returned a higher source end offset than the latest fetch response
// did. In that case the ListOffsets request is repeated periodically. Otherwise the stale end offset would be reported
// as lag forever after the source log was truncated.
func (in *fetchSide) listedEndUnconfirmed() bool { return in.listed > in.end() }

// reportedEnd returns the end offset from which lag is calculated.
func (in *fetchSide) reportedEnd() route.Offset { return max(in.end(), in.listed) }

// reportedOffsets returns the source's log offsets, adjusted to agree with the reported lag.
func (in *fetchSide) reportedOffsets() route.LogOffsets {
	x := in.extent
	x.End = max(x.End, in.listed)
	if !in.readUncommitted {
		x.LastStable = max(x.LastStable, in.listed)
	}
	return x
}

// heldBack reports whether the source has records after its last stable offset.
func (in *fetchSide) heldBack() bool {
	x := in.reportedOffsets()
	return x.LastStable >= 0 && x.LastStable < x.End
}

// divergenceError is a fetch error that reports where the source log has diverged from the fetched records (KIP-320).
// It contains the last leader epoch that both have in common, and the end offset of that epoch on the source.
type divergenceError interface {
	error
	DivergingEpoch() (epoch int32, end route.Offset)
}

// divergedAt returns the source offset at which the source log starts to differ from the fetched records. It returns
// false if the fetch error does not show that offset.
//
// After an unclean leader election, the source may have truncated its log and written other records at the same
// offsets. The broker finds that out from the leader epoch of the last fetched record, and returns the end offset of the
// newest epoch that is not above it (KIP-320). If that is an older epoch, the lane has fetched records of an epoch that
// the new leader never had, and those records may begin before the returned end offset.
func (in *fetchSide) divergedAt(err error) (route.Offset, bool) {
	d, ok := errors.AsType[divergenceError](err)
	if !ok {
		return route.NoOffset, false
	}
	epoch, end := d.DivergingEpoch()
	if epoch == in.epoch {
		return end, true
	}
	return in.epochs.divergence(epoch, end)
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
	*es = append(*es, leaderEpoch{epoch, start})
	if len(*es) > maxLeaderEpochs {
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
