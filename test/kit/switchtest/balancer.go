package switchtest

import (
	"bufio"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
)

// Balancer is a TCP load balancer for plaintext Kafka connections. The connections of each client ID take turns among the
// backends, so every client uses all gateways. The balancer skips a backend that refuses the connection.
type Balancer struct {
	goroutines sync.WaitGroup

	mu    sync.Mutex
	muted map[string][]*atomic.Bool // by client ID, for each connection so far
}

// DropResponses discards all further responses on the existing connections of a client.
func (b *Balancer) DropResponses(clientID string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, muted := range b.muted[clientID] {
		muted.Store(true)
	}
}

// listen serves an address until ctx is canceled.
func (b *Balancer) listen(ctx context.Context, address string, backends []string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	b.goroutines.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			b.goroutines.Go(func() { b.forward(ctx, client, backends) })
		}
	})
	return nil
}

func (b *Balancer) forward(ctx context.Context, client net.Conn, backends []string) {
	defer client.Close()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })()
	requests, responses := bufio.NewReader(client), &responseWriter{to: client}
	id := peekClientID(requests)
	b.mu.Lock()
	turn := len(b.muted[id])
	b.muted[id] = append(b.muted[id], &responses.muted)
	b.mu.Unlock()
	for i := range backends {
		backend, err := net.Dial("tcp", backends[(turn+i)%len(backends)])
		if err != nil {
			continue
		}
		b.goroutines.Go(func() {
			defer backend.Close()
			_, _ = io.Copy(backend, requests) // any error ends the connection
		})
		if _, err = io.Copy(responses, backend); err != nil { // passes a reset on, as a Kubernetes Service does
			_ = client.(*net.TCPConn).SetLinger(0) //nolint:errcheck,forcetypeassert // the listener is a TCP listener
		}
		return
	}
}

// peekClientID returns the client ID of the first request, or "" if the connection ends before it.
func peekClientID(r *bufio.Reader) string {
	const start = 14 // after the size, the API key, the version, the correlation ID and the length of the client ID
	header, err := r.Peek(start)
	if err != nil {
		return ""
	}
	header, _ = r.Peek(start + max(0, int(int16(binary.BigEndian.Uint16(header[start-2:])))))
	return string(header[start:])
}

// responseWriter discards its data while it is muted.
type responseWriter struct {
	to    io.Writer
	muted atomic.Bool
}

func (w *responseWriter) Write(p []byte) (int, error) {
	if w.muted.Load() {
		return len(p), nil
	}
	return w.to.Write(p)
}
