package wire

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// errCancelled is returned by Conn.lock when the caller's cancel channel is closed. Conn.lock takes no context, so it
// cannot return a context error.
var errCancelled = errors.New("cancelled")

// Call sends a request in the highest version that both sides support and waits for the response. If ctx ends first,
// the connection stays usable and discards the response. The caller must check the error codes in the response.
func (c *Conn) Call(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if err := c.setVersion(req); err != nil {
		return nil, err
	}
	return c.call(ctx, withoutAutoCreation(req))
}

func (c *Conn) setVersion(req kmsg.Request) error {
	v := c.versions.of(req)
	if v < 0 {
		return fmt.Errorf("cannot send %s request to %s: %w", kmsg.NameForKey(req.Key()), c.client.Label(), ErrUnsupported)
	}
	req.SetVersion(v)
	return nil
}

// pipeline is like Call, but returns when the request is written. The rules of Conn.Produce apply to done and to the
// error. The response is never nil.
func pipeline[R kmsg.Response](ctx context.Context, c *Conn, req kmsg.Request, done func(R, error)) error {
	if err := c.setVersion(req); err != nil {
		return err
	}
	w := c.newWaiter(req)
	w.done = func(err error) { done(w.resp.(R), err) } //nolint:errcheck,forcetypeassert // the request determines the type
	return c.submit(ctx, w, req)
}

// call is like Call, but uses the version that is set in req.
func (c *Conn) call(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	w := c.newWaiter(req)
	if err := c.submit(ctx, w, req); err != nil {
		return nil, err
	}
	return c.wait(ctx, w)
}

// callLocked is like call, but the caller already holds the write lock, sem.
func (c *Conn) callLocked(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	w := c.newWaiter(req)
	if err := c.sendLocked(w, req); err != nil {
		return nil, err
	}
	return c.wait(ctx, w)
}

func (c *Conn) newWaiter(req kmsg.Request) *waiter {
	w := &waiter{key: req.Key(), timeout: c.cfg.RequestTimeout, resp: req.ResponseKind(), ready: make(chan struct{})}
	switch r := req.(type) {
	case *kmsg.FetchRequest:
		w.timeout += time.Duration(max(r.MaxWaitMillis, 0)) * time.Millisecond
	case kmsg.TimeoutRequest:
		w.timeout += time.Duration(max(r.Timeout(), 0)) * time.Millisecond
	}
	return w
}

func (c *Conn) submit(ctx context.Context, w *waiter, req kmsg.Request) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := c.lock(ctx.Done()); err != nil {
		if errors.Is(err, errCancelled) {
			return ctx.Err()
		}
		return err
	}
	defer c.unlock()
	return c.sendLocked(w, req)
}

func (c *Conn) sendLocked(w *waiter, req kmsg.Request) error {
	c.corr++
	w.corr = c.corr
	w.size = c.out.request(c.format, req, w.corr)
	return c.writeLocked(w)
}

// writeLocked adds w to the in-flight queue and writes the request that is encoded in c.out. A write error is not
// returned: once w is queued, the reader goroutine delivers the failure in request order.
func (c *Conn) writeLocked(w *waiter) error {
	if err := c.push(w); err != nil {
		c.out.reset()
		return err
	}
	err := c.out.flush()
	if err != nil {
		c.fail("cannot send "+kmsg.NameForKey(w.key)+" request", err)
	}
	c.mu.Lock()
	w.written = true
	c.cond.Broadcast()
	c.mu.Unlock()
	return nil
}

func (c *Conn) wait(ctx context.Context, w *waiter) (kmsg.Response, error) {
	select {
	case <-w.ready:
	case <-ctx.Done():
		if c.abandon(w) {
			return nil, ctx.Err()
		}
		<-w.ready
	}
	if w.err != nil {
		return nil, w.err
	}
	return w.resp, nil
}

// abandon records that the caller has stopped waiting for w. It returns false if w has already completed.
func (c *Conn) abandon(w *waiter) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.finished {
		return false
	}
	w.abandoned = true
	if w.pool != nil && !w.taken {
		w.pool.Budget().Return(w.reserved)
	}
	return true
}

// lock acquires the write lock (sem), waits for any throttle to end, and re-authenticates if that is due. If lock
// returns nil, the caller must call unlock.
func (c *Conn) lock(cancel <-chan struct{}) error {
	select {
	case c.sem <- struct{}{}:
	case <-c.failed:
		return c.Err()
	case <-cancel:
		return errCancelled
	}
	if err := c.readyLocked(cancel); err != nil {
		c.unlock()
		return err
	}
	return nil
}

func (c *Conn) unlock() { <-c.sem }

func (c *Conn) readyLocked(cancel <-chan struct{}) error {
	for d := c.Throttled(); d > 0; d = c.Throttled() {
		if err := c.pause(d, cancel); err != nil {
			return err
		}
	}
	if err := c.Err(); err != nil {
		return err
	}
	if c.login.renew == nil || time.Now().Before(c.login.due) {
		return nil
	}
	if err := c.login.renew(); err != nil {
		c.fail("cannot re-authenticate", err)
		return c.Err()
	}
	return nil
}

func (c *Conn) pause(d time.Duration, cancel <-chan struct{}) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-c.failed:
		return c.Err()
	case <-cancel:
		return errCancelled
	}
}

// drainLocked waits until no request is in flight. The request timeouts limit the wait.
func (c *Conn) drainLocked() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.waiting.head != nil && c.err == nil {
		c.cond.Wait()
	}
	return c.err
}
