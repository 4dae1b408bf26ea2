package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// Handle serves one connection. When the context "stop" is canceled, the handler must stop reading requests, finish the
// in-flight requests and return. When ctx is canceled, it must return immediately. Serve closes the connection
// afterwards.
type Handle func(ctx, stop context.Context, conn net.Conn)

// Serve accepts connections and handles each in its own goroutine, until ctx is canceled. It then closes the listener,
// gives in-flight requests the drain time to complete, and returns when all connections are closed. It returns an error
// if the listener is closed unexpectedly. Other accept errors, such as too many open files, are retried.
func Serve(ctx context.Context, l *Listener, drain time.Duration, handle Handle) error {
	work, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	stop, stopAll := context.WithCancel(ctx)
	defer stopAll()
	closing := context.AfterFunc(ctx, func() { _ = l.Close() })
	defer closing()
	var conns sync.WaitGroup
	err := accept(ctx, l, func(c net.Conn) {
		conns.Go(func() {
			defer c.Close() // the handler has already reported any error
			handle(work, stop, c)
		})
	})
	stopAll()
	force := time.AfterFunc(drain, abort)
	defer force.Stop()
	conns.Wait()
	return err
}

// accept passes new connections to handle until ctx is canceled or the listener is closed.
func accept(ctx context.Context, l *Listener, handle func(net.Conn)) error {
	const pause = 50 * time.Millisecond
	for {
		c, err := l.Accept()
		switch {
		case err == nil:
			handle(c)
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the listener was closed for shutdown
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on %s: %w", l.Addr(), err)
		default: // probably temporary, such as too many open files
			backoff.Sleep(ctx, pause)
		}
	}
}
