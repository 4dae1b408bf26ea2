package boundary

import (
	"context"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// ReverseSeed returns the first checkpoint of the opposite direction, for the target partition. targetStart is the log
// start offset of that partition, and sourceEnd is the log end offset of the old source. The caller sets the producer
// ID.
func (b *Boundary) ReverseSeed(target route.Partition, targetStart, sourceEnd route.Offset) offsets.Checkpoint {
	c := &b.Checkpoint
	built := c.ReversedMap(c.SourceOffset, c.TargetOffset)
	seed := offsets.Checkpoint{
		Partition:     target,
		SourceOffset:  max(c.TargetOffset, targetStart),
		TargetOffset:  sourceEnd,
		ProducerID:    -1,
		LeaderEpoch:   -1,
		SourceTopicID: c.TargetTopicID,
		TargetTopicID: c.SourceTopicID,
		Mode:          offsets.Mode{Seed: true},
		Clean:         true,
	}
	built.Add(seed.SourceOffset, seed.TargetOffset, 0) // the stranded tail has no mirrored record
	return seed.WithMap(&built)
}

// leaderEpochTimeout limits how long SetLeaderEpochs delays a failback.
const leaderEpochTimeout = 5 * time.Second

// SetLeaderEpochs completes the seeds whose source is this cluster. A worker may start much later. Only the leader epoch
// then shows that the log was truncated below the seed and has grown again (KIP-320).
func (c *Cluster) SetLeaderEpochs(ctx context.Context, seeds []offsets.Checkpoint) {
	ctx, cancel := context.WithTimeout(ctx, leaderEpochTimeout)
	defer cancel()
	epochs := logscan.MissingLeaderEpochs(ctx, c.Client, seeds)
	for i := range seeds {
		if read, found := epochs[seeds[i].Partition]; found {
			seeds[i].LeaderEpoch = read.Epoch // the worker repeats a failed read before it starts the partition
		}
	}
}

// UndoSeed returns the checkpoint at which the same direction resumes. targetEnd is the log end offset of the target
// partition. The caller sets a new producer ID, because the old one may be fenced.
func (b *Boundary) UndoSeed(targetEnd route.Offset) offsets.Checkpoint {
	seed := b.Checkpoint
	built := b.Checkpoint.MapBuilder()
	built.Add(seed.SourceOffset, targetEnd, 0)
	seed.TargetOffset = targetEnd
	seed.ProducerID = -1
	seed.ProducerEpoch = 0
	seed.Fingerprint = ""
	seed.Mode = offsets.Mode{Seed: true}
	seed.Sealed = false
	seed.Opened = false
	seed.Clean = true
	return seed.WithMap(&built)
}

// InNextEpoch returns a FullCopySeed with a higher producer epoch than the checkpoint from before a rebuild.
//
// A frozen worker can still have that checkpoint, and a Produce request names its topic without an ID. The new topic would
// accept the worker's batches in the same epoch, and also next to another producer ID. It rejects them once it has a batch
// of a higher epoch (KIP-98). Unlike a fence marker, that takes no offset. Until then, the owners stay listed.
//
// Unless keepID is set, the next worker chooses the producer ID. That is usually the route's ID, which any earlier owner may
// have used. In that owner's epoch, the broker could drop a new batch as a duplicate of an old one.
func InNextEpoch(seed offsets.Checkpoint, old *offsets.Checkpoint, keepID bool) offsets.Checkpoint {
	newest := old.ProducerEpoch
	for _, owner := range old.Owners.List() {
		newest = max(newest, owner.ProducerEpoch)
	}
	if newest < 0 || newest >= wire.FenceEpoch-1 {
		return seed
	}

	seed.ProducerEpoch = newest + 1
	if keepID && old.HasProducerID() {
		seed.ProducerID = old.ProducerID
		seed.Owners = old.Owners
	}
	return seed
}

// FullCopySeed returns the checkpoint with which a partition is copied from its log start offset, like a new partition.
func FullCopySeed(p route.Partition) offsets.Checkpoint {
	seed := offsets.NotStarted(p)
	seed.Mode.Seed = true
	return seed
}
