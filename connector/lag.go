package connector

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// lagLoop asks the source where it ends on behalf of lanes that don't fetch: their lag would stand still otherwise.
func (c *Connector) lagLoop(ctx context.Context) {
	every(ctx, c.cfg.Timers.PollInterval, func() {
		blind := c.blind()
		if len(blind) == 0 {
			return
		}
		asking, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		ends, m, _ := c.sourceEnds(asking, blind) // an unreachable source is told elsewhere, and what some brokers have answered holds
		for p, end := range ends {
			if end.Err == nil {
				blind[p].Listed(m.Topics[p.Topic].ID, end.Offset)
			}
		}
	})
}

func (c *Connector) blind() map[route.Partition]*mirror.Lane {
	lanes := map[route.Partition]*mirror.Lane{}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range append(c.restlessLocked(), c.heldLocked()...) {
		if p.lane.Blind() {
			lanes[p.source] = p.lane
		}
	}
	return lanes
}

// heldLocked lists the running partitions that are paused or suspended, whose lanes are at rest. The caller holds mu.
func (c *Connector) heldLocked() (parts []*partition) {
	if !c.suspended && len(c.settings) == 0 {
		return nil
	}
	for _, p := range c.parts {
		if p.lane != nil && !p.gone && (c.suspended || c.pausedLocked(p.source)) {
			parts = append(parts, p)
		}
	}
	return parts
}
