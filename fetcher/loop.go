package fetcher

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

const (
	initialHotBytes = 1 << 20 // max bytes of the first fetch of active partitions; later fetches adapt to the responses
	minHotBytes     = 512 << 10
	// minThrottledBytes is the smallest limit for fetches while a quota applies.
	minThrottledBytes = 64 << 10
	// budgetPerBatch limits a response to about one batch for each budgetPerBatch bytes of the memory budget. A lane
	// needs memory for each batch, and a fetch cannot reserve that memory in advance.
	budgetPerBatch = 16 << 10
)

// loop fetches the active (hot), the idle (cold) or the slow partitions of one fetcher, over its own connection. Other
// goroutines may access only its message queue, box.
type loop struct {
	fetcher *fetcher
	f       *Fetchers
	hot     bool // true for the slow loop too, which differs only in its max wait and in when its partitions leave
	box     mailbox

	conn          *wire.Conn
	backoff       *backoff.Backoff
	mustReconnect bool // a batch was corrupt, so reconnect before the next fetch

	slots   map[route.Partition]*slot
	active  int     // number of partitions that are not paused
	dirty   []*slot // idle partitions whose fetch offset must be refreshed before the next fetch
	changed []*slot // partitions that may have to be listed in the next incremental Fetch request
	// current is true if the hot loop has had no message and no result for a partition since it has queried its lanes.
	current bool
	// visitAt is the time at which the hot loop must visit its partitions again although it is current.
	visitAt  time.Time
	gone     []*slot // partitions to remove from the fetch session
	session  session
	hotLimit int64 // size limit of the next fetch in bytes; for idle partitions, it is below ColdBytes only while a quota applies
	// batchBytes is the mean size of the batches in the last response with data. The next fetch reserves that much even if
	// memory is short, because a broker returns the first batch whatever its size (KIP-74).
	batchBytes int64

	lastData time.Time // time of the last response with data for any partition
	hadSpace bool      // the last response was neither half full nor throttled
	progress progress  // of the last response

	aborted     wire.Aborted
	batches     []batch.Batch  // reused for each partition of a response
	marks       route.LogMarks // the first and the last batch of one partition's response
	compacted   bool           // the log cleaner has removed records from the range of one partition's response
	ranges      []outOfRange   // OFFSET_OUT_OF_RANGE partitions of the current response
	epochChecks []epochCheck   // pending OffsetForLeaderEpoch checks, collected by queryLanes
}

func newLoop(p *fetcher, hot bool) *loop {
	return &loop{
		fetcher:  p,
		f:        p.f,
		hot:      hot,
		box:      mailbox{signal: make(chan struct{}, 1)},
		backoff:  newBackoff(p.f.cfg.RetryMax),
		slots:    make(map[route.Partition]*slot),
		session:  newSession(),
		hotLimit: min(initialHotBytes, p.f.pollBytes()),
	}
}

func (l *loop) run(ctx context.Context) {
	defer l.shutdown()
	for ctx.Err() == nil {
		l.processMailbox()
		if len(l.slots) == 0 {
			l.f.health.up(l) // no partition needs this broker
			l.waitForMessage(ctx)
			continue
		}
		if !l.connect(ctx) {
			continue
		}
		l.queryLanes(time.Now())
		l.startValidation(ctx)
		if l.active == 0 {
			l.releaseDropped()
			l.waitForMessage(ctx)
			continue
		}
		l.fetch(ctx)
		l.linger(ctx)
	}
}

// manyDropped is the number of dropped partitions above which the loop closes its fetch session to free memory.
const manyDropped = 1000

// releaseDropped frees the state of the partitions that have left a loop with nothing to fetch. After a start, all idle
// partitions leave the hot loop at once, and no request follows that would remove them from its fetch session.
func (l *loop) releaseDropped() {
	if len(l.gone) < manyDropped {
		return
	}
	remaining := map[route.Partition]*slot{} // a map does not shrink
	for p, s := range l.slots {
		if s.m != nil {
			s.listed = false
			remaining[p] = s
		}
	}
	l.slots = remaining
	l.changed = nil
	l.gone = nil
	l.session.renew()
	l.session.req = nil
}

// shutdown closes the connection. The broker evicts the fetch session later.
func (l *loop) shutdown() {
	if l.conn != nil {
		l.conn.Close()
	}
	l.f.health.up(l)
}

// waitForMessage blocks until another goroutine sends a message to the fetch loop, or until ctx ends.
func (l *loop) waitForMessage(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-l.box.signal:
	}
}

// connect opens a connection if necessary. After a failure it waits for the backoff, so the caller can retry
// immediately.
func (l *loop) connect(ctx context.Context) bool {
	if l.conn != nil {
		select {
		case <-l.conn.Done(): // the broker closed the idle connection
			l.disconnect()
		default:
			if !l.mustReconnect {
				return true
			}
			l.disconnect()
		}
	}
	conn, err := l.f.deps.Client.Dial(ctx, l.fetcher.broker)
	if err != nil {
		l.handleConnError(ctx, err)
		return false
	}
	l.conn = conn
	conn.ReplaceIfSilent(func() bool { return true }) // a Fetch request is always safe to repeat
	l.session.setVersion(conn.MaxVersion(int16(kmsg.Fetch)))
	return true
}

// disconnect closes the connection and abandons the fetch session. It also deletes the state of removed partitions,
// because the next session starts with a full partition list. If that state were kept, the loop would keep reconnecting
// to a stopped broker, even with nothing to fetch. It would also report the broker as unreachable until the next
// metadata refresh.
func (l *loop) disconnect() {
	if l.conn != nil {
		l.conn.Close()
		l.conn = nil
	}
	l.mustReconnect = false
	l.session.renew()
	for p, s := range l.slots {
		s.listed = false
		if s.m == nil {
			delete(l.slots, p)
		} else if s.m.identity != nil {
			s.m.identity.interrupt()
			l.markDirty(s)
		}
	}
}

// handleConnError handles a failed connection. The loop keeps its partitions, and the router checks whether they have
// new leaders.
func (l *loop) handleConnError(ctx context.Context, err error) {
	l.disconnect()
	if ctx.Err() != nil {
		return
	}
	l.f.metrics.errors.WithLabelValues(linkLabel).Inc()
	if errors.Is(err, network.ErrSilent) { // the broker is responding, so reconnect at once
		return
	}
	if l.f.health.fail(l, err) {
		l.f.deps.Log.Warn("source broker unreachable", "broker", l.fetcher.broker, "error", err)
	}
	l.f.router.post(routerMessage{kind: routeBrokerLost, broker: l.fetcher.broker})
	l.backOff(ctx)
}

// backOff waits before the next connection attempt. It returns early when all partitions have moved to other brokers, because
// the loop reports its broker as unreachable until then.
func (l *loop) backOff(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.backoff.Next())
	defer cancel()
	for ctx.Err() == nil && len(l.slots) > 0 {
		l.waitForMessage(ctx)
		l.processMailbox()
	}
}

// succeeded resets the backoff and the failure state.
func (l *loop) succeeded() {
	if l.backoff.Failures() == 0 {
		return
	}
	l.backoff.Reset()
	if l.f.health.up(l) {
		l.f.deps.Log.Info("source broker reachable again", "broker", l.fetcher.broker)
	}
}

// processMailbox handles the fetch loop's queued messages. Each message asks the loop to take over a partition, to stop
// fetching a partition, or to wake a partition up.
func (l *loop) processMailbox() {
	for _, message := range l.box.take() {
		l.current = false
		s := l.slots[message.m.p]
		mine := s != nil && s.m == message.m
		switch message.kind {
		case msgLeft:
			if mine && message.m.owner.Load() != l {
				l.drop(s)
			}
		case msgOffer:
			if message.m.take(l) {
				l.adopt(message.m)
			}
		case msgWoke:
			// An idle partition is woken up by the fetch loop for active partitions, because the fetch loop for idle
			// partitions may be blocked in a long poll.
			if !mine && message.m.steal(l) {
				l.adopt(message.m)
			}
		}
	}
}

// adopt sets up the fetch state of a partition that has just moved to this loop.
func (l *loop) adopt(m *member) {
	s := l.slots[m.p]
	if s == nil {
		s = &slot{p: m.p, paused: true}
		l.slots[m.p] = s
	}
	if s.listed && !m.hasResponse.Load() {
		l.session.renew() // start a new fetch session to get the log offsets; an existing session omits unchanged offsets (KIP-227)
	}
	s.m = m
	s.leaving = nil
	s.extent = noLogOffsets
	s.corruptAt = route.NoOffset
	s.lastData = time.Now()
	l.markDirty(s)
}

// drop stops fetching a partition in this loop. The loop keeps the partition's state until the partition has been
// removed from the fetch session.
func (l *loop) drop(s *slot) {
	s.m = nil
	l.setPaused(s, true)
	if !s.listed {
		delete(l.slots, s.p)
	}
}

// markDirty makes the loop refresh the fetch offset of a partition before the next fetch. The hot loop refreshes those of
// all its partitions.
func (l *loop) markDirty(s *slot) {
	l.current = false
	if !l.hot && !s.dirty {
		s.dirty = true
		l.dirty = append(l.dirty, s)
	}
}

// setPaused excludes a partition from Fetch requests or includes it again, and updates the count of included
// partitions.
func (l *loop) setPaused(s *slot, paused bool) {
	if s.paused == paused {
		return
	}
	s.paused = paused
	if !paused {
		l.active++
		return
	}
	l.active--
	if s.listed {
		l.gone = append(l.gone, s)
	}
}

// queryLanes asks each partition for its next fetch offset and its free queue space, by calling Lane.Want. Active
// partitions are normally all queried, because their free space changes constantly. Idle partitions are queried only if they may
// have changed, because there can be 10,000 of them.
func (l *loop) queryLanes(now time.Time) {
	if l.hot {
		l.queryActiveLanes(now)
		return
	}
	for _, s := range l.dirty {
		s.dirty = false
		l.queryLane(s)
	}
	clear(l.dirty)
	l.dirty = l.dirty[:0]
}

// queryActiveLanes is queryLanes for the hot loop.
func (l *loop) queryActiveLanes(now time.Time) {
	// Most responses are empty if the partitions have a record only now and then. Only a paused lane needs polling.
	unchanged := l.current && l.active == len(l.slots)
	if unchanged && now.Before(l.visitAt) {
		return
	}
	l.current = true
	l.visitAt = now.Add(l.f.cfg.ColdAfter / 2) // to notice the partitions that have become idle
	for _, s := range l.slots {
		rereads := s.m != nil && s.m.identity != nil
		if rereads { // planReread must see each request, to notice a pause before it
			l.visitAt = now
		}
		if !unchanged || rereads {
			l.queryLane(s)
		}
		l.reassign(s, now)
	}
}

func (l *loop) queryLane(partSlot *slot) {
	if partSlot.m == nil {
		return
	}
	demand, ok := partSlot.m.want(l)
	if !ok {
		l.drop(partSlot)
		return
	}

	l.setPaused(partSlot, demand.maxBytes <= 0)
	if partSlot.paused {
		partSlot.m.identity.paused()
		if demand.at.Offset >= partSlot.limit {
			partSlot.m.identity.pausedAtLogEnd()
		}
		return
	}
	if !l.hot {
		demand.maxBytes = min(demand.maxBytes, l.f.cfg.ColdBytes)
	}
	at := partSlot.m.placement.Load()
	l.planReread(partSlot, &demand, at)
	if l.deferForValidation(partSlot.m, demand, at) {
		l.drop(partSlot)
		return
	}
	partSlot.generation = demand.generation
	partSlot.want = entry{at: demand.at, maxBytes: demand.maxBytes, epoch: at.epoch, id: at.id}
	l.changed = append(l.changed, partSlot)
}

// reassign starts moving a partition of the hot or the slow loop to the loop that suits it. A partition without data for
// ColdAfter is idle only if it does not lag. A lagging partition may get no data because other partitions fill the
// responses, and then stays.
func (l *loop) reassign(s *slot, now time.Time) {
	if s.m == nil || s.leaving != nil {
		return
	}
	var to *loop
	switch {
	case l.isSlow():
		if s.listed && !s.paused && !s.lagging() {
			to = l.fetcher.hot
		}
	case now.Sub(s.lastData) < l.f.cfg.ColdAfter:
	case !s.lagging():
		to = l.fetcher.cold
	case l.passedOver(s):
		to = l.fetcher.slow
	}
	if to != nil && s.m.offer(l, to) {
		s.leaving = to
	}
}

// lagging reports whether two conditions hold: the source log has unfetched records, and the partition's send queue has
// room for more records.
func (s *slot) lagging() bool { return !s.paused && s.want.at.Offset < s.limit }

// limit returns the end of the readable log: the last stable offset or the high watermark.
func (l *loop) limit(x route.LogOffsets) route.Offset {
	if l.f.cfg.ReadCommitted {
		return x.LastStable
	}
	return x.End
}

// fetch sends one request and handles its response.
func (l *loop) fetch(ctx context.Context) {
	maxBytes := min(int64(l.f.cfg.ColdBytes), l.hotLimit, l.f.pollBytes())
	wait := l.f.coldWait()
	if l.hot {
		maxBytes = l.hotBytes()
		wait = l.f.cfg.HotIdleWait
		if l.active < len(l.slots) {
			wait = l.f.cfg.HotWait
		}
	}
	if l.awaitsSlowRead() {
		wait = l.f.cfg.SlowWait
	}
	l.hadSpace = false
	maxBytes, err := l.f.deps.Pool.Budget().ReserveUpTo(ctx, maxBytes, l.batchBytes)
	if err != nil {
		return // ctx has ended
	}

	req := l.request(int32(maxBytes), wait)
	// A large response takes time on a slow network, so allow one RequestTimeout per MiB. The connection's own read
	// deadline still detects a broker that sends nothing.
	limit := wait + l.f.cfg.RequestTimeout*time.Duration(1+maxBytes>>20) + l.conn.FetchThrottleAllowance()
	fctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no response to Fetch request within %s", limit)) //nolint:err113 // never matched
	resp, s, err := l.conn.Fetch(fctx, req, l.f.deps.Pool, maxBytes)
	if err != nil && fctx.Err() != nil {
		err = fmt.Errorf("%w: %w", context.Cause(fctx), err)
	}
	cancel()
	if err != nil {
		l.session.req = nil // the connection may still reference the request
		l.handleConnError(ctx, err)
		return
	}
	if s != nil {
		defer s.Release()
	}
	l.handleResponse(ctx, resp, s)

	halfFull := s != nil && int64(len(s.Bytes())) >= maxBytes/2
	l.hadSpace = resp.ErrorCode == 0 && resp.ThrottleMillis == 0 && !halfFull
	if l.isSlow() && !l.progress.data {
		l.retrySlowReads(ctx)
	}
}

// hotBytes returns the size limit of a Fetch request for active partitions. The limit is the free space in the
// partitions' queues, but at most about twice the size of the last response. This cap keeps a pending fetch from
// reserving memory that other fetchers need.
func (l *loop) hotBytes() int64 {
	limit := min(l.hotLimit, int64(l.f.cfg.MaxBytes))
	var sum int64
	for _, s := range l.slots {
		if !s.paused {
			sum += int64(s.want.maxBytes)
		}
		if sum >= limit {
			return limit
		}
	}
	return sum
}

// resize adapts the size limit of fetches to the size and the batch count of the last response. A throttled response
// halves the limit. The throttle time grows with the size of a response, and brokers from Kafka 2.0 to 2.5 never
// return a response that exceeds the quota by itself (KAFKA-9677).
func (l *loop) resize(s *slab.Slab, throttled bool) {
	if s == nil {
		return
	}
	if l.progress.batches > 0 {
		l.batchBytes = int64(len(s.Bytes()) / l.progress.batches)
	}
	most := max(l.f.deps.Pool.Budget().Max()/budgetPerBatch, 1)
	n := int64(len(s.Bytes()))
	batches := int64(l.progress.batches)
	switch {
	case throttled:
		l.hotLimit = max(l.hotLimit/2, minThrottledBytes)
	case batches > most/2: // twice the size would bring too many batches
		l.hotLimit = min(max(n*most/batches, minThrottledBytes), int64(l.f.cfg.MaxBytes))
	case n >= l.hotLimit/2:
		l.hotLimit = min(2*l.hotLimit, int64(l.f.cfg.MaxBytes))
	case n < l.hotLimit/8:
		l.hotLimit = max(l.hotLimit/2, min(minHotBytes, l.f.pollBytes(), l.hotLimit))
	}
}
