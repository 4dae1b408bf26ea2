package recovery

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// leaderEpochTimeout limits how long addLeaderEpochs delays the start of a topic.
	leaderEpochTimeout   = 5 * time.Second
	concurrentEpochReads = 4
)

// addLeaderEpochs sets the source's leader epoch in the resolved checkpoints that have none, because their offset was
// not reached by fetching. Such an offset comes from route.start, a reset or a failback, for example. The worker stores
// the leader epoch when it marks the checkpoint as in use.
//
// Only the leader epoch shows that a log was truncated below the checkpoint and has grown again (KIP-320). Without it,
// an idle partition would skip the new records before its checkpoint, and report nothing.
//
// A failed read does not prevent the start. The partition then gets a leader epoch with its first batch.
func (a *attempt) addLeaderEpochs(ctx context.Context) {
	var parts []route.Partition
	for p, at := range a.result.Checkpoints {
		// In an opened producer epoch, a takeover takes the leader epoch as proof that the copied records are unchanged.
		if at.LeaderEpoch < 0 && at.SourceOffset > 0 && !at.Opened {
			parts = append(parts, p)
		}
	}
	if len(parts) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, leaderEpochTimeout)
	defer cancel()
	logs := logscan.OpenAll(ctx, a.deps.Source, parts)
	defer logs.Close()

	epochs := make([]int32, len(parts))
	var group errgroup.Group
	group.SetLimit(concurrentEpochReads)
	for i, p := range parts {
		at := a.result.Checkpoints[p]
		group.Go(func() (err error) {
			epochs[i], err = leaderEpochBefore(ctx, logs, &at)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		a.deps.Log.Warn("failed to read a source leader epoch; the divergence check starts with the first batch",
			"topic", a.pair.Mapping.Source, "error", err)
	}

	for i, p := range parts {
		if epochs[i] < 0 {
			continue
		}
		at := a.result.Checkpoints[p]
		at.LeaderEpoch = epochs[i]
		// The lane must still check for late batches of the old producer epoch. The store keeps the later time.
		at.AckedAt = time.Time{}
		a.result.Checkpoints[p] = at
	}
}

// leaderEpochBefore returns the leader epoch of the last source offset before a checkpoint. It returns -1 if the log does
// not have that offset, and with an error.
func leaderEpochBefore(ctx context.Context, logs *logscan.Set, at *offsets.Checkpoint) (int32, error) {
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
