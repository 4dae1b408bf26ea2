package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

var errMissingEntry = errors.New("the partition is missing from the Produce response")

// Deps holds the dependencies of a Producer.
type Deps struct {
	Client     *wire.Client // for the target cluster
	Log        hclog.Logger
	Registerer prometheus.Registerer
	Route      string
}

// Producer sends batches to one target cluster. It is safe for concurrent use.
type Producer struct {
	cfg       Config
	client    *wire.Client
	log       hclog.Logger
	metrics   *metrics
	kick      chan struct{}
	links     sync.WaitGroup // the goroutines that send requests and run producer state queries
	scanLimit time.Duration  // time limit for one query's scan of a target log
	builds    atomic.Uint64  // source of unique request numbers

	mu             sync.Mutex // guards the fields below; acquire before link.mu
	slotCount      map[route.Partition]*atomic.Int32
	newLinks       []*link // new connections whose sender goroutine the control loop must start
	shared         map[linkKey]*link
	dedicated      map[int32][]*link
	querySlots     []*Slot
	spare          []*request
	down           error // error of the last Metadata request
	downAt         time.Time
	lastTopics     []string // topics of the last Metadata request
	unresponsive   error    // describes an unresponsive broker
	unresponsiveAt time.Time
	failedDials    map[int32]dialFailures // by broker
}

// dialFailures describes consecutive failed connection attempts to a broker.
type dialFailures struct {
	first, last time.Time
	err         error
}

// dialFailureTTL is how long a failure to connect to a broker is still reported after the last attempt. It is longer
// than the retry backoff of a partition. The failure must expire, because the producer never reconnects to a broker
// that no longer leads any partition.
const dialFailureTTL = 15 * time.Second

// maxDedicated is the maximum number of dedicated connections for slow partitions, per broker. Additional slow
// partitions share these connections.
const maxDedicated = 16

// New returns a Producer that is idle until Run is called.
func New(cfg Config, deps Deps) *Producer {
	producer := &Producer{
		cfg:         cfg,
		client:      deps.Client,
		log:         deps.Log,
		metrics:     newMetrics(deps.Registerer, deps.Route),
		kick:        make(chan struct{}, 1),
		scanLimit:   scanTimeLimit,
		slotCount:   map[route.Partition]*atomic.Int32{},
		shared:      map[linkKey]*link{},
		dedicated:   map[int32][]*link{},
		failedDials: map[int32]dialFailures{},
	}
	if deps.Registerer != nil {
		deps.Registerer.MustRegister(newInFlight(producer, deps.Route))
	}
	return producer
}

// Slot registers a mirrored partition (a lane) with the producer. Several lanes may write to the same target partition.
// Call Attach to start sending.
func (p *Producer) Slot(target route.Partition) *Slot {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.slotCount[target]
	if n == nil {
		n = &atomic.Int32{}
		p.slotCount[target] = n
	}
	n.Add(1)
	return &Slot{producer: p, target: target, slotCount: n}
}

// Attach sets the lane and starts sending its batches.
func (s *Slot) Attach(l Lane) {
	s.lane = l
	s.Wake()
}

// Detach stops sending the lane's batches. The lane must already be closed. If the lane has batches in flight, it still
// receives their results.
func (s *Slot) Detach() {
	if s.detached.Swap(true) {
		return
	}
	s.producer.mu.Lock()
	defer s.producer.mu.Unlock()
	if s.slotCount.Add(-1) == 0 {
		delete(s.producer.slotCount, s.target)
	}
}

// Reachable returns a nil error while the target is reachable. Otherwise it returns the failure of the last Metadata
// request or of an unresponsive broker, and the time when the failure started.
func (p *Producer) Reachable() (since time.Time, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.slotCount) == 0 {
		p.down = nil // without lanes, the producer does not need the target
	}
	if p.down == nil && p.unresponsive != nil {
		return p.unresponsiveAt, p.unresponsive
	}
	return p.downAt, p.down
}

// checkBrokers records whether a broker has stopped responding or accepting connections.
func (p *Producer) checkBrokers(links []*link) {
	var unresponsive error
	since := time.Now()
	for _, l := range links {
		if w := l.oldestWait(); w > p.cfg.UnresponsiveAfter && time.Now().Add(-w).Before(since) {
			since = time.Now().Add(-w)
			unresponsive = fmt.Errorf( //nolint:err113 // never matched
				"%s, broker %d: no response to a Produce request since %s (check the broker's load, its replicas and the network)",
				p.client.Label(), l.broker, since.UTC().Format(time.RFC3339),
			)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for broker, r := range p.failedDials {
		if time.Since(r.last) > dialFailureTTL {
			delete(p.failedDials, broker)
		} else if r.last.Sub(r.first) > p.cfg.UnresponsiveAfter && r.first.Before(since) {
			unresponsive = r.err
			since = r.first
		}
	}
	p.unresponsive = unresponsive
	p.unresponsiveAt = since
}

// dial connects to a broker and records any failure, which the Reachable method then reports. Only a new connection
// reveals an expired certificate or a changed password. Metadata requests and producer state queries do not, because
// they reuse an existing connection.
func (p *Producer) dial(ctx context.Context, broker int32) (*wire.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.RequestTimeout)
	defer cancel()
	conn, err := p.client.Dial(ctx, broker)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		delete(p.failedDials, broker)
		return conn, nil
	}
	now := time.Now()
	p.failedDials[broker] = dialFailures{first: cmp.Or(p.failedDials[broker].first, now), last: now, err: err}
	return nil, err
}

// metadata sends a Metadata request, and records its result for the Reachable method.
func (p *Producer) metadata(ctx context.Context, topics []string) (*wire.Metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.RequestTimeout)
	defer cancel()
	metadata, err := p.client.Metadata(ctx, topics...)
	p.recordMetadataResult(topics, err)
	return metadata, err
}

func (p *Producer) recordMetadataResult(topics []string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil && p.down == nil {
		p.downAt = time.Now()
	}
	p.down = err
	p.lastTopics = topics
}

// metadataRetryInterval is the interval of retryMetadata.
const metadataRetryInterval = time.Second

// retryMetadata repeats the last Metadata request if it has failed. The lane that needed the request may have stopped or
// moved to another worker since. Healthy lanes send no Metadata request, so they would never clear the failure.
func (p *Producer) retryMetadata(ctx context.Context) {
	p.mu.Lock()
	failed := p.down != nil
	topics := p.lastTopics
	p.mu.Unlock()
	if failed {
		_, _ = p.metadata(ctx, topics) // Reachable reports the error
	}
}

// Run sends the batches of all lanes until ctx ends. It then fails the in-flight batches, waits for its goroutines and
// returns nil. Call it only once.
func (p *Producer) Run(ctx context.Context) error {
	p.links.Go(func() {
		backoff.Every(ctx, metadataRetryInterval, func() { p.retryMetadata(ctx) })
	})
	p.control(ctx)
	p.links.Wait()
	return nil
}

// linkKey identifies a shared connection. Lanes that have sent markers share a second connection to each broker. They wait
// for a response at every hole, and would otherwise wait each time for the megabytes that other lanes have in flight.
type linkKey struct {
	broker  int32
	markers bool
}

// link returns a shared connection, and creates it if necessary.
func (p *Producer) link(key linkKey) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.shared[key]
	if l == nil {
		l = p.startLocked(key.broker)
		l.forMarkers = key.markers
		p.shared[key] = l
	}
	return l
}

// dedicatedLink returns one of the broker's dedicated connections for partitions with slow responses.
func (p *Producer) dedicatedLink(broker int32, target route.Partition) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	links := p.dedicated[broker]
	if len(links) < maxDedicated {
		l := p.startLocked(broker)
		p.dedicated[broker] = append(links, l)
		return l
	}
	return links[int(target.Partition)%maxDedicated]
}

func (p *Producer) startLocked(broker int32) *link {
	l := newLink(p, broker)
	p.newLinks = append(p.newLinks, l)
	backoff.Wake(p.kick)
	return l
}

// enqueueQuery passes a lane to the control loop, which runs its producer state query. The caller must have set
// s.queued.
func (p *Producer) enqueueQuery(s *Slot) {
	p.mu.Lock()
	p.querySlots = append(p.querySlots, s)
	p.mu.Unlock()
	backoff.Wake(p.kick)
}

func (p *Producer) request(l *link) *request {
	p.mu.Lock()
	var r *request
	if n := len(p.spare); n > 0 {
		r = p.spare[n-1]
		p.spare = p.spare[:n-1]
	}
	p.mu.Unlock()
	if r == nil {
		r = &request{}
		r.done = r.complete
	}
	r.link = l
	return r
}

func (p *Producer) recycle(r *request) {
	clear(r.items)
	clear(r.wire.Batches)
	r.items = r.items[:0]
	r.wire.Batches = r.wire.Batches[:0]
	r.size = 0
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.spare) < 1024 {
		p.spare = append(p.spare, r)
	}
}

// inFlightRequests counts the in-flight requests for each connected broker.
func (p *Producer) inFlightRequests() map[int32]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[int32]int{}
	count := func(l *link) {
		if n, connected := l.inFlightRequests(); connected {
			out[l.broker] += n
		}
	}
	for _, l := range p.shared {
		count(l)
	}
	for _, links := range p.dedicated {
		for _, l := range links {
			count(l)
		}
	}
	return out
}

// watchEvery is the interval of the check for slow responses.
const watchEvery = 100 * time.Millisecond

// nextWatch returns the time until the next check for slow responses. An idle producer sleeps longer, because a request
// that is sent in the meantime cannot be overdue before then.
func (p *Producer) nextWatch() time.Duration {
	for _, n := range p.inFlightRequests() {
		if n > 0 {
			return watchEvery
		}
	}
	return max(watchEvery, min(p.cfg.Late, p.cfg.UnresponsiveAfter))
}

// control starts the senders of new connections, runs the lanes' producer state queries and checks for slow responses.
func (p *Producer) control(ctx context.Context) {
	watch := time.NewTimer(0)
	defer watch.Stop()
	due := time.NewTimer(time.Hour)
	defer due.Stop()
	var waiting []*Slot
	for {
		select {
		case <-p.kick:
		case <-due.C:
		case <-watch.C:
			p.watch()
			watch.Reset(p.nextWatch())
			continue
		case <-ctx.Done():
			return
		}
		p.mu.Lock()
		waiting = append(waiting, p.querySlots...)
		clear(p.querySlots)
		p.querySlots = p.querySlots[:0]
		for _, l := range p.newLinks {
			p.links.Go(func() { l.run(ctx) })
		}
		p.newLinks = nil
		p.mu.Unlock()
		var next time.Time
		waiting, next = p.startDueQueries(ctx, waiting)
		if !next.IsZero() {
			due.Reset(max(time.Until(next), time.Millisecond))
		}
	}
}

// startDueQueries starts the producer state queries that are due. It returns the partitions that are still waiting, and
// the time when the next query is due.
func (p *Producer) startDueQueries(ctx context.Context, waiting []*Slot) (later []*Slot, next time.Time) {
	var now []query
	later = waiting[:0]
	for _, slot := range waiting {
		if slot.detached.Load() {
			continue
		}
		q, due := slot.lane.NextQuery()
		switch {
		case q.Kind != 0:
			now = append(now, query{slot: slot, Query: q})
		case !due.IsZero():
			later = append(later, slot)
			if next.IsZero() || due.Before(next) {
				next = due
			}
		default:
			slot.queued.Store(false)
			if slot.lane.Next() != 0 {
				// Call Wake again for this partition. Earlier calls were ignored, because the partition was still
				// marked as queued.
				slot.Wake()
			}
		}
	}

	clear(waiting[len(later):])
	if len(now) > 0 {
		p.links.Go(func() { p.runQueries(ctx, now) })
	}
	return later, next
}

func (p *Producer) watch() {
	p.mu.Lock()
	links := slices.Collect(maps.Values(p.shared))
	p.mu.Unlock()
	p.checkBrokers(links)
	for _, l := range links {
		slots, waited, conn := l.findSlow()
		if len(slots) == 0 {
			continue
		}
		p.links.Go(conn.Abort) // in the background: closing a TLS connection can take seconds
		p.metrics.dedicated.Add(float64(len(slots)))
		// Log once for all partitions, because there may be hundreds.
		p.log.Warn("slow Produce responses; moving partitions to dedicated connections",
			"broker", l.broker, "waited", waited.Round(time.Millisecond), "partitions", len(slots),
			"first", slots[0].target.String(),
			"hint", "no data is lost; if this repeats, check the target broker and its followers")
	}
}
