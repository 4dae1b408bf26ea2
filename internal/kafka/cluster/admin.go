package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// ErrClosed is returned by calls on a closed Admin.
var ErrClosed = errors.New("the admin client is closed")

// Admin sends admin requests to one cluster. It connects on the first call and reconnects after a failure, reading
// certificates and passwords again each time.
//
// All methods are safe for concurrent use, but calls run one at a time. Admin requests are rare, and this way an
// unresponsive broker has only one request in flight. Any returned error can be passed to Classify.
type Admin struct {
	cfg       Config
	log       hclog.Logger
	semaphore chan struct{} // acquired while a call is running
	// metadataDelay is how long a broker may take to learn about partitions that the controller has created.
	metadataDelay time.Duration

	calls sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	current *session
	closed  bool
	topic   string // see SetBootstrapTopic
}

// NewAdmin returns an Admin without connecting. An invalid configuration is reported by the first call.
func NewAdmin(cfg Config, log hclog.Logger) *Admin {
	return &Admin{cfg: cfg.withSharedLogin(), log: log, semaphore: make(chan struct{}, 1), metadataDelay: 5 * time.Second}
}

// SetBootstrapTopic names the topic whose metadata the Admin requests to find the brokers when it connects. Without such
// a topic, the Admin requests all topics and keeps their metadata in memory, which is expensive on a large cluster.
//
// The topic need not exist, but the principal should be allowed to describe it. A broker before Kafka 0.11 may create
// the topic, so take the name from wire.Metadata.BootstrapTopic. An empty name is ignored.
func (a *Admin) SetBootstrapTopic(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.topic = cmp.Or(name, a.topic)
}

// Close aborts running calls, waits for them to return and closes the connections. It is idempotent.
func (a *Admin) Close() error {
	a.mu.Lock()
	a.closed = true
	current := a.current
	a.current = nil
	a.mu.Unlock()
	if current != nil {
		current.dialer.abort()
	}
	a.calls.Wait()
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
func do[T any](ctx context.Context, a *Admin, operation string, call func(*session) (T, error)) (T, error) {
	var got result[T]
	select {
	case a.semaphore <- struct{}{}:
	case <-ctx.Done():
		return got.value, fmt.Errorf("%s on %s: %w", operation, a.cfg.Label(), ctx.Err())
	}
	done := make(chan result[T], 1)
	if !a.startCall(func() {
		defer func() { <-a.semaphore }()
		var r result[T]
		r.err = a.attempt(ctx, func(s *session) (err error) {
			r.value, err = call(s)
			return err
		})
		done <- r
	}) {
		<-a.semaphore
		return got.value, fmt.Errorf("%s on %s: %w", operation, a.cfg.Label(), ErrClosed)
	}
	select {
	case got = <-done:
	case <-ctx.Done():
		got.err = ctx.Err()
	}
	if got.err != nil {
		return got.value, fmt.Errorf("%s on %s: %w", operation, a.cfg.Label(), withKafkaNames(explainUnsupported(got.err)))
	}
	return got.value, nil
}

// startCall runs call in a goroutine. It returns false if the Admin is closed.
func (a *Admin) startCall(call func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return false
	}
	a.calls.Go(call) // Close waits for this goroutine
	return true
}

// attempt runs a call with the current sarama client (the session). If an existing session no longer works, for example
// after a broker restart or a password rotation, attempt retries once in a new session.
func (a *Admin) attempt(ctx context.Context, call func(*session) error) error {
	s, fresh, err := a.session(ctx)
	if err != nil {
		return err
	}
	if err = a.runInSession(ctx, s, call); err == nil || fresh || ctx.Err() != nil || !stale(err) {
		return err
	}
	a.log.Debug("admin connection failed; reconnecting", "cluster", a.cfg.Name, "error", withKafkaNames(err))
	if s, _, err = a.session(ctx); err != nil {
		return err
	}
	return a.runInSession(ctx, s, call)
}

// runInSession runs a call. If the call fails with a connection or authentication error, it discards the sarama client,
// so that the next call reconnects.
func (a *Admin) runInSession(ctx context.Context, s *session, call func(*session) error) error {
	stop := context.AfterFunc(ctx, s.dialer.abort)
	defer stop()
	err := call(s)
	if err != nil && (stale(err) || s.dialer.broken()) {
		a.drop(s)
	}
	return err
}

// stale reports whether the error err might go away if the call is retried with a new sarama client and new
// connections.
func stale(err error) bool {
	class := Classify(err)
	return class == Unreachable || class == Authentication
}

// session returns the current session, or opens one. fresh is true if the session was just opened.
func (a *Admin) session(ctx context.Context) (s *session, fresh bool, err error) {
	a.mu.Lock()
	s = a.current
	a.mu.Unlock()
	if s != nil && !s.dialer.broken() && s.dialer.idleConnectionsRespond() {
		return s, false, nil
	}
	if s != nil {
		a.drop(s)
	}
	s, err = a.open(ctx)
	return s, true, err
}

// open creates a session. Calling Close or canceling ctx aborts the connection attempt.
func (a *Admin) open(ctx context.Context) (*session, error) {
	cfg, err := a.cfg.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{dialer: newSessionDialer(hclog.WithContext(ctx, a.log, "cluster", a.cfg.Name), a.cfg)}
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		s.dialer.abort()
		return nil, ErrClosed
	}
	a.current = s
	topic := a.topic
	a.mu.Unlock()
	stop := context.AfterFunc(ctx, s.dialer.abort)
	defer stop()
	if err := s.connect(cfg, topic); err != nil {
		a.drop(s)
		return nil, err
	}
	return s, nil
}

// drop closes s if it is still the current session.
func (a *Admin) drop(s *session) {
	a.mu.Lock()
	owned := a.current == s
	if owned {
		a.current = nil
	}
	a.mu.Unlock()
	if owned { // otherwise Admin.Close has taken the session and is responsible for closing it
		s.close()
	}
}
