package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

const (
	keyProduce     = 0
	keyFetch       = 1
	keyListOffsets = 2
	keyMetadata    = 3
	keyOffsetFetch = 9
	keyAPIVersions = 18
)

// read reads responses until the connection fails, and then fails all in-flight requests.
func (c *Conn) read() {
	defer close(c.done)
	for {
		if op, err := c.readResponse(); err != nil {
			c.fail(op, err)
			break
		}
	}
	err := c.Err()
	for w := c.pop(); w != nil; w = c.pop() {
		c.finish(w, err)
	}
}

// readResponse reads one response and completes the oldest request. It also runs when no request is in flight, so a
// closed idle connection is detected immediately.
func (c *Conn) readResponse() (op string, err error) {
	h, err := c.awaitHeader()
	if cluster.Stage(c.stage.Load()) == cluster.StageAPIVersions {
		if cause := cluster.FirstBytesCause(h); cause != cluster.CauseUnknown {
			if err == nil {
				err = &FrameError{"response size is out of bounds", int64(binary.BigEndian.Uint32(h))}
			}
			return "cannot connect", &cluster.DisconnectError{Cause: cause, Err: explainReadError(err)}
		}
	}
	if err != nil {
		return c.readFailureOp(), explainReadError(err)
	}

	size := int64(binary.BigEndian.Uint32(h))
	corr := int32(binary.BigEndian.Uint32(h[4:]))
	if _, err = c.in.Discard(8); err != nil {
		return c.readFailureOp(), err
	}
	pending := c.oldest()
	switch {
	case size < 4 || size > int64(c.cfg.MaxFrameBytes):
		return "invalid response", &FrameError{
			"response size is out of bounds (check the port and the TLS settings)", size,
		}
	case pending == nil:
		return "invalid response", &FrameError{"no request is in flight for correlation ID", int64(corr)}
	case pending.corr != corr:
		return "invalid response", &FrameError{
			fmt.Sprintf("response is out of order: expected correlation ID %d, got", pending.corr), int64(corr),
		}
	}

	var scratch *[]byte
	if isCopiedByDecoder(pending.key) {
		scratch, _ = scratchBuffers.Get().(*[]byte)
		defer scratchBuffers.Put(scratch)
	}
	body, err := c.readBody(pending, int(size-4), scratch)
	if err != nil {
		return "cannot read " + kmsg.NameForKey(pending.key) + " response", explainReadError(err)
	}
	if body != nil {
		if err := decode(pending, body); err != nil {
			return "invalid " + kmsg.NameForKey(pending.key) + " response", err
		}
		c.throttle(pending.resp)
	}
	if pending.key == keyAPIVersions {
		c.stage.CompareAndSwap(int32(cluster.StageAPIVersions), int32(cluster.StageFirstRequest))
	} else {
		c.stage.Store(int32(cluster.StageEstablished))
	}
	c.finish(c.pop(), nil)
	return "cannot set the read deadline", c.setDeadline()
}

// readFailureOp returns the LinkError.Op for a failed read.
func (c *Conn) readFailureOp() string {
	if w := c.oldest(); w != nil {
		return opNoResponse(w.key)
	}
	return "idle connection lost"
}

func (c *Conn) oldest() *waiter {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiting.head
}

// readBody reads the size bytes after the response header. A Fetch response goes into a pooled buffer. Other responses go
// into scratch, or into new memory if scratch is nil or the response is large. If the caller of a Fetch has stopped waiting,
// the body is discarded and the result is nil.
func (c *Conn) readBody(pending *waiter, size int, scratch *[]byte) ([]byte, error) {
	switch {
	case pending.pool != nil:
		c.mu.Lock()
		pending.taken = !pending.abandoned
		c.mu.Unlock()
		if !pending.taken {
			return nil, c.skip(size, pending.timeout)
		}
		pending.body = pending.pool.Get(size, pending.reserved)
		return pending.body.Bytes(), c.readFull(pending.body.Bytes(), pending.timeout)
	case size > readChunkBytes: // the size field is untrusted, so allocate only as data arrives
		return c.readGrowing(size, pending.timeout)
	case scratch == nil:
		b := make([]byte, size)
		return b, c.readFull(b, pending.timeout)
	}

	*scratch = slices.Grow((*scratch)[:0], size)[:size]
	return *scratch, c.readFull(*scratch, pending.timeout)
}

// scratchBuffers holds the buffers for the responses for which isCopiedByDecoder is true.
var scratchBuffers = sync.Pool{New: func() any { return new([]byte) }} //nolint:gochecknoglobals // a pool

// isCopiedByDecoder selects the frequent responses that have no field of the type bytes. Such a field would refer to the
// buffer after its reuse. So would unknown tagged fields, which no caller reads.
func isCopiedByDecoder(key int16) bool {
	return key == keyProduce || key == keyListOffsets || key == keyMetadata || key == keyOffsetFetch
}

func (c *Conn) readFull(b []byte, timeout time.Duration) error {
	for {
		n := min(len(b), readChunkBytes)
		if err := c.fill(b[:n]); err != nil {
			return err
		}
		b = b[n:]
		if len(b) == 0 {
			return nil
		}
		if err := c.nc.SetReadDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
	}
}

// growthFactor limits the memory for a response to a multiple of the bytes that have arrived, or of one chunk.
const growthFactor = 4

func (c *Conn) readGrowing(n int, timeout time.Duration) ([]byte, error) {
	var b []byte
	for n > len(b) {
		at := len(b)
		if at == cap(b) { // append would grow by a quarter, and copy a large response many times
			b = slices.Grow(b, min(n-at, growthFactor*max(at, readChunkBytes)))
		}
		b = b[:min(n, cap(b), at+readChunkBytes)]
		if err := c.readFull(b[at:], timeout); err != nil {
			return nil, err
		}
		if err := c.nc.SetReadDeadline(time.Now().Add(timeout)); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func (c *Conn) skip(n int, timeout time.Duration) error {
	for n > 0 {
		k, err := c.in.Discard(min(n, readChunkBytes))
		if err != nil {
			return err
		}
		n -= k
		if err := c.nc.SetReadDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
	}
	return nil
}

// decode parses a response body. Byte slices in the result alias buf; strings are copied.
func decode(pending *waiter, buf []byte) error {
	if pending.key == keyAPIVersions {
		// The ApiVersions response header is never flexible. A broker that does not support the request version
		// responds with version 0 (KIP-511).
		if len(buf) >= 2 && int16(binary.BigEndian.Uint16(buf)) == kerr.UnsupportedVersion.Code {
			pending.resp.SetVersion(0)
		}
	} else if pending.resp.IsFlexible() {
		header := kbin.Reader{Src: buf}
		kmsg.SkipTags(&header)
		if !header.Ok() {
			return errors.New("the response header is truncated")
		}
		buf = header.Src
	}
	if err := pending.resp.ReadFrom(buf); err != nil {
		return fmt.Errorf("cannot decode %d bytes as version %d: %w", len(buf), pending.resp.GetVersion(), err)
	}
	return nil
}

// finish delivers the result of a request that has been removed from the queue.
func (c *Conn) finish(pending *waiter, err error) {
	if pending.done != nil {
		pending.done(err)
		return
	}
	if pending.produced != nil {
		if resp, ok := pending.resp.(*kmsg.ProduceResponse); ok && err == nil {
			pending.produced(resp, nil)
			return
		}
		pending.produced(nil, err)
		return
	}

	c.mu.Lock()
	pending.err = err
	pending.finished = true
	drop := pending.body != nil && (pending.abandoned || err != nil)
	returnReservation := pending.pool != nil && err != nil && !pending.taken && !pending.abandoned
	c.mu.Unlock()
	if drop {
		pending.body.Release()
		pending.body = nil
	}
	if returnReservation {
		pending.pool.Budget().Return(pending.reserved)
	}
	close(pending.ready)
}

// explainReadError gives timeouts and EOFs a clearer message.
func explainReadError(err error) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return &timeoutError{err}
	case errors.Is(err, io.EOF):
		return fmt.Errorf("the broker closed the connection: %w", io.ErrUnexpectedEOF)
	}
	return err
}

// clampMillis converts d to milliseconds in the range of a non-negative int32.
func clampMillis(d time.Duration) int32 {
	return int32(max(0, min(d.Milliseconds(), math.MaxInt32)))
}
