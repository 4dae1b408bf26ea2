package zkconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"
)

const (
	// DefaultSessionTimeout applies if Config.SessionTimeout is 0.
	DefaultSessionTimeout = 30 * time.Second
	// heartbeatsPerTimeout is how many heartbeat requests are sent per session timeout, to detect whether the server is
	// responding. The client library also sends pings, but it does not report their responses.
	heartbeatsPerTimeout = 6
	// firstReport is how long Wait blocks before it first reports that the ensemble is unreachable.
	firstReport = time.Second
	// reportInterval is the time between two reports that the ensemble is unreachable.
	reportInterval = 10 * time.Second
)

// Config describes a session.
type Config struct {
	// Address lists the servers and an optional chroot: "zk1:2181,zk2:2181/chroot". The default port is 2181.
	Address  string
	Security Security
	// SessionTimeout is the requested timeout. The server may grant a different one.
	SessionTimeout time.Duration
	// AbsolutePaths means that the caller's paths already include the chroot.
	AbsolutePaths bool
	// Renew makes the client start a new session after the session expires. That is safe only if the caller uses
	// neither ephemeral nodes nor watches.
	Renew bool

	failFast bool // a request fails when no server is reachable, instead of waiting
}

// Session is a ZooKeeper session. It reconnects as often as necessary. After the session expires, every request fails
// with ErrExpired, unless Config.Renew is set. A Session is safe for concurrent use, and concurrent requests are
// pipelined.
//
// A request waits for a connection until its context ends. A read is retried after a lost connection. A write fails
// with ErrLost instead, because only the caller knows whether it is safe to repeat.
type Session struct {
	cfg     Config
	log     hclog.Logger
	chroot  string
	acl     []zk.ACL // the ACL of new znodes
	conn    *zk.Conn
	dialer  *dialer
	started time.Time

	// lastResponse is the send time of the last request that got a response, in nanoseconds since the Session started.
	lastResponse atomic.Int64
	connected    atomic.Bool
	connections  atomic.Int64
	established  chan struct{}
	done         chan struct{}
	goroutines   sync.WaitGroup
	lastWarning  time.Time // used only by the library's goroutine

	mu      sync.Mutex
	grant   grant                 // guarded by mu
	err     error                 // guarded by mu; why the session ended
	watches map[watchKey][]*watch // guarded by mu
}

// Connect starts connecting in the background and returns immediately. The caller must call Close. Canceling ctx does
// not close the session.
func Connect(ctx context.Context, cfg Config, log hclog.Logger) (*Session, error) {
	if err := ValidateAddress(cfg.Address); err != nil {
		return nil, err
	}
	ctx = context.WithoutCancel(ctx)
	session := &Session{
		cfg:         cfg,
		log:         log,
		acl:         cfg.Security.ACL(),
		started:     time.Now(),
		established: make(chan struct{}),
		done:        make(chan struct{}),
		watches:     map[watchKey][]*watch{},
	}

	servers, chroot := SplitAddress(cfg.Address)
	if !cfg.AbsolutePaths {
		session.chroot = chroot
	}
	timeout := cmp.Or(cfg.SessionTimeout, DefaultSessionTimeout)
	session.dialer = newDialer(ctx, cfg.Security, timeout, session.watchKeys)
	conn, events, err := zk.Connect(servers, timeout, zk.WithDialer(session.dialer.dial), zk.WithHostProvider(&hosts{}),
		zk.WithEventCallback(session.handleEvent), zk.WithLogger(debugLogger{log}), zk.WithLogInfo(false))
	if err != nil {
		session.dialer.stop()
		return nil, fmt.Errorf("connect to ZooKeeper %s: %w", cfg.Address, err)
	}

	session.conn = conn
	session.goroutines.Go(func() {
		for open := true; open; { // The library closes the channel when its goroutines have ended.
			_, open = <-events
		}
	})
	session.goroutines.Go(func() { session.heartbeat(ctx) })
	return session, nil
}

// Wait blocks until the session is established or ctx is canceled. While it waits, it periodically calls report, if
// that is not nil, with the result of ConnectionError.
func (s *Session) Wait(ctx context.Context, report func(error)) error {
	for delay := firstReport; ; delay = reportInterval {
		select {
		case <-s.established:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("connect to ZooKeeper %s: %w", s.cfg.Address, s.explain(ctx.Err()))
		case <-time.After(delay):
			if report != nil {
				report(s.ConnectionError())
			}
		}
	}
}

// formatSessionID formats a session ID as Java does: the unsigned number in lower-case hex.
func formatSessionID(id int64) string { return strconv.FormatUint(uint64(id), 16) }

// ID returns the ID of an established session, in the format that Helix stores.
func (s *Session) ID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return formatSessionID(s.grant.session)
}

// Timeout returns the timeout that the server granted to an established session.
func (s *Session) Timeout() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.grant.timeout
}

// Chroot returns the prefix that is added to every path. It is empty or starts with a slash.
func (s *Session) Chroot() string { return s.chroot }

// Done is closed when the session has ended.
func (s *Session) Done() <-chan struct{} { return s.done }

// Err returns ErrExpired or ErrClosed when the session has ended, and nil before that.
func (s *Session) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Connected reports whether the session has a connection that is not known to be broken.
func (s *Session) Connected() bool { return s.connected.Load() }

// ConnectionError returns the error of the last connection attempt, or nil if it succeeded.
func (s *Session) ConnectionError() error { return s.dialer.lastError() }

// ConnectionCount returns the number of connections that the session has made. If two calls return the same number,
// there was no reconnect between them.
func (s *Session) ConnectionCount() int64 { return s.connections.Load() }

// Silence returns how long ZooKeeper has not responded. The time is measured from the start of the last request that
// got a response. The server restarted its session timer when that request arrived. As long as the result is shorter
// than Timeout, the session therefore cannot have expired.
func (s *Session) Silence() time.Duration {
	return time.Since(s.started) - time.Duration(s.lastResponse.Load())
}

// SilenceLimit returns two thirds of the session timeout. Work that depends on the session must stop when Silence
// reaches this limit, so that it stops before the session can expire.
func (s *Session) SilenceLimit() time.Duration { return s.Timeout() * 2 / 3 }

// Close ends the session and waits for its goroutines. A reachable server deletes the ephemeral nodes at once. Otherwise
// Close takes a few seconds, and the nodes remain until the session expires. Close may be called more than once.
func (s *Session) Close() {
	s.end(ErrClosed)
	s.conn.Close()
	s.dialer.closeConn() // Otherwise the library would wait for an unresponsive server.
	s.goroutines.Wait()
}

// end ends the session. Only the first call has an effect.
func (s *Session) end(cause error) {
	// Stop the dialer first. Otherwise the library would start a new session and send the queued requests in it.
	s.dialer.stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return
	}
	s.err = cause
	clear(s.watches)
	s.connected.Store(false)
	close(s.done)
}

// handleEvent runs on the library's goroutine and must not block.
func (s *Session) handleEvent(event zk.Event) {
	if event.Type != zk.EventSession {
		s.notify(event)
		return
	}
	switch event.State { //nolint:exhaustive // The other states are intermediate.
	case zk.StateConnecting:
		if err := s.ConnectionError(); err != nil && s.Err() == nil && time.Since(s.lastWarning) >= reportInterval {
			s.lastWarning = time.Now()
			s.log.Warn("failed to connect to ZooKeeper; retrying", "zookeeper", s.cfg.Address, "error", err)
		}
	case zk.StateHasSession:
		s.handleGrant(s.dialer.lastGrant())
	case zk.StateDisconnected:
		if s.connected.Swap(false) {
			s.log.Info("ZooKeeper connection lost", "session", s.ID(), "server", event.Server)
		}
	case zk.StateExpired:
		s.log.Warn("ZooKeeper session expired", "session", s.ID())
		if !s.cfg.Renew {
			s.end(ErrExpired)
		}
	}
}

// handleGrant records that a server has accepted the session on a new connection.
func (s *Session) handleGrant(granted grant) {
	s.mu.Lock()
	previous := s.grant.session
	if previous == 0 || s.cfg.Renew {
		s.grant = granted
	}
	s.mu.Unlock()
	if previous != 0 && previous != granted.session && !s.cfg.Renew {
		// The library has started a new session, although stopping the dialer should prevent that. Treat this Session
		// as expired, because its writes must never be sent in a different ZooKeeper session.
		s.end(ErrExpired)
		return
	}

	s.recordResponse(granted.requested)
	s.connections.Add(1)
	s.connected.Store(true)
	if previous != granted.session {
		s.log.Info("ZooKeeper session established", "session", s.ID(), "timeout", granted.timeout.String())
	}
	if previous == 0 {
		close(s.established)
	}
}

// heartbeat sends small requests until the session ends, so that an idle session is not mistaken for an unresponsive
// server.
func (s *Session) heartbeat(ctx context.Context) {
	select {
	case <-s.established:
	case <-s.done:
		return
	}
	interval := s.Timeout() / heartbeatsPerTimeout
	// The heartbeat interval is measured from the start of the previous request. If that request had to wait for a
	// reconnect, the next request is therefore sent immediately.
	start := time.Now()
	for {
		select {
		case <-s.done:
			return
		case <-time.After(interval - time.Since(start)):
		}
		start = time.Now()
		_ = s.once(ctx, func() error { // The error can be ignored: Silence keeps growing if there is no response.
			_, _, err := s.conn.Exists(s.full("/"))
			return err
		})
	}
}

// recordResponse records the start time of a request that got a response.
func (s *Session) recordResponse(start time.Time) {
	at := int64(start.Sub(s.started))
	for {
		old := s.lastResponse.Load()
		if at <= old || s.lastResponse.CompareAndSwap(old, at) {
			return
		}
	}
}

// full prepends the chroot to a path.
func (s *Session) full(path string) string {
	if s.chroot != "" && path == "/" {
		return s.chroot
	}
	return s.chroot + path
}

// once sends one request. The client library does not support cancellation, so the request may still be applied after
// ctx ends.
func (s *Session) once(ctx context.Context, call func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	result := make(chan error, 1)
	start := time.Now()
	s.mu.Lock()
	if s.err == nil { // The lock ensures that Close waits for this goroutine.
		s.goroutines.Go(func() {
			err := translate(call())
			if err == nil || IsResponse(err) {
				s.recordResponse(start)
			}
			result <- err
		})
	}
	s.mu.Unlock()

	select {
	case err := <-result:
		if errors.Is(err, ErrLost) && s.Err() != nil {
			return s.Err() // the end of the session explains the lost connection
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.done:
		return s.Err()
	}
}

// do sends a request. It retries if the request was not sent, or if the request is idempotent and its response was lost.
func (s *Session) do(ctx context.Context, op, path string, idempotent bool, call func() error) error {
	for {
		err := s.once(ctx, call)
		retriable := errors.Is(err, errUnreachable) || idempotent && errors.Is(err, ErrLost)
		switch {
		case err == nil:
			return nil
		case retriable && !s.cfg.failFast:
			continue
		case errors.Is(err, ErrDenied):
			err = s.cfg.Security.denied(s.cfg.Address, err)
		case retriable, errors.Is(err, context.DeadlineExceeded):
			err = s.explain(err)
		}
		return &OpError{Op: op, Path: path, Err: err}
	}
}

// explain adds the cause of the last failed connection attempt to err. The client library reports only that no server
// is reachable, and not why.
func (s *Session) explain(err error) error {
	if cause := s.ConnectionError(); cause != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

// debugLogger logs the library's messages, which repeat every second during an outage, at debug level.
type debugLogger struct{ log hclog.Logger }

// Printf implements zk.Logger.
func (l debugLogger) Printf(format string, args ...any) {
	if l.log.IsDebug() {
		l.log.Debug("ZooKeeper client library message", "message", fmt.Sprintf(format, args...))
	}
}
