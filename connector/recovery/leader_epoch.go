package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
)

// leaderEpochTimeout limits how long a broker that does not respond delays a start attempt.
const leaderEpochTimeout = 10 * time.Second

// addLeaderEpochs sets the source's leader epoch in the resolved checkpoints that have none, because their offset was
// not reached by fetching. Such an offset comes from route.start or a reset, for example. The worker stores
// the leader epoch when it marks the checkpoint as in use.
//
// Only the leader epoch shows that a log was truncated below the checkpoint and has grown again (KIP-320). Without it,
// an idle partition would skip the new records before its checkpoint, and report nothing.
//
// A partition whose read fails therefore does not start. The status shows the error, and the next attempt reads again.
func (a *attempt) addLeaderEpochs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaderEpochTimeout)
	defer cancel()
	epochs := logscan.MissingLeaderEpochs(ctx, a.deps.Source, slices.Collect(maps.Values(a.result.Checkpoints)))

	a.excludeFailed(func(p *Partition) error {
		at := a.result.Checkpoints[p.Source]
		read, found := epochs[p.Source]
		if read.Err != nil {
			delete(a.result.Checkpoints, p.Source)
			return fmt.Errorf("source: read the leader epoch before offset %d: %w", at.SourceOffset, read.Err)
		}
		if found && read.Epoch >= 0 {
			at.LeaderEpoch = read.Epoch
			// The lane must still check for late batches of the old producer epoch. The store keeps the later time.
			at.AckedAt = time.Time{}
			a.result.Checkpoints[p.Source] = at
		}
		return nil
	})
}
