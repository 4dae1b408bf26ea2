package boundary

import (
	"context"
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
