package keys

import (
	"context"
	"fmt"
	"hash/maphash"
	"iter"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// comparison compares the latest values of the keys of one partition, while producers, the mirror and both log cleaners
// continue. It scans both logs up to three times, and stops as soon as no key is left:
//
//  1. The first scan reads the logs side by side, and keeps only the keys whose latest records have no equal partner. Two
//     similar logs therefore need little memory, however many keys they have.
//  2. The second scan finds the latest records of those keys.
//  3. The third scan confirms the differences. A scan is no snapshot: it can read a value, and then miss the newer record
//     or the tombstone because a log cleaner has removed it in the meantime.
//
// If the keys do not fit into memory, these scans are repeated for each range of key hashes. A key that is written after
// the checkpoint is exempt, because the mirror copies that record.
type comparison struct {
	checkpoint     offsets.Checkpoint
	gaps           []offsets.Gap // of the topic
	source, target reader
	readCommitted  bool
	deletedEarly   bool // the source has deleted records that had not expired
	awaitMirror    func(ctx context.Context, sourceOffset route.Offset) error
	throttle       func(ctx context.Context, records, bytes int64)

	seed     maphash.Seed
	progress progress
	took     time.Duration
}

func (c *comparison) run(ctx context.Context, maxKeys int) (difference, error) {
	start := time.Now()
	defer func() { c.took = time.Since(start) }()
	c.seed = maphash.MakeSeed()
	c.source.expect(c.checkpoint.SourceTopicID, c.checkpoint.SourceOffset, c.readCommitted)
	c.target.expect(c.checkpoint.TargetTopicID, c.checkpoint.TargetOffset, c.readCommitted)
	if err := c.target.open(ctx); err != nil {
		return difference{}, err
	}
	c.source.exemptFrom = c.checkpoint.SourceOffset
	c.target.exemptFrom = c.target.log.End // other producers may have written after the checkpoint

	candidates := &table{entries: map[uint64]entry{}, maxKeys: maxKeys, last: math.MaxUint64}
	for {
		if err := c.compareRange(ctx, candidates); err != nil {
			return difference{}, err
		}
		found := difference{Differing: int64(len(candidates.entries)), Partial: candidates.last < math.MaxUint64}
		if found.Differing > 0 || !found.Partial {
			return found, nil
		}

		// The width is a power of two that divides the start, so the next range cannot overflow.
		width := candidates.last - candidates.first + 1
		candidates.first += width
		candidates.last += width
		candidates.closed = false
		clear(candidates.entries)
	}
}

// compareRange leaves the differing keys of a range of hashes in the table.
func (c *comparison) compareRange(ctx context.Context, candidates *table) error {
	for range 2 {
		if err := c.scan(ctx, candidates); err != nil || len(candidates.entries) == 0 {
			return err
		}
	}

	// A key may have vanished from the source because of a record that the scan has not seen. The target must have that
	// record before the last scan.
	if err := c.source.open(ctx); err != nil {
		return err
	}
	if end := c.source.log.End; end > c.checkpoint.SourceOffset {
		if err := c.awaitMirror(ctx, end); err != nil {
			return err
		}
	}
	return c.scan(ctx, candidates)
}

// scan reads both logs once, and then narrows the table.
func (c *comparison) scan(ctx context.Context, candidates *table) error {
	if err := c.openLogs(ctx); err != nil {
		return err
	}
	c.source.rewind(!candidates.closed)
	c.target.rewind(!candidates.closed)
	c.progress.begin(c.source.remaining() + c.target.remaining())

	nextSource, stopSource := iter.Pull2(c.source.batches(ctx))
	defer stopSource()
	nextTarget, stopTarget := iter.Pull2(c.target.batches(ctx))
	defer stopTarget()
	next := [...]func() (batch.Batch, error, bool){onSource: nextSource, onTarget: nextTarget}

	var ended [2]bool
	for !ended[onSource] || !ended[onTarget] {
		// The log with fewer unmatched keys is probably the one that lags. This needs no offset map.
		in := onSource
		if ended[onSource] || !ended[onTarget] && candidates.lead > 0 {
			in = onTarget
		}
		current, err, more := next[in]()
		if err == nil && more {
			err = c.add(ctx, candidates, in, current)
		}
		if err != nil {
			return err
		}
		ended[in] = !more
		c.progress.remaining.Store(c.source.remaining() + c.target.remaining())
	}
	candidates.narrow()
	return nil
}

// openLogs lists the current offsets. The target comes first, so that the source has the original of each copy.
func (c *comparison) openLogs(ctx context.Context) (err error) {
	if err = c.target.open(ctx); err != nil {
		return err
	}
	if err = c.source.open(ctx); err != nil {
		return err
	}

	forward := c.checkpoint
	reversed := forward.Reversed()
	if c.target.optional, err = c.source.lacks(ctx, &forward, forward.Continuity.Start.Target); err != nil {
		return err
	}
	if c.deletedEarly {
		since, _ := retainedSince(c.source.configs, time.Now())
		c.target.optional = c.target.optional.onlyExpired(forward.Continuity.Start.Target, since)
	}
	c.source.optional, err = c.target.lacks(ctx, &reversed, forward.Continuity.Start.Source)
	return err
}

// add passes the records of a batch to the table.
func (c *comparison) add(ctx context.Context, candidates *table, in side, current batch.Batch) error {
	own := &c.source
	other := &c.target
	if in == onTarget {
		own, other = other, own
	}

	var records, bytes int64
	err := batch.Each(current, func(record *batch.Record) error {
		records++
		bytes += int64(len(record.Key) + len(record.Value))
		key := maphash.Bytes(c.seed, record.Key)
		if record.Key == nil || record.Offset < own.log.Start || !candidates.wants(key) {
			return nil
		}

		latest := c.stateOf(record)
		if own.filter.drops(record) {
			if !candidates.closed { // the record has no partner, and would only fill the table
				return nil
			}
			latest |= exempt
		}
		if record.Offset >= own.exemptFrom {
			latest |= exempt
		}
		if candidates.closed && (own.optional.has(record) || c.outlivesDeletion(in, record, other.filter)) {
			latest |= optional
		}
		candidates.set(key, in, latest)
		return nil
	})
	if err != nil {
		return fmt.Errorf("decode the batch at offset %d on cluster %s: %w", current.BaseOffset(), own.cluster.Name, err)
	}
	c.throttle(ctx, records, max(bytes, int64(len(current))))
	return ctx.Err()
}

// outlivesDeletion reports whether a record is meant to stay after its key was deleted in the other log, because the
// filter of that log drops the tombstone. A record in a known gap is missing there for another reason.
func (c *comparison) outlivesDeletion(in side, record *batch.Record, filter Filter) bool {
	hasRecord := func(gap offsets.Gap) bool {
		inRange := gap.From <= record.Offset && (record.Offset < gap.To || gap.To == route.NoOffset)
		return inRange && gap.OnTarget == (in == onTarget) && inLogsOf(&c.checkpoint, gap)
	}
	return filter.drops(&batch.Record{Key: record.Key}) && !slices.ContainsFunc(c.gaps, hasRecord)
}

// stateOf ignores the headers and the timestamp, which a transform or the target broker may change.
func (c *comparison) stateOf(record *batch.Record) state {
	if record.Value == nil {
		return present
	}
	return state(maphash.Bytes(c.seed, record.Value))&^flags | present | live
}

func (f Filter) drops(record *batch.Record) bool {
	if f == nil {
		return false
	}
	verdict, err := f(record)
	return err == nil && verdict == batch.Drop
}

// progress counts the offsets of both logs in the current scan. It is safe for concurrent use.
type progress struct{ scans, total, remaining atomic.Int64 }

const notStarted = "the comparison has not started"

func (p *progress) begin(total int64) {
	p.total.Store(total)
	p.remaining.Store(total)
	p.scans.Add(1)
}

func (p *progress) String() string {
	scans := p.scans.Load()
	if scans == 0 {
		return notStarted
	}
	return fmt.Sprintf("scan %d of the comparison is at %d%%", scans, 100-100*p.remaining.Load()/max(1, p.total.Load()))
}
