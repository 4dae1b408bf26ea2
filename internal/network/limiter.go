package network

import (
	"cmp"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Limiter enforces connection quotas for a server whose clients can keep a connection busy for as long as they like. Such
// a client must not lock out all others, so a Limiter admits every new connection, and evicts another one.
type Limiter struct {
	quotas  Quotas
	metrics *Metrics
	// slots has one element for each connection that has not been released. An evicted connection uses memory until its
	// handler has ended, so its successor waits for that.
	slots    chan struct{}
	arrivals atomic.Int64 // the number of admitted connections, which serves as a clock

	mu        sync.Mutex     // guards the fields below, and user, evicted and onEvict of each LimitedConn
	open      []*LimitedConn // without the evicted connections, oldest first
	byAddress map[string]*addressCount
}

type addressCount struct {
	address string
	open    int
}

// Quota names the quota for which a connection was evicted.
type Quota int

// The quotas.
const (
	AddressQuota Quota = iota + 1
	TotalQuota
)

// NewLimiter returns a limiter without connections.
func NewLimiter(quotas Quotas, metrics *Metrics) *Limiter {
	return &Limiter{
		quotas:    quotas,
		metrics:   metrics,
		slots:     make(chan struct{}, quotas.Total),
		byAddress: map[string]*addressCount{},
	}
}

// Limit wraps a listener. Its connections have the type *LimitedConn. All listeners of a limiter share the quotas.
func (l *Limiter) Limit(listener net.Listener) net.Listener { return limitedListener{listener, l} }

type limitedListener struct {
	net.Listener

	limiter *Limiter
}

// Accept returns the next connection from an address whose quota is not 0.
func (l limitedListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if address := hostOf(raw.RemoteAddr()); l.limiter.quotas.ForAddress(address) > 0 {
			admitted := l.limiter.admit(raw, address)
			l.limiter.slots <- struct{}{}
			return admitted, nil
		}
		l.limiter.metrics.rejected.Inc()
		_ = raw.Close()
	}
}

func (l *Limiter) admit(raw net.Conn, address string) *LimitedConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := cmp.Or(l.byAddress[address], &addressCount{address: address})
	if from.open >= l.quotas.ForAddress(address) {
		l.evictLocked(selectVictim(connectionsFrom(l.open, from)), AddressQuota)
	} else if len(l.open) >= l.quotas.Total {
		l.evictLocked(selectVictim(l.open), TotalQuota)
	}

	admitted := &LimitedConn{Conn: raw, limiter: l, from: from}
	admitted.active.Store(l.arrivals.Add(1))
	from.open++
	l.byAddress[address] = from
	l.open = append(l.open, admitted)
	l.metrics.connections.Set(float64(len(l.open)))
	return admitted
}

func connectionsFrom(all []*LimitedConn, from *addressCount) []*LimitedConn {
	return slices.DeleteFunc(slices.Clone(all), func(c *LimitedConn) bool { return c.from != from })
}

// selectVictim returns the connection to evict. The candidates are sorted from old to new.
//
// Connections without a login go first. They keep an eighth of the quota, because new connections would otherwise evict
// each other before any can log in. Next is the user with the most connections, who can have any number of addresses, and
// then that user's busiest address. Its older half is safe, so that a flood of new connections cannot evict a running
// client that waits for a response.
func selectVictim(candidates []*LimitedConn) *LimitedConn {
	anonymous := slices.DeleteFunc(slices.Clone(candidates), func(c *LimitedConn) bool { return c.served.Load() })
	byConnections := func(a, b *LimitedConn) int { return cmp.Compare(a.from.open, b.from.open) }
	if len(anonymous) > len(candidates)/8 {
		return anonymous[0]
	}
	candidates = ofBusiestUser(candidates)
	busiest := connectionsFrom(candidates, slices.MaxFunc(candidates, byConnections).from)
	return slices.MinFunc(busiest[len(busiest)/2:], func(a, b *LimitedConn) int {
		return cmp.Compare(a.active.Load(), b.active.Load())
	})
}

// ofBusiestUser counts all connections with an unknown user as those of one user.
func ofBusiestUser(all []*LimitedConn) []*LimitedConn {
	counts := map[string]int{}
	var busiest string
	for _, c := range all {
		counts[c.user]++
		if counts[c.user] > counts[busiest] {
			busiest = c.user
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(c *LimitedConn) bool { return c.user != busiest })
}

func (l *Limiter) evictLocked(victim *LimitedConn, quota Quota) {
	l.removeLocked(victim)
	l.metrics.evicted.Inc()
	victim.evicted = quota
	if victim.onEvict != nil {
		victim.onEvict()
	}
}

func (l *Limiter) removeLocked(c *LimitedConn) {
	l.open = slices.DeleteFunc(l.open, func(other *LimitedConn) bool { return other == c })
	c.from.open--
	if c.from.open == 0 {
		delete(l.byAddress, c.from.address)
	}
	l.metrics.connections.Set(float64(len(l.open)))
}

// LimitedConn is a connection that counts toward the quotas of a Limiter. Its handler must call OnEvict and Release.
type LimitedConn struct {
	net.Conn

	limiter *Limiter
	from    *addressCount
	served  atomic.Bool
	active  atomic.Int64 // Limiter.arrivals at the latest call of Served
	user    string
	evicted Quota
	onEvict func()
}

// Served records that the client has got a response that requires a login, if the server has logins.
func (c *LimitedConn) Served() {
	c.served.Store(true)
	c.active.Store(c.limiter.arrivals.Load())
}

// SetUser records the user whose login has succeeded.
func (c *LimitedConn) SetUser(user string) {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.user = user
}

// OnEvict sets the function that makes the handler return at once. The function must not block.
func (c *LimitedConn) OnEvict(cancel func()) {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.onEvict = cancel
	if c.evicted != 0 {
		cancel()
	}
}

// Release stops counting the connection. It returns the quota for which the connection was evicted, or 0.
func (c *LimitedConn) Release() Quota {
	<-c.limiter.slots
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	if c.evicted == 0 {
		c.limiter.removeLocked(c)
	}
	return c.evicted
}
