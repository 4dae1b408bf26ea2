package mirror

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// bumpExpected reports whether the scenario allows an epoch bump with this cause.
func (w *world) bumpExpected(a EpochBump) bool {
	switch a.Cause {
	case RecordSkipped:
		return w.variant.rejections
	case RecordsDeleted:
		return w.variant.truncates
	case Compacted:
		return w.variant.compacts
	case Uncounted:
		return w.variant.compacts || a.ProducerID < 0 // or a former owner with at-least-once delivery
	case Recreated, Diverged, CopyAgain, Lost, ProducerIDForgotten, RecreatedWithoutID:
	}
	return false
}

// restart simulates the connector's restart of a partition in a new producer epoch. The simulated worker may crash
// before or after each write.
func (w *world) restart(o *owner) {
	i := slices.Index(w.owners, o)
	if i < 0 {
		return
	}
	a := o.lane.PendingEpochBump()
	_, reload := o.lane.TakeReloadRequest()
	newer := w.store.now.ProducerEpoch > o.lane.pos.checkpoint.ProducerEpoch
	if !w.bumpExpected(a) && (!reload || !newer) {
		return
	}
	dies := func() bool { return !w.faultFree && w.rng.IntN(5) == 0 }
	if !dies() {
		_ = o.stream.commit(w.t.Context())
	}
	w.kill(i)
	at := w.store.now
	if w.bumpExpected(a) && a.ProducerEpoch == at.ProducerEpoch && (a.At == at.SourceOffset || w.variant.compacts && a.Cause == Uncounted) && !dies() {
		at = w.skip(at, a)
		if !w.variant.sameEpoch {
			at.ProducerEpoch++
			at.Sequence = 0
			at.Opened = false
		}
		at = at.Continuing(w.store.now)
		w.store.now, w.store.history = at, append(w.store.history, at)
	}
	w.start(w.store.now)
}

// skip moves a checkpoint past the skipped records.
func (w *world) skip(at offsets.Checkpoint, a EpochBump) offsets.Checkpoint {
	if w.variant.compacts {
		return at
	}
	if a.Cause == RecordsDeleted {
		at.SourceOffset = a.To
		at.TargetOffset = cmp.Or(a.End, at.TargetOffset)
		at.LeaderEpoch = -1
		return at
	}
	number := 0
	for _, s := range w.source {
		for k, n := range s.batchSpec.numbers {
			if s.batchSpec.base+route.Offset(k) == a.At {
				number = n
			}
		}
	}
	if !w.target.rejects(number) {
		broken("record %d at offset %d was skipped although the target accepts it", number, a.At)
	}
	at.SourceOffset, at.LeaderEpoch = a.At+1, a.LeaderEpoch
	return at
}

// logStart returns the source's log start offset.
func (w *world) logStart() route.Offset {
	if w.gone == 0 {
		return 0
	}
	return w.source[w.gone-1].next
}

// truncate deletes some of the source's oldest batches, whether or not they were read.
func (w *world) truncate() {
	if more := w.visible - w.gone; more > 0 {
		w.gone += w.rng.IntN(min(more, 12))
	}
}

// failIfDeleted fails an owner's fetch with OFFSET_OUT_OF_RANGE if its position is before the log start offset.
func (w *world) failIfDeleted(o *owner) bool {
	if !w.variant.truncates || o.fetched != nil {
		return false
	}
	at, generation, capacity := o.lane.Want()
	if capacity == 0 || at.Offset >= w.logStart() {
		return false
	}
	f := partitionError(route.SourceChanged, CodeOutOfRange)
	end := w.source[w.visible-1].next
	f.LogOffsets = route.LogOffsets{Start: w.logStart(), LastStable: end, End: end}
	o.lane.Fail(generation, f)
	return true
}

// collectEvents records the source offsets that a worker has reported in its events.
func (w *world) collectEvents(o *owner) {
	// Check for false reports of another producer, except when the source deletes records. In that scenario a new
	// worker can expect the wrong target offset.
	if o.lane.report.has(condForeign) && w.foreignWrites == 0 && !w.variant.truncates && !w.variant.compacts {
		broken("foreign_writer was reported although there is no other writer")
	}
	if !w.variant.truncates {
		return
	}
	if w.reported == nil {
		w.reported = map[events.Type]map[route.Offset]bool{events.RangeSkipped: {}, events.DuplicatesPossible: {}}
	}
	for _, e := range o.events.Since(0) {
		if reported := w.reported[e.Type]; reported != nil {
			for at := *e.FirstOffset; at <= *e.LastOffset; at++ {
				reported[at] = true
			}
			if e.Type == events.RangeSkipped && *e.LastOffset >= w.logStart() {
				broken("offsets up to %d were reported as skipped, but the source starts at %d", *e.LastOffset, w.logStart())
			}
		}
	}
}

// checkDeletedRanges verifies a checkpoint in the scenario where the source deletes records before they are copied. Each missing
// record must have been reported in an event. Duplicates are checked only at the end of the test, because the worker
// reports them only after the first batch of the new producer epoch is acknowledged.
func (w *world) checkDeletedRanges(c offsets.Checkpoint, atEnd bool) {
	for _, o := range w.owners {
		w.collectEvents(o)
	}
	got := w.target.forwarded(foreignID)
	seen := map[int]bool{}
	last := -1
	for _, n := range got {
		switch {
		case atEnd && seen[n] && len(w.reported[events.DuplicatesPossible]) == 0:
			broken("record %d is stored twice: %v", n, got)
		case !seen[n] && n < last:
			broken("record %d is stored after %d: %v", n, last, got)
		}
		seen[n], last = true, max(n, last)
	}
	for _, s := range w.source {
		for i, n := range s.batchSpec.numbers {
			if at := s.batchSpec.base + route.Offset(i); at < c.SourceOffset && !seen[n] && !w.reported[events.RangeSkipped][at] {
				broken("record %d at offset %d is neither stored nor reported as skipped, but %d is committed: %v", n, at, c.SourceOffset, got)
			}
		}
	}
}

// If the source deletes records before they are copied, an event must report every missing record.
func TestTargetHoldsEveryRecordOnceExceptDeletedOnes(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	seeds := seedCount(100, 5000)
	for seed := range seeds {
		if err := run(t, seed, variant{truncates: true}); err != nil {
			require.NoError(t, fmt.Errorf("seed %d: %w", seed, err))
		}
	}
}
