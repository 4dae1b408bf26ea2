package wire

import (
	"bufio"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// Conn is a pipelined connection to one broker. It is safe for concurrent use. Some methods must not be called from a
// Produce callback; see [Conn.Produce].
//
// Lock order: acquire sem before mu. A goroutine must hold sem to write to the socket. No code blocks while it holds
// mu.
type Conn struct {
	client     *Client
	stage      atomic.Int32 // a cluster.Stage
	broker     int32
	addr       string
	cfg        Config
	format     *kmsg.RequestFormatter
	versions   versions
	nc         net.Conn
	socket     syscall.RawConn             // nil for TLS
	watched    *network.Socket             // nil without cluster.Config.Monitor
	repeatable atomic.Pointer[func() bool] // see ReplaceIfSilent
	in         *bufio.Reader

	sem   chan struct{} // held while writing a request
	out   writer        // guarded by sem
	corr  int32         // guarded by sem
	login login         // guarded by sem

	mu             sync.Mutex
	cond           *sync.Cond // signaled when a write returns, a request completes or the connection fails
	waiting        queue
	throttledUntil time.Time
	sessions       map[int32]int16 // fetch session ID → Fetch version that opened the session
	err            error

	life   context.Context //nolint:containedctx // ends at the first failure; the reader goroutine has no caller
	cancel context.CancelFunc
	failed <-chan struct{} // life.Done()
	done   chan struct{}   // closed when the reader goroutine has exited
}

// waiter is an in-flight request.
type waiter struct {
	next    *waiter
	corr    int32
	key     int16
	size    int64
	timeout time.Duration
	resp    kmsg.Response
	written bool // guarded by Conn.mu
	// delayable is true if the broker may delay the response to enforce a quota.
	delayable bool

	produced func(*kmsg.ProduceResponse, error) // Produce only
	done     func(error)                        // set by Conn.pipeline
	ready    chan struct{}                      // for requests other than Produce; closed when err and resp are final
	err      error

	pool      *slab.Pool // Fetch only
	reserved  int64
	body      *slab.Slab
	abandoned bool // the caller stopped waiting; guarded by Conn.mu
	taken     bool // true once the response buffer owns the reserved memory; guarded by Conn.mu
	finished  bool // err, resp and body are final; guarded by Conn.mu
}

// queue holds the in-flight requests, oldest first.
type queue struct {
	head, tail *waiter
	requests   int
	bytes      int64
	since      time.Time // when the first request in the queue became the oldest
}

func (q *queue) push(w *waiter) {
	q.requests++
	q.bytes += w.size
	if q.tail != nil {
		q.tail.next = w
	} else {
		q.head = w
		q.since = time.Now()
	}
	q.tail = w
}

func (q *queue) pop() {
	w := q.head
	q.head = w.next
	w.next = nil
	if q.head == nil {
		q.tail = nil
	}
	q.requests--
	q.bytes -= w.size
	q.since = time.Now()
}

// login holds the SASL re-authentication state of a connection.
type login struct {
	renew func() error // nil without SASL
	due   time.Time
}

// newConn starts the reader goroutine. The caller must still negotiate API versions.
func newConn(ctx context.Context, nc net.Conn, broker int32, addr string, client *Client) *Conn {
	clientID := client.cluster.EffectiveClientID()
	conn := &Conn{
		client:  client,
		broker:  broker,
		addr:    addr,
		cfg:     client.cfg,
		nc:      nc,
		socket:  plainSocket(nc),
		watched: network.SocketOf(nc),
		format:  kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)),
		in:      bufio.NewReaderSize(nc, readBufferBytes),
		sem:     make(chan struct{}, 1),
		done:    make(chan struct{}),
	}

	conn.life, conn.cancel = context.WithCancel(context.WithoutCancel(ctx))
	conn.failed = conn.life.Done()
	conn.stage.Store(int32(cluster.StageAPIVersions))
	conn.cond = sync.NewCond(&conn.mu)
	conn.out = newWriter(nc, clientID)
	// Close waits for this goroutine through conn.done.
	go conn.read() //nolint:contextcheck // the reader uses conn.life, which is derived from ctx
	return conn
}

// Addr returns the broker's host:port.
func (c *Conn) Addr() string { return c.addr }

// MaxVersion returns the highest version of an API that the client and the broker both support, or -1 if there is none.
func (c *Conn) MaxVersion(key int16) int16 { return c.versions.max(key) }

// OldestWait returns how long the oldest in-flight request has been at the head of the queue, or 0 if no request is in
// flight. Throttle time is excluded, because a broker does not read from a throttled connection (KIP-219).
func (c *Conn) OldestWait() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting.head == nil {
		return 0
	}
	if c.waiting.head.delayable && c.client.throttles.recent(c.broker) {
		return 1 // the length of the delay is unknown until the response arrives
	}
	from := c.waiting.since
	if c.throttledUntil.After(from) {
		from = c.throttledUntil
	}
	return max(time.Since(from), 1)
}

// InFlight returns the number and total size of the requests that are waiting for a response.
func (c *Conn) InFlight() (requests int, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiting.requests, c.waiting.bytes
}

// Throttled returns the remaining time for which the broker has throttled this connection (KIP-219).
func (c *Conn) Throttled() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(time.Until(c.throttledUntil), 0)
}

// Done returns a channel that is closed when the connection has ended and all its requests have completed.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err returns the reason why the connection ended, or nil while it is open.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close closes the connection, fails all in-flight requests and waits for their callbacks to return. Calling it from a
// callback deadlocks; use Abort there.
func (c *Conn) Close() {
	c.Abort()
	<-c.done
}

// Abort closes the connection without waiting for the callbacks.
func (c *Conn) Abort() { c.fail("connection closed", ErrClosed) }

// fail records the first failure and closes the socket, which unblocks the reader and any writer. The reader then fails
// the in-flight requests.
func (c *Conn) fail(op string, err error) {
	c.mu.Lock()
	if c.err != nil {
		c.mu.Unlock()
		return
	}
	stage := cluster.Stage(c.stage.Load())
	if w := c.waiting.head; stage == cluster.StageFirstRequest && (w == nil || w.key == keyProduce || w.key == keyFetch) {
		// Treat the connection as established. The broker's address came from a Metadata response, so the cluster has
		// already accepted the credentials.
		stage = cluster.StageEstablished
	}
	if c.watched.Silent() {
		err = network.ErrSilent
	}

	err = c.client.cluster.ExplainDisconnect(stage, err)
	c.err = &LinkError{Op: op, Cluster: c.client.cluster.Label(), Broker: c.broker, Addr: c.addr, Err: err}
	c.cancel()
	c.cond.Broadcast()
	c.mu.Unlock()
	_ = c.nc.Close()
}

// push appends w to the in-flight queue. It returns an error if the connection has ended.
func (c *Conn) push(w *waiter) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return c.err
	}
	c.waiting.push(w)
	if c.waiting.head == w {
		_ = c.setDeadlineLocked() // fails only on a closed socket, which the write also detects
	}
	return nil
}

// pop removes the oldest request. It first waits for the request's socket write to return. That is necessary because
// the sender may reuse the request's memory as soon as the request completes.
func (c *Conn) pop() *waiter {
	c.mu.Lock()
	defer c.mu.Unlock()
	pending := c.waiting.head
	if pending == nil {
		return nil
	}
	if !pending.written && c.err == nil {
		// The response arrived before the write returned. If the broker has read the whole request, the write returns
		// immediately. Otherwise the peer is violating the protocol, and the write could block forever. The read
		// deadline does not help, because the reader goroutine is waiting here. A write deadline prevents that.
		_ = c.nc.SetWriteDeadline(time.Now().Add(c.cfg.WriteGrace))
	}

	writePending := !pending.written
	for !pending.written {
		c.cond.Wait()
	}
	if writePending {
		_ = c.nc.SetWriteDeadline(time.Time{})
	}
	c.waiting.pop()
	c.cond.Broadcast()
	return pending
}

// setDeadlineLocked sets the read deadline for the oldest request. This deadline also ends a blocked write, because
// every in-flight request eventually becomes the oldest and a timeout closes the socket.
func (c *Conn) setDeadlineLocked() error {
	if c.waiting.head == nil {
		return c.nc.SetReadDeadline(time.Time{})
	}
	from := time.Now()
	if c.throttledUntil.After(from) {
		from = c.throttledUntil // the broker does not read while it throttles (KIP-219)
	}
	timeout := c.waiting.head.timeout
	if c.waiting.head.delayable {
		timeout = min(timeout, c.cfg.ProbeTimeout) // awaitHeader decides whether to keep waiting
	}
	return c.nc.SetReadDeadline(from.Add(timeout))
}

// setDeadline is called by the reader after each response.
func (c *Conn) setDeadline() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.setDeadlineLocked()
}
