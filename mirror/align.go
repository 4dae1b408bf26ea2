package mirror

import (
	"errors"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/align"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file connects a lane to its align.Machine, which fills holes with abort markers.

// aligner is the part of a lane that keeps the offsets identical. It is nil unless Plan.Align is set.
type aligner struct {
	*align.Machine

	logReads int // takeovers that unexpected offsets have caused since the checkpoint last passed a batch
	// displacedTo is the source offset after the first record of the latest batch that was stored at other offsets, and
	// that the checkpoint could not pass at once.
	displacedTo route.Offset
	// surplusTo is the target's end offset if other records follow the checkpoint of an epoch that has no batch yet.
	surplusTo route.Offset
	// unverified is set while the target may have copies after the checkpoint whose offsets the lane has not seen.
	unverified bool
}

func newAligner(s *Stream, plan *Plan, at *offsets.Checkpoint) *aligner {
	cfg := align.Config{MaxMarkers: offsets.MaxMarkers, LateWriteWindow: s.cfg.LateWriteWindow, Jitter: s.deps.Jitter}
	if plan.Skipped != nil && plan.Skipped.Cause == RecordsDeleted && plan.Skipped.LostOffsets > align.MaxMarkersAfterLoss {
		cfg.MaxMarkers = align.MaxMarkersAfterLoss
	}
	return &aligner{Machine: align.New(cfg, at), unverified: !at.Clean && at.HasProducerID()}
}

// maxLogReads limits aligner.logReads. If another producer keeps writing, every batch has an unexpected offset.
const maxLogReads = 2

// errUnexpectedOffset starts a takeover. Only the log shows whether the cause is a marker or another producer's record.
var errUnexpectedOffset = &route.PartitionError{
	Class: route.Order,
	Code:  "UNEXPECTED_OFFSET",
	Err:   errors.New("the target's log does not end at the expected offset; reading the log"),
}

// keepsHolesLocked reports whether no batch may span a hole. That no longer matters once refused markers have
// left the target offsets too low.
func (l *Lane) keepsHolesLocked() bool {
	c := &l.pos.checkpoint
	return l.align != nil && (!l.align.Off() || c.TargetOffset >= c.SourceOffset)
}

// wantedLocked returns the offset at which the target's log must end before entry i is sent. If i is the queue's tail,
// that is the end of the last hole. Such a hole is filled at once, because consumers store the offset after it.
func (l *Lane) wantedLocked(i uint64) route.Offset {
	o := &l.out
	if i >= o.queue.tail {
		return l.in.handled
	}
	e := o.queue.at(i)
	if o.state() == takeover.Confirming && (o.takeover.StoredFrom(e.seq) > 0 || e.records != e.sourceRecords) {
		return 0 // the target has the entry's first record
	}
	return e.first
}

// alignLocked returns the step before entry i, and starts the takeover of the step Query.
func (l *Lane) alignLocked(i uint64) align.Step {
	now := l.stream.now()
	step := l.align.Next(now, l.wantedLocked(i), l.out.busy())
	if step == align.Query {
		// The wait for late markers is longer than Config.FailingAfter, but the target has responded to the query. One
		// closed connection must not look like a failing target, so the retry counts from the end of the wait.
		if l.align.Waiting() && l.out.takeover.Failures() <= 1 && !l.report.interrupted.IsZero() {
			l.report.interrupted = l.align.QueryAt(now)
		}
		l.out.takeover.Postpone(l.align.QueryAt(now))
		l.restartTakeoverLocked()
		l.activateLocked()
	}
	return step
}

// TakeMarkers returns the markers that must precede the next batch. Unless their Count is 0, the producer calls
// HandleMarkers once, before it delivers the response to any later batch.
func (l *Lane) TakeMarkers() offsets.Markers {
	l.lock()
	defer l.mu.Unlock()
	i, step := l.nextLocked()
	if step != align.Fill {
		return offsets.Markers{}
	}
	m := l.align.Take(l.wantedLocked(i), i < l.out.queue.tail && l.out.state() == takeover.Replicating)
	m.ProducerID = offsets.MarkerID(l.pos.checkpoint.ProducerID)
	l.out.marking = true
	return m
}

// HandleMarkers processes the response to the markers in flight. end is the high watermark after them, or negative
// without Markers.ListEnd.
func (l *Lane) HandleMarkers(end route.Offset, err *route.PartitionError) {
	now := l.stream.now()
	l.lock()
	defer l.mu.Unlock()
	l.out.marking = false
	if err != nil {
		l.align.Failed(now, err)
	}
	switch {
	case l.out.state() == takeover.Failing:
	case err != nil: // a marker never halts a partition
		l.failedLocked(&route.PartitionError{Class: route.Moved, Code: err.Code, Err: err.Err})
	case end < 0:
	case l.observeLocked(end):
		l.skipUnsentLocked()
		l.pos.updateLag(now, l.in.reportedEnd())
		l.clearErrorLocked()
		l.wakeFetcherLocked(now)
	default:
		l.failedLocked(errUnexpectedOffset)
	}
	l.respondedLocked(now)
}

// observeLocked is align.Machine.Observe. It passes the proven markers to the offset map.
func (l *Lane) observeLocked(at route.Offset) bool {
	markers, ok := l.align.Observe(at)
	l.pos.offsets.markers = l.pos.offsets.markers.With(markers)
	return ok
}

// acceptOffsetLocked processes the base offset of an acknowledged entry. It returns false if the target's log must be read
// before the checkpoint passes the entry.
func (l *Lane) acceptOffsetLocked(e *entry, base route.Offset) bool {
	a := l.align
	if !l.observeLocked(base) && !l.report.has(condForeign) && a.logReads < maxLogReads {
		a.logReads++
		if base >= 0 && base != e.first && e.records == e.sourceRecords {
			a.displacedTo = e.first + 1
		}
		return false
	}
	if base >= 0 {
		base += route.Offset(e.records)
	}
	a.Stored(l.stream.now(), base, l.out.duplicateTimestamp > 0)
	a.logReads = 0
	a.unverified = false
	return true
}

// Alignment describes how the target offsets of a lane's records relate to their source offsets.
type Alignment struct {
	Source, Target route.Offset  // the checkpoint
	Shifted        []route.Shift // omits the records that the source has deleted
	Filling        bool          // markers are about to close the difference between Source and Target
	Refusal        string        // why holes are not being filled, or ""
	Displaced      bool          // the target has stored a batch after the checkpoint at other offsets
	Unverified     bool          // a takeover has not yet found the offsets of the copies after the checkpoint
}

// Alignment returns the lane's alignment.
func (l *Lane) Alignment() Alignment {
	l.mu.LockKeepingRevision()
	defer l.mu.Unlock()
	c := l.pos.checkpoint.WithMap(&l.pos.offsets.placed)
	a := Alignment{Source: c.SourceOffset, Target: c.TargetOffset, Shifted: c.Shifted(l.in.extent.Start)}
	if l.align != nil {
		a.Displaced = c.LostOffsets > 0 || c.SourceOffset < l.align.displacedTo
		if end := l.in.end(); end >= 0 && l.align.surplusTo > end { // the source's next record cannot get its offset
			a.Displaced = true
		}
		a.Unverified = l.align.unverified
		a.Refusal = l.align.Refusal()
		a.Filling = a.Target < a.Source && l.align.Missing(a.Source) > 0 && a.Refusal == ""
	}
	return a
}
