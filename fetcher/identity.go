package fetcher

import (
	"cmp"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// LogIdentity detects a recreated source topic on brokers without topic IDs. Such a broker accepts the old topic's
// fetch offset for the new topic without an error. The new topic's records before that offset would then be skipped.
//
// LogIdentity stores the end offset, CRC and timestamp (a "mark") of the first and the last batch that were fetched.
// Whenever the topic may have been recreated, the fetcher reads these two batches again before it passes more records
// to the lane. Such a fetch is called a reread.
//
//	          interruption            last batch is not confirmed
//	verified ─────────────► rereadLast ───────────────────────────► rereadFirst ──► recreated: the first batch differs
//	   ▲                        │ last batch is the same                │       ──► diverged: only the last batch differs
//	   └────────────────────────┴───────────────────────────────────────┘ no evidence of a change
//
// If the last batch differs, the log has changed. If the first batch differs too, the topic was recreated. An unclean
// leader election replaces only the end of the log. If retention or compaction has removed a batch, that does not count
// as a change.
//
// LogIdentity does no I/O. It is safe for concurrent use, and its lock is a leaf.
type LogIdentity struct {
	mu    sync.Mutex
	marks route.LogMarks
	state identityState
	// last is the most recent result of fetching the last batch again and comparing it.
	last evidence
	// justReread is set when a check for a recreated topic ends. It is cleared when the next records are read or
	// fetching pauses. While it is set, only an error starts another check. Otherwise, on a slow network, the checks
	// could repeat forever and no record would be delivered.
	justReread bool
	// requested is the time of the last Fetch request that included this partition as an active partition.
	requested time.Time
}

type identityState int8

const (
	rereadLast identityState = iota
	rereadFirst
	verified
	diverged
)

// evidence is the result of fetching a previously read batch again and comparing it with its stored CRC and end offset.
type evidence int8

const (
	noEvidence evidence = iota // the batch was deleted or compacted
	sameBatch
	otherBatch
	aboveHighWatermark // the log may be shorter, or the high watermark of a new leader may lag
	aboveLogEnd
)

// NewLogIdentity returns a LogIdentity that uses the batch marks stored in a checkpoint. If the
// checkpoint has no marks, they are read from the source log before the first records are delivered.
func NewLogIdentity(marks route.LogMarks) *LogIdentity { return &LogIdentity{marks: marks} }

// Marks returns the marks of the first and the last fetched batch, to store in the checkpoint. If a refetched
// batch differs from its mark, the marks stay unchanged until the fetcher has found the cause.
func (id *LogIdentity) Marks() route.LogMarks {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.marks
}

// interrupt makes the fetcher check for a recreated topic before it delivers more records. It does nothing if id is
// nil, which is the case for a topic that has a topic ID.
func (id *LogIdentity) interrupt() {
	if id == nil {
		return
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	id.state = rereadLast
}

// paused records that the partition is not being actively fetched, because it is idle or its lane is full.
func (id *LogIdentity) paused() {
	if id == nil {
		return
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	id.justReread = false
}

// pausedAtLogEnd records that fetching of a partition was paused at the end of the log. Even a very short pause of this
// kind triggers a check for a recreated topic. The check is cheap here, because such a pause is rarely caused by
// backpressure.
func (id *LogIdentity) pausedAtLogEnd() {
	if id == nil {
		return
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	id.requested = time.Time{}
}

// hotFetch records that the partition is included in a Fetch request for active partitions. If more than maxPause has
// passed since the previous such request, the fetcher checks for a recreated topic.
func (id *LogIdentity) hotFetch(now time.Time, maxPause time.Duration) {
	id.mu.Lock()
	defer id.mu.Unlock()
	if now.Sub(id.requested) > maxPause && !id.justReread && id.state != rereadFirst {
		id.state = rereadLast
	}
	id.requested = now
}

// reread is a fetch that reads a previously read batch again, to detect a recreated topic. The zero value means a normal
// fetch at the lane's position.
type reread struct {
	active   bool
	state    identityState // rereadLast or rereadFirst
	mark     route.BatchMark
	offset   route.Offset // the offset to fetch
	position route.Offset // the lane's position
}

// nextReread returns a fetch that reads an earlier batch again, to check for a recreated topic. That fetch replaces the
// normal fetch at position. It returns the zero value if no check for a recreated topic is needed.
func (id *LogIdentity) nextReread(position route.Offset) reread {
	id.mu.Lock()
	defer id.mu.Unlock()
	p := reread{active: true, state: id.state, mark: id.marks.Last, position: position}
	switch {
	case id.state == rereadFirst:
		p.mark = id.marks.First
	case id.state != rereadLast:
		return reread{}
	case id.marks.IsZero() && position <= 0:
		id.state = verified // no record was read yet, so a recreated topic cannot cause skipped records
		return reread{}
	}
	p.offset = cmp.Or(p.mark.Next, position) - 1
	return p
}

// inspect compares a refetched batch with the mark in p. If p has no mark, inspect stores the mark
// of this batch.
func (id *LogIdentity) inspect(p reread, b batch.Batch) evidence {
	if p.mark.IsZero() {
		id.read(route.LogMarks{First: markOf(b), Last: markOf(b)})
		return sameBatch
	}
	return compare(p.mark, b)
}

// rereadResult is the conclusion after a batch was fetched again to check for a recreated topic.
type rereadResult int8

const (
	rereadAgain rereadResult = iota + 1
	logUnchanged
	logTruncated // fetch at the lane's position; the broker or LogIdentity.admit then reports the truncation
	logRecreated
)

// afterReread advances the state machine with the result of comparing a refetched batch.
func (id *LogIdentity) afterReread(sent reread, found evidence) rereadResult {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.state != sent.state {
		return rereadAgain // the state has changed since this fetch was sent, so its result is outdated
	}
	if id.state == rereadLast {
		id.last = found
		if found != sameBatch && !id.marks.IsZero() {
			id.state = rereadFirst
			return rereadAgain
		}
		id.state = verified
		id.justReread = true
		return logUnchanged
	}
	if found == otherBatch || found == aboveLogEnd || found == aboveHighWatermark && id.last == aboveLogEnd {
		id.state = rereadLast // a retry finds the same difference again
		return logRecreated
	}

	id.state = verified
	id.justReread = true
	switch {
	case id.last == otherBatch && id.marks.Last.Next <= sent.position:
		id.state = diverged
		return logTruncated
	case id.last == aboveLogEnd && id.marks.Last.Next <= sent.position:
		return logTruncated
	}
	return logUnchanged
}

// beyondLogEnd is called when the lane's position is beyond the log end offset. It reports whether the first batch must
// be fetched again, to distinguish a recreated topic from a truncated log.
func (id *LogIdentity) beyondLogEnd() (reread bool) {
	if id == nil {
		return false
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.marks.IsZero() || id.justReread && id.last == aboveLogEnd {
		return false
	}
	id.state = rereadFirst
	id.last = aboveLogEnd
	return true
}

// errLastBatchDiffers is the cause of a divergence that the broker did not report.
var errLastBatchDiffers = errors.New("the source log now has a different batch at the last fetched offset")

// admit decides whether the response to a fetch at the lane's position may be passed to the lane. An error means that
// the log has diverged. If ok is false, the fetcher must check for a recreated topic and then fetch the records again.
//
// Check for a recreated topic before delivering records from a long poll. During one poll, a topic can be deleted,
// recreated and filled without any fetch error.
func (id *LogIdentity) admit(recordsAfterLongPoll bool) (ok bool, err error) {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.state == diverged {
		id.state = rereadLast
		return false, errLastBatchDiffers
	}
	if recordsAfterLongPoll && !id.justReread {
		id.state = rereadLast
	}
	return id.state == verified, nil
}

// read stores the marks of the first and the last batch of a response that is passed to the lane.
func (id *LogIdentity) read(response route.LogMarks) {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.marks.IsZero() {
		id.marks.First = response.First
	}
	id.marks.Last = response.Last
	id.justReread = false
}

func markOf(b batch.Batch) route.BatchMark {
	return route.BatchMark{Next: b.NextOffset(), CRC: b.CRC(), Timestamp: b.MaxTimestamp()}
}

// compare compares the stored mark of a batch with the refetched batch b. b is the first batch in the log that
// ends at or after the stored batch's last offset.
//
// The log cleaner removes batches and removes records from batches. It never adds a record or moves a record to another
// batch, and it keeps the offset range of a format 2 batch. The log counts as changed only if compaction cannot explain
// the difference.
func compare(mark route.BatchMark, b batch.Batch) evidence {
	sameEnd := b.NextOffset() == mark.Next
	switch {
	case sameEnd && b.CRC() == mark.CRC:
		return sameBatch
	case firstOffset(b) >= mark.Next:
		return noEvidence
	case !sameEnd, b.Magic() < 2 && b.Codec() == batch.None, b.Dense() && !b.HasDeleteHorizon():
		return otherBatch
	case mark.Timestamp >= 0 && b.MaxTimestamp() > mark.Timestamp:
		return otherBatch
	}
	return noEvidence
}

// firstOffset returns the first offset of a batch. The header of a compressed legacy message set has only its last
// offset.
func firstOffset(b batch.Batch) route.Offset {
	first := b.BaseOffset()
	if b.Magic() < 2 && b.Codec() != batch.None {
		_ = batch.Each(b, func(r *batch.Record) error { // the lane reports a batch that cannot be decoded
			first = r.Offset
			return io.EOF // stops at the first record
		})
	}
	return first
}
