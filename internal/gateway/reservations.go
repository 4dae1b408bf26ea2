package gateway

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/gateway/budget"
	"github.com/causeway-mirror/causeway/internal/network"
)

// memoryError is the reason for closing a connection to stay within the memory limit.
type memoryError struct {
	purpose purpose
	cause   error
}

// Error names the budget and the reason.
func (e *memoryError) Error() string { return fmt.Sprintf("budget %s: %v", e.purpose, e.cause) }

// reservations is the memory that one connection has reserved. A function that fails need not release its bytes, because
// every error ends the connection, and close releases the rest.
type reservations struct {
	shared   *memory
	accounts [purposes]*budget.Account
	window   *network.Window[pendingRequest]

	// request is the part of decodedRequests that belongs to the request that is being forwarded, and retained is the part
	// of that which is needed until the response. Only the goroutine of the requests uses them.
	request, retained int

	mu    sync.Mutex // guards the field below, and serializes the reservations from connectionState
	state [stateParts]int
}

// statePart is a user of the budget connectionState.
type statePart int

const (
	tlsState statePart = iota
	handoffState
	sequenceState
	stateParts
)

// open returns the reservations of a new connection. fail must close the connection.
func (m *memory) open(window *network.Window[pendingRequest], fail func(error)) *reservations {
	r := &reservations{shared: m, window: window}
	for use := range purposes {
		r.accounts[use] = m.pools[use].Open(func() { fail(&memoryError{use, budget.ErrEvicted}) })
	}
	return r
}

// close releases all memory. The goroutines of the connection have ended.
func (r *reservations) close() {
	for _, account := range r.accounts {
		account.ReleaseAll()
	}
}

func (r *reservations) reserve(ctx context.Context, use purpose, n int) error {
	account := r.accounts[use]
	if use == requestFrames || use == decodedRequests {
		if account.TryReserve(n) {
			return nil
		}
		// When memory is scarce, a connection gets it for only one request. That costs the client little, because a broker
		// processes the requests of a connection one at a time.
		if !r.window.AwaitEmpty() {
			return net.ErrClosed
		}
	}

	err := account.Reserve(ctx, n)
	if err == nil || ctx.Err() != nil {
		return err
	}
	return &memoryError{use, fmt.Errorf("reserve %d bytes of at most %d: %w", account.Used()+n, r.shared.pools[use].Largest(), err)}
}

// retain reserves memory until the client has the response to the current request.
func (r *reservations) retain(ctx context.Context, n int) error {
	if err := r.reserve(ctx, decodedRequests, n); err != nil {
		return err
	}
	r.request += n
	r.retained += n
	return nil
}

// releaseEarly states that n of the retained bytes are needed only until the request is sent.
func (r *reservations) releaseEarly(n int) { r.retained -= n }

// takeRetained returns the retained bytes of the current request. The caller must release them after the response.
func (r *reservations) takeRetained() int {
	n := r.retained
	r.request -= n
	r.retained = 0
	return n
}

// around returns a forwarder that reserves the entry of each request, and releases what the response does not need.
func (r *reservations) around(forward forwarder) forwarder {
	return func(ctx context.Context, pending pendingRequest, head []byte, left int) error {
		err := r.retain(ctx, inFlightBytes)
		if err == nil {
			err = forward(ctx, pending, head, left)
		}
		r.accounts[requestFrames].ReleaseAll()
		r.accounts[decodedRequests].Release(r.request)
		r.request = 0
		r.retained = 0
		return pending.explain(err)
	}
}

// growState raises the reservation for a part of the connection's state to a size. The reservation never shrinks,
// because Go's maps do not shrink either.
func (r *reservations) growState(ctx context.Context, part statePart, size int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if size <= r.state[part] {
		return nil
	}
	if err := r.reserve(ctx, connectionState, size-r.state[part]); err != nil {
		return err
	}
	r.state[part] = size
	return nil
}

// tryGrowState is like growState, for state that the connection can do without.
func (r *reservations) tryGrowState(part statePart, size int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if size > r.state[part] && r.accounts[connectionState].TryReserve(size-r.state[part]) {
		r.state[part] = size
	}
	return size <= r.state[part]
}

// progressBytes is the part of a buffered frame that a peer must transfer in each budget.StallTimeout while other
// connections wait for memory.
const progressBytes = 512 << 10

// readFrame reads the rest of a frame, whose memory has been reserved.
func (r *reservations) readFrame(use purpose, from *network.Frames, head []byte, left int) ([]byte, error) {
	frame := make([]byte, len(head)+left)
	copy(frame, head)
	for part := range slices.Chunk(frame[len(head):], progressBytes) {
		if _, err := io.ReadFull(from, part); err != nil {
			return nil, fmt.Errorf("read a frame: %w", err)
		}
		r.accounts[use].Progress()
	}
	return frame, nil
}

// writeResponse writes a frame that is reserved in responseFrames.
func (r *reservations) writeResponse(to *network.Frames, frame []byte, timeout time.Duration) error {
	began := time.Now()
	for part := range slices.Chunk(frame, progressBytes) {
		r.accounts[responseFrames].Progress()
		if err := to.Send(part, timeout-time.Since(began)); err != nil {
			return err
		}
	}
	return nil
}

// writeRequest writes the frame of the current request.
func (r *reservations) writeRequest(to *network.Frames, frame []byte) error {
	for part := range slices.Chunk(frame, progressBytes) {
		if _, err := to.Write(part); err != nil {
			return err
		}
		r.accounts[requestFrames].Progress()
		r.accounts[decodedRequests].Progress()
	}
	return nil
}

// maxShareFetchBytes returns the limit for the records in a ShareFetch response, which is buffered. Clients ask for 50 MiB
// by default. Rejecting the response would count as a delivery attempt for its records.
func (m *memory) maxShareFetchBytes() int32 {
	return int32(min(m.pools[responseFrames].Largest()/4, 1<<30))
}
