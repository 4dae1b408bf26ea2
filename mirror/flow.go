package mirror

import (
	"context"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// Flow describes the progress and backpressure of a lane. Package spill uses it to decide when to spill to disk.
type Flow struct {
	// Acked is the checkpoint. The target has acknowledged all earlier records.
	Acked route.Position
	// Found is the source offset up to which the target reports that it has the records. It can be past Acked during a
	// takeover, because nothing is acknowledged until the lane has read as far as the target's last record.
	Found route.Offset
	// Stored is the source offset of the committed checkpoint, from which a restart would resume.
	Stored route.Offset
	// Held is true if the lane is paused, suspended or closing.
	Held bool
	// Faulted is true if a source error keeps the lane from fetching until its next retry.
	Faulted bool
	// Stalled is the time since which the lane has accepted no data because of its target. It is zero if the lane
	// accepts data, or has stopped for another reason.
	Stalled time.Time
	Free    int // unused percentage of the lane's memory limit
}

// idleResetAfter is how long a lane must have had nothing to send before Flow ignores an earlier failure.
const idleResetAfter = time.Second

// Flow returns the lane's current Flow. Call it periodically, because Stalled is measured from these calls.
func (l *Lane) Flow() Flow {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	limit := l.meter.limit(now, l.stream.cfg.LaneBytes)
	f := Flow{
		Acked: route.Position{Offset: c.SourceOffset, LeaderEpoch: c.LeaderEpoch}, Stored: l.pos.committed, Held: l.heldLocked() || l.closing,
		Faulted: l.in.err != nil, Found: c.SourceOffset, Free: int(max(0, 100-100*l.in.held/limit)),
	}
	if l.takeover.State() == takeover.Reconciling && l.takeover.StoredFrom(l.out.ready) >= 0 {
		f.Found = l.in.handled
	}
	capacity := l.capacityLocked(now)
	if capacity == 0 || l.in.held > 0 {
		l.in.idleSince = time.Time{}
	} else if l.in.idleSince.IsZero() {
		l.in.idleSince = now
	}
	due, _ := l.rateAllowsLocked(now)
	switch {
	case f.Held, !due, l.in.err != nil, l.takeover.State() == takeover.Halted, l.in.gap > 0, l.in.awaitCommit > 0, l.in.rejected.blocks(l.in.position):
		l.in.stalledSince = time.Time{} // the target is not the reason why the lane has stopped
	case capacity > 0 && (l.takeover.Failures() == 0 || !l.in.idleSince.IsZero() && now.Sub(l.in.idleSince) > idleResetAfter):
		l.in.stalledSince = time.Time{}
	case capacity == 0 && l.in.stalledSince.IsZero():
		l.in.stalledSince = now
	}
	f.Stalled = l.in.stalledSince
	return f
}

// CommitThrough commits the lane's checkpoint now. at is an acknowledged source offset. It returns an error if the
// commit fails, or if the committed offset is still below at because another owner's checkpoint took precedence.
func (l *Lane) CommitThrough(ctx context.Context, at route.Offset) error {
	if err := l.stream.commitLane(ctx, l); err != nil {
		return err
	}
	if stored := l.Flow().Stored; stored < at {
		return fmt.Errorf("the committed offset is still %d, not %d, because another owner has stored a newer checkpoint", stored, at) //nolint:err113 // only displayed
	}
	return nil
}

// RateLimiter applies the rate limits of one partition, even while the partition has no lane.
type RateLimiter struct {
	partition route.Partition
	limits    *limits
	now       func() time.Time
}

// RateLimiter returns the rate limiter of a partition.
func (m *Mirror) RateLimiter(p route.Partition) RateLimiter {
	return RateLimiter{partition: p, limits: m.limits, now: m.streams[0].now}
}

// Due reports whether the rate limits allow another fetch.
func (p RateLimiter) Due() bool {
	now, due := p.now(), true
	for _, limit := range p.limits.of(p.partition) {
		open, _ := limit.allow(now, 0)
		due = due && open
	}
	return due
}

// Charge counts records and bytes that were fetched without the lane against the rate limits. Negative values are a
// refund for data that was already counted and that the lane is about to count again.
func (p RateLimiter) Charge(records, bytes int64) {
	for _, limit := range p.limits.of(p.partition) {
		limit.charge(records, bytes)
	}
}
