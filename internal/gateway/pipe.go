package gateway

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/gateway/budget"
	"github.com/causeway-mirror/causeway/internal/gateway/decodedsize"
	"github.com/causeway-mirror/causeway/internal/network"
)

var (
	errIdle  = errors.New("idle timeout")
	errMoved = errors.New("the broker's address has changed")
	// errResponse marks a response that could not be matched to its request or rewritten.
	errResponse = errors.New("invalid response")
)

// pipe is a client connection and its broker connection. One goroutine forwards requests and another forwards
// responses.
type pipe struct {
	gateway *Gateway
	origin  origin
	log     hclog.Logger
	cancel  context.CancelFunc
	client  *network.Frames
	window  *network.Window[pendingRequest]
	memory  *reservations

	upstream upstream        // set by run
	frames   *network.Frames // the broker connection; set by run
	address  string          // of that broker; set by run

	mu     sync.Mutex // guards the fields below
	broker net.Conn   // nil until the broker is connected
	ended  bool
	err    error // the first error on either connection
}

// abort closes both connections and wakes all waiting goroutines.
func (p *pipe) abort() {
	p.mu.Lock()
	p.ended = true
	broker := p.broker
	p.mu.Unlock()
	p.cancel()
	p.window.Close()
	_ = p.origin.raw.Close() // skips the TLS close_notify alert, which could block
	if broker != nil {
		_ = broker.Close()
	}
}

// reset is like abort, but discards the requests that the broker has not received yet. The broker also fails to send its
// next response, and then closes the connection without reading further requests.
func (p *pipe) reset() {
	p.mu.Lock()
	network.ResetOnClose(p.broker, true)
	p.mu.Unlock()
	p.abort()
}

// fail records err if it is the first error, and closes both connections.
func (p *pipe) fail(err error) {
	p.mu.Lock()
	if p.err == nil && !p.ended {
		p.err = err
	}
	p.mu.Unlock()
	p.abort()
}

// firstError returns the error that fail has recorded, or else err.
func (p *pipe) firstError(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.err, err)
}

// release returns the memory and the quota of a connection whose goroutines have ended.
func (p *pipe) release() {
	p.memory.close()
	cfg := &p.gateway.cfg
	switch quota := p.origin.raw.Release(); {
	case quota == network.AddressQuota:
		p.log.Warn("too many connections from one address; evicted a connection; raise --max-connections-per-address")
	case quota == network.TotalQuota && cfg.MaxConnections() == cfg.Connections.Total:
		p.log.Warn("too many connections; evicted a connection; raise --max-connections", "limit", cfg.MaxConnections())
	case quota == network.TotalQuota:
		p.gateway.memory.rejected.WithLabelValues(connectionsLabel).Inc()
		p.log.Warn("too many connections for the memory limit; evicted a connection; raise --memory",
			"limit", cfg.MaxConnections(), "memory_mib", cfg.Memory>>20)
	}
}

// logClose logs why a connection closed, and counts rejected requests.
func (p *pipe) logClose(err error) {
	rejected, isRejected := errors.AsType[*RequestError](err)
	_, isFrame := errors.AsType[*network.FrameError](err)
	exhausted, isMemory := errors.AsType[*memoryError](err)
	switch {
	case isMemory:
		p.gateway.memory.rejected.WithLabelValues(exhausted.purpose.String()).Inc()
		p.log.Warn("memory limit reached; closing connection; raise --memory if the client is legitimate",
			"memory_mib", p.gateway.cfg.Memory>>20, "error", err)
	case isRejected:
		p.gateway.metrics.rejected.Inc()
		p.log.Warn("rejected request; closing connection", "error", rejected)
	case isFrame:
		p.gateway.metrics.rejected.Inc()
		p.log.Debug("invalid frame size; closing connection", "error", err)
	case errors.Is(err, errResponse):
		p.log.Error("failed to forward response; closing connection", "error", err)
	case errors.Is(err, errSwapped):
		p.log.Error("wrong upstream cluster; closing connection", "error", err)
	case err != nil:
		p.log.Debug("connection closed", "error", err)
	}
}

// forwarder sends one request to the broker. head holds the bytes that were already read, and left is the number of
// unread bytes.
type forwarder func(ctx context.Context, a pendingRequest, head []byte, left int) error

// run forwards requests and responses until either side closes. It returns the cause, or nil for a normal close.
func (p *pipe) run(ctx context.Context, to upstream, forward forwarder) error {
	defer p.abort()
	p.upstream = to
	forward = withRawLogins(p, p.memory.around(forward))
	head := make([]byte, requestHead)
	left, pending, err := p.nextRequest(head)
	if err != nil {
		return err
	}
	// If a connection ends normally before its first response, franz-go assumes that TLS or SASL is missing, and fails its
	// buffered records. It retries after a reset, which is right if the broker is down or the clients have moved.
	network.ResetOnClose(p.origin.raw, true)
	broker, leave, err := p.dial(ctx) // connect only after the client has sent a valid Kafka request header
	if err != nil {
		return err
	}
	defer leave()
	p.frames = broker
	var responder sync.WaitGroup
	responder.Go(func() { p.fail(p.forwardResponses(ctx, broker)) })
	for err == nil {
		if err = forward(ctx, pending, head, left); err == nil {
			left, pending, err = p.nextRequest(head)
		}
	}
	if orderly(err) { // deliver the in-flight responses first
		giveUp := time.AfterFunc(p.gateway.cfg.IdleTimeout, p.abort)
		p.window.AwaitEmpty()
		giveUp.Stop()
		err = nil
	}
	p.fail(err)
	responder.Wait()
	return p.firstError(nil)
}

// orderly reports whether the request stream ended between two requests.
func orderly(err error) bool {
	return err == nil || errors.Is(err, io.EOF) || errors.Is(err, network.ErrStopped) || errors.Is(err, errIdle)
}

// nextRequest reads the start of the next request into head. left is the number of unread bytes in the frame.
func (p *pipe) nextRequest(head []byte) (left int, pending pendingRequest, err error) {
	idle := p.gateway.cfg.IdleTimeout
	for {
		left, err = p.client.Await(head, idle)
		if !errors.Is(err, network.ErrNoFrame) {
			break
		}
		if p.window.Idle() >= idle {
			return 0, pending, errIdle
		}
	}
	if err != nil {
		return left, pending, err
	}
	pending, err = parseRequest(head, p.gateway.allowed)
	return left, pending, err
}

// dial connects to the endpoint's broker, or to a bootstrap broker if that broker is not known. The caller must call
// leave when the connection has closed.
func (p *pipe) dial(ctx context.Context) (broker *network.Frames, leave func(), err error) {
	proxy := p.gateway
	addresses := make([]string, 0, len(p.upstream.cluster.Bootstrap))
	for _, i := range rand.Perm(len(p.upstream.cluster.Bootstrap)) {
		addresses = append(addresses, p.upstream.cluster.Bootstrap[i])
	}
	leave = func() {}
	if p.origin.index != bootstrapIndex {
		addresses = p.upstream.dir.register(p, p.origin.index, addresses)
		leave = func() { p.upstream.dir.unregister(p, p.origin.index) }
	}
	for _, at := range addresses {
		var conn net.Conn
		if conn, err = p.upstream.cluster.Dial(ctx, at); err != nil {
			proxy.metrics.dialErrors.Inc()
			p.log.Warn("failed to connect to broker", "error", err)
			continue
		}
		if err = p.attach(conn); err == nil && p.origin.index != bootstrapIndex && !p.upstream.dir.confirm(p, p.origin.index, at) {
			err = errMoved
		}
		if err != nil {
			break
		}
		p.address = at
		return network.NewFrames(conn, proxy.brokerLimits()), leave, nil
	}
	leave()
	return nil, nil, err
}

// attach stores the broker connection, or closes it if the client connection was aborted in the meantime.
func (p *pipe) attach(conn net.Conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		_ = conn.Close()
		return net.ErrClosed
	}
	// The Close of a TLS connection blocks for seconds if a client has filled the broker's socket.
	p.broker = network.Underlying(conn)
	return nil
}

// forwardUnchanged is the forwarder of a gateway that follows no route.
func (p *pipe) forwardUnchanged(_ context.Context, pending pendingRequest, head []byte, left int) error {
	if pending.tooNew {
		if _, err := io.CopyN(io.Discard, p.client, int64(left)); err != nil {
			return fmt.Errorf("read a request: %w", err)
		}
		_, frame := ownRequest(&kmsg.ApiVersionsRequest{}, pending.correlation)
		return p.send(pending, frame)
	}
	f := fields{Stream: p.client.Stream(p.frames, head, left)}
	defer f.Release()
	switch pending.key {
	case keyShareFetch:
		f.Skip(clientIDLength(head))
		limitShareFetch(&f, p.gateway.memory.maxShareFetchBytes())
	case keyProduce:
		f.Skip(clientIDLength(head))
		pending.noResponse = readProduce(&f, pending.version).acks == 0
	}
	if f.Err() != nil {
		return pending.malformed(f.Err())
	}
	if err := p.expect(pending, len(head)+left); err != nil {
		return err
	}
	return f.Finish()
}

// expect adds a request to the in-flight list. It must be called before the last bytes of the request are sent.
func (p *pipe) expect(a pendingRequest, size int) error {
	if !a.noResponse && a.own == nil {
		a.retained = p.memory.takeRetained()
	}
	if !a.noResponse && !p.window.Put(a) {
		return net.ErrClosed
	}
	p.gateway.metrics.countRequest(a.key)
	p.gateway.metrics.in.Add(float64(size))
	return nil
}

// send sends a buffered request to the broker.
func (p *pipe) send(a pendingRequest, frame []byte) error {
	if err := p.expect(a, len(frame)); err != nil {
		return err
	}
	return p.memory.writeRequest(p.frames, frame)
}

// ask sends a request of the gateway itself, with the client's credentials. Only a forwarder may call it.
func ask[R kmsg.Response](ctx context.Context, p *pipe, req kmsg.Request) (resp R, err error) {
	ctx, cancel := context.WithTimeout(ctx, p.gateway.cfg.FrameTimeout)
	defer cancel()
	a, frame := ownRequest(req, 0)
	received := make(chan kmsg.Response, 1)
	a.own = received
	if err = p.send(a, frame); err != nil {
		return resp, err
	}
	select {
	case <-ctx.Done():
		return resp, ctx.Err()
	case decoded := <-received:
		if typed, ok := decoded.(R); ok {
			return typed, nil
		}
		return resp, errResponse
	}
}

// respond sends a response of the gateway itself, after the responses to all earlier requests. Only a forwarder may
// call it.
func (p *pipe) respond(a pendingRequest, resp kmsg.Response) error {
	header := binary.BigEndian.AppendUint64(nil, uint64(uint32(a.correlation))) // encode sets the length in the upper half
	if resp.IsFlexible() {
		header = append(header, 0) // no tagged fields
	}
	if !p.window.AwaitEmpty() {
		return net.ErrClosed
	}
	return p.client.Send(encode(header, resp, 0), p.gateway.cfg.FrameTimeout)
}

// forwardResponses forwards responses until either connection fails or closes.
func (p *pipe) forwardResponses(ctx context.Context, broker *network.Frames) error {
	var head [headSize]byte
	closeNormally := sync.OnceFunc(func() { network.ResetOnClose(p.origin.raw, false) })
	for {
		left, err := broker.Await(head[:], 0)
		if errors.Is(err, io.EOF) { // the broker may have rejected the client
			closeNormally()
		}
		if err != nil {
			return fmt.Errorf("wait for a response: %w", err)
		}
		correlation := int32(binary.BigEndian.Uint32(head[4:]))
		pending, ok := p.window.First()
		switch {
		case !ok || pending.correlation != correlation:
			return fmt.Errorf("%w: it has correlation ID %d, expected %d", errResponse, correlation, pending.correlation)
		case pending.needsRewrite():
			err = pending.explain(p.forwardRewritten(ctx, broker, pending, head[:], left))
		default:
			p.gateway.metrics.out.Add(float64(len(head) + left))
			f := &fields{Stream: broker.Stream(p.client, head[:], left)}
			if pending.patch != nil {
				pending.patch(f, pending.version)
			}
			err = f.Finish()
			f.Release()
		}
		if err != nil {
			return err
		}
		if pending.own == nil && pending.key != keyAPIVersions {
			closeNormally()
		}
		if err = p.finish(ctx, pending); err != nil {
			return err
		}
	}
}

// finish removes the oldest request from the window, after its response has been forwarded.
func (p *pipe) finish(ctx context.Context, pending pendingRequest) error {
	if pending.done != nil {
		pending.done()
	}
	if !handshake(kmsg.Key(pending.key)) {
		p.origin.raw.Served()
	}
	if pending.reserveState != nil {
		if err := pending.reserveState(ctx); err != nil {
			return err
		}
	}
	p.memory.accounts[decodedRequests].Release(pending.retained)
	p.window.Pop()
	return nil
}

// forwardRewritten buffers a response, rewrites its broker addresses and sends it to the client. All connections share
// one memory limit for buffered responses, so the client must read the response within FrameTimeout.
func (p *pipe) forwardRewritten(
	ctx context.Context, broker *network.Frames, pending pendingRequest, head []byte, left int,
) error {
	proxy := p.gateway
	size := len(head) + left
	pending.growth += addressGrowth(pending.key, size, max(len(proxy.cfg.Advertise), len(proxy.cfg.Names)))
	defer p.memory.accounts[responseFrames].ReleaseAll()
	if err := p.memory.reserve(ctx, responseFrames, decodedsize.Allocation(size+pending.growth)); err != nil {
		return err
	}
	frame, err := p.memory.readFrame(responseFrames, broker, head, left)
	if err != nil {
		return err
	}
	if frame, err = p.rewrite(ctx, pending, frame); err != nil || pending.own != nil {
		return err
	}
	if pending.reframe != nil {
		if frame, err = pending.reframe(frame); err != nil {
			return err
		}
	}
	proxy.metrics.out.Add(float64(len(frame)))
	return p.memory.writeResponse(p.client, frame, proxy.cfg.FrameTimeout)
}

// rewrite decodes a response within the memory limit. The returned frame takes over the reservation of the argument.
func (p *pipe) rewrite(ctx context.Context, pending pendingRequest, frame []byte) ([]byte, error) {
	frames := p.memory.accounts[responseFrames]
	decoding := p.memory.accounts[decodedResponses]
	frames.Protect()
	defer decoding.ReleaseAll()
	resp, header, err := pending.decodeWithin(frame, func(bytes int) error {
		defer decoding.Protect()
		return p.memory.reserve(ctx, decodedResponses, bytes)
	})
	if err != nil {
		return nil, err
	}
	if pending.own != nil {
		pending.own <- resp
		return frame, nil
	}

	if pending.rewrite(resp, p.upstream.dir.translate, p.gateway.allowed) {
		frame = encode(header, resp, len(frame)+pending.growth)
	}
	// A handoff can add an assignment. To wait for its memory here would violate the order of the budgets.
	if excess := cap(frame) - frames.Used(); excess > 0 && !frames.TryReserve(excess) {
		return nil, &memoryError{responseFrames, budget.ErrTimeout}
	}
	return frame, nil
}
