package usage

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// maxRequests limits the request versions of a client. An application uses about 15.
const maxRequests = 56

// Clip limits the length of a name that a client has chosen. A valid topic name is not changed.
func Clip(name string) string {
	const limit = 255
	if len(name) > limit {
		return strings.Clone(name[:limit])
	}
	return name
}

// Connection is what one connection has done. It is safe for concurrent use.
type Connection struct {
	ledger *Ledger

	mu       sync.Mutex // guards the fields below
	id       clientswitch.Identity
	number   int64 // 0 until the client has authenticated; the identity does not change after that
	login    login
	requests []clientswitch.Request
	items    map[Item]struct{}
	dropped  bool // an item was not recorded
	full     bool // an item was not recorded since the last survey
}

// login is the first SASL exchange. A broker does not let a later one change the principal (KIP-368).
type login struct {
	mechanism, user             string
	started, hasToken, accepted bool
}

// Open returns a new connection from a host.
func (l *Ledger) Open(host string) *Connection {
	return &Connection{ledger: l, id: clientswitch.Identity{Host: host}}
}

// Request records the header of a request. authenticated is true if the broker has responded to a request that needs a login.
func (c *Connection) Request(request clientswitch.Request, clientID []byte, authenticated bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.requests) < maxRequests && !slices.Contains(c.requests, request) {
		c.requests = append(c.requests, request)
	}
	if c.number != 0 || !authenticated {
		return
	}

	c.number = c.ledger.nextNumber()
	c.id.ClientID = Clip(string(clientID))
	if c.login.accepted {
		c.id.Mechanism = c.login.mechanism
		c.id.User = c.login.user
	}
}

// SetSoftware records the name and the version from an ApiVersions request.
func (c *Connection) SetSoftware(software string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.number == 0 {
		c.id.Software = Clip(software)
	}
}

// Handshake records a SaslHandshake request. Call the result if the response has no error. A listener without SASL responds
// with an error but keeps the connection, so the client could otherwise claim any user.
func (c *Connection) Handshake(mechanism string) (accept func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.login.started {
		return func() {}
	}
	c.login = login{mechanism: Clip(mechanism), started: true}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.login.accepted = true
	}
}

// Token records the user in the first SASL token, and ignores the later tokens.
func (c *Connection) Token(token []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.login.hasToken {
		c.login.hasToken = true
		c.login.user = Clip(userOf(c.login.mechanism, token))
	}
}

func userOf(mechanism string, token []byte) string {
	switch {
	case mechanism == "PLAIN": // RFC 4616: the authorization ID, the user and the password
		if parts := bytes.SplitN(token, []byte{0}, 3); len(parts) == 3 {
			return string(parts[1])
		}
	case strings.HasPrefix(mechanism, "SCRAM-"): // RFC 5802: "n,,n=user,r=nonce", and then the extensions
		if bytes.Contains(bytes.ToLower(token), []byte(",tokenauth=true")) { // the name is the ID of a delegation token (KIP-48)
			return ""
		}
		_, rest, _ := bytes.Cut(token, []byte(",n="))
		name, _, _ := bytes.Cut(rest, []byte(","))
		return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(string(name))
	}
	return ""
}

// User returns the PLAIN or SCRAM user that the client has claimed, or "". Use it only after the login has succeeded.
func (c *Connection) User() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.login.accepted {
		return ""
	}
	return c.login.user
}

// ClientID returns the client ID of the first request after the login.
func (c *Connection) ClientID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id.ClientID
}

// Software returns the name and the version of the client's library, or "" if the client has not sent them.
func (c *Connection) Software() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id.Software
}

// Lacks reports whether Record would add an item. Only then does the gateway need to inspect a Produce or Fetch response.
func (c *Connection) Lacks(item Item) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, known := c.items[item]
	return !known && !c.full
}

// Record adds an entry, such as a topic or a group, after a broker has authorized the client to use it.
func (c *Connection) Record(item Item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.items[item]; known || c.number == 0 {
		return
	}
	if !c.ledger.reserve(c.id, item) {
		c.dropped = true
		c.full = true
		return
	}

	if c.items == nil {
		c.items = map[Item]struct{}{}
	}
	item.name = strings.Clone(item.name) // it must not keep the buffer of a message alive
	c.items[item] = struct{}{}
}

func (c *Connection) incompleteLocked() bool { return c.dropped || len(c.requests) == maxRequests }

// Describe returns the entry for a survey, with the current group members. It returns false before the login.
func (c *Connection) Describe(members []clientswitch.Member, names TopicNames) (Entry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.full = false
	client := describe(c.id, maps.Keys(c.items), names)
	client.Connections = 1
	client.Members = members
	client.Requests = slices.Clone(c.requests)
	client.Incomplete = c.incompleteLocked()
	return Entry{client: client, number: c.number, dropped: c.dropped}, c.number != 0
}

// Close passes the connection and its last group members to the ledger. It must be the last call.
func (c *Connection) Close(members []clientswitch.Member) {
	for _, member := range members {
		c.Record(membership(member))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.number != 0 {
		c.ledger.keep(c)
	}
}
