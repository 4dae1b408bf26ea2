package logscan

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// leaderEpochTimeout limits how long MissingLeaderEpochs delays a failback or the start of a topic.
	leaderEpochTimeout   = 5 * time.Second
	concurrentEpochReads = 4
)

// MissingLeaderEpochs reads the source's leader epoch for the checkpoints that have none, because their offset was not
// reached by fetching. It returns the epochs that it has found, also with an error.
func MissingLeaderEpochs(
	ctx context.Context, source *wire.Client, checkpoints []offsets.Checkpoint,
) (map[route.Partition]int32, error) {
	missing := slices.DeleteFunc(slices.Clone(checkpoints), func(at offsets.Checkpoint) bool {
		// In an opened producer epoch, a takeover takes the leader epoch as proof that the copied records are unchanged.
		return at.LeaderEpoch >= 0 || at.SourceOffset <= 0 || at.Opened
	})
	epochs := map[route.Partition]int32{}
	if len(missing) == 0 {
		return epochs, nil
	}

	parts := make([]route.Partition, len(missing))
	for i := range missing {
		parts[i] = missing[i].Partition
	}
	ctx, cancel := context.WithTimeout(ctx, leaderEpochTimeout)
	defer cancel()
	logs := OpenAll(ctx, source, parts)
	defer logs.Close()

	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(concurrentEpochReads)
	for i, p := range parts {
		group.Go(func() error {
			epoch, err := leaderEpochBefore(ctx, logs, &missing[i])
			mu.Lock()
			defer mu.Unlock()
			if epoch >= 0 {
				epochs[p] = epoch
			}
			return err
		})
	}
	err := group.Wait()
	return epochs, err
}

// leaderEpochBefore returns the leader epoch of the last source offset before a checkpoint. It returns -1 if the log does
// not have that offset, and with an error.
func leaderEpochBefore(ctx context.Context, logs *Set, at *offsets.Checkpoint) (int32, error) {
	log, err := logs.Log(at.Partition, false)
	if err != nil || at.SourceTopicID.Differs(log.TopicID) {
		return -1, err
	}

	epoch := int32(-1)
	log.Skipped = func(marker batch.Batch) { epoch = marker.LeaderEpoch() }
	err = log.Each(ctx, at.SourceOffset-1, at.SourceOffset, func(b batch.Batch) (bool, error) {
		epoch = b.LeaderEpoch()
		return false, nil
	})
	return epoch, err
}
