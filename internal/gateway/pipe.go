package gateway

import (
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

	upstream upstream        // set by run
	frames   *network.Frames // the broker connection; set by run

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

// fail records err if it is the first error, and closes both connections.
func (p *pipe) fail(err error) {
	p.mu.Lock()
	if p.err == nil && !p.ended {
		p.err = err
	}
	p.mu.Unlock()
	p.abort()
}

// logClose logs why a connection closed, and counts rejected requests.
func (p *pipe) logClose(err error) {
	rejected, isRejected := errors.AsType[*RequestError](err)
	_, isFrame := errors.AsType[*network.FrameError](err)
	switch {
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
	forward = withRawLogins(p, forward)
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
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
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
	p.broker = conn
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
	if pending.key == keyProduce {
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
	_, err := p.frames.Write(frame)
	return err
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
			err = p.forwardRewritten(ctx, broker, pending, head[:], left)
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
		if pending.done != nil {
			pending.done()
		}
		p.window.Pop()
	}
}

// forwardRewritten buffers a response, rewrites its broker addresses and sends it to the client. All connections share
// one memory limit for buffered responses, so the client must read the response within FrameTimeout.
func (p *pipe) forwardRewritten(
	ctx context.Context, broker *network.Frames, pending pendingRequest, head []byte, left int,
) error {
	proxy := p.gateway
	size := int64(len(head) + left)
	if size > proxy.cfg.MaxResponseBytes {
		return fmt.Errorf("%w: %s response of %d bytes exceeds the limit of %d bytes",
			errResponse, kmsg.NameForKey(pending.key), size, proxy.cfg.MaxResponseBytes)
	}
	if err := proxy.bufferBudget.Acquire(ctx, size); err != nil {
		return err
	}
	defer proxy.bufferBudget.Release(size)
	frame, err := broker.ReadFrame(head, left)
	if err != nil {
		return err
	}
	if pending.own != nil {
		resp, _, err := pending.decode(frame)
		pending.own <- resp
		return err
	}
	if frame, err = pending.rewrite(frame, p.upstream.dir.translate, proxy.allowed); err != nil {
		return err
	}
	if pending.reframe != nil {
		if frame, err = pending.reframe(frame); err != nil {
			return err
		}
	}
	proxy.metrics.out.Add(float64(len(frame)))
	return p.client.Send(frame, proxy.cfg.FrameTimeout)
}
