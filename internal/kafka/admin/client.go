package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
)

// Client sends admin requests to one cluster. It connects on the first call and reconnects after a failure, reading
// certificates and passwords again each time.
//
// All methods are safe for concurrent use, but calls run one at a time. Client requests are rare, and this way an
// unresponsive broker has only one request in flight. Any returned error can be passed to errclass.Of.
type Client struct {
	cfg       cluster.Config
	log       hclog.Logger
	semaphore chan struct{} // acquired while a call is running
	// metadataDelay is how long a broker may take to learn about partitions that the controller has created.
	metadataDelay time.Duration

	shared  *SharedReads
	calls   sync.WaitGroup
	closing chan struct{} // closed by Close

	mu      sync.Mutex // guards the fields below
	current *session
	closed  bool
	topic   string // see SetBootstrapTopic
}

// New returns a Client without connecting. An invalid configuration is reported by the first call.
func New(cfg cluster.Config, log hclog.Logger) *Client {
	return &Client{
		cfg:           cfg.WithSharedLogin(),
		log:           log,
		semaphore:     make(chan struct{}, 1),
		metadataDelay: 5 * time.Second,
		shared:        NewSharedReads(),
		closing:       make(chan struct{}),
	}
}

// Share makes the client share requests with the other clients of its cluster; see ConfigsSince. Call it before any other
// method. All those clients must have the same principal.
func (c *Client) Share(reads *SharedReads) { c.shared = reads }

// SetBootstrapTopic names the topic whose metadata the Client requests to find the brokers when it connects. Without such
// a topic, the Client requests all topics and keeps their metadata in memory, which is expensive on a large cluster.
//
// The topic need not exist, but the principal should be allowed to describe it. A broker before Kafka 0.11 may create
// the topic, so take the name from wire.Metadata.BootstrapTopic. An empty name is ignored.
func (c *Client) SetBootstrapTopic(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.topic = cmp.Or(name, c.topic)
}

// Close aborts running calls, waits for them to return and closes the connections. It is idempotent.
func (c *Client) Close() error {
	c.mu.Lock()
	if !c.closed {
		close(c.closing)
	}
	c.closed = true
	current := c.current
	c.current = nil
	c.mu.Unlock()
	if current != nil {
		current.dialer.Abort()
	}
	c.calls.Wait()
	if current != nil {
		current.close()
	}
	return nil
}

type result[T any] struct {
	value T
	err   error
}

// do runs a sarama call and returns early if ctx is canceled. sarama does not support contexts, so the call runs in its
// own goroutine. Canceling ctx closes the session's connections, which makes the call return shortly afterwards.
func do[T any](ctx context.Context, client *Client, operation string, call func(*session) (T, error)) (T, error) {
	var got result[T]
	// select chooses at random among ready cases, and the request could be sent before the connections are closed.
	if err := ctx.Err(); err != nil {
		return got.value, fmt.Errorf("%s on %s: %w", operation, client.cfg.Label(), err)
	}
	select {
	case client.semaphore <- struct{}{}:
	case <-ctx.Done():
		return got.value, fmt.Errorf("%s on %s: %w", operation, client.cfg.Label(), ctx.Err())
	}

	done := make(chan result[T], 1)
	started := client.startCall(func() {
		defer func() { <-client.semaphore }()
		var r result[T]
		r.err = client.attempt(ctx, func(s *session) (err error) {
			r.value, err = call(s)
			return err
		})
		done <- r
	})
	if !started {
		<-client.semaphore
		return got.value, fmt.Errorf("%s on %s: %w", operation, client.cfg.Label(), ErrClosed)
	}

	select {
	case got = <-done:
	case <-ctx.Done():
		got.err = ctx.Err()
	}
	if got.err != nil {
		return got.value, fmt.Errorf("%s on %s: %w",
			operation, client.cfg.Label(), withKafkaNames(explainUnsupported(got.err)))
	}
	return got.value, nil
}

// startCall runs call in a goroutine. It returns false if the Client is closed.
func (c *Client) startCall(call func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.calls.Go(call) // Close waits for this goroutine
	return true
}

// attempt runs a call with the current sarama client (the session). If an existing session no longer works, for example
// after a broker restart or a password rotation, attempt retries once in a new session.
func (c *Client) attempt(ctx context.Context, call func(*session) error) error {
	s, fresh, err := c.session(ctx)
	if err != nil {
		return err
	}
	err = c.runInSession(ctx, s, call)
	if err == nil || fresh || ctx.Err() != nil || !stale(err) {
		return err
	}
	c.log.Debug("admin connection failed; reconnecting", "cluster", c.cfg.Name, "error", withKafkaNames(err))
	if s, _, err = c.session(ctx); err != nil {
		return err
	}
	return c.runInSession(ctx, s, call)
}

// runInSession runs a call. If the call fails with a connection or authentication error, it discards the sarama client,
// so that the next call reconnects.
func (c *Client) runInSession(ctx context.Context, s *session, call func(*session) error) error {
	stop := context.AfterFunc(ctx, s.dialer.Abort)
	defer stop()
	err := call(s)
	if err != nil && (stale(err) || s.dialer.Broken()) {
		c.drop(s)
	}
	return err
}

// stale reports whether the error err might go away if the call is retried with a new sarama client and new
// connections.
func stale(err error) bool {
	class := errclass.Of(err)
	// sarama keeps a connection whose ApiVersions request has timed out. The late response then fails every other request.
	_, outOfStep := errors.AsType[sarama.PacketDecodingError](err)
	return class == errclass.Unreachable || class == errclass.Authentication || outOfStep
}

// session returns the current session, or opens one. fresh is true if the session was just opened.
func (c *Client) session(ctx context.Context) (s *session, fresh bool, err error) {
	c.mu.Lock()
	s = c.current
	c.mu.Unlock()
	if s != nil && !s.dialer.Broken() && s.dialer.IdleConnectionsRespond() {
		return s, false, nil
	}
	if s != nil {
		c.drop(s)
	}
	s, err = c.open(ctx)
	return s, true, err
}

// open creates a session. Calling Close or canceling ctx aborts the connection attempt.
func (c *Client) open(ctx context.Context) (*session, error) {
	cfg, err := c.cfg.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	dialer, err := cluster.NewDialer(hclog.WithContext(ctx, c.log, "cluster", c.cfg.Name), cfg)
	if err != nil {
		return nil, err
	}
	opened := &session{dialer: dialer}

	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		opened.dialer.Abort()
		return nil, ErrClosed
	}

	c.current = opened
	topic := c.topic
	c.mu.Unlock()
	stop := context.AfterFunc(ctx, opened.dialer.Abort)
	defer stop()
	if err := opened.connect(cfg, topic); err != nil {
		c.drop(opened)
		return nil, err
	}
	return opened, nil
}

// drop closes s if it is still the current session.
func (c *Client) drop(s *session) {
	c.mu.Lock()
	owned := c.current == s
	if owned {
		c.current = nil
	}
	c.mu.Unlock()
	if owned { // otherwise Client.Close has taken the session and is responsible for closing it
		s.close()
	}
}

// denied is like cluster.Identity.Denied, but reads the client certificate only after an authorization failure.
func (c *Client) denied(needed cluster.ACL, err error) error {
	if errclass.Of(err) != errclass.Authorization {
		return err
	}
	return c.cfg.Identity().Denied(needed, err)
}
