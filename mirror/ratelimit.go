package mirror

import (
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Limits are the maximum rates at which a worker, a topic or a partition reads from the source. 0 = no limit.
type Limits struct {
	RecordsPerSecond float64
	BytesPerSecond   float64 // compressed bytes, as fetched
}

// limits holds all rate limits of a worker. Each lane checks only the limiters that apply to it, so a throttled lane
// does not delay other lanes.
type limits struct {
	worker *limiter
	any    atomic.Bool // at least one limit is set

	mu     sync.Mutex // guards the maps; while it is held, only the mutex of a limiter may be locked
	topics map[string]*limiter
	parts  map[route.Partition]*limiter
}

func newLimits() *limits {
	return &limits{worker: &limiter{scope: "worker"}, topics: map[string]*limiter{}, parts: map[route.Partition]*limiter{}}
}

// of returns the limiters that apply to a partition.
func (l *limits) of(p route.Partition) limiters {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := limiters{l.worker}
	if t := l.topics[p.Topic]; t != nil {
		all = append(all, t)
	}
	if own := l.parts[p]; own != nil {
		all = append(all, own)
	}
	return all
}

// setLimit sets or removes the limit for a key. It reuses an existing limiter, so that all lanes that share it see the
// new rate immediately.
func setLimit[K comparable](all map[K]*limiter, key K, scope string, l Limits, now time.Time) {
	if l == (Limits{}) {
		delete(all, key)
		return
	}
	if all[key] == nil {
		all[key] = &limiter{scope: scope}
	}
	all[key].set(l, now)
}

// updateAny recomputes the flag that says whether any rate limit is set.
func (l *limits) updateAny() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.any.Store(l.worker.limited() || len(l.topics)+len(l.parts) > 0)
}

// limiter is a pair of token buckets, for records and for bytes. The size of a fetch is known only afterwards, so a
// bucket can go negative, and fetching then waits until it has refilled. The limit therefore holds on average, not at
// every moment.
type limiter struct {
	scope string // worker, topic or partition

	mu             sync.Mutex
	records, bytes bucket // guarded by mu
}

// bucket is a token bucket.
type bucket struct {
	perSecond float64 // 0 = no limit
	tokens    float64 // available tokens; negative if more was fetched than the rate allows
	at        time.Time
}

// burst is the capacity of a bucket, expressed as the time that it takes to fill.
const burst = 200 * time.Millisecond

func (p *limiter) set(l Limits, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.records.set(l.RecordsPerSecond, now)
	p.bytes.set(l.BytesPerSecond, now)
}

// limited reports whether either rate is limited.
func (p *limiter) limited() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.records.perSecond > 0 || p.bytes.perSecond > 0
}

// allow reports whether a fetch is allowed, and its maximum size in bytes. The size is one second's worth of data,
// because larger fetches would make the rate uneven.
func (p *limiter) allow(now time.Time, bytesPerRecord float64) (open bool, most float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	most = math.Inf(1)
	if p.bytes.perSecond > 0 {
		most = p.bytes.perSecond
	}
	if p.records.perSecond > 0 {
		most = min(most, p.records.perSecond*bytesPerRecord)
	}
	return p.records.allow(now) && p.bytes.allow(now), most
}

// exceeded describes the rate limit that currently blocks fetching, or returns "" if none does.
func (p *limiter) exceeded(now time.Time) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.records.allow(now):
		return strconv.FormatFloat(p.records.perSecond, 'f', -1, 64) + " records/s"
	case !p.bytes.allow(now):
		return strconv.FormatFloat(p.bytes.perSecond, 'f', -1, 64) + " bytes/s"
	}
	return ""
}

func (p *limiter) charge(records, bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.records.tokens -= float64(records)
	p.bytes.tokens -= float64(bytes)
}

// set changes the rate and resets the tokens, so a deficit from the previous rate is dropped.
func (p *bucket) set(perSecond float64, now time.Time) { *p = bucket{perSecond: perSecond, at: now} }

func (p *bucket) allow(now time.Time) bool {
	if p.perSecond <= 0 {
		return true
	}
	p.tokens = min(p.tokens+p.perSecond*now.Sub(p.at).Seconds(), p.perSecond*burst.Seconds())
	p.at = now
	return p.tokens >= 0
}

// SetLimits sets the rate limits that all lanes share. They apply immediately.
func (m *Mirror) SetLimits(l Limits) {
	m.limits.worker.set(l, m.streams[0].now())
	m.limits.updateAny()
	for _, s := range m.streams {
		each(s.list(), (*Lane).recheckCapacity)
	}
}

// SetTopicLimits sets the rate limits that all current and future lanes of a topic share.
func (m *Mirror) SetTopicLimits(topic string, l Limits) {
	m.limits.mu.Lock()
	setLimit(m.limits.topics, topic, "topic", l, m.streams[0].now())
	m.limits.mu.Unlock()
	m.limits.updateAny()
	for _, s := range m.streams {
		each(s.list(), func(lane *Lane) {
			if lane.plan.Source.Topic == topic {
				lane.updateLimiters(m.limits)
			}
		})
	}
}

// SetPartitionLimits sets the rate limits of one partition, for its current lane and any future one.
func (m *Mirror) SetPartitionLimits(p route.Partition, l Limits) {
	m.limits.mu.Lock()
	setLimit(m.limits.parts, p, "partition", l, m.streams[0].now())
	m.limits.mu.Unlock()
	m.limits.updateAny()
	each(m.stream(p).list(), func(lane *Lane) {
		if lane.plan.Source == p {
			lane.updateLimiters(m.limits)
		}
	})
}

// updateLimiters looks up the limiters that currently apply to the lane.
func (l *Lane) updateLimiters(limits *limits) {
	all := limits.of(l.plan.Source)
	l.mu.Lock()
	l.limiters = all
	l.mu.Unlock()
	l.stream.startTicking()
	l.recheckCapacity()
}

// limiters are all limiters that apply to one partition.
type limiters []*limiter

// allow reports whether the rate limits allow a fetch, and returns its maximum size in bytes. bytesPerRecord is 0 until
// the mean record size is known. A limit on records per second then allows only the minimum fetch size.
func (ls limiters) allow(now time.Time, bytesPerRecord float64) (due bool, most int64) {
	due = true
	chunk := float64(math.MaxInt32)
	for _, p := range ls {
		open, most := p.allow(now, bytesPerRecord)
		due = due && open
		chunk = min(chunk, most)
	}
	return due, max(int64(chunk), minFetch)
}

func (ls limiters) charge(records, bytes int64) {
	for _, p := range ls {
		p.charge(records, bytes)
	}
}

// throttleReason returns the status reason of a throttled lane, or "" if the lane is not throttled.
func (ls limiters) throttleReason(now time.Time) string {
	for _, p := range ls {
		if rate := p.exceeded(now); rate != "" {
			return "throttled by the " + p.scope + "'s limit of " + rate
		}
	}
	return ""
}

// RateLimiter applies the rate limits of one partition, even while the partition is only being fetched to disk.
type RateLimiter struct {
	partition route.Partition
	limits    *limits
	now       func() time.Time
}

// RateLimiter returns the rate limiter of a partition.
func (m *Mirror) RateLimiter(p route.Partition) RateLimiter {
	return RateLimiter{partition: p, limits: m.limits, now: m.streams[0].now}
}

// Due reports whether the rate limits allow another fetch.
func (p RateLimiter) Due() bool {
	due, _ := p.limits.of(p.partition).allow(p.now(), 0)
	return due
}

// Charge counts records and bytes against the rate limits. It is for data that bypasses the lane, such as data that is
// spilled to disk. Negative values undo an earlier charge, so that the data is not counted twice when the lane receives
// it.
func (p RateLimiter) Charge(records, bytes int64) { p.limits.of(p.partition).charge(records, bytes) }
