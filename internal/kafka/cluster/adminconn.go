package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/network"
)

// sessionDialer opens the connections of one session. It tracks them so that abort can close them all.
type sessionDialer struct {
	cfg       Config
	ctx       context.Context //nolint:containedctx // sarama passes no context to its dialer; abort cancels this one
	mechanism Mechanism       // nil without SASL; set before the first Dial

	mu      sync.Mutex // guards the fields below
	open    map[*sessionConn]struct{}
	aborted bool
	// expires is when the first SASL session that Dial opened is about to end. sarama cannot renew those sessions,
	// so the Admin replaces all connections before its next call.
	expires time.Time

	cancel context.CancelFunc
}

// newSessionDialer returns a dialer that inherits the values of ctx, but not its cancellation.
func newSessionDialer(ctx context.Context, cfg Config) *sessionDialer {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	return &sessionDialer{cfg: cfg, ctx: ctx, open: map[*sessionConn]struct{}{}, cancel: cancel}
}

// Dial opens a connection for sarama.
func (l *sessionDialer) Dial(_, address string) (net.Conn, error) {
	conn, err := l.cfg.Dial(l.ctx, address)
	if err != nil {
		return nil, err
	}
	tracked := &sessionConn{
		Conn:   &explainingConn{Conn: conn, cfg: l.cfg, address: address, stage: StageAPIVersions},
		dialer: l,
		socket: network.SocketOf(conn),
	}
	if err := l.logIn(l.ctx, tracked, address); err != nil {
		_ = conn.Close()
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.aborted {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	l.open[tracked] = struct{}{}
	return tracked, nil
}

const (
	// loginTimeout limits the SASL exchange on one connection, including the requests for a token or a ticket.
	loginTimeout = 30 * time.Second
	// maxLoginResponseBytes limits a response that arrives before the broker is authenticated.
	maxLoginResponseBytes = 1 << 20
)

// logIn authenticates a new connection before sarama gets it.
func (l *sessionDialer) logIn(ctx context.Context, conn net.Conn, address string) error {
	if l.mechanism == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	started := time.Now()
	var versions kmsg.ApiVersionsResponse
	if err := l.roundTrip(conn, &kmsg.ApiVersionsRequest{}, &versions); err != nil {
		return err
	}
	lifetime, err := Login{
		SASL:      l.cfg.SASL,
		Mechanism: l.mechanism,
		Address:   address,
		MaxVersion: func(key int16) int16 {
			for _, api := range versions.ApiKeys {
				if api.ApiKey == key {
					return min(api.MaxVersion, 1) // version 1 has the session lifetime, and later versions have another header
				}
			}
			return -1
		},
		Call: func(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
			response := request.ResponseKind()
			return response, l.roundTrip(conn, request, response)
		},
	}.Run(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if due := started.Add(lifetime / 5 * 4); lifetime > 0 && (l.expires.IsZero() || due.Before(l.expires)) {
		l.expires = due
	}
	return err
}

// roundTrip sends one request of the login, or a ping, and reads its response.
func (l *sessionDialer) roundTrip(conn net.Conn, request kmsg.Request, response kmsg.Response) error {
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(l.cfg.EffectiveClientID()))
	if _, err := conn.Write(format.AppendRequest(nil, request, 0)); err != nil {
		return err
	}
	var header [8]byte // the size and the correlation ID
	if _, err := io.ReadFull(conn, header[:]); err != nil {
		return err
	}
	size := binary.BigEndian.Uint32(header[:])
	if size < 4 || size > maxLoginResponseBytes {
		return &DisconnectError{Cause: CauseNotKafka, Err: io.ErrUnexpectedEOF}
	}
	body := make([]byte, size-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return err
	}
	return response.ReadFrom(body)
}

// abort closes all connections and makes later dials fail. It is idempotent.
func (l *sessionDialer) abort() {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.aborted = true
	for tracked := range l.open {
		_ = tracked.Conn.Close()
	}
	clear(l.open)
}

// broken reports whether the connections must be replaced, because abort was called or a SASL session is about to end.
func (l *sessionDialer) broken() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.aborted || (!l.expires.IsZero() && time.Now().After(l.expires))
}

// sessionConn is a connection that a sessionDialer tracks.
type sessionConn struct {
	net.Conn
	dialer *sessionDialer
	socket *network.Socket // nil without Config.Monitor
}

// Close closes the connection and stops tracking it.
func (c *sessionConn) Close() error {
	c.dialer.mu.Lock()
	delete(c.dialer.open, c)
	c.dialer.mu.Unlock()
	return c.Conn.Close()
}

// explainingConn is a connection for sarama whose errors name the broker address and the likely cause of a disconnect.
type explainingConn struct {
	net.Conn
	cfg     Config
	address string

	mu      sync.Mutex // guards the fields below
	stage   Stage
	lastKey kmsg.Key // API key of the last request
	// err is the error of the first disconnect. It is kept because sarama continues to use the connection, and later
	// errors would hide the cause.
	err error
}

// Write implements net.Conn. sarama writes each request with one call.
func (c *explainingConn) Write(request []byte) (int, error) {
	c.mu.Lock()
	if len(request) >= 6 {
		c.lastKey = kmsg.Key(binary.BigEndian.Uint16(request[4:]))
	}
	failed := c.err
	c.mu.Unlock()
	if failed != nil {
		return 0, failed
	}
	n, err := c.Conn.Write(request)
	c.mu.Lock()
	defer c.mu.Unlock()
	return n, c.explainLocked(err)
}

// Read implements net.Conn.
func (c *explainingConn) Read(into []byte) (int, error) {
	n, err := c.Conn.Read(into)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case n == 0:
	case c.stage == StageAPIVersions:
		if cause := FirstBytesCause(into[:n]); cause != CauseUnknown {
			return 0, c.explainLocked(&DisconnectError{Cause: cause, Err: io.ErrUnexpectedEOF})
		}
		c.stage = StageFirstRequest
	case c.lastKey != kmsg.ApiVersions:
		c.stage = StageEstablished
	}
	return n, c.explainLocked(err)
}

func (c *explainingConn) explainLocked(err error) error {
	if err == nil {
		return nil
	}
	if c.err != nil {
		return c.err
	}
	err = c.cfg.ExplainDisconnect(c.stage, err)
	if !wraps[*DisconnectError](err) {
		return err
	}
	c.err = &BrokerError{Address: c.address, Err: err}
	return c.err
}

// BrokerError is a failure of the admin client's connection to one address.
type BrokerError struct {
	Address string
	Err     error
}

// Error names the address.
func (e *BrokerError) Error() string {
	return fmt.Sprintf("broker %s: %s", e.Address, WithoutAddresses(e.Err))
}

// Unwrap returns the cause.
func (e *BrokerError) Unwrap() error { return e.Err }
