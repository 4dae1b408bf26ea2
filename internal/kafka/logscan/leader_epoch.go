package logscan

import (
	"context"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const concurrentEpochReads = 4 // for each broker

// LeaderEpoch is the result of reading the leader epoch before a checkpoint.
type LeaderEpoch struct {
	Epoch int32 // -1 if the log has no valid batch there, and with an error
	Err   error
}

// NeedsLeaderEpoch reports whether MissingLeaderEpochs reads the leader epoch for a checkpoint.
func NeedsLeaderEpoch(at *offsets.Checkpoint) bool {
	// In an opened producer epoch, a takeover takes the leader epoch as proof that the copied records are unchanged.
	return at.LeaderEpoch < 0 && at.SourceOffset > 0 && !at.Opened
}

// MissingLeaderEpochs reads the source's leader epoch for the checkpoints that have none, because their offset was not
// reached by fetching. The result has an entry for each of them. A broker that does not respond until ctx ends fails only
// its own partitions.
func MissingLeaderEpochs(
	ctx context.Context, source *wire.Client, checkpoints []offsets.Checkpoint,
) map[route.Partition]LeaderEpoch {
	var parts []route.Partition
	missing := map[route.Partition]*offsets.Checkpoint{}
	for i := range checkpoints {
		if at := &checkpoints[i]; NeedsLeaderEpoch(at) {
			parts = append(parts, at.Partition)
			missing[at.Partition] = at
		}
	}
	if len(parts) == 0 {
		return nil
	}

	leaders, _, _ := source.FindLeaders(ctx, parts) // OpenAll reports a partition whose leader is unknown
	byLeader := map[int32][]route.Partition{}
	for _, p := range parts {
		byLeader[leaders[p]] = append(byLeader[leaders[p]], p)
	}

	epochs := map[route.Partition]LeaderEpoch{}
	var mu sync.Mutex
	var brokers sync.WaitGroup
	for _, led := range byLeader {
		brokers.Go(func() {
			logs := OpenAll(ctx, source, led)
			defer logs.Close()
			var reads errgroup.Group
			reads.SetLimit(concurrentEpochReads)
			for _, p := range led {
				reads.Go(func() error {
					epoch, err := leaderEpochBefore(ctx, logs, missing[p])
					mu.Lock()
					defer mu.Unlock()
					epochs[p] = LeaderEpoch{Epoch: epoch, Err: err}
					return nil
				})
			}
			_ = reads.Wait() // the errors are in epochs
		})
	}
	brokers.Wait()
	return epochs
}

// leaderEpochBefore returns the leader epoch of the last source offset before a checkpoint. It returns -1 if the log has
// no valid batch at that offset, and with an error.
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
	// No retry can help, and a reset past a corrupt batch is the remedy for that batch.
	_, corrupt := errors.AsType[*batch.CorruptError](err)
	if corrupt || errors.Is(err, kerr.CorruptMessage) || errors.Is(err, errNoBatch) {
		return -1, nil
	}
	return epoch, err
}
