package connector

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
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
// returns the metadata, which has the topic IDs. Partitions with an error are omitted; the status reports an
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
		extents[p] = lane.SourceOffsets()
	}
	// List the log end offsets before the last stable offsets. Otherwise, records produced between the two requests
	// would appear to be blocked by an open transaction.
	notFetching := c.lanesNotFetching()
	known := c.transactions.all()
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

// With read_committed, a broker returns no record after the first record of an open transaction, not even records of
// other producers (KIP-98). The lag is measured to the last stable offset, so it stays 0 while a hanging transaction
// (KIP-664) holds back any number of records. transactionMonitor makes those records visible.

// heldBack returns the number of offsets between the last stable offset and the log end offset.
func heldBack(x route.LogOffsets) int64 {
	if x.LastStable < 0 {
		return 0
	}
	return max(int64(x.End-x.LastStable), 0)
}

// openTransaction is a source partition whose last stable offset is below its log end offset.
type openTransaction struct {
	extent route.LogOffsets
	since  time.Time // when this last stable offset was first seen
	risk   string    // set if the last stable offset has not moved for the stall timeout
}

// transactionMonitor tracks the partitions that have records held back, and reports those that have stalled.
type transactionMonitor struct {
	events *events.Log

	mu           sync.Mutex
	stallTimeout time.Duration
	open         map[route.Partition]openTransaction // replaced as a whole, never changed
}

// SetTransactionStallTimeout changes Config.TransactionStallTimeout. The new value also applies to the transactions that
// are already open, from the next check on.
func (c *Connector) SetTransactionStallTimeout(d time.Duration) {
	c.transactions.mu.Lock()
	defer c.transactions.mu.Unlock()
	c.transactions.stallTimeout = d
}

func (m *transactionMonitor) all() map[route.Partition]openTransaction {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.open
}

// update records the current log offsets of all partitions. It must not be called concurrently.
//
// A producer that runs one short transaction after another always holds back some records, but the last stable offset
// keeps moving. Only a last stable offset that stays the same counts as stalled.
func (m *transactionMonitor) update(extents map[route.Partition]route.LogOffsets, now time.Time) {
	m.mu.Lock()
	before := m.open
	timeout := m.stallTimeout
	m.mu.Unlock()
	after := map[route.Partition]openTransaction{}
	for p, x := range extents {
		if heldBack(x) == 0 {
			continue
		}
		t := openTransaction{extent: x, since: now}
		last := before[p]
		if last.extent.LastStable == x.LastStable {
			t.since = cmp.Or(last.since, now)
		}
		if now.Sub(t.since) >= timeout {
			t.risk = fmt.Sprintf("an open transaction on the source holds back %d records: "+
				"the last stable offset has stayed at %d for more than %s", heldBack(x), x.LastStable, timeout)
		}
		after[p] = t
	}
	m.mu.Lock()
	m.open = after
	m.mu.Unlock()
	for p, t := range after {
		if t.risk != "" && before[p].risk == "" {
			m.events.Emit(events.Of(p, events.TransactionStalled, events.Warning,
				"records are not copied until a transaction on the source commits or aborts").
				Range(t.extent.LastStable, t.extent.End-1).Because(t.risk))
		}
	}
}

// apply adds the records that open transactions hold back to the status of a partition.
func (m *transactionMonitor) apply(s *status.Partition) {
	t, open := m.all()[s.Source()]
	if open && t.extent.LastStable == s.SourceLastStable { // the log end offset of a lane that does not fetch is out of date
		s.SourceEnd = max(s.SourceEnd, t.extent.End)
	}
	s.HeldBackRecords = heldBack(logOffsets(s))
	if t.risk != "" {
		s.Add(status.TransactionStalled, t.risk)
	}
}

func logOffsets(s *status.Partition) route.LogOffsets {
	return route.LogOffsets{Start: s.SourceStart, LastStable: s.SourceLastStable, End: s.SourceEnd}
}
