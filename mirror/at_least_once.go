package mirror

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// A lane whose checkpoint has no producer ID delivers at least once (ADR 26). The broker then detects neither a
// duplicate nor a missing batch, so the lane follows three rules instead:
//
//  1. It has one batch in flight. A later batch can then never be stored without the earlier ones.
//  2. It sends only while it has a takeover.Lease.
//  3. After a request with an unknown outcome, it waits for Config.LateWriteWindow (see takeover.Machine.NextQuery).
//     Otherwise the broker could append the old request after newer records.

const (
	reasonLeaseStalled = "waiting for the checkpoint store: with at-least-once delivery, " +
		"a partition sends only while its checkpoints are committed"
	reasonLateWrites = "waiting until the target can no longer append the requests of the previous owner (at-least-once delivery)"
)

// onWire returns the producer fields of a batch header. Without a producer ID, the epoch and the sequence exist only in
// the checkpoint.
func onWire(p batch.Producer) batch.Producer {
	if p.ID < 0 {
		return batch.Producer{ID: -1, Epoch: -1, Sequence: -1}
	}
	return p
}

// holdsLeaseLocked reports whether the lease allows the next batch. If not, it requests the commit that renews it.
func (l *Lane) holdsLeaseLocked() bool {
	if l.out.idempotent() || l.out.lease.MaySend(l.stream.now()) {
		return true
	}
	if !l.pos.bumpRequested() { // a lane that is about to be restarted needs no lease
		l.pos.dirty = true
		l.activateLocked()
		l.stream.renewLeases()
	}
	return false
}

// ackedWithoutIDLocked processes the acknowledgement of entry e at target offset base, before the checkpoint moves.
func (l *Lane) ackedWithoutIDLocked(e *entry, base route.Offset, now time.Time) {
	l.check.resentWithoutID(base)
	l.pos.dirty = true
	if l.out.lease.Acknowledged(now, len(e.batch)) {
		l.stream.renewLeases()
	}
	l.wake.Sink()
}

// leaseCommittedLocked processes the store's response to a commit. After a rejection the partition restarts at the
// stored checkpoint, because its queued batches are older than the records that the other owner has sent.
func (l *Lane) leaseCommittedLocked(overtaken bool) {
	if overtaken {
		l.out.lease.Rejected()
		l.pos.requestBump(EpochBump{Cause: Uncounted, Reason: "another worker has changed the partition's checkpoint"})
		return
	}
	l.out.lease.Accepted()
	l.wake.Sink()
}

// renewLeases starts a commit without waiting for the commit interval. It does not block.
func (s *Stream) renewLeases() {
	backoff.Wake(s.leaseDue)
}
