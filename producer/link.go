package producer

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// busyRequests is the number of in-flight requests that is enough to keep a low-latency broker busy. With fewer
// requests in flight, the sender does not linger before the next request.
const busyRequests = 4

// link is a connection to one target broker, with its send queue. It connects when there is something to send.
type link struct {
	p          *Producer
	broker     int32
	forMarkers bool          // see linkKey
	kick       chan struct{} // wakes the sender
	reads      chan struct{} // semaphore for concurrent log scans
	limit      sizeLimit
	later      []*Slot  // partitions whose next batch is deferred to the next request; used only by the sender
	markers    *request // the markers that precede the latest built request, or nil; used only by the sender

	mu          sync.Mutex // guards the fields below; while it is held, call only the getters of wire.Conn
	queue       []*Slot    // lanes that may have a batch to send, in FIFO order
	requests    []*request // in flight, oldest first
	bytes       int64      // total size of the in-flight requests
	delivering  bool       // the results of a response are being delivered on a connection for markers
	activeSlots int        // number of lanes with batches in flight
	window      window
	sizes       connectionSizes
	conn        *wire.Conn // nil while disconnected
}

func newLink(p *Producer, broker int32) *link {
	return &link{
		p:      p,
		broker: broker,
		kick:   make(chan struct{}, 1),
		reads:  make(chan struct{}, maxReads),
		limit: sizeLimit{
			dial: func(ctx context.Context) (*wire.Conn, error) { return p.client.Dial(ctx, broker) },
			log:  p.log.With("broker", broker),
		},
	}
}

// push appends a lane to the send queue. The caller must have set s.queued.
func (l *link) push(s *Slot) {
	l.mu.Lock()
	l.queue = append(l.queue, s)
	l.unlockAndWake()
}

// unlockAndWake unlocks l.mu, and wakes the sender if it may have work.
func (l *link) unlockAndWake() {
	work := len(l.queue) > 0 && !l.delivering
	l.mu.Unlock()
	if work {
		backoff.Wake(l.kick)
	}
}

func (l *link) pop() *Slot {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		return nil
	}
	s := l.queue[0]
	l.queue[0] = nil
	l.queue = l.queue[1:]
	if len(l.queue) == 0 {
		l.queue = nil
	}
	return s
}

// run sends batches until ctx ends. After a connection fails, its in-flight batches fail, and run reconnects when there
// is something to send.
func (l *link) run(ctx context.Context) {
	for l.waitForWork(ctx) {
		conn, err := l.p.dial(ctx, l.broker)
		if err != nil {
			l.failQueued(err)
			continue
		}
		l.setConn(conn)
		stopAbort := context.AfterFunc(ctx, conn.Abort) // unblocks a write that the broker does not read
		l.limit.connected(ctx, conn)
		conn.ReplaceIfSilent(l.repeatable)
		l.serve(ctx, conn)
		stopAbort()
		conn.Close() // waits until all in-flight batches have been failed
		l.limit.disconnected(conn.Err(), l.setConn(nil))
	}
	l.failQueued(context.Cause(ctx))
}

// repeatable reports whether the connection may be replaced although the broker may only be slow. A batch without a
// producer ID would be stored twice. A connection without a completed request may already be a replacement. On a slow
// network, a long wait is normal.
func (l *link) repeatable() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sizes.completed == 0 || l.conn.OldestWait() < 4*l.window.median() {
		return false
	}
	return !slices.ContainsFunc(l.requests, func(r *request) bool {
		return slices.ContainsFunc(r.items, func(i item) bool { return i.batch != nil && i.batch.ProducerID() < 0 })
	})
}

// setConn replaces the connection and returns the largest request sizes that were seen on the previous connection.
func (l *link) setConn(c *wire.Conn) (previous connectionSizes) {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous = l.sizes
	l.sizes = connectionSizes{}
	l.conn = c
	return previous
}

// waitForWork returns true when there is a batch to send, and false when ctx ends. After a disconnect, every partition
// must query its producer state on the target. waitForWork passes those queries to the control loop before
// reconnecting, so that a slow connection attempt to a stopped broker does not delay them.
func (l *link) waitForWork(ctx context.Context) bool {
	for {
		for s := l.pop(); s != nil && ctx.Err() == nil; s = l.pop() {
			if l.redirect(s) {
				continue
			}
			s.queued.Store(false)
			n := s.lane.Next()
			if n < 0 {
				s.toControl()
			}
			if n > 0 {
				s.Wake()
				return true
			}
		}
		select {
		case <-l.kick:
		case <-ctx.Done():
			return false
		}
	}
}

// failQueued fails the next batch of every queued partition with err. Each partition then queries its producer state on
// its current leader.
func (l *link) failQueued(err error) {
	f := classify(err)
	if f != nil && f.Class == route.Ambiguous { // the outcome is known, because the batches are never sent
		f.Class = route.Unreachable
	}
	for s := l.pop(); s != nil; s = l.pop() {
		s.queued.Store(false)
		switch n := s.lane.Next(); {
		case n < 0:
			s.toControl()
		case n > 0:
			if b := s.lane.Take(); b != nil {
				s.lane.HandleResponse(route.NoOffset, f)
			} else if s.lane.TakeMarkers().Count > 0 { // their outcome is known, because they were never sent
				s.lane.HandleMarkers(route.NoOffset, &route.PartitionError{Class: route.Unreachable, Code: f.Code, Err: err})
			}
		}
	}
}

// toControl passes the lane to the control loop, which runs its producer state query.
func (s *Slot) toControl() {
	if !s.detached.Load() && !s.queued.Swap(true) {
		s.producer.enqueueQuery(s)
	}
}

func (l *link) serve(ctx context.Context, conn *wire.Conn) {
	linger := time.NewTimer(time.Hour)
	defer linger.Stop()
	var gather gatherer
	for l.waitToSend(ctx, conn, linger) {
		if !l.forMarkers { // a lane passes one hole per round trip, so a delay would lower its rate
			gather.wait(ctx, l.p.cfg.Gather)
		}
		r := l.build(conn)
		gather.built(len(r.items), r.size)
		if l.markers != nil {
			l.markers.sendMarkers(ctx, conn)
			l.markers = nil
		}
		if len(r.items) == 0 {
			l.p.recycle(r)
			continue
		}
		if err := conn.Produce(&r.wire, r.done); err != nil {
			conn.Close() // delivers the results of the earlier requests first
			r.complete(nil, err)
			return
		}
	}
}

// waitToSend waits until a partition has a batch and the in-flight limit allows another request. It then returns true.
// It returns false if the connection closes or ctx ends. On a busy connection, it also waits up to Linger for batches
// from more partitions, because one batch per request would cost almost four times the CPU. It stops lingering once the
// number of queued partitions reaches the number of partitions with batches in flight.
func (l *link) waitToSend(ctx context.Context, conn *wire.Conn, linger *time.Timer) bool {
	lingering := false
	for {
		l.mu.Lock()
		work := len(l.queue) > 0 && !l.delivering && (len(l.requests) == 0 || l.hasCapacityLocked(time.Now()))
		now := work && (len(l.requests) < busyRequests || len(l.queue) >= l.activeSlots)
		l.mu.Unlock()
		if now {
			return ctx.Err() == nil && conn.Err() == nil
		}
		if work && !lingering {
			linger.Reset(l.p.cfg.Linger)
			lingering = true
		}
		select {
		case <-l.kick:
		case <-linger.C:
			if lingering && work {
				return true
			}
			lingering = false
		case <-conn.Done():
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// A connection for markers has at most maxSmallRequests in flight, if their mean size is below smallRequestBytes. The
// broker processes them one by one, and every hole waits for all of them. With the limit, more lanes share each
// request.
const (
	maxSmallRequests  = 8
	smallRequestBytes = 8 << 10
)

// hasCapacityLocked reports whether another request may be in flight.
func (l *link) hasCapacityLocked(now time.Time) bool {
	if limit := l.window.quotaBytes; limit > 0 && l.bytes >= int64(limit) {
		return false
	}
	if l.forMarkers && len(l.requests) >= maxSmallRequests && l.bytes < int64(len(l.requests))*smallRequestBytes {
		return false
	}
	if l.p.cfg.InFlightBytes > 0 {
		return l.bytes < l.p.cfg.InFlightBytes
	}
	return l.bytes < l.window.limit() && len(l.requests) < l.window.maxRequests() && !l.window.stale(now)
}

// build fills a request with at most one batch from each queued lane, up to the size limit. The markers that must
// precede those batches are left in l.markers.
func (l *link) build(conn *wire.Conn) *request {
	req := l.p.request(l)
	header := l.p.client.ProduceOverhead()
	brokerLimit := l.limit.bytes()
	l.mu.Lock()
	limit := min(brokerLimit, l.p.cfg.MaxRequestBytes, cmp.Or(l.window.quotaBytes, brokerLimit))
	req.alone = len(l.requests) == 0
	l.mu.Unlock()

	req.overhead = header
	number := l.p.builds.Add(1)
	var again *Slot
	for markers := 0; req.size < limit && markers < maxMarkers; {
		slot := l.pop()
		if slot == nil {
			break
		}
		if l.redirect(slot) {
			continue
		}
		if slot.build == number { // a request can hold only one batch per partition
			l.later = append(l.later, slot)
			continue
		}
		slot.queued.Store(false)
		size := slot.lane.Next()
		if size < 0 {
			slot.toControl()
		}
		if size <= 0 {
			continue
		}
		size += wire.BatchOverhead(slot.target.Topic)
		if header+size > brokerLimit {
			l.rejectTooLarge(conn, slot)
			continue
		}
		// Two source partitions can map to the same target partition. Their batches must not share a request: the
		// broker would store only one batch, and both could be treated as acknowledged. Such a mapping can appear at
		// any time, so check every request.
		if req.size > 0 && req.size+req.overhead+size > limit || slot.slotCount.Load() > 1 && req.has(slot.target) {
			again = slot
			break
		}
		if b := slot.lane.Take(); b != nil {
			slot.build = number
			req.add(slot, b)
		} else {
			markers += l.takeMarkers(slot)
			slot.Wake() // a batch may follow the markers, or the lane may need a producer state query
		}
	}
	l.seal(req, again)
	return req
}

// maxMarkers is the number of markers from which a request takes no more partitions.
const maxMarkers = 1000

// takeMarkers adds the due markers of a lane to l.markers, and returns their number.
func (l *link) takeMarkers(s *Slot) int {
	m := s.lane.TakeMarkers()
	if m.Count > 0 {
		if l.markers == nil {
			l.markers = &request{link: l}
		}
		l.markers.items = append(l.markers.items, item{slot: s, markers: m})
		s.marks.Store(true)
		s.inFlight.Add(1)
	}
	return m.Count
}

// track records a request as in flight.
func (l *link) track(r *request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.sent = time.Now()
	l.requests = append(l.requests, r)
	l.bytes += int64(r.size)
	for i := range r.items {
		s := r.items[i].slot
		if s.linkBatches == 0 {
			l.activeSlots++
		}
		s.linkBatches++
	}
}

// seal records the request as in flight and puts its partitions back into the send queue. If a partition's batch did
// not fit into the request, the caller passes that partition as the argument "again". That partition goes to the front
// of the queue.
func (l *link) seal(req *request, again *Slot) {
	if l.markers != nil {
		l.track(l.markers)
	}
	if len(req.items) > 0 {
		req.seal(l.p.cfg)
		l.track(req)
	}
	l.mu.Lock()
	if again != nil && !again.queued.Swap(true) {
		l.queue = append([]*Slot{again}, l.queue...)
	}
	l.queue = append(l.queue, l.later...)
	l.mu.Unlock()
	clear(l.later)
	l.later = l.later[:0]
	for i := range req.items {
		req.items[i].slot.Wake()
	}
}

// redirect removes a queued partition that no longer uses this connection, and reports whether it did. A detached
// partition is dropped. Any other such partition is queued on its current connection. A slow partition moves from its
// dedicated connection back to the shared connection once its last response was fast and it has no batch in flight.
func (l *link) redirect(s *Slot) bool {
	if s.detached.Load() {
		return true
	}
	l.mu.Lock()
	idle := s.linkBatches == 0 && s.inFlight.Load() == 0 // the second count includes the request that is being built
	l.mu.Unlock()
	if idle && s.fast.Load() && s.dedicated.CompareAndSwap(true, false) {
		s.link.Store(l.p.link(linkKey{broker: l.broker}))
	} else if idle && s.marks.Load() && !l.forMarkers && !s.dedicated.Load() {
		s.link.CompareAndSwap(l, l.p.link(linkKey{l.broker, true}))
	}
	if to := s.link.Load(); to != l && to != nil {
		to.push(s)
		return true
	}
	return false
}

// complete removes a request from the in-flight requests. It must run before the results are delivered to the
// partitions. A partition may move to another connection as soon as it has received all its results.
//
// complete also clears Slot.fast, which keeps each partition on its dedicated connection until its result is delivered.
// Otherwise the partition could move to the shared connection too early and receive responses out of order.
func (l *link) complete(req *request, now time.Time, trip time.Duration, resp *kmsg.ProduceResponse) {
	l.mu.Lock()
	for i, q := range l.requests {
		if q == req {
			l.requests = append(l.requests[:i], l.requests[i+1:]...)
			break
		}
	}

	l.bytes -= int64(req.size)
	l.delivering = l.forMarkers
	for i := range req.items {
		s := req.items[i].slot
		if s.dedicated.Load() {
			s.fast.Store(false)
		}
		s.linkBatches--
		if s.linkBatches == 0 {
			l.activeSlots--
		}
	}

	if resp != nil {
		l.window.observe(now, int64(req.size), trip, req.alone)
		l.window.observeThrottle(req.size, time.Duration(resp.ThrottleMillis)*time.Millisecond)
		l.sizes.completed = max(l.sizes.completed, req.size+req.overhead)
	} else {
		l.sizes.lost = max(l.sizes.lost, req.size+req.overhead)
	}
	l.unlockAndWake()
}

// delivered must follow complete, after the results are delivered. On a connection for markers, each result lets one lane
// continue. The sender waits for the last result, so that those lanes share their next request too.
func (l *link) delivered() {
	if l.forMarkers {
		l.mu.Lock()
		l.delivering = false
		l.unlockAndWake()
	}
}

// findSlow checks whether an overdue request is blocking other partitions. If so, it marks the partitions in that
// request as slow. It returns these partitions, the request's waiting time and the connection. The caller must close
// the connection. The slow partitions then use dedicated connections, and the other partitions use a new shared
// connection.
//
// findSlow does not close the connection itself. Closing can take seconds, and holding l.mu for that long would block
// the partitions.
func (l *link) findSlow() (slots []*Slot, waited time.Duration, conn *wire.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil || len(l.requests) == 0 || l.conn.PingOverdue() { // with an overdue ping, no partition is the cause
		return nil, 0, nil
	}
	oldest := l.requests[0]
	waited = l.conn.OldestWait()
	if waited < max(l.p.cfg.Late, 10*l.window.median()) || l.activeSlots <= len(oldest.items) && len(oldest.items) == 1 {
		return nil, waited, nil // not overdue, or no other partition is blocked
	}
	for i := range oldest.items {
		s := oldest.items[i].slot
		if !s.dedicated.Swap(true) {
			s.fast.Store(false)
			slots = append(slots, s)
		}
	}
	return slots, waited, l.conn
}

// inFlightRequests returns the number of requests in flight, and whether the connection is open.
func (l *link) inFlightRequests() (n int, connected bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.requests), l.conn != nil
}

// oldestWait returns how long the oldest in-flight request has been waiting.
func (l *link) oldestWait() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil || len(l.requests) == 0 { // the connection may have a keepalive request in flight
		return 0
	}
	return l.conn.OldestWait()
}

// smallBatchBytes is the mean batch size below which a request costs the broker more than its data does.
const smallBatchBytes = 2 << 10

// gatherer delays the first request of a burst of small batches. The fetchers deliver their partitions within a few
// milliseconds of each other, and without the delay each group of partitions would get its own request.
//
// A backlog is not delayed: its batches are large or merged, and the send queue does not become empty.
type gatherer struct {
	small bool // the last request had small batches
	empty bool // no partition had a batch when the sender last tried to build a request
}

// built records the result of an attempt to build a request.
func (g *gatherer) built(batches, bytes int) {
	g.empty = batches == 0
	if !g.empty {
		g.small = bytes < batches*smallBatchBytes
	}
}

// wait sleeps for d if a burst of small batches is starting. It ignores wake-ups, because every partition sends one.
func (g *gatherer) wait(ctx context.Context, d time.Duration) {
	if d > 0 && g.small && g.empty {
		backoff.Sleep(ctx, d)
	}
}
