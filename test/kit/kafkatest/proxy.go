package kafkatest

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// inFlight is the number of chunks (up to 64 KiB each) that a proxied connection buffers in each direction. It is large
// enough that a delay does not limit throughput.
const inFlight = 1 << 13

// Proxy forwards TCP connections to one address and injects network faults on demand. It modifies the bytes only as
// described in rewrite.go and intercept.go. All methods are safe for concurrent use.
type Proxy struct {
	target string
	addr   string

	wg      sync.WaitGroup
	mu      sync.Mutex
	ln      net.Listener       // guarded by mu; nil while the proxy refuses connections, and after Close
	links   map[*link]struct{} // guarded by mu
	delay   time.Duration      // guarded by mu
	open    [2]chan struct{}   // guarded by mu; one channel per direction, which is closed while traffic is allowed
	maxIdle time.Duration      // guarded by mu; see DropIdle
	dropAt  *requestKind       // guarded by mu; see DropAtRequest
	ended   bool               // guarded by mu

	newest     map[int16]int16 // guarded by mu; see LimitVersions
	observe    func(kmsg.Key)  // see CountRequests
	brokerPort int             // guarded by mu; see AdvertiseInsteadOf
	intercept  Interceptor     // guarded by mu; see Intercept
}

// Directions of a proxied connection.
const (
	toServer = iota
	toClient
)

// NewProxy starts a proxy to target (host:port) on a free loopback port. The caller must call Close.
func NewProxy(target string) (*Proxy, error) {
	ln, err := kafkad.ListenFree()
	if err != nil {
		return nil, err
	}
	p := &Proxy{target: target, addr: ln.Addr().String(), links: map[*link]struct{}{}}
	for i := range p.open {
		p.open[i] = make(chan struct{})
		close(p.open[i])
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serveLocked(ln)
	return p, nil
}

// Addr returns the address the proxy listens on. It never changes.
func (p *Proxy) Addr() string { return p.addr }

// SetDelay delays all bytes read from now on by oneWay in each direction, so a round trip takes twice oneWay.
// Connection setup is not delayed.
func (p *Proxy) SetDelay(oneWay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delay = oneWay
}

// Cut resets all connections; bytes in flight are lost. New connections are still accepted.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.reset()
	}
}

// Blackhole blocks traffic in both directions until Heal is called. Existing connections stay open, new connections are
// accepted, and data is buffered.
func (p *Proxy) Blackhole() { p.hold(toServer, toClient) }

// HoldResponses blocks responses until Heal is called. Requests still reach the server, so they take effect without the
// client knowing.
func (p *Proxy) HoldResponses() { p.hold(toClient) }

func (p *Proxy) hold(directions ...int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range directions {
		if closed(p.open[d]) {
			p.open[d] = make(chan struct{})
		}
	}
}

// Drop makes all existing connections discard their data from now on, like a NAT gateway that has lost its table. The peers
// get no reset, TCP keepalives are acknowledged, and new connections work. Heal does not undo it.
func (p *Proxy) Drop() { p.drop(toServer, toClient) }

// DropRequests is like Drop, but only for the data to the server.
func (p *Proxy) DropRequests() { p.drop(toServer) }

// DropResponses is like Drop, but only for the data to the client.
func (p *Proxy) DropResponses() { p.drop(toClient) }

func (p *Proxy) drop(directions ...int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.drop(directions...)
	}
}

// DropIdle is like Drop for each connection that has been idle for the given time. 0 turns that off.
func (p *Proxy) DropIdle(after time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.maxIdle = after
}

// LongestIdle returns the longest time for which an open connection has been idle.
func (p *Proxy) LongestIdle() (longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.mu.Lock()
		longest = max(longest, time.Since(l.active))
		l.mu.Unlock()
	}
	return longest
}

// DropAtRequest is like Drop for one connection: the next one that sends a request with the API key and the client ID.
// The proxy must be parsing the requests, so call AdvertiseInsteadOf or CountRequests before the clients connect.
func (p *Proxy) DropAtRequest(key kmsg.Key, clientID string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropAt = &requestKind{key: key, clientID: clientID}
}

// Refuse resets all connections and stops listening, so clients get "connection refused".
func (p *Proxy) Refuse() {
	p.mu.Lock()
	if p.ln != nil {
		_ = p.ln.Close() // the listener is unusable even if Close fails
		p.ln = nil
	}
	p.mu.Unlock()
	p.Cut()
}

// Heal undoes Blackhole, HoldResponses and Refuse. It does not change the delay.
func (p *Proxy) Heal() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, open := range p.open {
		if !closed(open) {
			close(open)
		}
	}
	if p.ln != nil || p.ended {
		return nil
	}
	ln, err := net.Listen("tcp", p.addr) // listening on loopback does not block
	if err != nil {
		return fmt.Errorf("listen again: %w", err)
	}
	p.serveLocked(ln)
	return nil
}

// Close stops the proxy, closes all connections and waits for its goroutines.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.ended = true
	p.mu.Unlock()
	p.Refuse()
	p.wg.Wait()
	return nil
}

func (p *Proxy) serveLocked(ln net.Listener) {
	p.ln = ln
	p.wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err == nil {
				p.wg.Go(func() { p.connect(conn) })
			}
		}
	})
}

// connect dials the target for an accepted connection and copies data until both directions are closed.
func (p *Proxy) connect(client net.Conn) {
	l := &link{a: client, cut: make(chan struct{}), active: time.Now()}
	if !p.add(l) {
		l.reset()
		return
	}
	defer p.remove(l)
	server, err := net.DialTimeout("tcp", p.target, 5*time.Second) // bounded by its time-out
	if err != nil {
		l.reset()
		return
	}
	if !l.join(server) { // the connection was cut during the dial
		return
	}
	fromClient, fromServer := p.intercepting(p.rewriting(l, client, server))
	var pumps sync.WaitGroup
	pumps.Go(func() { p.pump(l, toServer, server, fromClient) })
	pumps.Go(func() { p.pump(l, toClient, client, fromServer) })
	pumps.Wait()
	l.end(false)
}

func (p *Proxy) add(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ln == nil {
		return false
	}
	p.links[l] = struct{}{}
	return true
}

func (p *Proxy) remove(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.links, l)
}

// chunk is a block of bytes and its delivery time.
type chunk struct {
	due   time.Time
	bytes []byte
}

// pump copies src to dst until src is closed, then half-closes dst. A write error resets both connections.
func (p *Proxy) pump(l *link, direction int, dst, src net.Conn) {
	queue := make(chan chunk, inFlight)
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() {
		defer close(queue)
		p.read(l, direction, src, queue)
	})
	for c := range queue {
		if !p.awaitDelivery(l, direction, c.due) {
			return
		}
		if _, err := dst.Write(c.bytes); err != nil {
			l.reset()
			return
		}
	}
	if tcp, ok := dst.(*net.TCPConn); ok && l.forwards(direction, 0) {
		_ = tcp.CloseWrite() // the peer may have disconnected already
	}
}

// read queues the data that it reads from src, until src is closed or the proxied connection is cut.
func (p *Proxy) read(l *link, direction int, src net.Conn, queue chan<- chunk) {
	buf := make([]byte, 64<<10)
	for {
		n, err := src.Read(buf)
		p.mu.Lock()
		due, maxIdle := time.Now().Add(p.delay), p.maxIdle
		p.mu.Unlock()
		if n > 0 && l.forwards(direction, maxIdle) {
			select {
			case queue <- chunk{due, append([]byte(nil), buf[:n]...)}:
			case <-l.cut:
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// awaitDelivery waits until a chunk's delay has passed and traffic in its direction is not blocked. It returns false if
// the connection is cut first.
func (p *Proxy) awaitDelivery(l *link, direction int, due time.Time) bool {
	if wait := time.Until(due); wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-l.cut:
			return false
		}
	}
	p.mu.Lock()
	open := p.open[direction]
	p.mu.Unlock()
	select {
	case <-l.cut: // checked first, because a cut connection must not deliver anything
		return false
	default:
	}
	select {
	case <-open:
		return true
	case <-l.cut:
		return false
	}
}

// link pairs a client connection with its connection to the target.
type link struct {
	cut chan struct{} // closed when the connections are reset

	requests, pings int // guarded by Proxy.mu; see Probes

	mu      sync.Mutex
	a, b    net.Conn  // guarded by mu
	dropped [2]bool   // guarded by mu; by direction
	active  time.Time // guarded by mu; when data last arrived in either direction
}

func (l *link) drop(directions ...int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range directions {
		l.dropped[d] = true
	}
}

// forwards records that data has arrived, and reports whether it is forwarded. A maxIdle of 0 means no limit.
func (l *link) forwards(direction int, maxIdle time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if maxIdle > 0 && time.Since(l.active) > maxIdle {
		l.dropped = [2]bool{true, true}
	}
	l.active = time.Now()
	return !l.dropped[direction]
}

// join stores the connection to the target. If the client connection has already been reset, join closes the target
// connection and returns false.
func (l *link) join(server net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if closed(l.cut) {
		_ = server.Close() // nothing was sent on this connection
		return false
	}
	l.b = server
	return true
}

// reset closes both connections immediately. Data in flight is lost, and the peers get a TCP reset instead of EOF.
func (l *link) reset() { l.end(true) }

// end closes both connections. Unless abrupt is set, the kernel still delivers written data. Repeated calls do nothing.
func (l *link) end(abrupt bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if closed(l.cut) {
		return
	}
	close(l.cut)
	for _, c := range []net.Conn{l.a, l.b} {
		if tcp, ok := c.(*net.TCPConn); ok {
			if abrupt {
				_ = tcp.SetLinger(0) // best effort
			}
			_ = tcp.Close() // best effort
		}
	}
}
