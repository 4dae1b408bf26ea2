package connector

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// With read_committed, a broker returns no record after the first record of an open transaction, not even records of
// other producers (KIP-98). The lag is measured to the last stable offset, so it stays 0 while a hanging transaction
// (KIP-664) holds back any number of records. This file makes those records visible.

// riskOpenTransaction means that the last stable offset has stalled below the log end offset.
const riskOpenTransaction riskKind = "open_transaction"

// heldBack returns the number of offsets between the last stable offset and the log end offset.
func heldBack(x route.Extent) int64 {
	if x.LastStable < 0 {
		return 0
	}
	return max(int64(x.End-x.LastStable), 0)
}

// openTransaction is a source partition whose last stable offset is below its log end offset.
type openTransaction struct {
	extent  route.Extent
	since   time.Time // when this last stable offset was first seen
	stalled bool      // the last stable offset has not moved for the stall timeout
}

// openTransactions tracks the partitions that have records held back. The zero value is ready to use.
type openTransactions struct {
	mu   sync.Mutex
	open map[route.Partition]openTransaction // replaced as a whole, never changed
}

func (t *openTransactions) all() map[route.Partition]openTransaction {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.open
}

// observe records the current extents of all partitions. It returns the open transactions before and after.
//
// A producer that runs one short transaction after another always holds back some records, but the last stable offset
// keeps moving. Only a last stable offset that stays the same counts as stalled.
func (t *openTransactions) observe(extents map[route.Partition]route.Extent, now time.Time, timeout time.Duration,
) (before, after map[route.Partition]openTransaction) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before, after = t.open, map[route.Partition]openTransaction{}
	for p, x := range extents {
		if heldBack(x) == 0 {
			continue
		}
		since := now
		if last, ok := before[p]; ok && last.extent.LastStable == x.LastStable {
			since = last.since
		}
		after[p] = openTransaction{extent: x, since: since, stalled: now.Sub(since) >= timeout}
	}
	t.open = after
	return before, after
}

// transactionLoop reports partitions whose last stable offset has stalled.
func (c *Connector) transactionLoop(ctx context.Context) {
	if c.cfg.Isolation != ReadCommitted {
		return
	}
	timeout := c.cfg.TransactionStallTimeout
	every(ctx, min(c.cfg.Timers.PollInterval, timeout), func() {
		before, after := c.transactions.observe(c.sourceExtents(ctx), time.Now(), timeout)
		for p := range before {
			if !after[p].stalled {
				c.risks.setPartition(riskOpenTransaction, p, "")
			}
		}
		for p, t := range after {
			if !t.stalled {
				continue
			}
			reason := fmt.Sprintf("an open transaction on the source holds back %d records: "+
				"the last stable offset has been %d for more than %s", heldBack(t.extent), t.extent.LastStable, timeout)
			c.risks.setPartition(riskOpenTransaction, p, reason)
			if !before[p].stalled {
				c.deps.Events.Emit(events.Of(p, events.TransactionStalled, events.Warning,
					"records are not copied until a transaction on the source commits or aborts").
					Range(t.extent.LastStable, t.extent.End-1).Because(reason))
			}
		}
	})
}

// sourceExtents returns the offsets of the source partitions that run. Fetch responses contain both offsets, also for
// idle partitions. For a lane that does not fetch, the offsets are listed.
func (c *Connector) sourceExtents(ctx context.Context) map[route.Partition]route.Extent {
	lanes := map[route.Partition]*mirror.Lane{}
	c.mu.Lock()
	for _, p := range c.parts {
		if p.lane != nil && !p.gone {
			lanes[p.source] = p.lane
		}
	}
	c.mu.Unlock()
	extents := make(map[route.Partition]route.Extent, len(lanes))
	for p, lane := range lanes {
		extents[p] = lane.Status().Extent
	}
	blind := c.blind()
	if len(blind) == 0 {
		return extents
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	// In the other order, records produced between the two requests would look held back.
	// An unreachable source is reported elsewhere.
	ends, _, _ := c.listSourceEnds(ctx, blind, false)
	stable, _, _ := c.listSourceEnds(ctx, blind, true)
	known := c.transactions.all()
	for p := range blind {
		end, hasEnd := ends[p]
		last, hasStable := stable[p]
		if hasEnd && hasStable && end.Err == nil && last.Err == nil {
			extents[p] = route.Extent{Start: extents[p].Start, LastStable: last.Offset, End: end.Offset}
		} else if t, ok := known[p]; ok {
			extents[p] = t.extent // a failed request does not end a stall
		}
	}
	return extents
}

// addHeldBack adds the records that open transactions hold back to the status of a partition.
func (c *Connector) addHeldBack(s *PartitionStatus) {
	if c.cfg.Isolation != ReadCommitted {
		return
	}
	// The log end offset of a lane that does not fetch is out of date.
	if t, ok := c.transactions.all()[s.Source]; ok && t.extent.LastStable == s.Extent.LastStable {
		s.Extent.End = max(s.Extent.End, t.extent.End)
	}
	s.HeldBack = heldBack(s.Extent)
}
