package network

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// ErrSilent describes a connection that a Monitor has closed. The server was responding on another connection, so the
// caller should reconnect at once and report no outage.
var ErrSilent = fmt.Errorf("the connection stopped responding while other connections worked: %w", net.ErrClosed)

// MonitorConfig holds the time limits of a Monitor.
type MonitorConfig struct {
	// Interval is the time between two pings on a probe connection.
	Interval time.Duration
	// PingTimeout is the minimum time after which a ping is overdue. The limit is higher on a slow network.
	PingTimeout time.Duration
	// ResponseTimeout is the minimum time after which a response is overdue while the server responds to pings.
	ResponseTimeout time.Duration
	// MaxIdle is how long a connection may be idle and still be used. It must be below the idle timeouts of NAT gateways
	// and load balancers.
	MaxIdle time.Duration
}

// DefaultMonitorConfig returns the production values.
func DefaultMonitorConfig() MonitorConfig {
	return MonitorConfig{
		Interval:        500 * time.Millisecond,
		PingTimeout:     250 * time.Millisecond,
		ResponseTimeout: time.Second,
		MaxIdle:         8 * time.Second,
	}
}

const (
	// probeTimeout limits an attempt to open a probe connection, and the backoff between attempts.
	probeTimeout = 10 * time.Second
	// falseAlarmMemory is how long the ping timeout stays raised after a probe connection was wrongly considered dead.
	falseAlarmMemory = 10 * time.Minute
	// slowPeriodEndsAfter is the time without an overdue response that ends a slow period; see server.inspect.
	slowPeriodEndsAfter = 30 * time.Second
)

// Connect opens a probe connection, and closes it when ctx ends.
type Connect func(ctx context.Context) (Ping, error)

// Ping sends a request that the server responds to at once, and waits for the response. It returns the time for which the
// server has throttled the connection.
type Ping func() (throttle time.Duration, err error)

// Monitor closes client connections that have died without a TCP reset, so that their clients reconnect. That happens
// when a NAT gateway, a firewall or a load balancer forgets a connection. TCP keepalives do not help if a proxy
// acknowledges them.
//
// A missing response alone is no evidence, because the request may be slow. The Monitor therefore keeps one probe
// connection to each address, which carries only pings. If a ping gets no response while a new connection works, the
// network has lost its connections. The clients of all routes share a Monitor, so its cost depends only on the number of
// addresses.
//
// A Monitor has goroutines only while it has open connections, so it needs no Close. It is safe for concurrent use.
type Monitor struct {
	cfg MonitorConfig
	log hclog.Logger

	mu       sync.Mutex
	servers  map[string]*server
	unpinged map[*unpingedConn]bool
	refused  map[string]time.Time // until when, by address
}

// NewMonitor returns a Monitor without connections.
func NewMonitor(cfg MonitorConfig, log hclog.Logger) *Monitor {
	return &Monitor{
		cfg:      cfg,
		log:      log,
		servers:  map[string]*server{},
		unpinged: map[*unpingedConn]bool{},
		refused:  map[string]time.Time{},
	}
}

// Config returns the time limits.
func (m *Monitor) Config() MonitorConfig { return m.cfg }

// Watch adds a new connection to address, and returns the connection to use instead. A nil Monitor returns conn.
func (m *Monitor) Watch(ctx context.Context, conn net.Conn, address string, connect Connect) net.Conn {
	if m == nil {
		return conn
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		other := &unpingedConn{Conn: conn, opened: time.Now(), monitor: m, address: address}
		m.unpinged[other] = true
		return other
	}

	s := m.servers[address]
	if s == nil {
		s = &server{Monitor: m, address: address, connect: connect, sockets: map[*Socket]bool{}}
		m.servers[address] = s
		ctx, s.stop = context.WithCancel(hclog.WithContext(context.WithoutCancel(ctx), m.log))
		go s.run(ctx)
	}
	socket := &Socket{TCPConn: tcp, opened: time.Now(), server: s}
	s.sockets[socket] = true
	return socket
}

// Owner is a client that lets the Monitor examine a single connection. Its methods must not block.
type Owner interface {
	// ResponseDue returns when the next response should arrive. It returns the zero time if no request is in flight, or
	// if closing the connection by mistake would do harm.
	ResponseDue() time.Time
	// KeepAlive sends a request without effects, unless a request is in flight.
	KeepAlive()
}

// Socket is a connection that a Monitor watches. It embeds the TCP connection, so net.Buffers still uses writev.
type Socket struct {
	*net.TCPConn
	activity

	server *server
	silent atomic.Bool
	owner  atomic.Pointer[Owner]
}

// SocketOf returns the Socket of a plaintext or TLS connection, or nil if no Monitor watches the connection.
func SocketOf(conn net.Conn) *Socket {
	socket, _ := Underlying(conn).(*Socket)
	return socket
}

// Underlying returns a connection without its layers of TLS. A connection through a proxy can have two.
func Underlying(conn net.Conn) net.Conn {
	if secure, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return Underlying(secure.NetConn())
	}
	return conn
}

// Read implements net.Conn.
func (s *Socket) Read(b []byte) (int, error) {
	n, err := s.TCPConn.Read(b)
	s.record(n)
	return n, err
}

// Close implements net.Conn.
func (s *Socket) Close() error {
	if !s.Silent() { // otherwise server.run removes the socket, so that the probe connection outlasts the reconnect
		s.server.remove(s)
	}
	return s.TCPConn.Close()
}

// SetOwner enables keepalive requests and the check for an overdue response.
func (s *Socket) SetOwner(o Owner) { s.owner.Store(&o) }

// Silent reports whether the Monitor has closed the connection. It is false for a nil Socket.
func (s *Socket) Silent() bool { return s != nil && s.silent.Load() }

// PingOverdue reports whether the server has yet to respond to an overdue ping. A missing response on this connection is
// then not caused by its request. It is false for a nil Socket.
func (s *Socket) PingOverdue() bool { return s != nil && s.server.pingOverdue.Load() }

// server holds the connections to one address.
type server struct {
	*Monitor

	address     string
	connect     Connect
	stop        context.CancelFunc
	sockets     map[*Socket]bool // guarded by Monitor.mu
	pingOverdue atomic.Bool
	raised      atomic.Pointer[raisedTimeout]

	// Only the goroutine of run uses these fields.
	responsiveSince     time.Time // no ping has been overdue since then
	slowSince, lastSlow time.Time // the first and the latest overdue response of a slow period
}

// raisedTimeout is the ping timeout after a false alarm.
type raisedTimeout struct {
	timeout time.Duration
	expires time.Time
}

func (s *server) list() []*Socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.sockets))
}

// remove forgets a connection, and stops the pings if no open connection remains.
func (s *server) remove(socket *Socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sockets, socket)
	for other := range s.sockets {
		if !other.Silent() {
			return
		}
	}
	if s.servers[s.address] == s {
		delete(s.servers, s.address)
		s.stop()
	}
}

// probe is an open probe connection.
type probe struct {
	ping      Ping
	close     context.CancelFunc
	roundTrip time.Duration // of the latest ping
	throttle  time.Duration // from the latest response; a ping during that time would look lost
}

func (p *probe) send() (err error) {
	sent := time.Now()
	p.throttle, err = p.ping()
	p.roundTrip = time.Since(sent)
	return err
}

// run pings the server until its last connection is closed. It waits before it connects, so that a short connection, such
// as a failed login, causes no second one.
func (s *server) run(ctx context.Context) {
	var current *probe
	retry := backoff.New(min(s.cfg.Interval, probeTimeout), probeTimeout)
	for pause := s.cfg.Interval; backoff.Sleep(ctx, pause); {
		if current == nil {
			current = s.open(ctx, ctx, probeTimeout)
			s.responsiveSince = time.Now()
		} else {
			current = s.check(ctx, current)
		}

		for _, socket := range s.list() {
			if socket.Silent() {
				s.remove(socket)
			}
		}
		if current == nil {
			pause = retry.Next()
			continue
		}
		retry.Reset()
		// All addresses are pinged at the same instants, so that an idle process rarely wakes up.
		pause = current.throttle + s.cfg.Interval - time.Duration(time.Now().UnixNano())%s.cfg.Interval
	}
}

// open returns a probe connection that has responded to a ping, or nil. The attempt ends with the context wanted, and the
// connection with ctx.
func (s *server) open(ctx, wanted context.Context, timeout time.Duration) *probe {
	wanted, cancel := context.WithTimeout(wanted, timeout)
	defer cancel()
	p := &probe{}
	ctx, p.close = context.WithCancel(ctx)
	keep := context.AfterFunc(wanted, p.close)
	var err error
	if p.ping, err = s.connect(ctx); err != nil || p.send() != nil || !keep() {
		return nil
	}
	return p
}

// pingTimeout returns the time after which the next ping on p is overdue.
func (s *server) pingTimeout(p *probe) time.Duration {
	timeout := max(s.cfg.PingTimeout, 3*p.roundTrip)
	if r := s.raised.Load(); r != nil && time.Now().Before(r.expires) {
		return max(timeout, r.timeout)
	}
	return timeout
}

// check sends one ping, and returns the probe connection for the next ping, or nil if the connection has failed.
func (s *server) check(ctx context.Context, old *probe) *probe {
	timeout := s.pingTimeout(old)
	sent := time.Now()
	pending, returned := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		defer returned()
		result <- old.send()
	}()
	defer s.pingOverdue.Store(false)

	// The first attempts are short, because a connection that was opened during an outage may never respond.
	for attempt := backoff.New(probeTimeout/4, probeTimeout); backoff.Sleep(pending, timeout); {
		s.pingOverdue.Store(true)
		next := s.open(ctx, pending, attempt.Ceiling())
		if next == nil {
			backoff.Sleep(pending, attempt.Next()/4)
			continue
		}
		// After a pause of the server or of this process, both connections respond at about the same time.
		grace := s.pingTimeout(next)
		if !backoff.Sleep(pending, grace) {
			next.close()
			break
		}
		go s.awaitLateResponse(old, result, grace)
		s.closeSilent(ctx, sent.Add(timeout), grace)
		return next
	}

	if err := <-result; err != nil {
		old.close()
		return nil
	}
	if s.pingOverdue.Load() {
		s.responsiveSince = time.Now()
	}
	s.inspect(s.cfg.ResponseTimeout + 3*old.roundTrip)
	return old
}

// closeSilent closes the connections that were opened before the network lost its state, unless they keep receiving data.
// It looks three times: if only the requests are dropped, a connection may still receive the response to a long poll.
func (s *server) closeSilent(ctx context.Context, lost time.Time, silence time.Duration) {
	for i := 0; i == 0 || i < 3 && backoff.Sleep(ctx, silence); i++ {
		s.closeIf(func(socket *Socket) bool { return socket.opened.Before(lost) && socket.Idle() >= silence })
	}
}

// awaitLateResponse raises the ping timeout if a probe connection responds after it was considered dead. One network
// thread of a broker can be blocked by its disk while the others work. Closing the slow connections again and again
// would then prevent progress.
func (s *server) awaitLateResponse(old *probe, result <-chan error, timeout time.Duration) {
	defer old.close()
	defer time.AfterFunc(probeTimeout, old.close).Stop()
	since := time.Now()
	if <-result == nil {
		s.raised.Store(&raisedTimeout{timeout: 2*timeout + time.Since(since), expires: time.Now().Add(falseAlarmMemory)})
	}
}

// inspect examines the connections that have an Owner, after the server has responded to a ping.
//
// If only one connection is silent, it may be dead or its request may be slow. Only a new connection can show which. So
// the first overdue response begins a slow period, and only connections from before that period are closed. If the
// request was slow, it is overdue on the new connection too. That extends the period, and the request can complete.
func (s *server) inspect(timeout time.Duration) {
	now := time.Now()
	s.closeIf(func(socket *Socket) bool {
		owner := socket.owner.Load()
		idle := socket.Idle()
		if owner == nil {
			return false
		}
		if idle >= s.cfg.MaxIdle {
			(*owner).KeepAlive()
		}
		due := (*owner).ResponseDue()
		if due.IsZero() || min(idle, now.Sub(due), now.Sub(s.responsiveSince)) < timeout {
			return false
		}
		if now.Sub(s.lastSlow) > slowPeriodEndsAfter {
			s.slowSince = now
		}
		s.lastSlow = now
		return socket.opened.Before(s.slowSince)
	})
}

func (s *server) closeIf(silent func(*Socket) bool) {
	closed := 0
	for _, socket := range s.list() {
		if !socket.Silent() && silent(socket) {
			socket.silent.Store(true)
			_ = socket.Close() // the client gets an error from its next read or write
			closed++
		}
	}
	if closed > 0 {
		s.log.Info("replacing connections that stopped responding", "address", s.address, "connections", closed)
	}
}
