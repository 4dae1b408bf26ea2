package network

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// A Stream needs one buffer, whatever the frame size. It uses a small one if the frame fits, or if no large one is
// available. Slow peers can therefore reduce the throughput of other streams, but cannot stop them.
const (
	StreamBuffer      = 64 << 10
	SmallStreamBuffer = 4 << 10
)

//nolint:gochecknoglobals // all connections share the buffers, because a buffer is borrowed for only one frame
var (
	largeBuffers = sync.Pool{New: func() any { return new([StreamBuffer]byte) }}
	smallBuffers = sync.Pool{New: func() any { return new([SmallStreamBuffer]byte) }}
)

// StreamBuffers limits the number of large buffers that are in use.
type StreamBuffers struct{ available atomic.Int64 }

// NewStreamBuffers returns a limit of a number of bytes.
func NewStreamBuffers(bytes int) *StreamBuffers {
	b := &StreamBuffers{}
	b.available.Store(int64(bytes / StreamBuffer))
	return b
}

//nolint:errcheck,forcetypeassert // nothing else is in the pools
func (b *StreamBuffers) get(frameSize int) []byte {
	if frameSize > SmallStreamBuffer {
		if b == nil || b.available.Add(-1) >= 0 {
			return largeBuffers.Get().(*[StreamBuffer]byte)[:]
		}
		b.available.Add(1)
	}
	return smallBuffers.Get().(*[SmallStreamBuffer]byte)[:]
}

func (b *StreamBuffers) put(buffer []byte) {
	if len(buffer) == SmallStreamBuffer {
		smallBuffers.Put((*[SmallStreamBuffer]byte)(buffer))
		return
	}
	largeBuffers.Put((*[StreamBuffer]byte)(buffer))
	if b != nil {
		b.available.Add(1)
	}
}

// ErrShortFrame means that a field does not fit into its frame, or into the buffer of a Stream.
var ErrShortFrame = errors.New("a field exceeds the frame")

// Stream copies one frame to another connection as it arrives, and lets the caller read and change bytes on the way.
// Only Finish writes the end of the frame, so the peer cannot process the frame earlier. After an error, the methods do
// nothing.
type Stream struct {
	from, to *Frames
	buffer   []byte
	at, end  int // buffer[:at] is ready to be written, and buffer[at:end] has only been read
	left     int // the unread bytes of the frame
	err      error
}

// Stream starts to copy a frame. head holds the bytes that Await has read, and left is the result of Await. The
// position of the stream is after head. The caller must call Release.
func (f *Frames) Stream(to *Frames, head []byte, left int) Stream {
	buffer := f.limits.Buffers.get(len(head) + left)
	n := copy(buffer, head)
	return Stream{from: f, to: to, buffer: buffer, at: n, end: n, left: left}
}

// Release frees the buffer.
func (s *Stream) Release() { s.from.limits.Buffers.put(s.buffer) }

// Err returns the first error.
func (s *Stream) Err() error { return s.err }

// Fail sets the error, unless the stream has already failed. err may be nil.
func (s *Stream) Fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// Remaining returns the number of bytes after the position.
func (s *Stream) Remaining() int { return s.end - s.at + s.left }

// Peek returns the next n bytes, which the caller may change until its next call. It returns fewer bytes if the frame
// ends earlier or n exceeds the buffer, and none after an error.
func (s *Stream) Peek(n int) []byte {
	n = min(n, s.Remaining(), len(s.buffer))
	for s.err == nil && s.end-s.at < n {
		if s.at+n > len(s.buffer) {
			s.flush()
		}
		s.fill()
	}
	if s.err != nil {
		return nil
	}
	return s.buffer[s.at : s.at+n]
}

// Take is like Peek, but it advances the position. It returns nil and sets the error unless there are n bytes.
func (s *Stream) Take(n int) []byte {
	if b := s.Peek(max(0, n)); len(b) == n {
		s.at += n
		return b
	}
	s.Skip(-1)
	return nil
}

// Skip advances the position by n bytes. It sets the error if n is negative or exceeds the frame.
func (s *Stream) Skip(n int) {
	if s.err == nil && (n < 0 || n > s.Remaining()) {
		s.err = ErrShortFrame
	}
	for s.err == nil && n > s.end-s.at {
		n -= s.end - s.at
		s.at = s.end
		if s.end > len(s.buffer)/2 { // smaller parts are collected, to save system calls
			s.flush()
		}
		s.fill()
	}
	if s.err == nil {
		s.at += n
	}
}

// Finish copies the rest of the frame, and returns the first error.
func (s *Stream) Finish() error {
	s.Skip(s.Remaining())
	s.flush()
	return s.err
}

func (s *Stream) fill() {
	if s.err != nil {
		return
	}
	n, err := s.from.Read(s.buffer[s.end:min(s.end+s.left, len(s.buffer))])
	s.end += n
	s.left -= n
	if err != nil {
		s.err = fmt.Errorf("read a frame: %w", err)
	}
}

func (s *Stream) flush() {
	if s.err != nil {
		return
	}
	if _, err := s.to.Write(s.buffer[:s.at]); err != nil {
		s.err = fmt.Errorf("write a frame: %w", err)
	}
	s.end = copy(s.buffer, s.buffer[s.at:s.end])
	s.at = 0
}
