package connector

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// A checkpoint pairs a source offset with a target offset, and every translation starts from that pair. The pair means nothing once either log has
// been deleted, recreated or truncated. The lane may not have noticed that yet, because it can be idle, paused or still starting. Each translation
// therefore checks the checkpoint against both logs.

// untranslatableError is the reason why the offsets of a partition cannot be translated. It becomes Translation.Why.
type untranslatableError struct{ why string }

func (e *untranslatableError) Error() string { return e.why }

func untranslatable(format string, args ...any) error {
	return &untranslatableError{fmt.Sprintf(format, args...)}
}

// translationTarget returns the target partition of p, or the reason why the state of p allows no translation.
func (c *Connector) translationTarget(p route.Partition) (route.Partition, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.parts[p]
	if q == nil {
		return route.Partition{}, fmt.Errorf("translate an offset of %s: %w", p, ErrElsewhere)
	}
	halted, reason := q.halted || q.rests, q.reason
	if q.lane != nil {
		var state mirror.State
		state, reason = q.lane.State()
		halted = state == mirror.Halted || state == mirror.Stopped
	}
	switch {
	case halted:
		return q.target, untranslatable("the partition is not being mirrored: %s", reason)
	case q.target.Topic == "":
		return q.target, fmt.Errorf("translate an offset of %s: the partition has not started: %s", p, reason) //nolint:err113 // only displayed
	}
	return q.target, nil
}

// explainUnassigned replaces ErrElsewhere if the source cluster is unreachable. No partition can be discovered then, so "does not run here" would
// hide the cause.
func (c *Connector) explainUnassigned(ctx context.Context, p route.Partition, elsewhere error) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	if _, err := c.source.Metadata(ctx, p.Topic); err != nil {
		return fmt.Errorf("translate an offset of %s: the source cluster is unreachable, and a translation needs both clusters: %w", p, err)
	}
	return elsewhere
}

// openChecked opens one side's log. It fails if the topic is not the one that has the ID in the checkpoint.
func openChecked(ctx context.Context, side string, client *wire.Client, p route.Partition, id route.TopicID, committed bool) (logscan.Log, error) { //nolint:revive // each argument differs by side
	log, err := logscan.Open(ctx, client, p, committed)
	switch {
	case logscan.IsMissing(err):
		return log, untranslatable("%s partition %s does not exist", side, p)
	case err != nil:
		return log, fmt.Errorf("%s: %w", side, err)
	case differ(id, log.TopicID):
		return log, untranslatable("%s topic %s was recreated: its topic ID is %s, and the checkpoint has %s", side, p.Topic, log.TopicID, id)
	}
	return log, nil
}

// check compares the checkpoint with both logs. confirmed is false if nothing contradicts the checkpoint, but neither a topic ID nor a record
// proves that the target is the same log.
func (t *translator) check(ctx context.Context) (confirmed bool, err error) {
	at := &t.from
	if at.TargetOffset < 0 {
		if at.TargetOffset, err = t.locateCheckpoint(ctx); err != nil {
			return false, err
		}
	}
	switch {
	case t.source.End < at.SourceOffset:
		return false, untranslatable("the source was truncated or recreated: its log ends at offset %d, and the checkpoint is at %d", t.source.End, at.SourceOffset)
	case t.target.End < at.TargetOffset:
		return false, untranslatable("the target was truncated or recreated: its log ends at offset %d, and it had acknowledged everything before %d",
			t.target.End, at.TargetOffset)
	case at.TargetOffset == 0:
		return true, nil
	case t.target.Start >= at.TargetOffset:
		return !at.TargetTopicID.IsZero(), t.checkExpired(ctx)
	}
	last, err := t.target.At(ctx, at.TargetOffset-1)
	if err != nil {
		return false, fmt.Errorf("target: %w", err)
	}
	switch {
	case last.Cleaned, !at.Opened && last.ProducerID != at.ProducerID: // before the first acknowledgement, the target ends with any record
		return !at.TargetTopicID.IsZero(), nil
	case last.ProducerID != at.ProducerID:
		return false, untranslatable("the target was truncated or recreated: the record at offset %d was not written by this route", at.TargetOffset-1)
	}
	return true, t.checkSource(ctx, last.Digest)
}

// locateCheckpoint finds the target offset of a checkpoint that has none. The log end offset is no substitute: the lane may have copied further.
func (t *translator) locateCheckpoint(ctx context.Context) (route.Offset, error) {
	last := logscan.Sent{ID: t.from.ProducerID, Epoch: t.from.ProducerEpoch, Sequence: offsets.Plus(t.from.Sequence, -1)}
	at, _, err := t.target.Find(ctx, last, t.target.End)
	if err != nil {
		return route.NoOffset, fmt.Errorf("target: %w", err)
	}
	if at < 0 {
		return route.NoOffset, untranslatable("the checkpoint has no target offset, and the target does not have the last copied record")
	}
	return at + 1, nil
}

// checkExpired handles a target that has deleted every copied record. That is normal for an idle topic if the source has deleted them too.
func (t *translator) checkExpired(ctx context.Context) error {
	first, _, err := t.source.First(ctx, t.source.Start, t.from.SourceOffset)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if first >= 0 {
		return untranslatable("the target has deleted all copied records (its log starts at offset %d), and the source still has records from offset %d",
			t.target.Start, first)
	}
	return nil
}

// checkSource recognizes a recreated source that has no topic ID: its last record before the checkpoint is not the target's last copied record.
func (t *translator) checkSource(ctx context.Context, copied uint64) error {
	// Records that loop prevention drops, and records before a reset, are not the ones that were copied last.
	if !t.from.SourceTopicID.IsZero() || !t.from.Opened || t.dropsLoops {
		return nil
	}
	back, err := t.source.Back(ctx, t.from.SourceOffset, 0)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if back.Before != 0 && back.Before != copied {
		return untranslatable("the source was recreated, truncated or compacted: its last record before offset %d is not the record that was copied last",
			t.from.SourceOffset)
	}
	return nil
}
