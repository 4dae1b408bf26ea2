package padding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// ErrNotCleaned is the Progress.Err of a partition that has waited for the log cleaner for Config.CleanerTimeout.
var ErrNotCleaned = errors.New("the log cleaner has not removed the filler records")

// finish returns the result when no in-sync replica has fillers any more.
func (c *copier) finish(ctx context.Context, log logscan.Log) (result Result, done bool, err error) {
	seen := &c.seen
	c.cleaning.Store(true)
	broker, err := c.uncleanedReplica(ctx, log)
	if err != nil {
		return result, false, fmt.Errorf("target: %w", err)
	}
	if broker >= 0 {
		if err := c.clean(ctx, log); err != nil {
			return result, false, err
		}
		if c.attempts > 0 {
			return result, false, fmt.Errorf("%w of %s on target broker %d; check log.cleaner.enable and "+
				"log-cleaner.log on that broker. To start again, delete the target topic and reset its partitions to earliest",
				ErrNotCleaned, c.Target, broker)
		}
		return result, false, errWait
	}

	resume, err := c.nextRecord(ctx, seen.end)
	result = Result{End: seen.end, Copied: resume - c.To, Inexact: seen.foreign, LeaderEpoch: c.resumeEpoch(ctx, resume)}
	if seen.foreign {
		result.Reason = "another producer wrote to the target partition during the padding"
	} else if resume != seen.end || resume < c.CopyTo {
		result.Reason = cmp.Or(c.Cancel, c.ending.Reason, "the padding ended early")
	}
	return result, err == nil, err
}

// resumeEpoch returns the leader epoch of the lane's first fetch. With the epoch of the survey, that fetch detects whether
// the source has replaced copied offsets since then (KIP-320). The result is -1 if the source proves that it has not, but
// would reject the epoch because of later offsets.
func (c *copier) resumeEpoch(ctx context.Context, resume route.Offset) int32 {
	if source, err := c.openSource(ctx); err == nil {
		query := wire.EpochQuery{Partition: c.Source, CurrentLeaderEpoch: -1, LeaderEpoch: c.LeaderEpoch}
		// After an error, the lane decides.
		ends, _ := c.deps.Source.OffsetsForLeaderEpoch(ctx, source.Leader(), []wire.EpochQuery{query})
		e, found := ends[c.Source]
		if found && e.Err == nil && e.End >= c.seen.copied && (e.End < resume || e.LeaderEpoch != c.LeaderEpoch) {
			return -1
		}
	}
	return c.LeaderEpoch
}

// nextRecord returns the first source offset that may have a record to copy, but at most limit.
func (c *copier) nextRecord(ctx context.Context, limit route.Offset) (route.Offset, error) {
	source, err := c.openSource(ctx)
	if err != nil || !c.continues(source) {
		return c.seen.copied, err
	}
	next, _, err := source.First(ctx, c.seen.copied, limit)
	if next < 0 {
		next = max(c.seen.copied, min(limit, source.End))
	}
	return next, err
}

// uncleanedReplica returns an in-sync replica that still has the last filler, or -1. Each replica has its own log cleaner.
// A cleaner removes a tombstone only after all earlier records of its key, so the other fillers need not be read.
func (c *copier) uncleanedReplica(ctx context.Context, log logscan.Log) (int32, error) {
	for _, replica := range log.InSyncReplicas() {
		found := false
		err := replica.Each(ctx, c.seen.copied, c.seen.end, func(b batch.Batch) (bool, error) {
			found = b.ProducerID() == c.ProducerID && b.ProducerEpoch() > 0
			return !found, nil
		})
		if found || err != nil {
			return replica.Leader(), err
		}
	}
	return -1, nil
}

// clean makes the log cleaner run. The cleaner skips the active segment, and only an append rolls a segment. An attempt
// therefore lowers max.compaction.lag.ms and appends a marker. The config makes the topic's other partitions roll more
// segments too, so it is restored after Config.CleanerTimeout, and the attempts become less frequent.
func (c *copier) clean(ctx context.Context, log logscan.Log) error {
	const maxDoublings = 5
	switch elapsed := time.Since(c.attemptStart); {
	case c.attemptStart.IsZero():
		// A previous owner may have lowered the config and appended a marker. Each marker takes one offset of the hole, so
		// the first attempt of a new owner appends no second marker.
		c.attemptStart = time.Now()
		c.lagChanged = true
		c.rolled = c.seen.marked
	case elapsed > c.cfg.CleanerTimeout<<min(c.attempts, maxDoublings):
		c.attempts++
		c.attemptStart = time.Now()
		c.rolled = false
	case elapsed > c.cfg.CleanerTimeout:
		return c.suspend(ctx)
	}

	age := time.Since(time.UnixMilli(c.seen.newest))
	lag := cmp.Or(c.lag, max(time.Second, age/2))
	postponed, err := c.backfilling(ctx, lag)
	c.postponed.Store(postponed)
	if errors.Is(err, errWait) {
		return err
	}
	if postponed || err != nil {
		c.attemptStart = time.Now() // this wait is not a failure of the log cleaner
		if suspendErr := c.suspend(ctx); suspendErr != nil {
			return suspendErr
		}
		if err != nil {
			return err
		}
		return errWait
	}

	// Another partition restores the config when it is done, so every round checks it. The marker waits for one more
	// round, because the replicas apply a config at slightly different times.
	applies, err := c.deps.Policies.LowerCompactionLag(ctx, c.Target.Topic, age)
	settled := applies && c.lagApplied
	c.lag = lag
	c.lagChanged = true
	c.lagApplied = applies
	if !settled || c.rolled {
		return err
	}

	// If the hole has no offset left, another marker shifts the next records. It is appended only after maxDoublings
	// attempts.
	if c.seen.marked && c.attempts < maxDoublings {
		if next, err := c.nextRecord(ctx, log.End+1); err != nil || next <= log.End {
			c.rolled = err == nil
			return err
		}
	}
	if err := c.writer.confirmEnd(ctx, log.Leader(), log.End); err != nil {
		c.rolled = false
		return err
	}

	marker := wire.Marker{Partition: c.Target, ProducerID: offsets.MarkerID(c.ProducerID)}
	err = c.deps.Target.WriteMarkers(ctx, log.Leader(), []wire.Marker{marker})[c.Target]
	c.rolled = err == nil
	return err
}

// suspend restores max.compaction.lag.ms while the job does not need the lower value.
func (c *copier) suspend(ctx context.Context) (err error) {
	if c.lagChanged {
		err = c.deps.Policies.RestoreCompactionLag(ctx, c.Source.Topic, c.Target.Topic, true)
		c.lag = 0
		c.lagChanged = err != nil
		c.lagApplied = false
	}
	return err
}
