package connector

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// errTargetLostRecords means that the target no longer has records that it acknowledged.
var errTargetLostRecords = errors.New("it no longer has all records that it acknowledged")

// acknowledged is what the target has acknowledged of one source partition.
type acknowledged struct {
	source, target route.Partition
	id             route.TopicID // of the target topic
	sourceEnd, end route.Offset  // the next offsets on the source and on the target
	copied         bool          // the current lane has copied records
}

// confirmTarget checks that the target still has the records that it acknowledged for these source partitions.
//
// An idle partition detects a deleted, recreated or truncated target topic only at the next periodic check. A wait must
// not succeed in the meantime.
func (c *Connector) confirmTarget(ctx context.Context, sources map[route.Partition]int32) error {
	var all []acknowledged
	var topics []string
	c.mu.Lock()
	for source := range sources {
		if p := c.parts[source]; p != nil && p.lane != nil {
			if s := p.lane.Status(); s.TargetEnd > 0 {
				all = append(all, acknowledged{
					source: source, target: p.target, id: p.basis.id, sourceEnd: s.Acked, end: s.TargetEnd, copied: s.Records > 0,
				})
				topics = append(topics, p.target.Topic)
			}
		}
	}
	c.mu.Unlock()
	if len(all) == 0 {
		return nil
	}
	slices.Sort(topics)
	m, err := c.target.Metadata(ctx, slices.Compact(topics)...)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	leaders := make(map[route.Partition]int32, len(all))
	for _, e := range all {
		topic := m.Topics[e.target.Topic]
		if topic.Err != nil {
			return fmt.Errorf("target topic %s: %w", e.target.Topic, topic.Err)
		}
		if differ(e.id, topic.ID) && !c.renewals.replaced(topic.ID) {
			return fmt.Errorf("target topic %s was recreated: %w", e.target.Topic, errTargetLostRecords)
		}
		if leaders[e.target], err = leader(topic, e.target); err != nil {
			return fmt.Errorf("target: %w", err)
		}
	}
	ends, err := c.target.ListOffsets(ctx, leaders, wire.AtEnd, false)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	for _, e := range all {
		switch end := ends[e.target]; {
		case end.Err != nil:
			return fmt.Errorf("target: list the log end offset of %s: %w", e.target, end.Err)
		case end.Offset < e.end:
			return fmt.Errorf("target partition %s ends at offset %d instead of %d: %w", e.target, end.Offset, e.end, errTargetLostRecords)
		}
	}
	emptied, err := c.emptiedTargets(ctx, all, leaders)
	if err != nil {
		return err
	}
	return c.confirmExpired(ctx, emptied, sources)
}
