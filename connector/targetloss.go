package connector

import (
	"context"
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// targetPosition is what a running partition expects of its target.
type targetPosition struct {
	lane   *mirror.Lane
	target route.Partition
	end    route.Offset // the target has acknowledged everything before this offset
}

// detectTargetLoss finds the partitions whose target topic was deleted, recreated or truncated. An idle partition sends
// no request that could show this.
//
// A partition whose target has another topic ID is restarted, which applies the target_lost policy at once. A missing
// topic or a short log can also be the stale view of one broker, so the lane's takeover decides these cases.
func (c *Connector) detectTargetLoss(ctx context.Context, target *wire.Metadata, byTarget map[string][]*partition) {
	// The positions are read before the log end offsets. A batch that is acknowledged in between then causes no alarm.
	positions := c.targetPositions(ctx, target, byTarget)
	leaders := map[route.Partition]int32{}
	for _, p := range positions {
		topic := target.Topics[p.target.Topic]
		broker, err := leader(topic, p.target)
		_, noSuchPartition := errors.AsType[*haltError](err)
		switch {
		case err == nil:
			leaders[p.target] = broker
		case noSuchPartition && (topic.Err == nil || cluster.Classify(topic.Err) == cluster.NotFound):
			p.lane.RecheckTarget()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	ends, _ := c.target.ListOffsets(ctx, leaders, wire.AtEnd, false) // each partition has its own error
	for _, p := range positions {
		if end, ok := ends[p.target]; ok && end.Err == nil && end.Offset < p.end {
			p.lane.RecheckTarget()
		}
	}
}

// targetPositions returns the positions of the running partitions of the topics in target. It restarts the partitions
// whose target topic has a new ID and omits them.
func (c *Connector) targetPositions(ctx context.Context, target *wire.Metadata, byTarget map[string][]*partition) []targetPosition {
	c.mu.Lock()
	defer c.mu.Unlock()
	var positions []targetPosition
	for name, topic := range target.Topics {
		for _, p := range byTarget[name] {
			switch {
			case c.suspended || p.lane == nil || p.gone || c.parts[p.source] != p:
			case differ(p.basis.id, topic.ID) && !c.renewals.replaced(topic.ID):
				p.gone = true
				c.drain(ctx, []*partition{p})
			default:
				positions = append(positions, targetPosition{p.lane, p.target, p.lane.Status().TargetEnd})
			}
		}
	}
	return positions
}

// removeMisplaced prepares a resend to a target partition that has lost all acknowledged records. It reports whether the
// partition holds misplaced batches: batches that follow the checkpoint and were stored before the loss was noticed.
//
// The resend copies these records again, in order. They are deleted first if they are the first records of the log and
// the source still has them. The deletion needs the Delete ACL and fails on a compacted topic. The resend does not
// depend on it, and its caller reports duplicates_possible in both cases, because a consumer may have read the records.
func (c *Connector) removeMisplaced(ctx context.Context, t *pair, at offsets.Checkpoint) (bool, error) {
	// Sequence 0 is also how the copy of any other topic starts, under the same producer ID.
	if at.Sequence == 0 {
		return false, nil
	}
	to := t.targetOf(at.Partition)
	log, err := logscan.Open(ctx, c.target, to, false)
	if err != nil {
		return false, fmt.Errorf("target: %w", err)
	}
	next := logscan.Sent{ID: at.ProducerID, Epoch: at.ProducerEpoch, Sequence: at.Sequence}
	found, prefix, err := log.Misplaced(ctx, next, at.TargetOffset)
	if cluster.Classify(err) == cluster.Authorization {
		return false, nil // a resend to a topic with a new ID works without the Read ACL
	}
	if err != nil {
		return false, fmt.Errorf("target: %w", err)
	}
	if prefix == 0 || differ(at.SourceTopicID, t.source.ID) { // a recreated source no longer has these records
		return found, nil
	}
	sourceStart, err := c.beginning(ctx, t, at.Partition)
	if err != nil || sourceStart > at.SourceOffset {
		return true, err
	}
	broker, err := leader(t.target, to)
	if err == nil {
		err = c.target.DeleteRecords(ctx, broker, to, prefix)
	}
	logger := c.deps.Log.With("topic", to.Topic, "partition", to.Partition, "records", int64(prefix))
	if err != nil {
		logger.Warn("failed to delete records that reached the target before the resend; they will be stored twice", "err", err)
	} else {
		logger.Info("deleted records that reached the target before the resend; they will be copied again in order")
	}
	return true, nil
}

// resendAll moves a checkpoint back to the source's log start offset, for a target that held only misplaced batches.
func (c *Connector) resendAll(ctx context.Context, t *pair, at, next offsets.Checkpoint, why string) (offsets.Checkpoint, func(), error) {
	first, err := c.beginning(ctx, t, at.Partition)
	if err != nil {
		return at, nil, err
	}
	if next.TargetOffset, err = c.targetEnd(ctx, t, t.targetOf(at.Partition)); err != nil {
		return at, nil, err
	}
	next.SourceOffset, next.LeaderEpoch = backTo(first, at), -1
	if c.renewals.news(at.Partition, fmt.Sprintf("resend of all records of %d/%d", at.ProducerID, at.ProducerEpoch)) {
		c.tellResent(at, next.SourceOffset, why)
		c.deps.Events.Emit(events.Of(at.Partition, events.DuplicatesPossible, events.Warning,
			"records reached the target before its data loss was detected; consumers may read them twice").
			Range(at.SourceOffset, at.SourceOffset).Because(why))
	}
	return next, func() {}, c.told(ctx)
}
