package gaps

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// outageDelay is the time after which the status of a partition shows an outage of the source.
const outageDelay = 30 * time.Second

// regrowthDetector finds the copies that the target has lost, and whose offsets another producer has filled again. If the
// broker has no batch of the worker's producer ID left, it accepts any sequence number (KIP-360). The next batch then gets
// the expected offset, so the worker notices nothing. The detector sends requests only after a leader election. It is safe
// for concurrent use.
type regrowthDetector struct {
	mu   sync.Mutex
	seen map[route.Partition]acknowledged // by source partition
}

// acknowledged is the state of a target partition at an earlier check.
type acknowledged struct {
	boundary.EpochOffset

	writer writerID
	at     time.Time
}

// writerID changes with each reset, rebuild and cutover. Those operations report or repair a loss themselves.
type writerID struct {
	topic         route.TopicID
	producerID    int64
	producerEpoch int16
}

// check passes the gaps that it finds to store, by source topic. The next check repeats a partition that has failed.
func (d *regrowthDetector) check(
	ctx context.Context, target *boundary.Cluster, observed *observe.Observation, store func(map[string][]offsets.Gap) error,
) error {
	current, elected := d.compare(observed)
	var parts []boundary.CutPartition
	for p := range elected {
		parts = append(parts, observed.Cut(p))
	}
	replaced, failed := target.ReplacedCopies(ctx, parts, elected)

	found := map[string][]offsets.Gap{}
	for p, gaps := range replaced {
		if len(gaps) > 0 {
			found[p.Topic] = append(found[p.Topic], gaps...)
		}
	}
	if len(found) > 0 {
		if err := store(found); err != nil {
			return err
		}
	}

	maps.DeleteFunc(current, func(p route.Partition, _ acknowledged) bool { return failed[p] != nil })
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.Copy(d.seen, current)
	return nil
}

// compare returns the states for the next check, and the earlier states of the partitions that have a new leader epoch.
func (d *regrowthDetector) compare(
	observed *observe.Observation,
) (current map[route.Partition]acknowledged, elected map[route.Partition]boundary.EpochOffset) {
	current = map[route.Partition]acknowledged{}
	elected = map[route.Partition]boundary.EpochOffset{}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range observed.Partitions {
		checkpoint, started := observed.Started(p)
		target := observed.TargetOf(p)
		mirroring := started && observed.Reported(p).State == status.StateMirroring && !observed.TargetLost(p)
		if !mirroring || !observed.Exclusive(p) || observed.Target.Of(target).Err != nil {
			continue
		}

		// The checkpoint was read before the metadata, so none of its copies has a later leader epoch.
		now := acknowledged{
			EpochOffset: boundary.EpochOffset{LeaderEpoch: observed.Target.LeaderEpoch(target), Offset: checkpoint.TargetOffset},
			writer:      writerID{checkpoint.TargetTopicID, checkpoint.ProducerID, checkpoint.ProducerEpoch},
			at:          time.Now(),
		}
		earlier, known := d.seen[p]
		// During an outage of the source, the applications may move early. The failover then finds the loss.
		sourceUp := now.Offset > earlier.Offset || observed.Source.Of(p).Err == nil || time.Since(earlier.at) >= outageDelay
		switch {
		case !known || earlier.writer != now.writer || earlier.LeaderEpoch == now.LeaderEpoch:
			current[p] = now
		case sourceUp:
			current[p] = now
			elected[p] = earlier.EpochOffset
		}
	}
	return current, elected
}
