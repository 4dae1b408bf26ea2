package fetcher

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// retryBase is the initial retry backoff. It doubles up to Config.RetryMax.
const retryBase = 100 * time.Millisecond

type routerMessageKind int8

const (
	routeAdded      routerMessageKind = iota + 1 // a partition was added
	routeRemoved                                 // a partition was removed
	routeWoken                                   // Wake was called while no fetch loop owned the partition
	routeStale                                   // a fetch returned a retriable error; refresh the metadata
	routeRetry                                   // like routeStale, but fetching is suspended and must be resumed
	routeReplica                                 // the leader named a preferred read replica
	routeBrokerLost                              // a broker is unreachable; refresh the metadata of its partitions
)

// routerMessage is a message to the router.
type routerMessage struct {
	kind   routerMessageKind
	m      *member
	broker int32
}

// routing is the per-partition state that only the router accesses.
type routing struct {
	fetcher      *fetcher
	id           route.TopicID // expected topic ID, from Add or the first metadata; a change means the topic was recreated
	waiting      bool          // a metadata lookup is scheduled for the time in the due field
	due          time.Time
	goneSince    time.Time // when metadata first showed the topic as missing or recreated
	goneTimes    int
	idChanged    bool  // goneSince refers to a changed topic ID, not a missing topic
	replica      int32 // preferred read replica until replicaUntil, or -1
	replicaUntil time.Time
}

// reset clears a partition's retry state. It keeps the expected topic ID, so that the fetch offset is never applied to
// a recreated topic.
func (r *routing) reset() {
	r.replica = -1
	r.goneSince = time.Time{}
	r.goneTimes = 0
	r.idChanged = false
}

// fetcherKey identifies a fetcher.
type fetcherKey struct {
	broker int32
	index  int
}

// router tracks partition leaders and assigns each partition to a fetcher. Only the router starts and stops fetchers.
type router struct {
	f      *Fetchers
	signal chan struct{}

	mu       sync.Mutex
	messages []routerMessage

	// Only the run goroutine accesses the fields below.
	members    map[*member]struct{}
	byTopic    map[string]map[*member]struct{}
	waiting    map[*member]struct{}
	pending    map[string]struct{} // topics for the next metadata request
	topics     map[string]wire.TopicMetadata
	brokers    map[int32]wire.Broker
	fetchers   map[fetcherKey]*fetcher
	nextLookup time.Time
	nextTick   time.Time
	backoff    *backoff.Backoff
}

func newRouter(f *Fetchers) *router {
	return &router{
		f:        f,
		signal:   make(chan struct{}, 1),
		members:  make(map[*member]struct{}),
		byTopic:  make(map[string]map[*member]struct{}),
		waiting:  make(map[*member]struct{}),
		pending:  make(map[string]struct{}),
		topics:   make(map[string]wire.TopicMetadata),
		fetchers: make(map[fetcherKey]*fetcher),
		backoff:  newBackoff(f.cfg.RetryMax),
	}
}

func newBackoff(limit time.Duration) *backoff.Backoff {
	return backoff.New(min(retryBase, limit), limit)
}

// post queues a message for the router. It never blocks.
func (r *router) post(a routerMessage) {
	r.mu.Lock()
	r.messages = append(r.messages, a)
	r.mu.Unlock()
	notify(r.signal)
}

func notify(signal chan struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}

func (r *router) run(ctx context.Context) {
	r.nextTick = time.Now().Add(r.f.cfg.MetadataEvery)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		r.processMessages(ctx)
		timer.Reset(time.Until(r.work(ctx)))
		select {
		case <-ctx.Done():
		case <-r.signal:
		case <-timer.C:
		}
	}
}

// processMessages handles the queued messages.
func (r *router) processMessages(ctx context.Context) {
	r.mu.Lock()
	messages := r.messages
	r.messages = nil
	r.mu.Unlock()
	now := time.Now()
	for _, message := range messages {
		switch message.kind {
		case routeAdded:
			r.add(ctx, message.m, now)
		case routeRemoved:
			r.drop(message.m)
		case routeWoken:
			if message.m.unpark() {
				message.m.routing.reset() // Wake was called, so retry with a clean state
				message.m.failures.Store(0)
				r.wait(message.m, now)
			}
		case routeRetry:
			if message.m.unpark() {
				r.retry(message.m, now)
			}
		case routeStale:
			r.retry(message.m, now)
		case routeReplica:
			message.m.routing.replica = message.broker
			message.m.routing.replicaUntil = now.Add(r.f.cfg.ReplicaFor)
			r.applyMetadata(ctx, message.m, now)
		case routeBrokerLost:
			r.brokerLost(ctx, message.broker, now)
		}
	}
}

func (r *router) add(ctx context.Context, m *member, now time.Time) {
	r.members[m] = struct{}{}
	if r.byTopic[m.p.Topic] == nil {
		r.byTopic[m.p.Topic] = make(map[*member]struct{})
	}
	r.byTopic[m.p.Topic][m] = struct{}{}
	m.routing.replica = -1
	if v := r.lookup(m); v.kind == found {
		r.applyMetadata(ctx, m, now) // cached metadata may be stale; a fetch error then triggers a refresh
		return
	}
	r.wait(m, now)
}

func (r *router) drop(m *member) {
	if _, ok := r.members[m]; !ok {
		return
	}
	delete(r.members, m)
	delete(r.waiting, m)
	delete(r.byTopic[m.p.Topic], m)
	if len(r.byTopic[m.p.Topic]) == 0 {
		delete(r.byTopic, m.p.Topic)
		delete(r.topics, m.p.Topic)
	}
	if m.routing.fetcher != nil {
		m.routing.fetcher.members--
		m.routing.fetcher = nil
	}
	if len(r.members) == 0 {
		r.f.health.up(nil) // without partitions, no Metadata request is sent that could clear the failure
	}
}

// wait schedules a metadata lookup for the partition at or after the time due.
func (r *router) wait(m *member, due time.Time) {
	if _, ok := r.members[m]; !ok {
		return
	}
	m.routing.waiting = true
	m.routing.due = due
	r.waiting[m] = struct{}{}
}

// retry schedules a metadata lookup after a failed fetch. It also stops using the preferred read replica until the
// leader names a replica again.
func (r *router) retry(m *member, now time.Time) {
	m.routing.replica = -1
	r.wait(m, now.Add(r.delay(m)))
}

// delay returns the backoff for the partition's number of consecutive failures. The first retry is immediate, because
// the usual cause is a leader change.
func (r *router) delay(m *member) time.Duration {
	n := m.failures.Load()
	if n < 2 {
		return 0
	}
	d := r.f.cfg.RetryMax
	if n < 16 {
		d = min(d, retryBase<<(n-2))
	}
	return d/2 + rand.N(d/2+1)
}

// brokerLost schedules a metadata lookup for all partitions assigned to a broker. Partitions that use the broker as a
// read replica return to their leader immediately.
func (r *router) brokerLost(ctx context.Context, broker int32, now time.Time) {
	for m := range r.members {
		if m.routing.fetcher == nil || m.routing.fetcher.broker != broker {
			continue
		}
		r.pending[m.p.Topic] = struct{}{}
		if m.routing.replica == broker {
			m.routing.replica = -1
			r.applyMetadata(ctx, m, now)
		}
	}
}

// work runs the metadata lookups that are due and returns the time of the next lookup.
func (r *router) work(ctx context.Context) time.Time {
	now := time.Now()
	if !now.Before(r.nextTick) {
		r.tick(now)
	}
	next := r.nextTick
	for m := range r.waiting {
		if !m.routing.due.After(now) {
			r.pending[m.p.Topic] = struct{}{}
		} else if m.routing.due.Before(next) {
			next = m.routing.due
		}
	}
	if len(r.pending) == 0 {
		return next
	}
	if now.Before(r.nextLookup) {
		return r.nextLookup
	}
	if r.refresh(ctx) {
		return now // run again, because the refresh may have scheduled more lookups
	}
	return r.nextLookup
}

// tick schedules a metadata refresh of all topics and stops fetchers that have no partitions.
func (r *router) tick(now time.Time) {
	r.nextTick = now.Add(r.f.cfg.MetadataEvery)
	for topic := range r.byTopic {
		r.pending[topic] = struct{}{}
	}
	for key, p := range r.fetchers {
		if p.members == 0 {
			p.cancel()
			delete(r.fetchers, key)
		}
	}
}

// refresh requests metadata for the pending topics and applies it to their partitions. It returns false if the request
// failed.
func (r *router) refresh(ctx context.Context) bool {
	topics := make([]string, 0, len(r.pending))
	for t := range r.pending {
		if r.byTopic[t] != nil {
			topics = append(topics, t)
		}
	}

	clear(r.pending)
	if len(topics) == 0 {
		return true
	}
	actx, cancel := context.WithTimeout(ctx, r.f.cfg.RequestTimeout)
	md, err := r.f.deps.Client.Metadata(actx, topics...)
	cancel()
	now := time.Now()
	if err != nil {
		if ctx.Err() != nil {
			return false
		}
		r.f.metrics.errors.WithLabelValues(linkLabel).Inc()
		if r.f.health.fail(nil, err) {
			r.f.deps.Log.Warn("source cluster unreachable", "error", err)
		}
		for _, t := range topics {
			r.pending[t] = struct{}{}
		}
		r.nextLookup = now.Add(max(r.backoff.Next(), r.f.cfg.MetadataMin))
		return false
	}
	if r.f.health.up(nil) {
		r.f.deps.Log.Info("source cluster reachable again")
	}
	r.backoff.Reset()
	r.nextLookup = now.Add(r.f.cfg.MetadataMin)
	r.brokers = md.Brokers
	for _, t := range topics {
		tm, ok := md.Topics[t]
		if ok {
			r.topics[t] = tm
		} else {
			delete(r.topics, t)
		}
		for m := range r.byTopic[t] {
			r.applyMetadata(ctx, m, now)
		}
	}
	return true
}
