package connector

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// lookup holds the state of one offset translation.
type lookup struct {
	from      offsets.Checkpoint
	source    *logscan.Source // nil if the source is unavailable
	target    logscan.Log
	confirmed bool // the checkpoint is proven to belong to the current target log
}

// find sets the target offset.
func (l *lookup) find(ctx context.Context, out *Translation) error {
	mapped := l.from.Translate(out.Offset)
	if mapped.Precision == offsets.Unknown {
		return untranslatable("%s", mapped.Reason)
	}
	refinable := mapped.Reason == offsets.ReasonApproximate
	if mapped.Precision == offsets.Exact && !l.confirmed {
		refinable = true
		mapped.Reason = "the target topic has no topic ID, and no mirrored record was found that proves that it was not recreated"
	}
	if refinable && l.source != nil && out.Offset >= l.source.Start {
		switch at, err := l.refine(ctx, out.Offset); {
		case err != nil:
			return err
		case at >= 0:
			mapped = offsets.Translation{Offset: at}
		}
	}
	if mapped.Offset < l.target.Start && mapped.Reason == "" {
		mapped.Reason = fmt.Sprintf("the target has deleted the record at offset %d; the result is its log start offset",
			mapped.Offset)
	}
	start := l.from.StartPosition()
	if l.from.Continuity.Start != (route.OffsetPair{}) && out.Offset < start.Source && l.target.Start < start.Target {
		mapped.Reason = "the offset precedes route.start; an earlier mirror may have copied the record to any partition, or not at all"
	}
	out.TargetOffset = max(mapped.Offset, l.target.Start)
	out.Exact = mapped.Reason == ""
	out.Reason = mapped.Reason
	return nil
}

// refine finds the exact target offset by reading both logs. It returns NoOffset if the record is not found, for
// example because the target has compacted it.
func (l *lookup) refine(ctx context.Context, at route.Offset) (route.Offset, error) {
	if at >= l.from.SourceOffset || !l.from.HasProducerID() {
		return route.NoOffset, nil
	}
	found, err := l.findNextCopy(ctx, at)
	if err != nil || found < 0 {
		return route.NoOffset, err
	}
	if skips, err := l.maySkipFiltered(ctx, at, found); err != nil || skips {
		return route.NoOffset, err
	}
	return found, nil
}

// maySkipFiltered reports whether the filter drops the consumer's next source record, although the target may have that
// record before the offset found. The target has such records if they were copied with another filter, or if the opposite
// direction has copied them to the source.
func (l *lookup) maySkipFiltered(ctx context.Context, at, found route.Offset) (bool, error) {
	if l.source.Records == nil {
		return false, nil
	}
	dropped := false
	drops := func(r *batch.Record) bool {
		verdict, err := l.source.Records(r)
		return err != nil || verdict == batch.Drop
	}

	source := logscan.Source{Log: l.source.Log}
	_, err := source.EachRecord(ctx, at, l.from.SourceOffset, func(r *batch.Record) bool {
		dropped = drops(r)
		return false
	})
	if err != nil {
		return false, fmt.Errorf("source: %w", err)
	}
	if !dropped {
		return false, nil
	}

	onTarget := false
	target := logscan.Source{Log: l.target}
	_, err = target.EachRecord(ctx, l.from.Translate(at).Offset, found, func(r *batch.Record) bool {
		onTarget = drops(r)
		return !onTarget
	})
	if err != nil {
		return false, fmt.Errorf("target: %w", err)
	}
	return onTarget, nil
}

// findNextCopy returns the target offset of the first source record from an offset on that passes the filter.
func (l *lookup) findNextCopy(ctx context.Context, at route.Offset) (route.Offset, error) {
	first, digest, err := l.source.First(ctx, at, l.from.SourceOffset)
	switch {
	case err != nil:
		return route.NoOffset, fmt.Errorf("source: %w", err)
	case first >= 0:
		found, err := l.findBySequence(ctx, first, digest)
		if err != nil || found >= 0 || !l.confirmed {
			return found, err
		}
		return l.findByContent(ctx, first, digest)
	case l.confirmed: // the source has no record between the offset and the checkpoint
		return l.from.TargetOffset, nil
	}
	return route.NoOffset, nil
}

// findBySequence finds a source record on the target by its sequence number. It returns NoOffset if the target has a
// different record at that sequence number.
func (l *lookup) findBySequence(ctx context.Context, first route.Offset, digest uint64) (route.Offset, error) {
	to, err := l.sentBefore(ctx, int64(l.from.SourceOffset-first), digest)
	if err != nil || to >= 0 {
		return to, err
	}
	n, err := l.source.Count(ctx, first, l.from.SourceOffset)
	if err != nil {
		return route.NoOffset, fmt.Errorf("source: %w", err)
	}
	return l.sentBefore(ctx, n, digest)
}

// findByContent finds a source record in the part of the target log that the offset map leaves open. Sequence numbers
// fail if the source has compacted later records, or if the record was copied in another producer epoch. The result is
// NoOffset unless each log has exactly one such record, because a later one would make a consumer skip records.
func (l *lookup) findByContent(ctx context.Context, first route.Offset, digest uint64) (route.Offset, error) {
	for span := range l.from.Unmapped() {
		if first < span.Source || first >= span.SourceEnd {
			continue
		}
		own := func(b batch.Batch) bool { return b.ProducerID() == l.from.ProducerID }
		target := logscan.Source{Log: l.target}
		copied, err := target.Unique(ctx, logscan.Range{From: l.from.Translate(first).Offset, To: span.TargetEnd}, digest, own)
		if err != nil || copied < 0 {
			return route.NoOffset, err
		}
		every := func(batch.Batch) bool { return true }
		original, err := l.source.Unique(ctx, logscan.Range{From: first, To: span.SourceEnd}, digest, every)
		if err != nil || original < 0 {
			return route.NoOffset, err
		}
		return copied, nil
	}
	return route.NoOffset, nil
}

// maxDistance is the largest distance, in records, that sequence numbers can express, because they wrap around.
const maxDistance = 1 << 30

// sentBefore counts back n records from the checkpoint in the target log, and returns the offset of that record. It
// returns NoOffset if the record's hash differs from digest.
func (l *lookup) sentBefore(ctx context.Context, n int64, digest uint64) (route.Offset, error) {
	latest := l.from.TargetOffset - route.Offset(n)
	if n >= maxDistance || latest < l.target.Start {
		return route.NoOffset, nil
	}
	sent := logscan.Sent{
		ID:       l.from.ProducerID,
		Epoch:    l.from.ProducerEpoch,
		Sequence: offsets.Plus(l.from.Sequence, int32(-n)),
	}
	at, found, err := l.target.Find(ctx, sent, latest)
	if err != nil {
		return route.NoOffset, fmt.Errorf("target: %w", err)
	}
	if found != digest {
		return route.NoOffset, nil
	}
	return at, nil
}

// Every translation starts from the source offset and target offset in the checkpoint. Those offsets are invalid once
// either log has been deleted, recreated or truncated. The worker may not have noticed that yet, because the partition
// can be idle, paused or still starting. Each translation therefore checks the checkpoint against both logs, or
// against the target log alone if the source is unavailable.

// untranslatableError is the reason why the offsets of a partition cannot be translated. It becomes Translation.Reason.
type untranslatableError struct{ why string }

func (e *untranslatableError) Error() string { return e.why }

func untranslatable(format string, args ...any) error {
	return &untranslatableError{fmt.Sprintf(format, args...)}
}

// openError interprets an error of logscan.Open.
func openError(side string, p route.Partition, err error) error {
	if logscan.IsMissing(err) {
		return untranslatable("%s partition %s does not exist", side, p)
	}
	return fmt.Errorf("%s: %w", side, err)
}

func recreatedError(side string, p route.Partition, current, stored route.TopicID) error {
	return untranslatable("%s topic %s was recreated: its topic ID is %s, and the checkpoint has %s",
		side, p.Topic, current, stored)
}

// fit compares the checkpoint with the logs. The result for the target is valid once the target log is open. With
// read_committed, the source log ends at its last stable offset, because the lookup cannot read beyond that offset.
func (l *lookup) fit() offsets.Fit {
	var source offsets.LogState
	if l.source != nil {
		source = offsets.LogState{TopicID: l.source.TopicID, End: l.source.End, EndKnown: true}
	}
	target := offsets.LogState{TopicID: l.target.TopicID, End: l.target.End, EndKnown: true}
	return l.from.Fit(source, target)
}

// check compares the checkpoint with both logs. confirmed is true if the checkpoint is proven to belong to the current
// target log, by a matching topic ID or a matching record. If there is neither proof nor a mismatch, confirmed is false
// and err is nil.
func (l *lookup) check(ctx context.Context) (confirmed bool, err error) {
	at := &l.from
	if at.TargetOffset < 0 {
		if at.TargetOffset, err = l.locateCheckpoint(ctx); err != nil {
			return false, err
		}
	}
	switch fit := l.fit(); {
	case fit.Source == offsets.LogTruncated:
		return false, untranslatable(
			"the source was truncated or recreated: its log ends at offset %d, and the checkpoint is at %d",
			l.source.End, at.SourceOffset,
		)
	case fit.Target == offsets.LogTruncated:
		return false, untranslatable("the target was truncated or recreated: its log ends at offset %d, "+
			"but it had acknowledged all records before offset %d", l.target.End, at.TargetOffset)
	case at.TargetOffset == 0:
		return true, nil
	case l.target.Start >= at.TargetOffset:
		return !at.TargetTopicID.IsZero(), l.checkExpired(ctx)
	case !at.HasProducerID(): // no producer ID identifies the route's records, and the target may deny Read
		return !at.TargetTopicID.IsZero(), nil
	}

	last, err := l.target.At(ctx, at.TargetOffset-1)
	if err != nil {
		return false, fmt.Errorf("target: %w", err)
	}
	switch {
	case last.Cleaned, !at.Opened && last.ProducerID != at.ProducerID:
		// Inconclusive: the record was compacted, or this route has not written any record yet.
		return !at.TargetTopicID.IsZero(), nil
	case last.ProducerID != at.ProducerID:
		return false, untranslatable(
			"the target was truncated or recreated: the record at offset %d was not written by this route",
			at.TargetOffset-1,
		)
	}
	return true, l.checkSource(ctx, last.Digest)
}

// locateCheckpoint finds the target offset for a checkpoint that was stored without a target offset. The target's log
// end offset cannot be used instead, because more records may have been copied since the checkpoint.
func (l *lookup) locateCheckpoint(ctx context.Context) (route.Offset, error) {
	last := logscan.Sent{ID: l.from.ProducerID, Epoch: l.from.ProducerEpoch, Sequence: offsets.Plus(l.from.Sequence, -1)}
	at, _, err := l.target.Find(ctx, last, l.target.End)
	if err != nil {
		return route.NoOffset, fmt.Errorf("target: %w", err)
	}
	if at < 0 {
		return route.NoOffset, untranslatable(
			"the checkpoint has no target offset, and the last copied record was not found on the target",
		)
	}
	return at + 1, nil
}

// checkExpired handles a target that has deleted every copied record. That is normal for an idle topic if the source
// has deleted them too. It is also normal after a failback, if an application has purged the topic before it moved.
func (l *lookup) checkExpired(ctx context.Context) error {
	if l.source == nil || groups.IsRepartition(l.from.Partition.Topic) {
		return nil
	}
	first, _, err := l.source.First(ctx, l.source.Start, l.from.SourceOffset)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if first >= 0 {
		return untranslatable("the target has deleted all copied records (its log starts at offset %d), "+
			"and the source still has records from offset %d", l.target.Start, first)
	}
	return nil
}

// checkSource detects a recreated source topic that has no topic ID. It compares two records: the last source record
// before the checkpoint, and the last record that was copied to the target. They differ if the topic was recreated.
func (l *lookup) checkSource(ctx context.Context, copied uint64) error {
	// Skip the comparison right after a reset, because the source record before the checkpoint may never have been
	// copied.
	if l.source == nil || !l.from.SourceTopicID.IsZero() || !l.from.Opened {
		return nil
	}
	back, err := l.source.Back(ctx, l.from.SourceOffset, 0)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if back.Before != 0 && back.Before != copied {
		return untranslatable("the source was recreated, truncated or compacted: "+
			"the last source record before offset %d differs from the last copied record", l.from.SourceOffset)
	}
	return nil
}
