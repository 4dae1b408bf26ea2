package lifecycle

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// linkState is the state of the link between two hosts.
type linkState int

const (
	up      linkState = iota
	hanging           // bytes are held, and are delivered when the link is up again, even if the sender has closed
	refused           // connections are reset and refused
)

// network connects hosts in memory. Unlike a socket, it lets the clock of a synctest bubble advance.
type network struct {
	mu        sync.Mutex
	listeners map[string]*listener // by address
	conns     map[*conn]bool
	faults    map[[2]string]linkState // by pair of hosts; "*" is every host but the applications
}

// apps is the host of the applications and the oracle. No fault affects its links.
const apps = "apps"

func newNetwork() *network {
	return &network{listeners: map[string]*listener{}, conns: map[*conn]bool{}, faults: map[[2]string]linkState{}}
}

func (n *network) stateLocked(a, b string) linkState {
	if a == apps || b == apps {
		return up
	}
	return max(n.faults[[2]string{a, b}], n.faults[[2]string{b, a}], n.faults[[2]string{a, "*"}], n.faults[[2]string{b, "*"}])
}

// set changes the link between two hosts, or all links of a if b is "*".
func (n *network) set(a, b string, state linkState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults[[2]string{a, b}] = state
	for c := range n.conns {
		c.broken = c.broken || n.stateLocked(c.host, c.peer.host) == refused
		c.changed.Broadcast()
	}
}

// reset breaks the connections of a host, or all connections if host is "*".
func (n *network) reset(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		c.broken = c.broken || host == "*" || c.host == host || c.peer.host == host
		c.changed.Broadcast()
	}
}

func (n *network) dialer(host string) func(context.Context, string, string) (net.Conn, error) {
	return func(_ context.Context, _, address string) (net.Conn, error) {
		return n.dial(host, address, func(*conn) {})
	}
}

// dial calls prepare before the listener gets the connection.
func (n *network) dial(host, address string, prepare func(*conn)) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[address]
	if l == nil || n.stateLocked(host, l.host) == refused {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	client := &conn{n: n, host: host, address: tcpAddress("127.0.0.1:1"), changed: sync.NewCond(&n.mu)}
	server := &conn{n: n, host: l.host, address: l.Addr(), changed: sync.NewCond(&n.mu), peer: client}
	client.peer, n.conns[client], n.conns[server] = server, true, true
	prepare(client)
	l.backlog = append(l.backlog, server)
	l.changed.Signal()
	return client, nil
}

// balance chooses among the addresses whose processes are neither stopped nor frozen, as a load balancer does.
func (n *network) balance(addresses []string, turn int) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	working := slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
		return n.listeners[address] == nil || n.faults[[2]string{n.listeners[address].host, "*"}] != up
	})
	if len(working) == 0 {
		return addresses[0]
	}
	return working[turn%len(working)]
}

func (n *network) listen(host, address string) net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address] = &listener{n: n, host: host, address: address, changed: sync.NewCond(&n.mu)}
	return n.listeners[address]
}

func tcpAddress(address string) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))
}

type listener struct {
	n             *network
	host, address string
	changed       *sync.Cond
	backlog       []*conn
	closed        bool
}

func (l *listener) Addr() net.Addr { return tcpAddress(l.address) }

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

func (l *listener) Close() error {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	if l.closed = true; l.n.listeners[l.address] == l {
		delete(l.n.listeners, l.address)
	}
	l.changed.Broadcast()
	return nil
}

// conn is one end of a connection. A write never blocks.
type conn struct {
	n              *network
	host           string
	address        net.Addr
	peer           *conn
	changed        *sync.Cond
	received       bytes.Buffer
	deadline       time.Time
	closed, broken bool
	resets         bool // Close sends a reset

	beforeWrite func([]byte) bool // optional; false breaks the connection
	afterWrite  func([]byte)      // optional; it runs under the lock of the network
}

func (c *conn) Read(b []byte) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	for {
		switch delivers := c.n.stateLocked(c.host, c.peer.host) == up; {
		case c.closed:
			return 0, net.ErrClosed
		case c.broken || delivers && c.peer.closed && c.peer.resets && c.received.Len() == 0:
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
func (c *conn) update(change func()) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	change()
	c.changed.Broadcast()
}

func (c *conn) Write(b []byte) (n int, err error) {
	if c.beforeWrite != nil && !c.beforeWrite(b) {
		c.SetLinger(0)
		c.Close()
	}
	c.peer.update(func() {
		if c.closed || c.broken {
			err = &net.OpError{Op: "write", Net: "tcp", Err: os.NewSyscallError("write", syscall.EPIPE)}
			return
		}
		if n, err = c.peer.received.Write(b); c.afterWrite != nil {
			c.afterWrite(b)
		}
	})
	return n, err
}

func (c *conn) Close() error {
	c.update(func() {
		c.closed, c.resets = true, c.resets || c.received.Len() > 0
		delete(c.n.conns, c)
		c.peer.changed.Broadcast()
	})
	return nil
}

func (c *conn) SetLinger(seconds int) error {
	c.update(func() { c.resets = seconds == 0 || c.closed && c.resets })
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.update(func() { c.deadline = t })
	return nil
}

func (c *conn) SetDeadline(t time.Time) error  { return c.SetReadDeadline(t) }
func (*conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr            { return c.address }
func (c *conn) RemoteAddr() net.Addr           { return c.peer.address }

// serve handles each connection of a listener in its own goroutine, until the listener is closed.
func serve(l net.Listener, handle func(net.Conn)) {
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
