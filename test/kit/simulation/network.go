package simulation

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// LinkState is the state of the link between two hosts.
type LinkState int

// The states of a link, from the best to the worst.
const (
	Up      LinkState = iota
	Hanging           // bytes are held, and are delivered when the link is up again, even if the sender has closed
	Refused           // connections are reset and refused
)

// Network connects hosts in memory. Unlike a socket, it lets the clock of a synctest bubble advance.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*listener // by address
	conns     map[*Conn]bool
	faults    map[[2]string]LinkState // by pair of hosts; "*" is every host but the applications
	servers   map[string]LinkState    // by the address of a listener
	names     map[string]string       // IP addresses, by host name
}

// Apps is the host of the applications and of the test's own checks. No fault affects its links.
const Apps = "apps"

// NewNetwork returns a network without listeners and faults.
func NewNetwork() *Network {
	return &Network{
		listeners: map[string]*listener{},
		conns:     map[*Conn]bool{},
		faults:    map[[2]string]LinkState{},
		servers:   map[string]LinkState{},
		names:     map[string]string{"localhost": "127.0.0.1"},
	}
}

// AddName lets Dial and Listen take a host name for an IP address.
func (n *Network) AddName(name, ip string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[name] = ip
}

func (n *Network) resolveLocked(address string) string {
	name, port, _ := strings.Cut(address, ":")
	if ip, known := n.names[name]; known {
		return ip + ":" + port
	}
	return address
}

// stateLocked returns the state of a connection between two hosts, which was dialed to an address.
func (n *Network) stateLocked(a, b, address string) LinkState {
	if a == Apps || b == Apps {
		return Up
	}
	link := max(n.faults[[2]string{a, b}], n.faults[[2]string{b, a}], n.faults[[2]string{a, "*"}], n.faults[[2]string{b, "*"}])
	return max(link, n.servers[address])
}

// Set changes the link between two hosts, or all links of a if b is "*".
func (n *Network) Set(a, b string, state LinkState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults[[2]string{a, b}] = state
	n.applyFaultsLocked()
}

// SetAddress changes all links to one address, as the fault of a single server does. The host's other addresses still work.
func (n *Network) SetAddress(address string, state LinkState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.servers[n.resolveLocked(address)] = state
	n.applyFaultsLocked()
}

func (n *Network) applyFaultsLocked() {
	for c := range n.conns {
		c.broken = c.broken || n.stateLocked(c.host, c.peer.host, c.dialed) == Refused
		c.changed.Broadcast()
	}
}

// Reset breaks the connections of a host, or all connections if host is "*".
func (n *Network) Reset(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		c.broken = c.broken || host == "*" || c.host == host || c.peer.host == host
		c.changed.Broadcast()
	}
}

// Dial connects a host to an address. It calls prepare before the listener gets the connection.
func (n *Network) Dial(host, address string, prepare func(*Conn)) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[n.resolveLocked(address)]
	if l == nil || n.stateLocked(host, l.host, l.address) == Refused {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	client := &Conn{n: n, host: host, address: tcpAddress("127.0.0.1:1"), dialed: l.address, changed: sync.NewCond(&n.mu)}
	server := &Conn{n: n, host: l.host, address: l.Addr(), dialed: l.address, changed: sync.NewCond(&n.mu), peer: client}
	client.peer = server
	n.conns[client] = true
	n.conns[server] = true
	prepare(client)
	l.backlog = append(l.backlog, server)
	l.changed.Signal()
	return client, nil
}

// Balance chooses among the addresses whose processes are neither stopped nor frozen, as a load balancer does.
func (n *Network) Balance(addresses []string, turn int) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	working := slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
		return n.listeners[address] == nil || n.faults[[2]string{n.listeners[address].host, "*"}] != Up
	})
	if len(working) == 0 {
		return addresses[0]
	}
	return working[turn%len(working)]
}

// Listen accepts the connections to an address, which is IP:PORT or NAME:PORT, on a host. It replaces an earlier listener.
func (n *Network) Listen(host, address string) net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	address = n.resolveLocked(address)
	n.listeners[address] = &listener{n: n, host: host, address: address, changed: sync.NewCond(&n.mu)}
	return n.listeners[address]
}

func tcpAddress(address string) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))
}

type listener struct {
	n             *Network
	host, address string
	changed       *sync.Cond
	backlog       []*Conn
	closed        bool
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return tcpAddress(l.address) }

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, net.ErrClosed
		}
		l.changed.Wait()
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	l.closed = true
	if l.n.listeners[l.address] == l {
		delete(l.n.listeners, l.address)
	}
	l.changed.Broadcast()
	return nil
}

// Conn is one end of a connection. A write never blocks.
type Conn struct {
	n              *Network
	host           string
	address        net.Addr
	dialed         string // the address of the listener
	peer           *Conn
	changed        *sync.Cond
	received       bytes.Buffer
	deadline       time.Time
	closed, broken bool
	resets         bool // Close sends a reset

	BeforeWrite func([]byte) bool // optional; false breaks the connection
	AfterWrite  func([]byte)      // optional; it runs under the lock of the network
}

// Latency is the duration of a request on a connection with DelayResponses.
const Latency = 2 * time.Millisecond

// DelayResponses is an argument for Network.Dial. Without it, requests and the steps of a cutover take no simulated time.
func DelayResponses(c *Conn) {
	c.peer.BeforeWrite = func([]byte) bool {
		time.Sleep(Latency)
		return true
	}
}

// Peer returns the other end of the connection.
func (c *Conn) Peer() *Conn { return c.peer }

// Host returns the name of the host at this end of the connection.
func (c *Conn) Host() string { return c.host }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	for {
		delivers := c.n.stateLocked(c.host, c.peer.host, c.dialed) == Up
		resetByPeer := delivers && c.peer.closed && c.peer.resets && c.received.Len() == 0
		switch {
		case c.closed:
			return 0, net.ErrClosed
		case c.broken || resetByPeer:
			return 0, &net.OpError{Op: "read", Net: "tcp", Err: os.NewSyscallError("read", syscall.ECONNRESET)}
		case !c.deadline.IsZero() && !time.Now().Before(c.deadline):
			return 0, &net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}
		case delivers && c.received.Len() > 0:
			return c.received.Read(b)
		case delivers && c.peer.closed:
			return 0, io.EOF
		case c.deadline.IsZero():
			c.changed.Wait()
		default:
			timer := time.AfterFunc(time.Until(c.deadline), func() { c.update(func() {}) })
			c.changed.Wait()
			timer.Stop()
		}
	}
}

// update changes the connection, and wakes its reader.
func (c *Conn) update(change func()) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	change()
	c.changed.Broadcast()
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (n int, err error) {
	if c.BeforeWrite != nil && !c.BeforeWrite(b) {
		_ = c.SetLinger(0) // never fails
		c.Close()
	}
	c.peer.update(func() {
		if c.closed || c.broken {
			err = &net.OpError{Op: "write", Net: "tcp", Err: os.NewSyscallError("write", syscall.EPIPE)}
			return
		}
		n, err = c.peer.received.Write(b)
		if c.AfterWrite != nil {
			c.AfterWrite(b)
		}
	})
	return n, err
}

// Close implements net.Conn. As with TCP, it sends a reset if there are unread bytes.
func (c *Conn) Close() error {
	c.update(func() {
		c.closed = true
		c.resets = c.resets || c.received.Len() > 0
		delete(c.n.conns, c)
		c.peer.changed.Broadcast()
	})
	return nil
}

// SetLinger with 0 seconds makes Close send a reset, as for a net.TCPConn.
func (c *Conn) SetLinger(seconds int) error {
	c.update(func() {
		resetSent := c.closed && c.resets
		c.resets = seconds == 0 || resetSent
	})
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.update(func() { c.deadline = t })
	return nil
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// SetWriteDeadline does nothing, because a write never blocks.
func (*Conn) SetWriteDeadline(time.Time) error { return nil }

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.address }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.peer.address }

// Serve handles each connection of a listener in its own goroutine, until the listener is closed.
func Serve(l net.Listener, handle func(net.Conn)) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			handle(c)
		}()
	}
}
