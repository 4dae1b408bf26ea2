package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// pair is one source partition and the target partition that must hold its copy.
type pair struct {
	source, target route.Partition
	// The comparison starts at the offsets sourceFrom and targetFrom, and stops at sourceEnd. The target's end offset
	// is queried before the source's, because a running mirror keeps writing. This order ensures that the source range
	// includes the original of every record in the target range.
	sourceFrom, sourceEnd int64
	targetFrom, targetEnd int64
	// sourceStart and targetStart are later offsets at which Config.Since or Config.MirrorStart starts the comparison,
	// or 0.
	sourceStart, targetStart int64
	since                    time.Time // Config.Since
	located                  bool      // the comparison does not start at the log start offsets
	// startUnknown means that Config.MirrorStart has found records only on the source. They may all precede the start of
	// the mirror, or they may all be missing.
	startUnknown bool
	// sourceLags means that the mirror copies from the target to the source. The end offsets are then queried in the
	// opposite order, and the comparison stops at targetEnd.
	sourceLags                   bool
	sourceGaps, targetGaps       []gap
	sourceCutover, targetCutover cutoverOffset // only for a compacted partition
	// olderAllowed means that the source has deleted a prefix of its log, so the target may have older records than the
	// source.
	olderAllowed bool
	// targetDeleted means that the target has deleted a prefix of its log.
	targetDeleted bool
	purged        bool    // an application has deleted that prefix after a cutover, so the source may still have it
	sameOffsets   bool    // every record must have the same offset on both clusters
	retention     cleanup // which records the target must retain
	filter        func(*batch.Record) (batch.Verdict, error)
}

// handle applies the route's filter and transform to a source record, and returns the record that the target must have.
func (p *pair) handle(rec *kgo.Record) (want *kgo.Record, keep bool, err error) {
	if want, keep, err = applyFilter(rec, p.filter); err != nil {
		return nil, false, fmt.Errorf("failed to apply the filter and transform to %s at offset %d: %w",
			p.source, rec.Offset, err)
	}
	return want, keep, nil
}

// mayAllBeOlder reports whether the target's records count as older than the source's log start offset if the clusters
// have no record in common. In the reverse direction, they can also be new records that the mirror has not copied.
func (p *pair) mayAllBeOlder() bool {
	return p.olderAllowed && (!p.sourceLags || p.purged)
}

func (p *pair) describe(format string, args ...any) string {
	return fmt.Sprintf("%s -> %s: ", p.source, p.target) + fmt.Sprintf(format, args...)
}

// compareOffsets notes in out if a record has different offsets on the source and on the target.
func (p *pair) compareOffsets(out *outcome, source, target int64) {
	if p.sameOffsets && source != target && out.shifted == "" {
		out.shifted = p.describe("the record at source offset %d has target offset %d", source, target)
	}
}

// outcome is the result of comparing one source partition with its target partition.
type outcome struct {
	records, bytes int64
	older          int64  // records on the target that the source no longer has
	expired        int64  // records that the target has deleted and that are past the source's retention
	unchecked      int64  // records of inexact gaps, and keys of any gap, for which no copy was confirmed
	tables         int    // 1 if only the latest record of each key was compared
	shifted        string // the first record whose offsets differ, if pair.sameOffsets is set
	difference     string // the first difference; empty if the partitions are equal
}

// alignment is a strategy for finding the first record that exists on both clusters. A strategy is needed if the source
// or the target has deleted the start of its log.
type alignment int

const (
	skipTarget alignment = iota // the source has deleted its oldest records: skip target records until one matches the first source record
	skipSource                  // the target starts later: skip source records until one equals the target's first record
	// sameOffset assumes that a record has the same offset on the source and the target. This strategy is for logs in
	// which many records have the same content. In such logs, a search by content can match the wrong record.
	sameOffset
)

// alignments returns the strategies for finding the first common record, starting with the one most likely to succeed.
func (p *pair) alignments() []alignment {
	switch {
	case p.sameOffsets && (p.targetDeleted || p.olderAllowed):
		return []alignment{sameOffset, skipTarget, skipSource}
	case p.targetDeleted && !p.olderAllowed:
		return []alignment{skipSource, sameOffset}
	case p.purged, p.targetDeleted && p.targetFrom > p.sourceFrom:
		return []alignment{skipSource, skipTarget, sameOffset}
	case p.targetDeleted:
		return []alignment{skipTarget, skipSource, sameOffset}
	case p.olderAllowed:
		return []alignment{skipTarget, sameOffset}
	}
	return []alignment{skipTarget}
}

// compare compares a source partition with its target partition. If the source is compacted, it compares the latest
// record of each key. Otherwise it compares record by record.
func compare(ctx context.Context, source, target *side, partitions pair) (outcome, error) {
	// There is no record to compare.
	if partitions.sameOffsets && partitions.sourceFrom == partitions.sourceEnd &&
		partitions.targetEnd < partitions.sourceEnd {
		return outcome{
			shifted: partitions.describe("the next record gets source offset %d, but the target ends at offset %d",
				partitions.sourceEnd, partitions.targetEnd),
		}, nil
	}
	if partitions.retention.compacted {
		return compareTables(ctx, source, target, partitions)
	}

	var best outcome
	rest := partitions.fromStart()
	for i, align := range rest.alignments() {
		comparison := &lockstep{
			pair:      rest,
			align:     align,
			from:      source.read(partitions.source, rest.sourceFrom, partitions.sourceGaps...),
			to:        target.read(partitions.target, rest.targetFrom, partitions.targetGaps...),
			seed:      maphash.MakeSeed(),
			postponed: map[uint64]int{},
		}
		if err := comparison.run(ctx); err != nil || comparison.out.difference == "" {
			return comparison.out, err
		}

		switch {
		// Compare only the latest record of each key in two cases. Either the source log has been compacted in the
		// past, or the target log has been compacted and the source topic's configs cannot be read.
		case comparison.from.cleaned, comparison.to.cleaned && !partitions.retention.known:
			return compareTables(ctx, source, target, partitions)
		case comparison.to.cleaned:
			comparison.out.difference += "; the target topic is compacted, but the source topic is not"
		}

		if i == 0 || comparison.out.records > best.records {
			best = comparison.out
		}
		if comparison.complete {
			break
		}
	}
	if best.records == 0 && !partitions.located {
		best.difference += "; if the mirror started after the log start offset, use --from mirror-start"
	}
	return best, nil
}

// lockstep compares a source partition with its target partition record by record. It keeps at most one fetch response
// from each cluster in memory.
type lockstep struct {
	pair
	align    alignment
	from, to *partitionReader
	out      outcome

	skipped  *kgo.Record // the first source record that was skipped because the target has already deleted it
	retained *kgo.Record // the first skipped record that is within the source's retention.ms
	complete bool        // all records that both clusters still retain are equal

	// postponed counts the source records of inexact gaps whose copies may still follow on the target, by their hash.
	postponed map[uint64]int
	seed      maphash.Seed
}

// maxPostponed limits lockstep.postponed to about 100 MB.
const maxPostponed = 3_000_000

func (l *lockstep) run(ctx context.Context) error {
	for l.out.difference == "" {
		want, optional, err := l.expected(ctx)
		if errors.Is(err, io.EOF) {
			return l.finish(ctx)
		}
		if err != nil {
			return err
		}
		if err = l.match(ctx, want, optional); err != nil {
			return err
		}
	}
	return nil
}

// expected returns the next record that the target must have, or may have if the record is optional.
func (l *lockstep) expected(ctx context.Context) (want *kgo.Record, optional bool, err error) {
	for {
		rec, optional, err := l.from.peekShared(ctx, l.sourceEnd)
		// The target may keep records that will never be copied back.
		emptied := l.purged && l.olderAllowed && l.sourceFrom == l.sourceEnd
		if errors.Is(err, io.EOF) && l.sourceLags && !emptied {
			rec, optional, err = l.awaitSource(ctx)
		}
		if errors.Is(err, errIdle) {
			return nil, false, l.from.stalled(l.sourceEnd)
		}
		if err != nil {
			return nil, false, err
		}
		l.from.skip()
		if want, keep, err := l.handle(rec); keep || err != nil {
			return want, optional, err
		}
	}
}

// awaitSource waits for the mirror to copy the target's next record to the source. It returns io.EOF if the target has
// no more records, or if none arrives.
func (l *lockstep) awaitSource(ctx context.Context) (rec *kgo.Record, optional bool, err error) {
	_, _, err = l.to.peekShared(ctx, l.targetEnd)
	if errors.Is(err, errIdle) {
		return nil, false, io.EOF
	}
	if err != nil {
		return nil, false, err
	}

	rec, optional, err = l.from.peekShared(ctx, noEnd)
	if errors.Is(err, errIdle) {
		err = io.EOF // checkExtraRecords reports the record
	}
	return rec, optional, err
}

// postpone passes an optional source record whose copy may still follow on the target.
func (l *lockstep) postpone(want *kgo.Record) error {
	l.out.unchecked++
	l.postponed[l.hash(want)]++
	if len(l.postponed) > maxPostponed {
		return fmt.Errorf("cannot compare %s: too many records of an inexact gap have no known place on the target",
			l.source)
	}
	return nil
}

// takePostponed reports whether a target record is the copy of a postponed record. It accepts each record once.
func (l *lockstep) takePostponed(got *kgo.Record) bool {
	if len(l.postponed) == 0 || l.postponed[l.hash(got)] == 0 {
		return false
	}
	l.postponed[l.hash(got)]--
	return true
}

func (l *lockstep) hash(rec *kgo.Record) uint64 {
	return maphash.Comparable(l.seed, [2]uint64{maphash.Bytes(l.seed, rec.Key), digest(l.seed, rec)})
}

// match compares the target's next record with the expected record. Retention may have deleted the oldest records on
// one cluster. Until the first match, those records are skipped on the other cluster.
//
// A record of an inexact gap is compared if its copy comes next, and is passed otherwise. If the next records of both
// clusters are in such gaps, it is unknown which of them has no copy, so the source's record is postponed.
func (l *lockstep) match(ctx context.Context, want *kgo.Record, optional bool) error {
	end := int64(noEnd)
	purgeable := l.purged && l.align == skipSource && l.out.records == 0
	if optional || purgeable {
		end = l.targetEnd // the copy may never arrive, so do not wait for it
	}
	for {
		got, spare, err := l.to.peekShared(ctx, end)
		switch {
		case optional && errors.Is(err, io.EOF):
			return l.postpone(want)
		case purgeable && errors.Is(err, io.EOF):
			l.skipSource(want)
			return nil
		case optional && errors.Is(err, errIdle):
			return l.to.stalled(end)
		case errors.Is(err, errIdle):
			l.differ("source offset %d is missing on the target, which ends at offset %d", want.Offset, l.to.next)
			return nil
		case err != nil:
			return err
		}

		diff := difference(want, got)
		older, newer := l.misaligned(want, got, diff)
		switch {
		case diff != "" && (l.takePostponed(got) || l.out.records == 0 && l.mayPrecedeStart(got)):
			l.to.skip()
			continue
		case diff != "" && optional && spare:
			return l.postpone(want)
		case diff != "" && optional:
			l.out.unchecked++
		case diff != "" && spare:
			l.to.skip()
			l.out.unchecked++
			continue
		case older:
			l.to.skip()
			l.out.older++
			continue
		case newer:
			l.skipSource(want)
		case diff != "":
			l.differ("source offset %d, target offset %d: %s", want.Offset, got.Offset, diff)
		default:
			clear(l.postponed) // the copies of earlier records cannot follow this one
			l.compareOffsets(&l.out, want.Offset, got.Offset)
			l.to.skip()
			l.out.records++
			l.out.bytes += int64(len(want.Key) + len(want.Value))
		}
		return nil
	}
}

// misaligned reports whether the target's record is older or newer than the source's record. The result depends on the
// current strategy for finding the first record that exists on both clusters.
func (l *lockstep) misaligned(want, got *kgo.Record, diff string) (older, newer bool) {
	if l.out.records > 0 {
		return false, false
	}
	switch l.align {
	case skipTarget:
		older = diff != ""
	case skipSource:
		newer = diff != ""
	case sameOffset:
		older = got.Offset < min(want.Offset, l.sourceFrom)
		newer = want.Offset < min(got.Offset, l.targetFrom)
	}
	// The target cannot have deleted more records than its log start offset, so do not skip more source records than
	// that.
	return older && l.olderAllowed, newer && l.targetDeleted && l.out.expired < l.targetFrom
}

func (l *lockstep) skipSource(want *kgo.Record) {
	l.out.expired++
	if l.purged {
		return
	}
	l.skipped = cmp.Or(l.skipped, want)
	if !l.retention.expires(want.Timestamp.UnixMilli()) {
		l.retained = cmp.Or(l.retained, want)
	}
}

// finish runs after the last source record has been read. A record that the target has deleted counts as a difference
// only if it is still within the source's retention. This tolerance is needed because two clusters with the same
// retention delete their segments at different times.
func (l *lockstep) finish(ctx context.Context) error {
	if l.out.records == 0 && l.skipped != nil {
		l.differ("source offset %d is missing on the target, which starts at offset %d", l.skipped.Offset, l.targetFrom)
		return nil
	}
	if err := l.checkExtraRecords(ctx); err != nil || l.out.difference != "" {
		return err
	}
	if l.retained != nil && !l.retention.satisfiedBy(l.to.bytes) {
		l.complete = true
		l.differ("source offset %d is missing on the target, "+
			"which has deleted its records before offset %d although the source still retains them; "+
			"the %s after the deleted range are equal", l.retained.Offset, l.targetFrom,
			human.Plural(l.out.records, "record"))
	}
	return nil
}

// checkExtraRecords reports a record on the target that has no source record.
func (l *lockstep) checkExtraRecords(ctx context.Context) error {
	if l.out.records == 0 && l.mayAllBeOlder() && l.out.expired == 0 {
		return nil // all records on the target predate the source's log start offset
	}
	for ; ; l.to.skip() {
		switch extra, spare, err := l.to.peekShared(ctx, l.targetEnd); {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errIdle):
			return l.to.stalled(l.targetEnd)
		case err != nil:
			return err
		case l.takePostponed(extra), l.out.records == 0 && l.mayPrecedeStart(extra):
		case spare:
			l.out.unchecked++
		default:
			l.differ("target offset %d has a record that the source does not have: key %s, value %s", extra.Offset,
				show(extra.Key), show(extra.Value))
			return nil
		}
	}
}

func (l *lockstep) differ(format string, args ...any) { l.out.difference = l.describe(format, args...) }
