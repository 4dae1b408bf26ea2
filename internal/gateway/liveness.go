package gateway

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// livenessTimeout limits one test of a broker.
const livenessTimeout = 2 * time.Second

// liveness tests whether brokers hang, over connections that no client can stall.
type liveness struct {
	running sync.WaitGroup
	// test returns false if a broker hangs. It is set by follower.run.
	test func(to cluster.Config, address string) bool

	mu     sync.Mutex // guards the fields below
	active map[string]bool
	passed map[string]time.Time // when the latest successful test of each address began
}

// respondedSince reports whether a broker has passed a test that began after a time. Otherwise it starts a test, and
// does not wait for it.
func (l *liveness) respondedSince(since time.Time, to cluster.Config, address string) bool {
	broker := to.Proxy.Qualify(address)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.passed[broker].Before(since) {
		return true
	}
	if l.active[broker] || time.Now().Before(since) {
		return false
	}

	l.active[broker] = true
	l.running.Go(func() {
		began := time.Now()
		passed := l.test(to, address)
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.active, broker)
		if passed {
			l.passed[broker] = began
		}
	})
	return false
}

// start allows tests until ctx is canceled, and returns a function that waits for their end.
func (l *liveness) start(ctx context.Context) (wait func()) {
	l.active = map[string]bool{}
	l.passed = map[string]time.Time{}
	l.test = func(to cluster.Config, address string) bool { return reacts(ctx, to, address) }
	return l.running.Wait
}

// reacts sends ApiVersions, which needs no login. A refused or closed connection also counts as a reaction, because a
// client can use up the broker's connection quota for the gateway's address.
func reacts(ctx context.Context, to cluster.Config, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, livenessTimeout)
	defer cancel()
	conn, err := to.Dial(ctx, address)
	if err != nil {
		return ctx.Err() == nil && endedByBroker(err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })

	_, frame := ownRequest(&kmsg.ApiVersionsRequest{}, 0)
	if _, err = conn.Write(frame); err == nil {
		_, err = conn.Read(make([]byte, 1)) // the content of the response does not matter
	}
	return ctx.Err() == nil && (err == nil || endedByBroker(err))
}

// endedByBroker reports whether the broker's host has refused, reset or closed a connection. Other errors, such as "no
// route to host", show nothing about a broker that may still append a batch.
func endedByBroker(err error) bool {
	if _, isLookup := errors.AsType[*net.DNSError](err); isLookup { // a name server can also refuse a connection
		return false
	}
	if _, isProxy := errors.AsType[*cluster.ProxyError](err); isProxy { // so can a proxy
		return false
	}
	closed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.EPIPE)
	return closed || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
}
