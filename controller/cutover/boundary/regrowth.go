package boundary

import (
	"context"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file finds the ending on a target that has lost its newest records, and whose lost offsets other producers have
// filled again. The log end offset then fits the checkpoint, and a failover cannot compare the records with the source.
// The end offset of the leader epoch before the loss shows where the log was truncated (KIP-320).

// replacesCopy reports whether a batch of another producer has an offset at which the target had acknowledged a copy.
func replacesCopy(c *offsets.Checkpoint, b batch.Batch, offset route.Offset) bool {
	// The copies before the present producer epoch can have another producer ID.
	inEpoch := c.Opened && c.TargetOffset-route.Offset(c.Sequence) <= offset && offset < c.TargetOffset
	if !c.Idempotent() || !inEpoch || b.ProducerID() == c.ProducerID || b.BaseOffset() > offset {
		return false
	}
	return !slices.ContainsFunc(c.ForeignRanges(0), func(r offsets.ForeignRange) bool {
		return r.From <= offset && offset < r.To
	})
}

// idleSinceReturn returns the target partitions to which the direction has copied nothing since a failback or an undo,
// with their leader epochs at that time. They have no batch of the mirror's producer ID whose absence would show a loss.
func idleSinceReturn(parts []CutPartition) (idle []CutPartition) {
	for i := range parts {
		part := &parts[i]
		c := &part.Checkpoint
		start := part.Returned.Start(c.TargetTopicID, c.Partition.Partition)
		if start <= 0 || c.TargetOffset != start || c.Opened || c.AckedAt.After(part.Returned.At) || part.Shared {
			continue
		}
		if epoch, known := part.Returned.LeaderEpochs[c.Partition.Partition]; known {
			idle = append(idle, part.targetIn(epoch))
		}
	}
	return idle
}

// targetIn returns the argument of Cluster.epochEnds for a leader epoch of the target partition.
func (p *CutPartition) targetIn(epoch int32) CutPartition {
	return CutPartition{Checkpoint: offsets.Checkpoint{Partition: p.Target, LeaderEpoch: epoch}}
}

// beforeRegrowth returns the ending that a log had at the end offset of a leader epoch. It keeps the given ending if a
// copy follows that offset, or if the offset is unknown.
func (c *Cluster) beforeRegrowth(
	ctx context.Context, log logscan.Log, checkpoint *offsets.Checkpoint, ending Ending, epochEnd route.Offset,
) (Ending, error) {
	if ending.Copies > 0 || epochEnd < 0 || epochEnd >= ending.End {
		return ending, nil
	}
	copied := false
	err := log.Each(ctx, epochEnd, ending.End, func(b batch.Batch) (bool, error) {
		copied = b.ProducerID() == checkpoint.ProducerID
		return !copied, nil
	})
	if err != nil || copied {
		return ending, err
	}
	log.End = epochEnd
	return readEnding(ctx, log, checkpoint, c.Filled)
}

// EpochOffset is an offset that a log had reached by the end of a leader epoch.
type EpochOffset struct {
	LeaderEpoch int32
	Offset      route.Offset
}

// ReplacedCopies returns the gaps of the target partitions that were truncated below an acknowledged offset, and that
// continue there with the records of another producer. All maps are by source partition. A partition that was not truncated
// costs no fetch.
func (c *Cluster) ReplacedCopies(
	ctx context.Context, parts []CutPartition, acked map[route.Partition]EpochOffset,
) (map[route.Partition][]offsets.Gap, map[route.Partition]error) {
	if len(parts) == 0 {
		return nil, nil
	}
	_, targets := sidesOf(parts)
	logs := logscan.OpenAll(ctx, c.Client, targets)
	defer logs.Close()
	queries := make([]CutPartition, len(parts))
	for i := range parts {
		queries[i] = parts[i].targetIn(acked[parts[i].Checkpoint.Partition].LeaderEpoch)
	}
	epochs := c.epochEnds(ctx, logs, queries)

	return EachPartition(parts, func(part *CutPartition) ([]offsets.Gap, error) {
		epoch, known := epochs[part.Target]
		if epoch.Err != nil {
			return nil, fmt.Errorf("find the end of the leader epoch of %s on %s: %w", part.Target, c.Name, epoch.Err)
		}
		lost := route.Range{From: epoch.End, To: acked[part.Checkpoint.Partition].Offset}
		if !known || lost.From < 0 || lost.From >= lost.To {
			return nil, nil
		}
		return part.replacedGaps(ctx, logs, lost)
	})
}

// replacedGaps returns the gaps on both clusters for target offsets that were lost. It returns none if the worker has
// written to those offsets first, because the worker has then noticed the loss.
func (p *CutPartition) replacedGaps(ctx context.Context, logs *logscan.Set, lost route.Range) ([]offsets.Gap, error) {
	checkpoint := &p.Checkpoint
	log, err := logs.Log(p.Target, false)
	if err != nil || checkpoint.TargetTopicID.Differs(log.TopicID) {
		return nil, err
	}
	replaced := false
	err = log.Each(ctx, lost.From, lost.To, func(b batch.Batch) (bool, error) {
		replaced = b.ProducerID() != checkpoint.ProducerID
		return false, nil
	})
	if err != nil || !replaced {
		return nil, err
	}

	originals := offsets.Gap{
		Kind:      offsets.GapSkipped,
		TopicID:   checkpoint.SourceTopicID,
		Partition: checkpoint.Partition.Partition,
		From:      checkpoint.OriginalOf(lost.From),
		To:        checkpoint.SourceOffset,
		Inexact:   true,
	}
	replacements := offsets.Gap{
		Kind:      offsets.GapForeign,
		OnTarget:  true,
		TopicID:   checkpoint.TargetTopicID,
		Partition: p.Target.Partition,
		From:      lost.From,
		To:        lost.To,
		Inexact:   true,
	}
	return []offsets.Gap{originals, replacements}, nil
}
