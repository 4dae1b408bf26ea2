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
	// Found is a source offset. According to the target broker, all records before this offset have already been
	// copied. Found is normally equal to the checkpoint (Acked). It can be higher after a restart or a failure, while
	// the worker reads the already copied records from the source again.
	Found route.Offset
	// Stored is the source offset of the committed checkpoint, from which a restart would resume.
	Stored route.Offset
	// Held is true if the lane is paused, suspended or closing.
	Held bool
	// Faulted is true if a source error keeps the lane from fetching until its next retry.
	Faulted bool
	// Stalled is the time at which fetching stopped because the target is slow or failing. It is zero if the partition
	// is being fetched, or if fetching has stopped for another reason.
	Stalled time.Time
	Free    int // unused percentage of the lane's memory limit
}

// idleResetAfter is how long a partition must be idle before its stalled status is cleared. The status is cleared even
// if the last request to the target failed.
const idleResetAfter = time.Second

// Flow returns the partition's current progress and backpressure. Call it periodically, because the start of a stall is
// detected only during these calls.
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
		l.in.stalledSince = time.Time{} // fetching has stopped for a reason other than the target
	case capacity > 0 && (l.takeover.Failures() == 0 || !l.in.idleSince.IsZero() && now.Sub(l.in.idleSince) > idleResetAfter):
		l.in.stalledSince = time.Time{}
	case capacity == 0 && l.in.stalledSince.IsZero():
		l.in.stalledSince = now
	}
	f.Stalled = l.in.stalledSince
	return f
}

// CommitThrough commits the partition's checkpoint now, and checks that the committed source offset has reached the
// given offset. The target must already have acknowledged all records before the given offset. CommitThrough returns an
// error if the commit fails. It also returns an error if the committed offset is still lower, because another worker's
// checkpoint took precedence.
func (l *Lane) CommitThrough(ctx context.Context, at route.Offset) error {
	if err := l.stream.commitLane(ctx, l); err != nil {
		return err
	}
	if stored := l.Flow().Stored; stored < at {
		return fmt.Errorf("the committed offset is still %d, not %d, because another owner has stored a newer checkpoint", stored, at) //nolint:err113 // only displayed
	}
	return nil
}

// RateLimiter applies the rate limits of one partition, even while the partition is only being fetched to disk.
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

// Charge counts records and bytes against the rate limits. It is for data that bypasses the lane, such as data that is
// spilled to disk. Negative values undo an earlier charge, so that the data is not counted twice when the lane receives
// it.
func (p RateLimiter) Charge(records, bytes int64) {
	for _, limit := range p.limits.of(p.partition) {
		limit.charge(records, bytes)
	}
}
