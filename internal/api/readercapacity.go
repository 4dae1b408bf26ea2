package api

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"regexp/syntax"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/network"
)

// The limits of one role of readers.
const (
	maxInspections = 4
	maxCatchUps    = 64
	// maxQueueTime limits each wait before the handler. Both waits together are below Config.WriteTimeout.
	maxQueueTime = 12 * time.Second

	maxReaderBodyBytes = 64 << 10
	// maxUnsentBytes limits the memory of the large responses that their clients have not read yet.
	maxUnsentBytes     = 32 << 20
	smallResponseBytes = 64 << 10

	// A request delays the next one of its pool by readerInterval, and by its own duration up to maxChargedTime. A longer
	// request has probably waited for another process. While a cutover has priority, both are cutoverSlowdown times longer.
	readerInterval  = 5 * time.Millisecond
	readerBurst     = 500 * time.Millisecond
	maxChargedTime  = 100 * time.Millisecond
	cutoverSlowdown = 10
)

// readerCapacity is the capacity of the viewers, or that of the anonymous callers.
type readerCapacity struct {
	// priority is nil if the server has no tokens. Every reader may then be an operator, and is neither paced nor canceled.
	priority    *cutoverPriority
	connections *network.Reservation // nil for anonymous callers
	pools       map[pool]*readerPool
	running     map[pool]semaphore // has a key for each pool that yields to cutovers
	expensive   expensiveLimits
	unsent      atomic.Int64 // in bytes
}

func newReaderCapacity(
	cfg Config, role string, newPool func(slots int, name string) *network.Pool, priority *cutoverPriority,
) *readerCapacity {
	sized := func(slots int, name string) *readerPool {
		return &readerPool{
			slots:     newPool(slots, role+"_"+name),
			quotas:    cfg.Connections,
			pacer:     pacer{burst: readerBurst},
			byAddress: map[string]int{},
		}
	}
	waits := sized(cfg.MaxWaits, "waits")
	inspections := sized(cfg.MaxRequests, "inspections")
	return &readerCapacity{
		priority:  priority,
		expensive: newExpensiveLimits(),
		pools: map[pool]*readerPool{
			poolRequests:    sized(cfg.MaxRequests, "requests"),
			poolMonitoring:  sized(cfg.MaxRequests, "monitoring"),
			poolWaits:       waits,
			poolCatchUps:    waits,
			poolInspections: inspections,
			poolScans:       inspections,
			poolWorkerScans: inspections,
		},
		running: map[pool]semaphore{
			poolCatchUps:    make(semaphore, maxCatchUps),
			poolInspections: make(semaphore, maxInspections),
			poolScans:       nil, // the handler waits for expensiveLimits
			poolWorkerScans: nil,
		},
	}
}

func (c *readerCapacity) poolOf(kind pool) *readerPool {
	return cmp.Or(c.pools[kind], c.pools[poolRequests])
}

func (c *readerCapacity) admit(ex *exchange, kind pool) error {
	r := ex.request
	chosen := c.poolOf(kind)
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	if !chosen.tryAcquire(address) {
		return errBusy
	}
	ex.atEnd(func() { chosen.release(address) })
	ex.markAdmitted(c.connections)
	ex.reader = c
	ex.response.reserve = func(bytes int) error { return c.reserveResponse(ex, bytes) }
	if r.ContentLength != 0 {
		r.Body = http.MaxBytesReader(nil, r.Body, maxReaderBodyBytes)
	}

	if err := c.pace(r.Context(), kind); err != nil {
		return errBusy
	}
	if c.restricts() && kind != poolWaits {
		began := time.Now()
		ex.atEnd(func() { chosen.pacer.charge(c.cost(min(time.Since(began), maxChargedTime))) })
	}
	return nil
}

// pace waits until a request of a pool may use the CPU.
func (c *readerCapacity) pace(ctx context.Context, kind pool) error {
	if !c.restricts() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxQueueTime)
	defer cancel()
	return c.poolOf(kind).pacer.wait(ctx, func() time.Duration { return c.cost(readerInterval) })
}

// restricts reports whether the caller is known not to be an operator. c may be nil.
func (c *readerCapacity) restricts() bool { return c != nil && c.priority != nil }

func (c *readerCapacity) cost(usual time.Duration) time.Duration {
	if c.priority.applies() {
		return cutoverSlowdown * usual
	}
	return usual
}

// schedule implements admission.schedule.
func (c *readerCapacity) schedule(ex *exchange) error {
	running, yields := c.running[ex.op.pool]
	if !yields {
		return nil
	}

	waiting, cancel := context.WithTimeout(ex.request.Context(), maxQueueTime)
	defer cancel()
	if running.acquire(waiting) != nil {
		return errBusy
	}
	ex.atEnd(running.release)
	if c.priority == nil {
		return nil
	}
	return c.priority.enter(waiting, ex)
}

// reserveResponse counts the memory of a response until the exchange ends. If it fails, its error replaces the response.
func (c *readerCapacity) reserveResponse(ex *exchange, bytes int) error {
	if wasPreempted(ex) { // a canceled dry run would report that the clusters are unreachable
		return errCutoverFirst
	}
	if bytes <= smallResponseBytes {
		return nil
	}
	size := int64(bytes)
	others := c.unsent.Add(size) - size
	ex.atEnd(func() { c.unsent.Add(-size) })
	if others >= maxUnsentBytes {
		return errBusy
	}
	return nil
}

// readerPool limits the requests of one pool of one role, in total and for each client address.
type readerPool struct {
	slots  *network.Pool
	quotas network.Quotas
	pacer  pacer

	mu        sync.Mutex
	byAddress map[string]int
}

func (p *readerPool) tryAcquire(address string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byAddress[address] >= p.quotas.ForAddress(address) || !p.slots.TryAcquire() {
		return false
	}
	p.byAddress[address]++
	return true
}

func (p *readerPool) release(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.slots.Release()
	p.byAddress[address]--
	if p.byAddress[address] == 0 {
		delete(p.byAddress, address)
	}
}

// The limits of the topic patterns in a reader's request.
const (
	maxReaderPatterns = 1000
	maxPatternSize    = 2000 // in bytes, and in instructions of the compiled regular expressions
)

// checkPatterns rejects topic patterns that are expensive to match. Canceling a request does not interrupt a regular
// expression, and the ten bytes (.?){1000} compile to thousands of instructions.
func (c *readerCapacity) checkPatterns(patterns []string) error {
	if !c.restricts() {
		return nil
	}
	tooLarge := invalidf("the topic patterns are too many or too complex; " +
		"simplify them, or pass an operator token with --token-file")
	if len(patterns) > maxReaderPatterns {
		return tooLarge
	}
	remaining := maxPatternSize
	for _, pattern := range patterns {
		if coordination.ValidateTopic(pattern, 0) == nil {
			continue
		}
		if len(pattern) > remaining {
			return tooLarge
		}
		remaining -= max(len(pattern), instructionsOf(pattern))
		if remaining < 0 {
			return tooLarge
		}
	}
	return nil
}

// instructionsOf returns 0 for an invalid pattern, which the handler rejects.
func instructionsOf(pattern string) int {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return 0
	}
	return expandedSize(parsed)
}

func expandedSize(expression *syntax.Regexp) int {
	size := 1 + len(expression.Rune)
	for _, sub := range expression.Sub {
		size += expandedSize(sub)
	}
	return size * max(1, expression.Min, expression.Max)
}
