package translate

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Every translation starts from the source offset and target offset in the checkpoint. Those offsets are invalid once
// either log has been deleted, recreated or truncated. The worker may not have noticed that yet, because the partition
// can be idle, paused or still starting. Each translation therefore checks the checkpoint against both logs, or
// against the target log alone if the source is unavailable.

// untranslatableError is the reason why the offsets of a partition cannot be translated. It becomes Translation.Why.
type untranslatableError struct{ why string }

func (e *untranslatableError) Error() string { return e.why }

func untranslatable(format string, args ...any) error {
	return &untranslatableError{fmt.Sprintf(format, args...)}
}

// checkOpened interprets the result of logscan.Open. It fails if the topic does not have the checkpoint's topic ID.
func checkOpened(side string, p route.Partition, id route.TopicID, log logscan.Log, err error) error {
	switch {
	case logscan.IsMissing(err):
		return untranslatable("%s partition %s does not exist", side, p)
	case err != nil:
		return fmt.Errorf("%s: %w", side, err)
	case id.Differs(log.TopicID):
		return untranslatable("%s topic %s was recreated: its topic ID is %s, and the checkpoint has %s",
			side, p.Topic, log.TopicID, id)
	}
	return nil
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
	switch {
	case l.source != nil && l.source.End < at.SourceOffset:
		return false, untranslatable("the source was truncated or recreated: its log ends at offset %d, and the checkpoint is at %d",
			l.source.End, at.SourceOffset)
	case l.target.End < at.TargetOffset:
		return false, untranslatable("the target was truncated or recreated: its log ends at offset %d, "+
			"but it had acknowledged all records before offset %d", l.target.End, at.TargetOffset)
	case at.TargetOffset == 0:
		return true, nil
	case l.target.Start >= at.TargetOffset:
		return !at.TargetTopicID.IsZero(), l.checkExpired(ctx)
	case !at.Idempotent(): // no producer ID identifies the route's records, and the target may deny Read
		return !at.TargetTopicID.IsZero(), nil
	}
	last, err := l.target.At(ctx, at.TargetOffset-1)
	if err != nil {
		return false, fmt.Errorf("target: %w", err)
	}
	switch {
	case last.Cleaned, !at.Opened && last.ProducerID != at.ProducerID: // inconclusive: the record was compacted, or this route has not written any record yet
		return !at.TargetTopicID.IsZero(), nil
	case last.ProducerID != at.ProducerID:
		return false, untranslatable("the target was truncated or recreated: the record at offset %d was not written by this route",
			at.TargetOffset-1)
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
		return route.NoOffset, untranslatable("the checkpoint has no target offset, and the last copied record was not found on the target")
	}
	return at + 1, nil
}

// checkExpired handles a target that has deleted every copied record. That is normal for an idle topic if the source
// has deleted them too.
func (l *lookup) checkExpired(ctx context.Context) error {
	if l.source == nil {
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
	// Skip the comparison with `loops: drop` or right after a reset, because the source record before the checkpoint
	// may never have been copied.
	if l.source == nil || !l.from.SourceTopicID.IsZero() || !l.from.Opened || l.dropsLoops {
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
