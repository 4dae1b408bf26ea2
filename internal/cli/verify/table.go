package verify

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// keyHash identifies a record key. Hashes keep the memory per key independent of the size of keys and values.
type keyHash [2]uint64

// keyState is the latest record of a key on one cluster. The zero value means that the cluster has no record with this
// key.
type keyState struct {
	digest            uint64 // hash of the value and headers
	timestamp, offset int64
	present           bool
	live              bool // the key has a record, and it is not a tombstone
	appendTime        bool // the broker has set the timestamp
	afterCutover      bool // an application has written the record to the promoted topic
}

// row holds the latest source record and the latest target record for one key of a compacted partition.
type row struct {
	source, target keyState
	filtered       bool // the route's filter drops a source record of this key
	// unverifiable means that the target's latest record for this key cannot be checked, because compaction may have
	// removed the original from the source.
	unverifiable bool
}

// equal reports whether a consumer that keeps the latest value per key gets the same value from the source and the
// target. A tombstone counts as no record, because the two log cleaners remove tombstones at different times.
func (r *row) equal() bool {
	s := r.source
	t := r.target
	switch {
	case !s.present:
		return !t.live || r.unverifiable
	case !s.live:
		return !t.live
	}
	return t.live && s.digest == t.digest && (s.timestamp == t.timestamp || t.appendTime)
}

// tableComparison compares a pair of compacted partitions by the latest record of each key. The log cleaners of the two
// clusters run independently, so the records of a correct copy differ from those of its source.
type tableComparison struct {
	pair
	from, to *partitionReader
	seeds    [2]maphash.Seed
	rows     map[keyHash]*row
	out      outcome
}

func compareTables(ctx context.Context, source, target *side, p pair) (outcome, error) {
	t := &tableComparison{
		pair:  p,
		from:  source.read(p.source, p.sourceFrom),
		to:    target.read(p.target, p.targetFrom),
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		rows:  map[keyHash]*row{},
		out:   outcome{tables: 1},
	}
	t.from.compacted = true
	t.to.compacted = true
	err := t.run(ctx)
	return t.out, err
}

func (t *tableComparison) run(ctx context.Context) error {
	if err := t.from.each(ctx, t.sourceEnd, t.addSource); err != nil {
		return err
	}
	err := t.to.each(ctx, t.targetEnd, func(rec *kgo.Record) error { return t.setTarget(t.row(rec), rec) })
	if err != nil {
		return err
	}
	t.keepDifferences()
	if err := t.awaitMirror(ctx); err != nil || len(t.rows) == 0 {
		return err
	}
	if err := t.acceptNewerValues(ctx); err != nil || len(t.rows) == 0 {
		return err
	}
	return t.report(ctx)
}

func (t *tableComparison) addSource(rec *kgo.Record) error {
	want, keep, err := t.handle(rec)
	switch {
	case err != nil:
		return err
	case !keep:
		t.row(rec).filtered = true
		return nil
	}
	r := t.row(want)
	r.source = t.state(want)
	r.source.afterCutover = t.sourceCutover.passedBy(rec.Offset)
	if !r.source.afterCutover && rec.Offset >= t.sourceStart {
		t.out.records++
		t.out.bytes += int64(len(want.Key) + len(want.Value))
	}
	return nil
}

func (t *tableComparison) setTarget(entry *row, rec *kgo.Record) error {
	entry.target = t.state(rec)
	entry.target.afterCutover = t.targetCutover.passedBy(rec.Offset)
	entry.unverifiable = rec.Key == nil
	if entry.source.present || entry.unverifiable || t.filter == nil {
		// A record without a key is unverifiable, because the log cleaner removes all such records.
		return nil
	}
	if t.sourceLags { // the reverse direction has no filter, and may not have copied the record yet
		return nil
	}
	// This target record may be correct although the source no longer has the original. Compaction removes the original
	// when the source gets a newer record with the same key. If the route's filter drops that newer record, the target
	// keeps the old record. The newer record can be a value, or a tombstone that compaction has removed too.
	_, passes, err := applyFilter(rec, t.filter)
	if err != nil {
		return err
	}
	_, keepsTombstone, err := applyFilter(&kgo.Record{Key: rec.Key}, t.filter)
	entry.unverifiable = passes && (entry.filtered || !keepsTombstone)
	return err
}

// keepDifferences removes the keys that are equal on both clusters. It also removes the keys that differ only because
// of retention (cleanup.policy=compact,delete). Retention deletes only the start of a log. A missing record is
// therefore tolerated only if it is older than all records that both clusters still have.
//
// A key whose latest record follows a cutover cannot be checked, because compaction may have removed the record before
// it. A key also differs if a known gap is the cause: applications read the whole topic, so the gap changes their data
// for good.
func (t *tableComparison) keepDifferences() {
	firstSource := int64(noEnd)
	firstTarget := int64(noEnd)
	for key, r := range t.rows {
		if !r.equal() {
			continue
		}
		if r.source.live {
			t.compareOffsets(&t.out, r.source.offset, r.target.offset)
			firstSource = min(firstSource, r.source.offset)
			firstTarget = min(firstTarget, r.target.offset)
		}
		delete(t.rows, key)
	}

	for key, r := range t.rows {
		beforeTargetStart := t.targetDeleted && firstSource != noEnd && r.source.offset < firstSource
		beforeSourceStart := t.olderAllowed && r.target.offset < firstTarget && (firstTarget != noEnd || t.mayAllBeOlder())
		retentionApplies := t.retention.expires(r.source.timestamp) || t.retention.satisfiedBy(t.to.bytes)
		writtenOnTarget := t.sourceLags && r.target.present && r.target.offset >= t.targetStart
		switch {
		case r.source.present && r.source.offset < t.sourceStart && !writtenOnTarget:
			// The key was last written before the start of the comparison.
		case !r.source.present && !t.since.IsZero() && r.target.timestamp < t.since.UnixMilli():
		case r.source.afterCutover || r.target.afterCutover:
			t.out.unchecked++
		case !r.source.present && beforeSourceStart:
			t.out.older++
		case !r.target.present && beforeTargetStart && retentionApplies:
			t.out.expired++
		default:
			continue
		}
		delete(t.rows, key)
	}
}

// sides returns the reader of the cluster that the mirror reads, and that of the cluster that it writes.
func (t *tableComparison) sides() (active, standby *partitionReader) {
	if t.sourceLags {
		return t.to, t.from
	}
	return t.from, t.to
}

// updated returns a differing key and its row as it is after a newer record. The row is nil for other keys.
func (t *tableComparison) updated(from *partitionReader, rec *kgo.Record) (key keyHash, next *row, err error) {
	if from == t.from {
		var keep bool
		if rec, keep, err = t.handle(rec); err != nil || !keep {
			return key, nil, err
		}
	}
	key = t.key(rec)
	if t.rows[key] == nil {
		return key, nil, nil
	}
	r := *t.rows[key]
	if from == t.to {
		err = t.setTarget(&r, rec)
	} else {
		r.source = t.state(rec)
	}
	return key, &r, err
}

// awaitMirror reads the records that a running mirror is still writing to the standby. It returns when every key has the
// same value on both clusters. It gives up if the number of differing keys does not decrease within the timeout.
func (t *tableComparison) awaitMirror(ctx context.Context) error {
	_, standby := t.sides()
	for progress := time.Now(); len(t.rows) > 0 && time.Since(progress) < t.to.side.idle; {
		rec, err := standby.record(ctx, noEnd)
		if errors.Is(err, errIdle) {
			return nil
		}
		if err != nil {
			return err
		}
		switch key, r, err := t.updated(standby, rec); {
		case err != nil:
			return err
		case r == nil:
		case r.equal():
			delete(t.rows, key)
			progress = time.Now()
		default:
			t.rows[key] = r
		}
	}
	return nil
}

// acceptNewerValues handles keys that got a new value on the active cluster during the comparison. Compaction may already
// have removed the old value of such a key. The key counts as equal if the standby has any of the newer values.
func (t *tableComparison) acceptNewerValues(ctx context.Context) error {
	active, _ := t.sides()
	listOffsets, err := active.side.listOffsets(ctx, []string{active.at.Topic})
	if err != nil {
		return err
	}
	return active.each(ctx, listOffsets[active.at].end, func(rec *kgo.Record) error {
		key, r, err := t.updated(active, rec)
		if r != nil && r.source.present && r.target.present && r.equal() {
			delete(t.rows, key)
		}
		return err
	})
}

// report describes the differing key with the lowest offset. It fetches the key's records again, because only their
// hashes are kept in memory.
func (t *tableComparison) report(ctx context.Context) error {
	var first *row
	for _, r := range t.rows {
		if first == nil || r.source.offset < first.source.offset ||
			r.source.offset == first.source.offset && r.target.offset < first.target.offset {
			first = r
		}
	}

	want, err := reread(ctx, t.from, first.source)
	if err != nil {
		return err
	}
	got, err := reread(ctx, t.to, first.target)
	if err != nil {
		return err
	}

	var text string
	switch {
	case want == nil:
		text = fmt.Sprintf("key %s at target offset %d does not exist on the source", show(got.Key), got.Offset)
	case got == nil:
		text = fmt.Sprintf("key %s at source offset %d is missing on the target", show(want.Key), want.Offset)
	default:
		if want, _, err = t.handle(want); err != nil {
			return err
		}
		text = fmt.Sprintf("key %s, source offset %d, target offset %d: %s",
			show(want.Key), want.Offset, got.Offset, difference(want, got))
	}
	t.out.difference = t.describe("%s (compared by the latest value of each key; differing keys: %d)", text, len(t.rows))
	return nil
}

// reread fetches the record that a keyState describes. It returns nil if the cluster has no record with that key.
func reread(ctx context.Context, from *partitionReader, v keyState) (rec *kgo.Record, err error) {
	if !v.present {
		return rec, nil
	}
	r := from.side.read(from.at, v.offset)
	r.compacted = true
	if rec, err = r.record(ctx, v.offset+1); errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("the log cleaner of the %s removed offset %d of %s during the comparison; run verify again", from.side.name, v.offset, from.at)
	}
	return rec, err
}

func (t *tableComparison) row(rec *kgo.Record) *row {
	key := t.key(rec)
	r := t.rows[key]
	if r == nil {
		r = &row{}
		t.rows[key] = r
	}
	return r
}

// key returns the hash of a record's key. A record without a key, which was written before the topic became compacted,
// is identified by its content.
func (t *tableComparison) key(rec *kgo.Record) keyHash {
	if rec.Key == nil {
		return keyHash{t.state(rec).digest}
	}
	return keyHash{maphash.Bytes(t.seeds[0], rec.Key), maphash.Bytes(t.seeds[1], rec.Key)}
}

func (t *tableComparison) state(rec *kgo.Record) keyState {
	return keyState{
		digest:     digest(t.seeds[0], rec),
		timestamp:  rec.Timestamp.UnixMilli(),
		offset:     rec.Offset,
		present:    true,
		live:       rec.Value != nil,
		appendTime: rec.Attrs.TimestampType() == appendTime,
	}
}
