package usage

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Ledger holds the closed connections, and accounts for the memory of all connections. It is safe for concurrent use.
type Ledger struct {
	mu           sync.Mutex // guards the fields below; acquired after Connection.mu
	active, idle pool       // idle has the closed connections without an item, which need no ACL
	now          time.Duration
	opened       int64 // the number of connections so far
}

// pool is a part of the memory limit.
type pool struct {
	free            int64
	owners, clients accounts
	closed          map[clientswitch.Identity]*closedClient
	droppedUntil    time.Duration // until then, surveys would have listed an entry that was not recorded
}

// accounts holds sizes in bytes.
type accounts map[clientswitch.Identity]int64

func (a accounts) add(id clientswitch.Identity, size int64) {
	a[id] += size
	if a[id] == 0 {
		delete(a, id)
	}
}

// closedClient combines the closed connections of a client. The times are those of the expiry.
type closedClient struct {
	number                 int64 // of the first connection
	items                  map[Item]time.Duration
	requests               map[clientswitch.Request]time.Duration
	until, incompleteUntil time.Duration
}

// NewLedger returns a ledger with a limit in bytes.
func NewLedger(limit int64) *Ledger {
	newPool := func(size int64) pool {
		return pool{free: size, owners: accounts{}, clients: accounts{}, closed: map[clientswitch.Identity]*closedClient{}}
	}
	return &Ledger{active: newPool(limit - limit/8), idle: newPool(limit / 8)}
}

// clientSize is the memory for the accounts of a client, and for a closedClient without items.
func clientSize(id clientswitch.Identity) int64 {
	return int64(2560 + len(id.ClientID) + len(id.Software) + len(id.User))
}

// reserve returns false if a client has used its share. The shares shrink with the free memory: an owner (see
// Identity.Owner) gets at most three quarters of what the other owners have left, and a client at most half. A flood
// therefore always leaves capacity for other clients.
func (p *pool) reserve(id clientswitch.Identity, size int64) bool {
	if p.clients[id] == 0 {
		size += clientSize(id)
	}
	left := p.free - size
	if p.owners[id.Owner()]+size > 3*left || p.clients[id]+size > left {
		return false
	}
	p.charge(id, size)
	return true
}

func (p *pool) release(id clientswitch.Identity, size int64) {
	p.charge(id, -size)
	if p.clients[id] == clientSize(id) && p.closed[id] == nil {
		p.charge(id, -clientSize(id))
	}
}

func (p *pool) charge(id clientswitch.Identity, size int64) {
	p.free -= size
	p.owners.add(id.Owner(), size)
	p.clients.add(id, size)
}

func (l *Ledger) reserve(id clientswitch.Identity, item Item) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.active.reserve(id, item.size())
}

func (l *Ledger) nextNumber() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.opened++
	return l.opened
}

// keep takes over the items of a closed connection. That needs no further memory, so a full ledger does not forget the
// clients that an outage disconnects.
func (l *Ledger) keep(conn *Connection) {
	l.mu.Lock()
	defer l.mu.Unlock()
	until := l.now + clientswitch.ClientMemory
	if conn.dropped {
		l.active.droppedUntil = until
	}
	into := &l.active
	if into.clients[conn.id] == 0 {
		into = &l.idle
		if into.closed[conn.id] == nil && !into.reserve(conn.id, 0) {
			into.droppedUntil = until
			return
		}
	}

	client := into.closed[conn.id]
	if client == nil {
		client = &closedClient{number: conn.number, items: map[Item]time.Duration{}, requests: map[clientswitch.Request]time.Duration{}}
		into.closed[conn.id] = client
	}
	client.until = until
	if conn.incompleteLocked() {
		client.incompleteUntil = until
	}
	for item := range conn.items {
		if client.items[item] != 0 {
			into.release(conn.id, item.size())
		}
		client.items[item] = until
	}
	for _, request := range conn.requests {
		if client.requests[request] != 0 || len(client.requests) < maxRequests {
			client.requests[request] = until
		} else {
			client.incompleteUntil = until
		}
	}
}

// Age advances the time by which closed connections expire.
func (l *Ledger) Age(elapsed time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now += elapsed
	l.active.expire(l.now)
	l.idle.expire(l.now)
}

func (p *pool) expire(now time.Duration) {
	for id, client := range p.closed {
		var freed int64
		for item, until := range client.items {
			if until <= now {
				delete(client.items, item)
				freed += item.size()
			}
		}
		if freed > 0 {
			client.items = maps.Collect(maps.All(client.items)) // a map keeps the memory of its deleted entries
		}
		maps.DeleteFunc(client.requests, func(_ clientswitch.Request, until time.Duration) bool { return until <= now })
		if client.until <= now {
			delete(p.closed, id)
		}
		p.release(id, freed)
	}
}

// TopicNames holds the names of the topics that clients refer to by ID.
type TopicNames = map[route.TopicID]string

// Entry describes an open connection, or the closed connections of a client.
type Entry struct {
	client  clientswitch.Client
	number  int64
	dropped bool
}

// Closed describes the closed connections.
func (l *Ledger) Closed(names TopicNames) (entries []Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, from := range []*pool{&l.active, &l.idle} {
		for id, closed := range from.closed {
			client := describe(id, maps.Keys(closed.items), names)
			client.Requests = slices.Collect(maps.Keys(closed.requests))
			client.Incomplete = closed.incompleteUntil > l.now
			entries = append(entries, Entry{client: client, number: closed.number})
		}
	}
	return entries
}

// Fill sets the clients of a survey. The oldest clients have priority, so that a flood does not displace running applications.
func (l *Ledger) Fill(survey *clientswitch.Survey, entries []Entry) {
	l.mu.Lock()
	survey.Dropped = l.active.droppedUntil > l.now
	survey.DroppedIdle = l.idle.droppedUntil > l.now
	l.mu.Unlock()

	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.number, b.number) })
	clients := make([]clientswitch.Client, len(entries))
	for i := range entries {
		clients[i] = entries[i].client
		survey.Dropped = survey.Dropped || entries[i].dropped
	}
	kept, omitted := clientswitch.Fit(clientswitch.MergeClients(clients), clientswitch.MaxSurveyBytes,
		func(c *clientswitch.Client) *clientswitch.Client { return c })
	survey.Clients = append([]clientswitch.Client{}, kept...)

	shortened := slices.DeleteFunc(kept, func(c clientswitch.Client) bool { return !c.Incomplete })
	for _, client := range append(omitted, shortened...) {
		survey.Dropped = survey.Dropped || !client.Idle()
		survey.DroppedIdle = survey.DroppedIdle || client.Idle()
	}
}
