package recovery

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
)

// addLeaderEpochs sets the source's leader epoch in the resolved checkpoints that have none, because their offset was
// not reached by fetching. Such an offset comes from route.start or a reset, for example. The worker stores
// the leader epoch when it marks the checkpoint as in use.
//
// Only the leader epoch shows that a log was truncated below the checkpoint and has grown again (KIP-320). Without it,
// an idle partition would skip the new records before its checkpoint, and report nothing.
//
// A failed read does not prevent the start. The partition then gets a leader epoch with its first batch.
func (a *attempt) addLeaderEpochs(ctx context.Context) {
	epochs, err := logscan.MissingLeaderEpochs(ctx, a.deps.Source, slices.Collect(maps.Values(a.result.Checkpoints)))
	if err != nil {
		a.deps.Log.Warn("failed to read a source leader epoch; the divergence check starts with the first batch",
			"topic", a.pair.Mapping.Source, "error", err)
	}

	for p, epoch := range epochs {
		at := a.result.Checkpoints[p]
		at.LeaderEpoch = epoch
		// The lane must still check for late batches of the old producer epoch. The store keeps the later time.
		at.AckedAt = time.Time{}
		a.result.Checkpoints[p] = at
	}
}
