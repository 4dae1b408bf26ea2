package wire

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/network"
)

// control is the client's shared connection to one address. One caller dials at a time, and the others wait for the
// result. After a failed dial, callers get the same error immediately until the backoff ends.
type control struct {
	dialLock chan struct{} // held while dialing; guards the fields wait, until and last

	wait  *backoff.Backoff
	until time.Time
	last  error

	rejected atomic.Bool // the latest dial has failed with errclass.Rejected

	mu     sync.Mutex
	conn   *Conn
	cancel context.CancelFunc // cancels the dial in progress
	closed bool
}

func newControl(cfg Config) *control {
	return &control{
		dialLock: make(chan struct{}, 1),
		wait:     backoff.New(cfg.RedialBackoff, cfg.RedialLimit),
	}
}

// control returns the shared connection to a broker, and dials if necessary.
func (c *Client) control(ctx context.Context, broker Broker, timeout time.Duration) (*Conn, error) {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil, &LinkError{
			Op:      opConnect,
			Cluster: c.cluster.Label(),
			Broker:  broker.ID,
			Addr:    broker.Addr,
			Err:     ErrClosed,
		}
	}

	ctl := c.controls[broker.Addr]
	if ctl == nil {
		ctl = newControl(c.cfg)
		c.controls[broker.Addr] = ctl
	}
	c.mu.Unlock()
	if conn := ctl.live(); conn != nil {
		return conn, nil
	}

	select {
	case ctl.dialLock <- struct{}{}:
		defer func() { <-ctl.dialLock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	if conn := ctl.live(); conn != nil {
		return conn, nil
	}
	if time.Now().Before(ctl.until) {
		return nil, ctl.last
	}

	conn, err := ctl.open(ctx, func(ctx context.Context) (*Conn, error) {
		return c.dial(ctx, broker.ID, broker.Addr, timeout)
	})
	ctl.rejected.Store(errclass.Rejected(err))
	switch {
	case err == nil:
		ctl.wait.Reset()
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, ErrClosed):
		return nil, &LinkError{
			Op:      opConnect,
			Cluster: c.cluster.Label(),
			Broker:  broker.ID,
			Addr:    broker.Addr,
			Err:     ErrClosed,
		}
	case !errors.Is(err, network.ErrSilent):
		ctl.last = err
		ctl.until = time.Now().Add(ctl.wait.Next())
		c.log.Debug("failed to connect to broker",
			"broker", broker.ID, "addr", broker.Addr, "error", err, "failures", ctl.wait.Failures())
	}
	return conn, err
}

// open connects to the broker, with a context that the close method can cancel.
func (k *control) open(ctx context.Context, dial func(context.Context) (*Conn, error)) (*Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k.mu.Lock()
	if k.closed {
		k.mu.Unlock()
		return nil, ErrClosed
	}

	k.cancel = cancel
	k.mu.Unlock()
	conn, err := dial(ctx)
	k.mu.Lock()
	k.cancel = nil
	closed := k.closed
	if err == nil && !closed {
		k.conn = conn
	}
	k.mu.Unlock()
	if !closed {
		return conn, err
	}
	if err == nil {
		conn.Close()
	}
	return nil, ErrClosed
}

// live returns the connection if it is open, and nil otherwise.
func (k *control) live() *Conn {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.conn == nil || k.conn.Err() != nil {
		return nil
	}
	return k.conn
}

// close closes the connection or cancels the dial in progress, and waits for it to end.
func (k *control) close() {
	k.mu.Lock()
	k.closed = true
	if k.cancel != nil {
		k.cancel()
	}
	conn := k.conn
	k.mu.Unlock()
	k.dialLock <- struct{}{} // wait for a dial in progress to return
	<-k.dialLock
	if conn != nil {
		conn.Close()
	}
}
