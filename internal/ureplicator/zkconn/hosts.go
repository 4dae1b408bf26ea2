package zkconn

// hosts is a zk.HostProvider that returns unresolved server names in round-robin order. The library's own provider
// resolves the names only once, so it would never find a server whose address has changed. Only the library's
// connection goroutine uses it.
type hosts struct {
	servers []string
	next    int
	tried   int // attempts since the last successful connection
}

// Init stores the servers, which the library has shuffled.
func (h *hosts) Init(servers []string) error {
	h.servers = servers
	return nil
}

// Len returns the number of servers.
func (h *hosts) Len() int { return len(h.servers) }

// Next returns the next server. retryStart is true after every server has failed; the library then waits for a second.
func (h *hosts) Next() (server string, retryStart bool) {
	server = h.servers[h.next]
	h.next = (h.next + 1) % len(h.servers)
	retryStart = h.tried > 0 && h.tried%len(h.servers) == 0
	h.tried++
	return server, retryStart
}

// Connected records a successful connection.
func (h *hosts) Connected() { h.tried = 0 }
