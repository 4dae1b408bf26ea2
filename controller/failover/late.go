package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// activeProducers returns the producer state of the partitions for which it is available. Brokers before Kafka 2.8 do
// not report it, and a broker deletes it after producer.id.expiration.ms.
func (c *Cluster) activeProducers(ctx context.Context, l *logs, wanted map[route.Partition]bool) map[route.Partition]wire.Producers {
	byLeader, all := map[int32][]route.Partition{}, map[route.Partition]wire.Producers{}
	for name := range l.topics {
		for _, one := range l.topics[name].Partitions {
			if p := (route.Partition{Topic: name, Partition: one.Partition}); wanted[p] {
				byLeader[one.Leader] = append(byLeader[one.Leader], p)
			}
		}
	}
	for leader, parts := range byLeader {
		found, _ := c.Client.DescribeProducers(ctx, leader, parts)
		maps.Copy(all, found)
	}
	return all
}

// findLateCopies returns, by source partition, the number of records that a worker has mirrored after the cutover. A
// worker that was frozen or cut off during a failover can do that, because the target cannot fence its producer ID.
func (t *term) findLateCopies(ctx context.Context, o *observation, promoted map[string]*promotion) map[route.Partition]int64 {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	sequences, targets := map[route.Partition]int32{}, map[route.Partition]bool{}
	for name, one := range promoted {
		for n, c := range one.Partitions {
			if p := (route.Partition{Topic: name, Partition: int32(n)}); c.End > c.mirrored() && c.Sequence >= 0 {
				sequences[p], targets[o.targetOf(p)] = c.Sequence, true
			}
		}
	}
	producers, late := t.deps.Target.activeProducers(ctx, o.target, targets), map[route.Partition]int64{}
	for p, sequence := range sequences {
		at, started := o.started(p)
		for _, active := range producers[o.targetOf(p)].Active {
			if n := offsets.Ahead(sequence, offsets.Plus(active.LastSequence, 1)); started && active.ID == at.ProducerID && active.Epoch == at.ProducerEpoch && n > 0 {
				late[p] = n
			}
		}
	}
	return late
}

// checkLateCopies stops a failback that would duplicate records on the source.
func (f *findings) checkLateCopies(o *observation) {
	for _, p := range slices.SortedFunc(maps.Keys(o.late), route.Partition.Compare) {
		f.add(rule{
			MirroredAfterCutover, fails, true, "a worker has mirrored records after the cutover, and a failback gives the source a second copy of them",
			"check that no worker still mirrors the topics, and add --force to accept the duplicates",
		}, p.String(), fmt.Sprintf("%d records", o.late[p]))
	}
}
