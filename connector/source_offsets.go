package connector

import (
	"context"
	"maps"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// laneSet has lanes by source partition.
type laneSet map[route.Partition]*mirror.Lane

// checkTruncation lists the source's end offsets for lanes whose source seems to end before their position. The fetch
// responses of an idle partition do not repeat the end offset (KIP-227), so such a lane cannot confirm that by itself.
func (c *Connector) checkTruncation(ctx context.Context) {
	lanes := laneSet{}
	c.mu.Lock()
	for _, p := range c.activeLocked() {
		if p.lane.SourceExhausted() {
			lanes[p.source] = p.lane
		}
	}
	c.mu.Unlock()
	ends, _ := c.listSourceEnds(ctx, lanes, c.cfg.readCommitted())
	for p, end := range ends {
		lanes[p].HandleSourceEnd(end)
	}
}

// refreshLag lists the source's end offsets for lanes that do not fetch. Their lag would otherwise not grow.
func (c *Connector) refreshLag(ctx context.Context) {
	lanes := c.lanesNotFetching()
	ends, meta := c.listSourceEnds(ctx, lanes, c.cfg.readCommitted())
	for p, end := range ends {
		lanes[p].SetListedEnd(meta.Topics[p.Topic].ID, end)
	}
}

func (c *Connector) lanesNotFetching() laneSet {
	c.mu.Lock()
	defer c.mu.Unlock()
	candidates := c.activeLocked()
	if c.suspended || len(c.settings) > 0 { // paused and suspended lanes count as idle
		for _, p := range c.parts {
			if p.state == running && (c.suspended || c.pausedLocked(p.source)) {
				candidates = append(candidates, p)
			}
		}
	}
	lanes := laneSet{}
	for _, p := range candidates {
		if p.lane.NeedsEndOffset() {
			lanes[p.source] = p.lane
		}
	}
	return lanes
}

// listSourceEnds lists the last stable offsets if stable is true, and otherwise the log end offsets. The metadata has
// their topic IDs. Partitions with an error are omitted; checkHealth reports an unreachable source.
func (c *Connector) listSourceEnds(ctx context.Context, lanes laneSet, stable bool) (map[route.Partition]route.Offset, *wire.Metadata) {
	if len(lanes) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	meta, err := c.source.Metadata(ctx, topicsOf(maps.Keys(lanes))...)
	if err != nil {
		return nil, nil
	}
	leaders, ends := map[route.Partition]int32{}, map[route.Partition]route.Offset{}
	for p := range lanes {
		if broker, err := topics.Leader(meta.Topics[p.Topic], p); err == nil {
			leaders[p] = broker
		}
	}
	listed, _ := c.source.ListOffsets(ctx, leaders, wire.AtEnd, stable) // each partition has its own error
	for p, end := range listed {
		if end.Err == nil {
			ends[p] = end.Offset
		}
	}
	return ends, meta
}

// sourceLogOffsets returns the offsets of the source partitions that run. Fetch responses contain both end offsets, also
// for idle partitions. For a lane that does not fetch, they are listed.
func (c *Connector) sourceLogOffsets(ctx context.Context) map[route.Partition]route.LogOffsets {
	lanes := laneSet{}
	c.mu.Lock()
	for _, p := range c.parts {
		if p.state == running {
			lanes[p.source] = p.lane
		}
	}
	c.mu.Unlock()
	extents := make(map[route.Partition]route.LogOffsets, len(lanes))
	for p, lane := range lanes {
		extents[p] = lane.Status().Extent
	}
	// In the other order, records produced between the two requests would look held back.
	notFetching, known := c.lanesNotFetching(), c.transactions.all()
	ends, _ := c.listSourceEnds(ctx, notFetching, false)
	stable, _ := c.listSourceEnds(ctx, notFetching, true)
	for p := range notFetching {
		end, hasEnd := ends[p]
		if last, hasStable := stable[p]; hasEnd && hasStable {
			extents[p] = route.LogOffsets{Start: extents[p].Start, LastStable: last, End: end}
		} else if t, ok := known[p]; ok {
			extents[p] = t.extent // a failed request does not end a stall
		}
	}
	return extents
}
