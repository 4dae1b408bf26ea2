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

// LogIdentity detects a recreated source topic on brokers without topic IDs. Such a broker serves a fetch offset of the
// old topic from the new topic without an error, and all records before that offset would be skipped.
//
// LogIdentity remembers two batches of the log. Whenever the topic may have been recreated, the fetcher reads them again
// before it passes more records to the lane. Such a fetch is called a probe.
//
//	          interruption            last batch is not confirmed
//	verified ─────────────► probeLast ───────────────────────────► probeFirst ──► recreated: the first batch differs
//	   ▲                        │ last batch is the same               │      ──► diverged: only the last batch differs
//	   └────────────────────────┴──────────────────────────────────────┘ no evidence of a change
//
// The last batch shows that the log has changed. The first batch distinguishes a new topic from an unclean leader
// election, which replaces only the end of the log. A batch that retention or compaction has removed is no evidence.
//
// LogIdentity does no I/O. It is safe for concurrent use, and its lock is a leaf.
type LogIdentity struct {
	mu    sync.Mutex
	marks route.LogMarks
	state identityState
	// last is the most recent probe result for the last batch.
	last evidence
	// justProbed is true from the end of a probe until the next records are read or the lane pauses. Only errors start a
	// probe during that time. Otherwise a slow link could alternate between probes and never deliver a record.
	justProbed bool
	// requested is when the partition was last included in a hot fetch.
	requested time.Time
}

type identityState int8

const (
	probeLast identityState = iota
	probeFirst
	verified
	diverged
)

// evidence is what a probe found at the offset of a marked batch.
type evidence int8

const (
	noEvidence evidence = iota // the batch was deleted or compacted
	sameBatch
	otherBatch
	aboveHighWatermark // the log may be shorter, or the high watermark of a new leader may lag
	aboveLogEnd
)

// NewLogIdentity starts from the marks of a checkpoint. Without marks, the first probe learns them from the log.
func NewLogIdentity(marks route.LogMarks) *LogIdentity { return &LogIdentity{marks: marks} }

// Marks returns the marks to store in the checkpoint. They do not change while a difference is unresolved.
func (id *LogIdentity) Marks() route.LogMarks {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.marks
}

// interrupt requires a probe before the next records. It does nothing for a topic with an ID, where id is nil.
func (id *LogIdentity) interrupt() {
	if id == nil {
		return
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	id.state = probeLast
}

// paused notes that the partition is excluded from hot fetches, because it is idle or its lane is full.
func (id *LogIdentity) paused() {
	if id == nil {
		return
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	id.justProbed = false
}

// hotFetch notes that the partition is included in a hot fetch. A gap since the previous one is an interruption.
func (id *LogIdentity) hotFetch(now time.Time, maxGap time.Duration) {
	id.mu.Lock()
	defer id.mu.Unlock()
	if now.Sub(id.requested) > maxGap && !id.justProbed && id.state != probeFirst {
		id.state = probeLast
	}
	id.requested = now
}

// probe is a fetch that reads a marked batch again. The zero value is a fetch at the lane's position.
type probe struct {
	active   bool
	state    identityState // probeLast or probeFirst
	mark     route.BatchMark
	offset   route.Offset // the offset to fetch
	position route.Offset // the lane's position
}

// nextProbe returns the probe that must replace a fetch at position, if one is required.
func (id *LogIdentity) nextProbe(position route.Offset) probe {
	id.mu.Lock()
	defer id.mu.Unlock()
	p := probe{active: true, state: id.state, mark: id.marks.Last, position: position}
	switch {
	case id.state == probeFirst:
		p.mark = id.marks.First
	case id.state != probeLast:
		return probe{}
	case id.marks.IsZero() && position <= 0:
		id.state = verified // nothing was read yet, so nothing can be skipped
		return probe{}
	}
	p.offset = cmp.Or(p.mark.Next, position) - 1
	return p
}

// inspect compares the batch that a probe returned with the probe's mark. Without a mark, the batch becomes the mark.
func (id *LogIdentity) inspect(p probe, b batch.Batch) evidence {
	if p.mark.IsZero() {
		id.read(route.LogMarks{First: markOf(b), Last: markOf(b)})
		return sameBatch
	}
	return compare(p.mark, b)
}

// probeResult is what the fetcher must do after a probe.
type probeResult int8

const (
	probeAgain probeResult = iota + 1
	logUnchanged
	logTruncated // fetch at the lane's position; the broker or admit then reports the truncation
	logRecreated
)

// probed advances the state machine with the result of a probe.
func (id *LogIdentity) probed(p probe, found evidence) probeResult {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.state != p.state {
		return probeAgain // another probe or an interruption came first
	}
	if id.state == probeLast {
		if id.last = found; found != sameBatch && !id.marks.IsZero() {
			id.state = probeFirst
			return probeAgain
		}
		id.state, id.justProbed = verified, true
		return logUnchanged
	}
	if found == otherBatch || found == aboveLogEnd || found == aboveHighWatermark && id.last == aboveLogEnd {
		id.state = probeLast // a retry finds the same difference again
		return logRecreated
	}
	id.state, id.justProbed = verified, true
	switch {
	case id.last == otherBatch && id.marks.Last.Next <= p.position:
		id.state = diverged
		return logTruncated
	case id.last == aboveLogEnd && id.marks.Last.Next <= p.position:
		return logTruncated
	}
	return logUnchanged
}

// beyondLogEnd handles a fetch at the lane's position that was beyond the log end offset. It reports whether a probe
// must decide between a recreated and a truncated log first.
func (id *LogIdentity) beyondLogEnd() (probe bool) {
	if id == nil {
		return false
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.marks.IsZero() || id.justProbed && id.last == aboveLogEnd {
		return false
	}
	id.state, id.last = probeFirst, aboveLogEnd
	return true
}

// errLastBatchDiffers is the cause of a divergence that the broker did not report.
var errLastBatchDiffers = errors.New("the source log has a different batch at the last fetched offset")

// admit decides whether the response to a fetch at the lane's position may be passed to the lane. An error means that
// the log has diverged. If ok is false, the records must be fetched again after a probe.
//
// Records returned by a long poll need a probe, because a topic can be deleted, recreated and filled during one poll
// without an error.
func (id *LogIdentity) admit(recordsAfterLongPoll bool) (ok bool, err error) {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.state == diverged {
		id.state = probeLast
		return false, errLastBatchDiffers
	}
	if recordsAfterLongPoll && !id.justProbed {
		id.state = probeLast
	}
	return id.state == verified, nil
}

// read records the first and the last batch of a response that is passed to the lane.
func (id *LogIdentity) read(response route.LogMarks) {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.marks.IsZero() {
		id.marks.First = response.First
	}
	id.marks.Last, id.justProbed = response.Last, false
}

func markOf(b batch.Batch) route.BatchMark {
	return route.BatchMark{Next: b.NextOffset(), CRC: b.CRC(), Timestamp: b.MaxTimestamp()}
}

// compare compares a mark with the first batch that ends at or after the marked offset.
//
// The log cleaner removes batches and removes records from batches. It never adds a record or moves one to another
// batch, and it keeps the offset range of a format 2 batch. Only a difference that it cannot cause is evidence.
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
