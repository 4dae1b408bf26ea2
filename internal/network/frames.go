package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// Await returns one of these errors if no frame has started to arrive.
var (
	ErrStopped = errors.New("reading was stopped")           // Stop was called
	ErrNoFrame = errors.New("timed out waiting for a frame") // no frame started within the limit
)

// lengthSize is the size of a frame's big-endian length prefix. The length excludes the prefix itself.
const lengthSize = 4

// FrameError reports a frame size outside the allowed range. It often means that the peer uses another protocol.
type FrameError struct {
	Size, Min, Max int // in bytes, excluding the length prefix
}

// Error names the size and the allowed range.
func (e *FrameError) Error() string {
	return fmt.Sprintf("invalid frame size of %d bytes; the allowed range is %d to %d", e.Size, e.Min, e.Max)
}

// Limits protect against oversized frames and slow peers.
type Limits struct {
	Frame        int            // maximum size of a received frame in bytes, excluding the length prefix
	ReadTimeout  time.Duration  // maximum wait for the next bytes of a partly received frame
	WriteTimeout time.Duration  // maximum duration of one Write; a Stream writes at most 64 KiB at a time
	Buffers      *StreamBuffers // limits the large buffers of streams; nil for no limit
}

// Frames reads and writes length-prefixed frames on a connection. One goroutine may read while another writes. Any
// goroutine may call Stop.
type Frames struct {
	conn   net.Conn
	limits Limits
	unread []byte // see Unread

	mu      sync.Mutex // guards the stopped field; also held to change the read deadline between frames
	stopped bool
}

// NewFrames wraps conn. The caller must not set deadlines on conn afterwards.
func NewFrames(conn net.Conn, limits Limits) *Frames { return &Frames{conn: conn, limits: limits} }

// Stop makes current and future calls of Await return ErrStopped. A partly received frame can still be read.
func (f *Frames) Stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopped = true
	_ = f.conn.SetReadDeadline(time.Unix(1, 0)) // an error means that the connection is already closed
}

// Await waits up to limit for the next frame (0 means no limit). It fills head with the first bytes of the frame,
// including the length prefix, and returns the number of unread bytes in the frame.
//
// It returns io.EOF if the peer closed the connection between two frames, and ErrStopped after Stop. After ErrNoFrame
// it may be called again. After a *FrameError or any other error, the connection is unusable.
func (f *Frames) Await(head []byte, limit time.Duration) (left int, err error) {
	if err = f.arm(limit); err != nil {
		return 0, err
	}
	// The timeout for waiting between frames applies only to the first byte. ReadTimeout applies to the rest of the
	// frame.
	if _, err = io.ReadFull(f.conn, head[:1]); err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = ErrNoFrame
		}
		if f.isStopped() {
			err = ErrStopped
		}
		return 0, err
	}
	if err = f.readFull(head[1:]); err != nil {
		return 0, fmt.Errorf("read the size prefix of a frame: %w", err)
	}

	size := int(int32(binary.BigEndian.Uint32(head)))
	if minSize := len(head) - lengthSize; size < minSize || size > f.limits.Frame {
		return 0, &FrameError{Size: size, Min: minSize, Max: f.limits.Frame}
	}
	return size - (len(head) - lengthSize), nil
}

func (f *Frames) arm(limit time.Duration) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped {
		return ErrStopped
	}
	var deadline time.Time
	if limit > 0 {
		deadline = time.Now().Add(limit)
	}
	return f.conn.SetReadDeadline(deadline)
}

func (f *Frames) isStopped() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stopped
}

// Unread makes Read return some bytes before the rest of the current frame.
func (f *Frames) Unread(b []byte) { f.unread = b }

// Read reads from a partly received frame. It waits at most ReadTimeout, and Stop does not interrupt it.
func (f *Frames) Read(b []byte) (int, error) {
	if len(f.unread) > 0 {
		n := copy(b, f.unread)
		f.unread = f.unread[n:]
		return n, nil
	}
	for {
		deadline := time.Now().Add(f.limits.ReadTimeout)
		if err := f.conn.SetReadDeadline(deadline); err != nil {
			return 0, err
		}
		n, err := f.conn.Read(b)
		if n == 0 && errors.Is(err, os.ErrDeadlineExceeded) && time.Now().Before(deadline) {
			continue // Stop moved the deadline; this is not a real timeout
		}
		if n > 0 {
			// TLS 1.2 can return io.EOF together with the last bytes, which may complete the frame. The next read
			// returns the error again.
			return n, nil
		}
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF // in the middle of a frame
		}
		return n, err
	}
}

func (f *Frames) readFull(b []byte) error {
	_, err := io.ReadFull(f, b)
	return err
}

// Write writes all of b within WriteTimeout.
func (f *Frames) Write(b []byte) (int, error) { return f.write(b, f.limits.WriteTimeout) }

// Send writes a frame, including its length prefix. It fails if the write takes longer than the given duration.
func (f *Frames) Send(frame []byte, within time.Duration) error {
	if _, err := f.write(frame, within); err != nil {
		return fmt.Errorf("write a frame: %w", err)
	}
	return nil
}

func (f *Frames) write(b []byte, within time.Duration) (int, error) {
	if err := f.conn.SetWriteDeadline(time.Now().Add(within)); err != nil {
		return 0, err
	}
	return f.conn.Write(b)
}

// Close closes the connection.
func (f *Frames) Close() error { return f.conn.Close() }

// ReadFrame reads the rest of a frame. The argument left is the number of unread bytes. The result is a new slice that
// contains prefix followed by those bytes. The buffer grows as data arrives, so a peer cannot force a large allocation
// by declaring a large size.
func (f *Frames) ReadFrame(prefix []byte, left int) ([]byte, error) {
	size := len(prefix) + left
	frame := append(make([]byte, 0, min(size, max(StreamBuffer, len(prefix)))), prefix...)
	for len(frame) < size {
		if len(frame) == cap(frame) {
			frame = append(make([]byte, 0, min(size, 2*cap(frame))), frame...)
		}
		was := len(frame)
		frame = frame[:cap(frame)]
		if err := f.readFull(frame[was:]); err != nil {
			return nil, fmt.Errorf("read a frame: %w", err)
		}
	}
	return frame, nil
}
