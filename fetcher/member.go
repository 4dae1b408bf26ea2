package fetcher

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// member is a partition between Add and Remove. At most one loop owns it, and only that loop fetches it. A member
// without an owner is either being routed or parked.
//
// Ownership moves without a gap in fetching. offer names the next loop, and the current owner keeps fetching until that
// loop calls take, just before its next request.
type member struct {
	p    route.Partition
	lane Lane

	identity *LogIdentity // nil if the topic ID is known

	owner       atomic.Pointer[loop]      // changed only under call
	placement   atomic.Pointer[placement] // assigned by the router; changed only under call
	failures    atomic.Int32              // number of consecutive retriable errors
	hasResponse atomic.Bool               // the lane has had a response since Add or its last error; changed only under call
	retryStatus atomic.Pointer[RetryStatus]

	call         sync.Mutex // held during calls to the lane, so that Remove can wait for them
	removed      bool
	parked       bool           // not fetched until Wake or a retry by the router
	next         *loop          // the loop that the member is offered to
	withoutEpoch route.Position // this position is fetched without its epoch, which the leader does not know
	validation   validation

	routing routing // accessed only by the router
}

// placement is the fetcher that a partition is assigned to, and the metadata that it is based on.
type placement struct {
	pair   *pair
	leader int32
	epoch  int32 // leader epoch; -1 if unknown
	id     route.TopicID
}

// RetryStatus describes a retriable error that currently prevents a partition from being fetched.
type RetryStatus struct {
	Code  string    // name of the Kafka error code
	Since time.Time // time of the first of the consecutive errors
}

// offer lets another loop take the member. It returns false if from no longer owns the member, or if the router has
// assigned the member to another pair.
func (m *member) offer(from, to *loop) bool {
	m.call.Lock()
	if m.removed || m.owner.Load() != from || m.placement.Load().pair != from.pair || m.next == to {
		m.call.Unlock()
		return false
	}
	m.next = to
	m.call.Unlock()
	to.offered(m)
	return true
}

// cancelOffer withdraws an offer.
func (m *member) cancelOffer(from, to *loop) {
	m.call.Lock()
	defer m.call.Unlock()
	if m.owner.Load() == from && m.next == to {
		m.next = nil
	}
}

// take makes l the owner if the member was offered to it.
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

// steal moves a woken member from the cold loop to l, the hot loop of the same pair. If the member has moved elsewhere,
// steal forwards the wake-up and returns false.
func (m *member) steal(l *loop) bool {
	m.call.Lock()
	owner := m.owner.Load()
	mine := owner == l.pair.cold && m.placement.Load().pair == l.pair
	if mine {
		m.owner.Store(l)
		m.next = nil
	}
	m.call.Unlock()
	switch {
	case mine:
		owner.left(m)
	case owner != nil && owner.pair != l.pair:
		owner.woke(m)
	case owner == nil:
		l.f.router.post(routerMessage{kind: routeWoken, m: m})
	}
	return mine
}

// release leaves the member without an owner. It returns false if l is not the owner.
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

// revoke takes the member away from its current owner, if any.
func (m *member) revoke() {
	m.call.Lock()
	old := m.owner.Swap(nil)
	m.next = nil
	m.call.Unlock()
	if old != nil {
		old.left(m)
	}
}

// remove ends the member's life. After it returns, the lane is never called again.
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

// want calls Lane.Want. ok is false if l does not own the member.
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

// append passes fetched data to the lane. It returns false if l no longer owns the member.
func (m *member) append(l *loop, p delivery) bool {
	m.call.Lock()
	defer m.call.Unlock()
	if m.removed || m.owner.Load() != l {
		return false
	}
	if len(p.batches) == 0 {
		p.slab, p.batches = nil, nil
	}
	if m.identity != nil {
		m.identity.read(p.marks)
	}
	m.hasResponse.Store(true)
	m.lane.Append(p.generation, p.slab, p.batches, p.next, p.extent)
	return true
}

// extent passes changed log offsets to the lane if l still owns the member.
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
	notOwner outcome = iota + 1 // the member has another owner or was removed
	outdated                    // the lane was rewound, so the error concerns an old position
	reported
)

// fail parks the member and reports the error to the lane, if l owns the member. l is nil if the member was parked
// while the error was being checked. The member is parked first because the lane may call Wake immediately.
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

// failUnowned is the router's variant of fail, for errors that do not depend on the position.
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

// park removes the member from l until Wake or a retry by the router.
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

// move assigns the member to a pair. A previous owner keeps fetching until the new pair takes the member.
func (m *member) move(to *placement) bool {
	m.call.Lock()
	if m.removed || m.parked {
		m.call.Unlock()
		return false
	}
	old, owner := m.placement.Load(), m.owner.Load()
	m.placement.Store(to)
	offer := owner == nil || owner.pair != to.pair
	if offer {
		m.next = to.pair.hot
	} else if m.next != nil && m.next.pair != to.pair {
		m.next = nil
	}
	m.call.Unlock()
	switch {
	case offer:
		to.pair.hot.offered(m)
	case *old != *to:
		owner.woke(m)
	}
	return true
}

// unpark clears the parked state and reports whether the member was parked.
func (m *member) unpark() bool {
	m.call.Lock()
	defer m.call.Unlock()
	was := m.parked && !m.removed
	m.parked = false
	return was
}

// recordFailure records a retriable error that returns the member to the router.
func (m *member) recordFailure(code string) {
	m.identity.interrupt()
	m.failures.Add(1)
	since := time.Now()
	if t := m.retryStatus.Load(); t != nil {
		since = t.Since
	}
	m.retryStatus.Store(&RetryStatus{Code: code, Since: since})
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
