package connector

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// shortLoop asks the source where it ends on behalf of lanes that can't believe what they know of it: an idle partition's fetches don't say.
func (c *Connector) shortLoop(ctx context.Context) {
	every(ctx, c.cfg.Timers.PollInterval, func() {
		short := c.short()
		if len(short) == 0 {
			return
		}
		asking, cancel := context.WithTimeout(ctx, answerTimeout)
		ends, _, err := c.sourceEnds(asking, short)
		cancel()
		if err != nil {
			return // an unreachable source is told elsewhere
		}
		for p, end := range ends {
			if end.Err == nil {
				short[p].Ends(end.Offset)
			}
		}
	})
}

func (c *Connector) short() map[route.Partition]*mirror.Lane {
	lanes := map[route.Partition]*mirror.Lane{}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.restlessLocked() {
		if p.lane.Short() {
			lanes[p.source] = p.lane
		}
	}
	return lanes
}

// sourceEnds asks the leaders, each once. The metadata tells which topics the ends are of.
func (c *Connector) sourceEnds(ctx context.Context, lanes map[route.Partition]*mirror.Lane) (map[route.Partition]wire.ListedOffset, *wire.Metadata, error) {
	return c.listSourceEnds(ctx, lanes, c.cfg.Isolation == ReadCommitted)
}

// listSourceEnds lists the last stable offsets if stable is true, and otherwise the log end offsets.
func (c *Connector) listSourceEnds(ctx context.Context, lanes map[route.Partition]*mirror.Lane, stable bool,
) (map[route.Partition]wire.ListedOffset, *wire.Metadata, error) {
	topics := map[string]struct{}{}
	for p := range lanes {
		topics[p.Topic] = struct{}{}
	}
	m, err := c.source.Metadata(ctx, slices.Sorted(maps.Keys(topics))...)
	if err != nil {
		return nil, nil, fmt.Errorf("source: %w", err)
	}
	leaders := map[route.Partition]int32{}
	for p := range lanes {
		if from, err := leader(m.Topics[p.Topic], p); err == nil {
			leaders[p] = from
		}
	}
	ends, err := c.source.ListOffsets(ctx, leaders, wire.AtEnd, stable)
	return ends, m, err
}
