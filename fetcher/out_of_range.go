package fetcher

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	latest   = -1
	earliest = -2
)

// epochTries is the maximum number of OFFSET_OUT_OF_RANGE errors for an offset that is in fact valid. After that many
// errors, the fetcher stops sending the last fetched epoch. A leader returns this error if all leader epochs in its log
// are lower than the last fetched epoch. That can happen after a restore from a backup.
const epochTries = 3

// outOfRange is a partition for which the leader returned OFFSET_OUT_OF_RANGE.
type outOfRange struct {
	m          *member // not fetched until the log offsets have been checked
	broker     int32
	at         route.Position
	generation uint32
	reread     reread
}

// checkOutOfRange handles OFFSET_OUT_OF_RANGE errors. It calls ListOffsets, and reports the error for each partition
// whose fetch offset is really outside the log. A partition is fetched again if ListOffsets fails or the offset is now
// in range, for example because a new leader has caught up.
func (f *Fetchers) checkOutOfRange(ctx context.Context, ranges []outOfRange) {
	leaders := make(map[route.Partition]int32, len(ranges))
	for _, r := range ranges {
		leaders[r.m.p] = r.broker
	}
	ends, err := f.listEnds(ctx, leaders)
	purged, undecided := f.findPurges(ctx, ranges, &ends)
	for _, rejected := range ranges {
		x, known := ends.of(rejected.m.p)
		switch {
		case undecided[rejected.m.p] != nil:
			rejected.m.recordFailure(undecided[rejected.m.p].Message)
		case err == nil && known && (rejected.at.Offset < x.Start || rejected.at.Offset > x.End):
			cause := kerr.OffsetOutOfRange
			failure := rejected.resolve(x, &route.PartitionError{
				Class:      route.SourceChanged,
				Code:       cause.Message,
				Err:        cause,
				LogOffsets: x,
				Purged:     purged[rejected.m.p],
			})
			if failure != nil && rejected.m.fail(nil, rejected.generation, failure) != outdated {
				continue
			}
		default:
			rejected.m.recordFailure(kerr.OffsetOutOfRange.Message)
			if err == nil && known && rejected.at.LeaderEpoch >= 0 && rejected.m.failures.Load() >= epochTries {
				f.deps.Log.Warn("source leader does not know the leader epoch of the last fetched batch; "+
					"continuing without the divergence check",
					"topic", rejected.m.p.Topic, "partition", rejected.m.p.Partition, "offset", int64(rejected.at.Offset),
					"epoch", rejected.at.LeaderEpoch)
				rejected.m.omitEpoch(rejected.at)
			}
		}
		f.router.post(routerMessage{kind: routeRetry, m: rejected.m})
	}
}

// commitDelay is how long the commit that precedes a purge may stay invisible. The offsets of a transaction become visible
// when its markers are written, which happens after the application has got the EndTxn response.
const commitDelay = 2 * time.Second

// findPurges returns the partitions whose application has purged the records at the fetch offset. It also returns the
// partitions for which that is not known yet, with the error that their status shows.
func (f *Fetchers) findPurges(
	ctx context.Context, ranges []outOfRange, ends *logEnds,
) (map[route.Partition]bool, map[route.Partition]*kerr.Error) {
	starts := map[route.Partition]route.Offset{}
	undecided := map[route.Partition]*kerr.Error{}
	for _, r := range ranges {
		if x, known := ends.of(r.m.p); known && !r.reread.active && r.at.Offset < x.Start && groups.IsRepartition(r.m.p.Topic) {
			starts[r.m.p] = x.Start
			if failing := r.m.retryStatus.Load(); failing == nil || time.Since(failing.Since) < commitDelay {
				undecided[r.m.p] = kerr.OffsetOutOfRange
			}
		}
	}

	if len(starts) == 0 {
		return nil, nil
	}
	purged, err := f.deps.Purged(ctx, starts)
	if err != nil {
		f.deps.Log.Warn("failed to read the committed offsets that show whether deleted source records were purged; retrying",
			"error", err)
	}
	for p := range starts {
		if purged[p] {
			delete(undecided, p)
		} else if err != nil {
			undecided[p] = kerr.CoordinatorNotAvailable
		}
	}
	return purged, undecided
}

// logEnds holds the log start offsets, last stable offsets and high watermarks of some partitions.
type logEnds struct {
	starts, stables, ends map[route.Partition]wire.ListedOffset
}

// of returns a partition's offsets. ok is false if any of them is unknown.
func (e *logEnds) of(p route.Partition) (x route.LogOffsets, ok bool) {
	for _, end := range []struct {
		listed map[route.Partition]wire.ListedOffset
		to     *route.Offset
	}{{e.starts, &x.Start}, {e.stables, &x.LastStable}, {e.ends, &x.End}} {
		l, present := end.listed[p]
		if !present || l.Err != nil {
			return noLogOffsets, false
		}
		*end.to = l.Offset
	}
	return x, true
}

func (f *Fetchers) listEnds(ctx context.Context, leaders map[route.Partition]int32) (e logEnds, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.cfg.RequestTimeout)
	defer cancel()
	var errs [3]error
	e.starts, errs[0] = f.deps.Client.ListOffsets(ctx, leaders, earliest, false)
	e.ends, errs[1] = f.deps.Client.ListOffsets(ctx, leaders, latest, false)
	e.stables, errs[2] = f.deps.Client.ListOffsets(ctx, leaders, latest, true)
	return e, errors.Join(errs[:]...)
}
