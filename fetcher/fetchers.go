package fetcher

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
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
	// Purged is groups.Client.Purged for the source. It is called only for repartition topics.
	Purged func(ctx context.Context, starts map[route.Partition]route.Offset) (map[route.Partition]bool, error)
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

	responses responseTimes

	mu      sync.RWMutex
	members map[route.Partition]*member
}

// New returns Fetchers that are idle until Run is called. It does not validate cfg.
func New(cfg Config, d Deps) *Fetchers {
	f := &Fetchers{
		cfg:     cfg,
		deps:    d,
		created: time.Now(),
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
	f.add(&member{p: p, lane: l, health: &f.health, routing: routing{id: id}})
}

// AddWithoutID is like Add, for a partition whose topic ID is not known. The identity argument detects a recreated
// topic by comparing batches that were read earlier. A recreated topic is reported to the lane as
// route.CodeTopicRecreated.
func (f *Fetchers) AddWithoutID(p route.Partition, identity *LogIdentity, l Lane) {
	f.add(&member{p: p, lane: l, health: &f.health, identity: identity})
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

// Resumed returns the end of the latest period of several seconds without any Fetch response, or the zero time. The result
// changes before a lane gets the first batches after that period. Resumed never blocks.
func (f *Fetchers) Resumed() time.Time {
	if at := f.responses.resumed.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// RetryStatus returns the retriable error that currently prevents a partition from being fetched, or nil. Such errors
// are not reported to the lane.
func (f *Fetchers) RetryStatus(p route.Partition) *RetryStatus {
	f.mu.RLock()
	defer f.mu.RUnlock()
	m := f.members[p]
	if m == nil {
		return nil
	}
	if owner := m.owner.Load(); owner != nil { // a fetch loop keeps its partitions while it reconnects
		if e, down := f.health.of(owner); down {
			return &RetryStatus{Code: linkLabel, Since: e.Since, Err: e.Err}
		}
	}
	return m.retryStatus.Load()
}

// Failures returns a number that grows whenever a partition without a RetryStatus gets one. It does not count
// unreachable brokers, which Reachable reports.
func (f *Fetchers) Failures() uint64 { return f.health.failures.Load() }

// Reachable returns an *UnreachableError if the source cluster or a required broker is unreachable, and nil otherwise.
func (f *Fetchers) Reachable() error { return f.health.worst() }

// Lane receives the fetched data of one partition. Its methods are never called concurrently. They may call Wake, but
// not Remove. They must not block, because that would stall every partition of the same fetcher.
type Lane interface {
	// Want returns the position to fetch from, the lane's generation and the maximum number of bytes. The generation
	// changes when the lane is rewound or reset, and the lane ignores calls with an older generation. If maxBytes is 0,
	// the partition is not fetched until Wake.
	//
	// Want is called after Add, after Wake, and after a response that includes the partition. For an active partition,
	// it is also called before most other fetches.
	Want() (at route.Position, generation uint32, maxBytes int32)
	// Append delivers fetched batches in order. next is the position after everything that was read, including batches
	// that were filtered out. The position can therefore advance without batches, in which case s is nil.
	//
	// The lane must increment the reference count of s once for each batch that it keeps. The batches slice is valid only
	// during the call. A batch may start before the position, have holes from compaction, or use a legacy message format.
	Append(generation uint32, s *slab.Slab, batches []batch.Batch, next route.Position, x route.LogOffsets)
	// Extent reports changed log offsets when there are no new batches.
	Extent(x route.LogOffsets)
	// Fail reports an error that the fetcher cannot fix by retrying. The partition is not fetched again until Wake is
	// called. Fail may call Wake itself.
	Fail(generation uint32, f *route.PartitionError)
}

// Index returns which of a source broker's fetchers handles a partition: ((31*hash(topic) + partition) & 0x7fffffff) %
// fetchers. Kafka's replica fetchers use the same formula, so partitions are grouped as in the mirrors that Causeway
// replaces.
func Index(p route.Partition, fetchers int) int {
	h := 31*javaHash(p.Topic) + p.Partition
	return int(h&0x7fffffff) % fetchers
}

// javaHash implements Java's String.hashCode, which hashes UTF-16 code units with 32-bit overflow.
func javaHash(s string) int32 {
	var h int32
	for _, r := range s {
		if r > 0xffff { // a surrogate pair
			r -= 0x10000
			h = 31*h + (0xd800 + r>>10)
			r = 0xdc00 + r&0x3ff
		}
		h = 31*h + r
	}
	return h
}
