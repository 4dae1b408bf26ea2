package boundary

import (
	"context"
	"errors"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
)

// FindFillers searches the unfinished copies of compacted partitions for fillers. It returns an error for each source
// partition that may have one. A search that is still running when ctx ends gives no error, because DeleteFillers
// repeats every search after the fence.
func FindFillers(ctx context.Context, target *Cluster, listed *logscan.Snapshot, parts []CutPartition) map[route.Partition]error {
	parts = slices.DeleteFunc(slices.Clone(parts), func(p CutPartition) bool {
		padding := p.Checkpoint.Padding
		return !padding.Copies() || listed.Of(p.Target).End <= padding.From
	})
	_, found := EachPartition(parts, func(p *CutPartition) (struct{}, error) {
		err := logscan.CheckNoFillers(ctx, target.Client, p.Target)
		if ctx.Err() == nil {
			return struct{}{}, err
		}
		return struct{}{}, nil
	})
	return found
}

// DeleteFillers deletes the records of an interrupted padding, which consumers of the promoted topic would read. The
// partition comes from stored state, so permit must allow its topic.
func (c *Cluster) DeleteFillers(ctx context.Context, part *CutPartition, permit func(topic, target string) error) error {
	padding := part.Checkpoint.Padding
	if !padding.Active() || part.Ending.End <= padding.From {
		return nil
	} else if padding.Copies() { // only the log cleaner can remove fillers between records
		return logscan.CheckNoFillers(ctx, c.Client, part.Target)
	}
	log, err := c.Open(ctx, part.Target, false)
	if err != nil {
		return err
	}

	// The checkpoint may be older than the log, for example after a restore. The ending then includes copied records,
	// which the lost source may no longer have. Only the log shows which batches are fillers.
	fillersEnd := log.Start
	sawRecord := false
	err = log.Each(ctx, log.Start, part.Ending.End, func(b batch.Batch) (bool, error) {
		switch {
		case b.ProducerID() != padding.ProducerID:
			sawRecord = true
		case sawRecord:
			return false, errors.New("records lie between the filler records")
		default:
			fillersEnd = b.NextOffset()
		}
		return true, nil
	})
	if err != nil || fillersEnd == log.Start {
		return err
	}

	if err := permit(part.Checkpoint.Partition.Topic, part.Target.Topic); err != nil {
		return err
	}
	return c.Client.DeleteRecords(ctx, log.Leader(), map[route.Partition]route.Offset{part.Target: fillersEnd})
}
