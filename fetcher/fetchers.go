package fetcher

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// Deps holds the dependencies of Fetchers. The caller closes them.
type Deps struct {
	Client     *wire.Client
	Pool       *slab.Pool
	Log        hclog.Logger
	Registerer prometheus.Registerer // nil disables metrics
	Route      string                // value of the route label in metrics
}

// Fetchers fetches a set of partitions, each into its own lane. It is safe for concurrent use.
type Fetchers struct {
	cfg     Config
	deps    Deps
	metrics *metrics
	router  *router
	health  health
	created time.Time      // the Linger intervals of all fetchers are counted from this time
	wg      sync.WaitGroup // all goroutines that Run starts
	running atomic.Int64   // number of fetchers, over all brokers

	mu      sync.RWMutex
	members map[route.Partition]*member
}

// New returns Fetchers that are idle until Run is called. It does not validate cfg.
func New(cfg Config, d Deps) *Fetchers {
	f := &Fetchers{
		cfg: cfg, deps: d, created: time.Now(),
		metrics: newMetrics(d.Registerer, d.Route),
		members: make(map[route.Partition]*member),
	}
	f.router = newRouter(f)
	return f
}

// Run fetches until ctx ends, and always returns nil: it retries an unreachable cluster indefinitely. When Run returns,
// all goroutines have exited and all memory has been returned to the memory budget, except for the response buffers
// that lanes still use. Call Run only once.
func (f *Fetchers) Run(ctx context.Context) error {
	defer f.metrics.close()
	f.router.run(ctx)
	f.wg.Wait()
	return nil
}

// Add starts fetching a partition of the topic with the given ID. If the topic later has a different ID, the lane gets
// an error. A zero ID selects the topic that currently has the name. Add does nothing if the partition was already
// added.
func (f *Fetchers) Add(p route.Partition, id route.TopicID, l Lane) {
	f.add(&member{p: p, lane: l, routing: routing{id: id}})
}

// AddWithoutID is like Add, for a partition whose topic ID is not known. The identity argument detects a recreated
// topic by comparing batches that were read earlier. A recreated topic is reported to the lane as
// route.CodeTopicRecreated.
func (f *Fetchers) AddWithoutID(p route.Partition, identity *LogIdentity, l Lane) {
	f.add(&member{p: p, lane: l, identity: identity})
}

func (f *Fetchers) add(m *member) {
	p := m.p
	f.mu.Lock()
	if f.members[p] != nil {
		f.mu.Unlock()
		return
	}
	f.members[p] = m
	f.mu.Unlock()
	f.router.post(routerMessage{kind: routeAdded, m: m})
}

// Remove stops fetching a partition. After it returns, the lane is never called again, even if a fetch is in flight.
// Remove waits for a running lane call, so it must not be called from a lane method or with a lock that those methods
// need.
func (f *Fetchers) Remove(p route.Partition) {
	f.mu.Lock()
	m := f.members[p]
	delete(f.members, p)
	f.mu.Unlock()
	if m == nil {
		return
	}
	m.remove()
	f.router.post(routerMessage{kind: routeRemoved, m: m})
}

// Wake signals that the result of a lane's Want has changed: the lane has free capacity again, was rewound, or has
// handled an error. Wake never blocks and never calls the lane.
func (f *Fetchers) Wake(p route.Partition) {
	f.mu.RLock()
	m := f.members[p]
	f.mu.RUnlock()
	if m != nil {
		f.wake(m)
	}
}

func (f *Fetchers) wake(m *member) {
	if l := m.owner.Load(); l != nil {
		l.woke(m)
		return
	}
	f.router.post(routerMessage{kind: routeWoken, m: m})
}

// RetryStatus returns the retriable error that currently prevents a partition from being fetched, or nil. Such errors
// are not reported to the lane.
func (f *Fetchers) RetryStatus(p route.Partition) *RetryStatus {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if m := f.members[p]; m != nil {
		return m.retryStatus.Load()
	}
	return nil
}

// Reachable returns an *UnreachableError if the source cluster or a required broker is unreachable, and nil otherwise.
func (f *Fetchers) Reachable() error { return f.health.worst() }
