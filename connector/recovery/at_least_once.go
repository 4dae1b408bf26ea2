package recovery

import (
	"context"
	"fmt"
	"math"
)

// With at-least-once delivery, checkpoints have no producer ID (ADR 26). They still have an epoch, which only the
// checkpoint store sees: it rejects the commits of a worker with an older epoch, and that worker then stops sending.

// noProducerID is the producer ID of checkpoints and batches with at-least-once delivery.
const noProducerID = -1

// nextEpochWithoutID returns the epoch after the given one. The store only compares epochs for equality, so they can
// wrap around.
func nextEpochWithoutID(epoch int16) int16 { return epoch%math.MaxInt16 + 1 }

// fencePreviousOwner resumes at the stored checkpoint. If the previous owner did not stop cleanly, it may only be
// paused, and would later send old records after newer ones. A new epoch prevents that.
func (d *decision) fencePreviousOwner(ctx context.Context) error {
	if d.at.Idempotent() || d.at.Clean {
		return nil
	}
	d.next.ProducerEpoch, d.next.Writer = nextEpochWithoutID(d.at.ProducerEpoch), d.cfg.Worker
	if err := d.deps.Store.Begin(ctx, &d.at, d.next); err != nil {
		return fmt.Errorf("start a new epoch for %s: %w", d.source, err)
	}
	return nil
}
