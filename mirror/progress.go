package mirror

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// progress holds a lane's checkpoint, and tracks whether that checkpoint is committed.
//
// Invariant: all records before checkpoint.SourceOffset are replicated on the target, or were skipped with an event.
// DESIGN.md lists the functions that advance the checkpoint, and the proof that each of them has.
type progress struct {
	stream *Stream
	source route.Partition

	checkpoint offsets.Checkpoint
	offsets    mapTracker // the offset map, which takeCheckpoint adds to the checkpoint

	dirty            bool         // the next commit must include the checkpoint
	committed        route.Offset // the source offset of the committed checkpoint
	committedEpoch   int32        // the leader epoch of the committed checkpoint
	uncommittedSince time.Time    // when the checkpoint first differed from the committed one; zero if they are equal
	behindSince      time.Time    // when the partition began to lag behind the source's end offset

	// reload is set if a response from the target or the checkpoint store suggests that another worker has stored a
	// newer checkpoint.
	reload bool
	bump   *EpochBump // why the lane cannot continue from its checkpoint, or nil
}

func newProgress(s *Stream, source route.Partition, at offsets.Checkpoint) progress {
	p := progress{stream: s, source: source, checkpoint: at, committed: at.SourceOffset, offsets: newMapTracker(&at)}
	p.committedEpoch = at.LeaderEpoch
	p.checkpoint.Map = offsets.Map{} // the lane needs only one copy of the map
	return p
}

// moved marks the checkpoint for the next commit and calls Deps.Moved.
func (p *progress) moved() {
	p.dirty = true
	if p.uncommittedSince.IsZero() {
		p.uncommittedSince = p.stream.now()
	}
	p.stream.deps.Moved(p.source)
}

// advance sets the checkpoint to the end of an entry. targetEnd is the target offset after the entry, or NoOffset.
func (p *progress) advance(e *entry, targetEnd route.Offset) {
	c := &p.checkpoint
	c.SourceOffset = e.next
	c.Sequence = e.end()
	c.LeaderEpoch = e.epoch
	c.TargetOffset = targetEnd
}

// fetchedCompacted updates the continuity after the fetch of a compacted range. The change needs no commit of its own, because
// it matters only when the checkpoint passes that range.
func (p *progress) fetchedCompacted(now time.Time) {
	p.checkpoint.Continuity = p.checkpoint.Continuity.Compacted(now)
}

// passHole extends the offset map over offsets without records, up to the checkpoint's source offset. The checkpoint's
// target offset passes the markers that fill them.
func (p *progress) passHole() {
	t := &p.offsets
	c := &p.checkpoint
	source, target := t.placed.End()
	if len(t.runs) > 0 || t.unlisted.next > source { // the target offsets of earlier records are not known yet
		return
	}
	if filled := min(t.markers.Skip(target), c.SourceOffset); filled > target && target == c.TargetOffset {
		target = filled
		c.TargetOffset = filled
		p.moved()
	}
	t.place(target)
}

// producer returns the producer fields of a batch that starts at the given sequence.
func (p *progress) producer(sequence int32) batch.Producer {
	return batch.Producer{ID: p.checkpoint.ProducerID, Epoch: p.checkpoint.ProducerEpoch, Sequence: sequence}
}

// updateLag records the time at which the checkpoint began to lag behind the source's end offset.
func (p *progress) updateLag(now time.Time, end route.Offset) {
	switch {
	case end <= p.checkpoint.SourceOffset:
		p.behindSince = time.Time{}
	case p.behindSince.IsZero():
		p.behindSince = now
	}
}

// requestBump requests a restart in a new producer epoch. It does nothing if a restart was already requested.
func (p *progress) requestBump(a EpochBump) {
	if !p.bumpRequested() {
		a.ProducerID = p.checkpoint.ProducerID
		a.ProducerEpoch = p.checkpoint.ProducerEpoch
		p.bump = &a
	}
}

func (p *progress) bumpRequested() bool { return p.bump != nil }

// thinMap reduces the offset map to slack times its share of mapBudget. A lane that is closing uses a share, but is not
// counted, because releaseMap may already have run.
func (p *progress) thinMap(slack int, closing bool) {
	t := &p.offsets
	if t.placed.Size() <= offsets.MinMapBytes {
		return
	}
	if !t.large && !closing {
		t.large = true
		p.stream.largeMaps.Add(1)
	}
	total := min(mapBudget, int(p.stream.deps.Pool.Budget().Guaranteed())) // less in a process with many routes
	share := total / max(1, int(p.stream.largeMaps.Load()))
	t.placed.Thin(slack * min(max(share, offsets.MinMapBytes), offsets.MaxMapBytes))
}

// releaseMap returns the lane's share of mapBudget.
func (p *progress) releaseMap() {
	if p.offsets.large {
		p.offsets.large = false
		p.stream.largeMaps.Add(-1)
	}
}

// takeCheckpoint returns the checkpoint if it has changed since the last call. If the checkpoint is unchanged and the
// lane is idle, takeCheckpoint also removes the lane from the active set.
func (l *Lane) takeCheckpoint() (offsets.Checkpoint, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.pos.dirty {
		if l.active && l.idleLocked() {
			l.active = false
			l.stream.removeActive(l)
			l.in.entries = nil // the queues are empty, and the lane may stay idle for hours
			l.out.queue.free()
			l.out.takeover.FreeMemory()
		}
		return offsets.Checkpoint{}, false
	}
	l.pos.dirty = false
	l.pos.thinMap(1, l.closingLocked())
	c := l.pos.checkpoint.WithMap(&l.pos.offsets.placed)
	if !l.out.idempotent() {
		l.out.lease.BeginCommit(l.stream.now())
	}
	c.Writer = l.stream.deps.Worker
	if l.plan.SourceMarks != nil {
		c.SourceMarks = l.plan.SourceMarks()
	}
	c.Clean = l.closingLocked() && l.out.clean(c.Sequence)
	c.Stopped = l.closingLocked() && l.out.settled(c.Sequence)
	return c, true
}

// handleCommitResult processes the result of committing a checkpoint. overtaken is true if the checkpoint store
// rejected it because it conflicts with the stored checkpoint.
func (l *Lane) handleCommitResult(checkpoint offsets.Checkpoint, overtaken bool, err error) {
	l.lock()
	defer l.mu.Unlock()
	if err != nil {
		l.pos.dirty = true
		return
	}
	if !l.out.idempotent() {
		l.leaseCommittedLocked(overtaken)
	}
	if overtaken { // the stored checkpoint was written by another worker, or was deleted
		l.pos.reload = true
	} else {
		if checkpoint.SourceOffset >= l.pos.committed {
			l.pos.committed = checkpoint.SourceOffset
			l.pos.committedEpoch = checkpoint.LeaderEpoch
		}
		l.pos.uncommittedSince = time.Time{}
		if l.pos.dirty { // the checkpoint moved during the commit
			l.pos.uncommittedSince = l.stream.now()
		}
	}
	if l.in.awaitCommit > 0 && checkpoint.SourceOffset >= l.in.awaitCommit {
		l.in.awaitCommit = 0
		l.wake.Source()
	}
}

// TakeReloadRequest reports whether the checkpoint must be reloaded from the store. A reload is requested when a
// response from the target or the store suggests that another worker has started a newer producer epoch. The call
// clears the request, and also returns this worker's checkpoint. The partition keeps retrying in the meantime, because
// the target's response may be out of date.
func (l *Lane) TakeReloadRequest() (c offsets.Checkpoint, reload bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	reload = l.pos.reload
	l.pos.reload = false
	return l.pos.checkpoint, reload
}
