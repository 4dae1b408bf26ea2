package connector

import (
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// laneSet maps source partitions to their lanes.
type laneSet map[route.Partition]*mirror.Lane

// checkTruncation sends ListOffsets for each partition whose fetch position seems to be beyond the end of the source
// log. The fetch responses of an idle partition do not repeat the end offset (KIP-227), so they cannot show whether the
// log was really truncated.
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

// refreshLag sends ListOffsets for the partitions that are not being fetched. Without it, their source end offsets
// would be stale and their reported lag would be too low.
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

// listSourceEnds lists the source's last stable offsets if stable is true, and otherwise its log end offsets. It also
// returns the metadata, which has the topic IDs. Partitions with an error are omitted; checkHealth reports an
// unreachable source.
func (c *Connector) listSourceEnds(ctx context.Context, lanes laneSet, stable bool) (map[route.Partition]route.Offset, *wire.Metadata) {
	if len(lanes) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ends, meta, _ := c.source.EndOffsets(ctx, slices.Collect(maps.Keys(lanes)), stable)
	return ends, meta
}

// sourceLogOffsets returns the source log offsets of the running partitions. Fetch responses contain the last stable
// offset and the log end offset, even for idle partitions. For a partition that is not being fetched, both are
// requested with ListOffsets.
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
	// List the log end offsets before the last stable offsets. Otherwise, records produced between the two requests
	// would appear to be blocked by an open transaction.
	notFetching, known := c.lanesNotFetching(), c.transactions.all()
	ends, _ := c.listSourceEnds(ctx, notFetching, false)
	stable, _ := c.listSourceEnds(ctx, notFetching, true)
	for p := range notFetching {
		end, hasEnd := ends[p]
		if last, hasStable := stable[p]; hasEnd && hasStable {
			extents[p] = route.LogOffsets{Start: extents[p].Start, LastStable: last, End: end}
		} else if t, ok := known[p]; ok {
			extents[p] = t.extent // keep the last known offsets, so that a failed request does not hide a hanging transaction
		}
	}
	return extents
}
