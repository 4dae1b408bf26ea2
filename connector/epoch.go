package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A new producer epoch must be one that the target partition has never seen. The epoch after the stored one is not
// enough: a checkpoint from a backup can be several epochs old. In a reused epoch, takeover would count the target's
// records of the earlier use as records of the new one, and skip as many source records.
//
// The producer ID is kept wherever possible, because a higher epoch of the same ID fences the workers that still use
// the old checkpoint (KIP-98). A fresh ID would not.

// epochSearchBytes limits how much of a target's log is read to find the last batch of a producer ID.
const epochSearchBytes = 64 << 20

// newEpoch replaces the checkpoint at with next, in a new producer epoch. It halts the partition if the target has a
// newer epoch than at, because at's source offset is then out of date and resuming there would duplicate records.
func (c *Connector) newEpoch(ctx context.Context, t *pair, at, next offsets.Checkpoint) (offsets.Checkpoint, error) {
	next, err := c.unusedEpoch(ctx, t, at, next)
	if err != nil {
		return at, err
	}
	if next.ProducerID == at.ProducerID && next.ProducerEpoch > at.ProducerEpoch+1 {
		return at, c.outdatedCheckpoint(ctx, at, next.ProducerEpoch-1)
	}
	return c.storeEpoch(ctx, t, at, next)
}

// overrideEpoch is newEpoch for a source offset that was not derived from at, such as that of a reset. It does not
// matter whether at is out of date.
func (c *Connector) overrideEpoch(ctx context.Context, t *pair, at, next offsets.Checkpoint) (offsets.Checkpoint, error) {
	next, err := c.unusedEpoch(ctx, t, at, next)
	if err != nil {
		return at, err
	}
	return c.storeEpoch(ctx, t, at, next)
}

// unusedEpoch returns next with a producer ID and epoch that the target partition has not seen.
func (c *Connector) unusedEpoch(ctx context.Context, t *pair, at, next offsets.Checkpoint) (offsets.Checkpoint, error) {
	known := next.ProducerID >= 0
	if known && next.ProducerID == at.ProducerID {
		var seen int16
		var err error
		if seen, known, err = c.targetEpoch(ctx, t, at); err != nil {
			return at, fmt.Errorf("target: find the newest epoch of producer ID %d: %w", at.ProducerID, err)
		}
		next.ProducerEpoch = max(next.ProducerEpoch, seen)
	}
	if known && next.ProducerEpoch < math.MaxInt16-1 {
		next.ProducerEpoch++
		return next, nil
	}
	var err error
	next.ProducerID, err = c.freshID(ctx, t)
	next.ProducerEpoch = 1 // epoch 0 means a first start, at which the lane does not report records that precede its own
	return next, err
}

// targetEpoch returns the newest epoch that the target partition has seen of a checkpoint's producer ID, or -1 if it has
// none. known is false if the target cannot show that.
func (c *Connector) targetEpoch(ctx context.Context, t *pair, at offsets.Checkpoint) (epoch int16, known bool, err error) {
	to := t.targetOf(at.Partition)
	broker, err := leader(t.target, to)
	if err != nil {
		return -1, false, err
	}
	all, err := c.target.DescribeProducers(ctx, broker, []route.Partition{to})
	switch err = cmp.Or(err, all[to].Err); {
	case err == nil:
		for _, producer := range all[to].Active {
			if producer.ID == at.ProducerID {
				return producer.Epoch, true, nil
			}
		}
		return -1, true, nil
	case !errors.Is(err, wire.ErrUnsupported) && cluster.Classify(err) != cluster.Authorization:
		return -1, false, err
	}
	// Before Kafka 2.8, or without the Read ACL, there is no DescribeProducers (KIP-664).
	log, err := logscan.Open(ctx, c.target, to, false)
	if err != nil || log.End == 0 || log.End == at.TargetOffset { // nothing was written after the checkpoint
		return -1, err == nil, err
	}
	tail, err := log.Tail(ctx, func(id int64) bool { return id == at.ProducerID }, epochSearchBytes)
	if err != nil && cluster.Classify(err) != cluster.Authorization {
		return -1, false, err
	}
	return tail.ProducerEpoch, tail.Found, nil
}

// outdatedCheckpoint returns the error for a checkpoint whose epoch is older than the target's.
func (c *Connector) outdatedCheckpoint(ctx context.Context, at offsets.Checkpoint, newest int16) error {
	stored, err := c.deps.Store.Load(ctx, []route.Partition{at.Partition})
	if err != nil {
		return storeError("load checkpoint", err)
	}
	if !stored[at.Partition].Equal(at) { // another worker has just begun that epoch
		return fmt.Errorf("begin a new epoch of %s: %w", at.Partition, offsets.ErrConflict)
	}
	return &haltError{fmt.Errorf("the checkpoint of %s has epoch %d of producer ID %d, but the target has records of epoch %d, so it "+
		"is probably from an old backup: restore the newest state, or run `causeway partitions reset --to target`",
		at.Partition, at.ProducerEpoch, at.ProducerID, newest)}
}

// storeEpoch stores next as the first checkpoint of its epoch, in place of at.
func (c *Connector) storeEpoch(ctx context.Context, t *pair, at, next offsets.Checkpoint) (offsets.Checkpoint, error) {
	next.Sequence, next.Opened, next.Clean, next.Writer, next.Foreign = 0, false, false, c.deps.Worker, false
	var err error
	if t.missing[at.Partition] != nil {
		err = c.deps.Store.BeginAll(ctx, []offsets.Beginning{{Next: next, ReplacesMissing: true}})
	} else {
		err = c.deps.Store.Begin(ctx, &at, next)
	}
	if err != nil {
		return at, fmt.Errorf("begin a new epoch of %s: %w", at.Partition, err)
	}
	return next, nil
}

// targetOf returns the target partition of a source partition.
func (t *pair) targetOf(source route.Partition) route.Partition {
	number, _ := t.align.Target(source.Partition)
	return route.Partition{Topic: t.topic.Target, Partition: number}
}
