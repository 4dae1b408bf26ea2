package gaps

import (
	"context"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// outageDelay is the time after which the status of a partition shows an outage of the source.
	outageDelay = 30 * time.Second
	// A check examines at most the latest maxElections leader epochs of maxElected partitions. These limits spread the
	// fetches of a new leader, which does not know what its predecessor has examined.
	maxElections = 8
	maxElected   = 512
)

// regrowthDetector finds the copies that the target has lost, and whose offsets another producer has filled again. If the
// broker has no batch of the worker's producer ID left, it accepts any sequence number (KIP-360). The next batch then gets
// the expected offset, so the worker notices nothing. The evidence is in the checkpoint and the log. The detector's own
// state only avoids repeated requests. It is safe for concurrent use.
type regrowthDetector struct {
	mu   sync.Mutex
	seen map[route.Partition]examined // by source partition
}

// examined is the state of a target partition at a check.
type examined struct {
	target      route.Partition
	topic       route.TopicID
	leaderEpoch int32
	acked       route.Offset
	doneEpoch   int32 // the elections up to this leader epoch need no further check
	at          time.Time
}

// check passes the gaps that it finds to store, by source topic. The next check repeats a partition that has failed.
func (d *regrowthDetector) check(
	ctx context.Context, target *boundary.Cluster, observed *observe.Observation, store func(map[string][]offsets.Gap) error,
) error {
	due := d.due(observed)
	found := map[string][]offsets.Gap{}
	for age := int32(maxElections - 1); age >= 0; age-- {
		for topic, gaps := range examineElections(ctx, target, observed, due, age) {
			found[topic] = append(found[topic], gaps...)
		}
	}
	if len(found) > 0 {
		if err := store(found); err != nil {
			return err
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	for p, state := range due {
		state.at = time.Now()
		d.seen[p] = *state
	}
	return nil
}

// examineElections examines the leader epochs that precede the current ones by age, and returns the gaps by source topic.
// It updates due, and removes the partitions that the next check must repeat.
func examineElections(
	ctx context.Context, target *boundary.Cluster, observed *observe.Observation, due map[route.Partition]*examined, age int32,
) map[string][]offsets.Gap {
	var parts []boundary.CutPartition
	epochs := map[route.Partition]int32{}
	for p, state := range due {
		if epoch := state.leaderEpoch - age; epoch > state.doneEpoch {
			parts = append(parts, observed.Cut(p))
			epochs[state.target] = epoch
		}
	}
	if len(parts) == 0 {
		return nil
	}
	elections, failed := target.ExamineElections(ctx, parts, epochs)

	found := map[string][]offsets.Gap{}
	for i := range parts {
		p := parts[i].Checkpoint.Partition
		state := due[p]
		replaced := elections[p].Replaced
		lost := replaced.From < replaced.To
		// During an outage of the source, the applications may move early. The failover then finds the loss.
		sourceUp := state.acked > replaced.To || observed.Source.Of(p).Err == nil || time.Since(state.at) >= outageDelay
		if failed[p] != nil || lost && !sourceUp {
			delete(due, p)
			continue
		}
		if lost {
			found[p.Topic] = append(found[p.Topic], parts[i].ReplacedGaps(replaced)...)
		}
		if !elections[p].Pending {
			state.doneEpoch = epochs[state.target]
		}
	}
	return found
}

// due returns the partitions that have an election to examine, each with the time of its previous check.
func (d *regrowthDetector) due(observed *observe.Observation) map[route.Partition]*examined {
	due := map[route.Partition]*examined{}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range observed.Partitions {
		checkpoint, started := observed.Started(p)
		target := observed.TargetOf(p)
		mirroring := started && observed.Reported(p).State == status.StateMirroring && !observed.TargetLost(p)
		if !mirroring || target.Partition != checkpoint.TargetPartition() || observed.Target.Of(target).Err != nil {
			continue
		}

		epoch := observed.Target.LeaderEpoch(target)
		earlier := d.seen[p]
		if earlier.target != target || earlier.topic != checkpoint.TargetTopicID || epoch < earlier.leaderEpoch {
			earlier = examined{target: target, topic: checkpoint.TargetTopicID, at: time.Now()}
			d.seen[p] = earlier
		}
		now := earlier
		now.leaderEpoch = epoch
		now.acked = checkpoint.TargetOffset
		now.doneEpoch = max(now.doneEpoch, checkpoint.ProducerStart.LeaderEpoch)
		switch {
		case now == earlier || epoch <= now.doneEpoch:
			now.at = time.Now()
			d.seen[p] = now
		case len(due) < maxElected:
			due[p] = &now
		}
	}
	return due
}
