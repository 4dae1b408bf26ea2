package fetcher

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// member is the fetch state of one source partition. At most one fetch loop owns the partition, and only that loop
// fetches it. A partition has no owner while it waits to be assigned to a broker. It also has no owner while fetching
// is suspended (parked), usually after an error.
//
// A partition moves between fetch loops without a pause in fetching. First, the method offer chooses the next loop. The
// current loop keeps fetching. The next loop takes over by calling the method take, just before it sends a request.
type member struct {
	p    route.Partition
	lane Lane

	identity *LogIdentity // nil if the topic ID is known

	owner     atomic.Pointer[loop]      // changed only with the call mutex held
	placement atomic.Pointer[placement] // assigned by the router; changed only with the call mutex held
	failures  atomic.Int32              // number of consecutive retriable errors
	// hasResponse is true if a Fetch response for the partition has arrived since the partition was added or last
	// failed. Hold the mutex "call" to change this field.
	hasResponse atomic.Bool
	retryStatus atomic.Pointer[RetryStatus]
	health      *health // counts the failures of all members

	call    sync.Mutex // held while a method of Lane runs, so that Remove can wait for that call to return
	removed bool
	parked  bool  // not fetched until Wake or a retry by the router
	next    *loop // the fetch loop that the partition is about to move to
	// A fetch at this position omits the last fetched epoch, because the leader does not know that epoch.
	withoutEpoch route.Position
	validation   validation

	routing routing // accessed only by the router
}

// placement holds a partition's assigned fetcher and the Kafka metadata that the assignment was based on.
type placement struct {
	fetcher *fetcher
	leader  int32
	epoch   int32 // leader epoch; -1 if unknown
	id      route.TopicID
}

// RetryStatus describes a retriable error that currently prevents a partition from being fetched.
type RetryStatus struct {
	Code  string    // name of the Kafka error code
	Since time.Time // time of the first of the consecutive errors
	Err   error     // the failure of the connection to the broker; nil for a Kafka error code
}

// offer allows another fetch loop to take over the partition. It returns false if the calling loop no longer owns the
// partition, or if the router has assigned the partition to another fetcher.
func (m *member) offer(from, to *loop) bool {
	m.call.Lock()
	if m.removed || m.owner.Load() != from || m.placement.Load().fetcher != from.fetcher || m.next == to {
		m.call.Unlock()
		return false
	}
	m.next = to
	m.call.Unlock()
	to.offered(m)
	return true
}

// cancelOffer cancels a pending move of the partition to another fetch loop.
func (m *member) cancelOffer(from, to *loop) {
	m.call.Lock()
	defer m.call.Unlock()
	if m.owner.Load() == from && m.next == to {
		m.next = nil
	}
}

// take makes fetch loop l the owner of the partition, if the partition was offered to l.
func (m *member) take(l *loop) bool {
	m.call.Lock()
	if m.removed || m.next != l {
		m.call.Unlock()
		return false
	}
	old := m.owner.Swap(l)
	m.next = nil
	m.call.Unlock()
	if old != nil && old != l {
		old.left(m)
	}
	return true
}

// steal is called after Wake. It moves an idle partition to fetchLoop, the fetch loop for active partitions. If the
// partition now belongs to a different fetcher, steal forwards the wake-up to that fetcher and returns false.
func (m *member) steal(fetchLoop *loop) bool {
	m.call.Lock()
	owner := m.owner.Load()
	mine := owner == fetchLoop.fetcher.cold && m.placement.Load().fetcher == fetchLoop.fetcher
	if mine {
		m.owner.Store(fetchLoop)
		m.next = nil
	}
	m.call.Unlock()
	switch {
	case mine:
		owner.left(m)
	case owner != nil && owner.fetcher != fetchLoop.fetcher:
		owner.woke(m)
	case owner == nil:
		fetchLoop.f.router.post(routerMessage{kind: routeWoken, m: m})
	}
	return mine
}

// release removes the partition from fetch loop l and leaves it without an owner. It returns false if l is not the
// owner.
func (m *member) release(l *loop) bool {
	m.call.Lock()
	defer m.call.Unlock()
	return m.releaseLocked(l)
}

func (m *member) releaseLocked(l *loop) bool {
	if m.removed || m.owner.Load() != l {
		return false
	}
	m.owner.Store(nil)
	m.next = nil
	return true
}

// revoke removes the partition from the fetch loop that currently owns it, if any.
func (m *member) revoke() {
	m.call.Lock()
	old := m.owner.Swap(nil)
	m.next = nil
	m.call.Unlock()
	if old != nil {
		old.left(m)
	}
}

// remove stops fetching the partition permanently. After it returns, the lane is never called again.
func (m *member) remove() {
	m.call.Lock()
	m.removed = true
	old := m.owner.Swap(nil)
	m.next = nil
	m.call.Unlock()
	if old != nil {
		old.left(m)
	}
}

// fetchDemand is the result of Lane.Want.
type fetchDemand struct {
	at         route.Position
	generation uint32
	maxBytes   int32
}

// want calls Lane.Want. ok is false if fetch loop l does not own the partition.
func (m *member) want(l *loop) (w fetchDemand, ok bool) {
	m.call.Lock()
	defer m.call.Unlock()
	if m.removed || m.owner.Load() != l {
		return fetchDemand{}, false
	}
	w.at, w.generation, w.maxBytes = m.lane.Want()
	if w.at.Offset <= 0 || w.at == m.withoutEpoch {
		w.at.LeaderEpoch = -1
	}
	return w, true
}

// delivery is one partition's data from one response.
type delivery struct {
	generation uint32
	slab       *slab.Slab
	batches    []batch.Batch
	next       route.Position
	extent     route.LogOffsets
	marks      route.LogMarks
}

// append passes fetched data to the lane. It returns false if fetch loop l no longer owns the partition.
func (m *member) append(l *loop, p delivery) bool {
	m.call.Lock()
	defer m.call.Unlock()
	if m.removed || m.owner.Load() != l {
		return false
	}
	if len(p.batches) == 0 {
		p.slab = nil
		p.batches = nil
	}
	if m.identity != nil {
		m.identity.read(p.marks)
	}
	m.hasResponse.Store(true)
	m.lane.Append(p.generation, p.slab, p.batches, p.next, p.extent)
	return true
}

// extent passes changed log offsets to the lane if fetch loop l still owns the partition.
func (m *member) extent(l *loop, x route.LogOffsets) {
	m.call.Lock()
	defer m.call.Unlock()
	if !m.removed && m.owner.Load() == l {
		m.hasResponse.Store(true)
		m.lane.Extent(x)
	}
}

// omitEpoch makes fetches at this position omit the last fetched epoch, because the leader does not know that epoch.
func (m *member) omitEpoch(at route.Position) {
	m.call.Lock()
	defer m.call.Unlock()
	m.withoutEpoch = at
}

// outcome is the result of reporting an error to a lane.
type outcome int8

const (
	notOwner outcome = iota + 1 // the partition belongs to another fetch loop or was removed
	outdated                    // the lane was rewound, so the error concerns an old position
	reported
)

// fail suspends fetching of the partition and then reports the error to the partition's Lane. The order matters,
// because the Lane may call Wake immediately. fail does nothing unless fetch loop l owns the partition. Pass a nil l if
// fetching is already suspended.
func (m *member) fail(l *loop, generation uint32, f *route.PartitionError) outcome {
	m.call.Lock()
	defer m.call.Unlock()
	if m.removed || m.owner.Load() != l || l == nil && !m.parked {
		return notOwner
	}
	_, current, _ := m.lane.Want()
	if generation != current {
		return outdated
	}
	m.failLocked(current, f)
	return reported
}

// failUnowned reports an error for a partition that no fetch loop owns. The router uses it for errors that are
// unrelated to the fetch offset.
func (m *member) failUnowned(f *route.PartitionError) bool {
	m.call.Lock()
	defer m.call.Unlock()
	if m.removed || m.parked || m.owner.Load() != nil {
		return false
	}
	_, current, _ := m.lane.Want()
	m.failLocked(current, f)
	return true
}

func (m *member) failLocked(generation uint32, f *route.PartitionError) {
	m.owner.Store(nil)
	m.next = nil
	m.parked = true
	m.identity.interrupt()
	m.hasResponse.Store(false)
	m.retryStatus.Store(nil)
	m.lane.Fail(generation, f)
}

// park removes the partition from fetch loop l. The partition is not fetched until Wake is called or the router retries
// it.
func (m *member) park(l *loop) bool {
	m.call.Lock()
	defer m.call.Unlock()
	if !m.releaseLocked(l) {
		return false
	}
	m.parked = true
	return true
}

func (m *member) isParked() bool {
	m.call.Lock()
	defer m.call.Unlock()
	return m.parked
}

// move assigns the partition to a fetcher. The previous fetcher keeps fetching the partition until the new fetcher
// takes it over.
func (m *member) move(to *placement) bool {
	m.call.Lock()
	if m.removed || m.parked {
		m.call.Unlock()
		return false
	}
	old := m.placement.Load()
	owner := m.owner.Load()
	m.placement.Store(to)
	offer := owner == nil || owner.fetcher != to.fetcher
	if offer {
		m.next = to.fetcher.hot
	} else if m.next != nil && m.next.fetcher != to.fetcher {
		m.next = nil
	}
	m.call.Unlock()
	switch {
	case offer:
		to.fetcher.hot.offered(m)
	case *old != *to:
		owner.woke(m)
	}
	return true
}

// unpark allows the partition to be fetched again, and reports whether fetching was suspended.
func (m *member) unpark() bool {
	m.call.Lock()
	defer m.call.Unlock()
	was := m.parked && !m.removed
	m.parked = false
	return was
}

// recordFailure records a retriable error. The partition's metadata is looked up again after such an error.
func (m *member) recordFailure(code string) {
	m.identity.interrupt()
	m.failures.Add(1)
	since := time.Now()
	earlier := m.retryStatus.Load()
	if earlier != nil {
		since = earlier.Since
	}
	m.retryStatus.Store(&RetryStatus{Code: code, Since: since})
	if earlier == nil {
		m.health.failures.Add(1)
	}
}

// recordSuccess clears the failure count and the retry status.
func (m *member) recordSuccess() {
	if m.failures.Load() != 0 {
		m.failures.Store(0)
	}
	if m.retryStatus.Load() != nil {
		m.retryStatus.Store(nil)
	}
}
