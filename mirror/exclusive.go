package mirror

import (
	"github.com/causeway-mirror/causeway/mirror/align"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// Two fetches give the same sequence to different records if the log cleaner has run between them. For example, a worker
// is killed while its batches with the values 1 and 2 of some keys wait in a stalled connection. The cleaner removes those
// values, and the next owner sends the values 3 with the sequences of the values 1. The batch with the values 2 then fits
// the sequence, and the target stores it last.
//
// A copy that has fetched a compacted range therefore sends only in an exclusive producer epoch: one in which no batch
// of another fetch can arrive. Otherwise the lane moves its checkpoint to the target's last record, and requests a new
// epoch. The broker rejects a late batch once it has stored a batch of that epoch. If the late batch arrives before that,
// the newer values follow it (ADR 16). Markers that fill a hole do not fence a late batch, so the connector writes the
// first marker as a fence (EpochBump.Fills).

// startsExclusive reports whether the producer epoch of a stored checkpoint is exclusive to the lane that starts from it.
// The store must already show the compacted range. Otherwise a later owner would join the epoch instead of ending it.
func startsExclusive(at *offsets.Checkpoint) bool {
	return at.Continuity.CompactedMs > 0 && !at.HasOtherOwner()
}

// needsExclusiveEpochLocked reports whether the lane must not send in its producer epoch.
func (l *Lane) needsExclusiveEpochLocked() bool {
	return !l.out.exclusive && l.out.idempotent() && l.pos.checkpoint.Continuity.CompactedMs > 0
}

// requestExclusiveEpochLocked replaces the next batch of a lane that needs an exclusive epoch. The broker cannot detect
// duplicates across epochs, so a takeover must first show that the target has nothing after the checkpoint.
func (l *Lane) requestExclusiveEpochLocked() align.Step {
	checkpoint := &l.pos.checkpoint
	l.activateLocked() // Next does not add the lane to the active set
	switch {
	case l.out.busy():
		return align.Hold
	case l.out.state() != takeover.Confirming || !l.out.inSync(checkpoint.Sequence):
		l.restartTakeoverLocked()
		return align.Query
	}

	step := align.Send
	if l.align != nil {
		index, hasBatch := l.out.next()
		step = l.alignLocked(index)
		if step == align.Send && !hasBatch && !l.in.exhausted() { // the next fetch may begin with a hole
			step = align.Hold
		}
	}
	if step != align.Send && step != align.Fill {
		return step
	}

	l.pos.moved() // the stored checkpoint must show the compacted range
	l.pos.requestBump(EpochBump{
		Cause:  Compacted,
		At:     checkpoint.SourceOffset,
		Fills:  step == align.Fill,
		Reason: "the source is compacted, and a late batch could follow newer values on the target",
	})
	return align.Hold
}
