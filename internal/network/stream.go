package network

import (
	"errors"
	"fmt"
	"sync"
)

// StreamBuffer is the memory in bytes that a Stream needs, whatever the frame size.
const StreamBuffer = 64 << 10

// buffers holds the buffers of streams. All connections share it, because a buffer is borrowed for only one frame.
var buffers = sync.Pool{New: func() any { return new([StreamBuffer]byte) }} //nolint:gochecknoglobals // see above

// ErrShortFrame means that a field does not fit into its frame, or into the buffer of a Stream.
var ErrShortFrame = errors.New("a field exceeds the frame")

// Stream copies one frame to another connection as it arrives, and lets the caller read and change bytes on the way.
// Only Finish writes the end of the frame, so the peer cannot process the frame earlier. After an error, the methods do
// nothing.
type Stream struct {
	from, to *Frames
	buffer   *[StreamBuffer]byte
	at, end  int // buffer[:at] is ready to be written, and buffer[at:end] has only been read
	left     int // the unread bytes of the frame
	err      error
}

// Stream starts to copy a frame. head holds the bytes that Await has read, and left is the result of Await. The
// position of the stream is after head. The caller must call Release.
func (f *Frames) Stream(to *Frames, head []byte, left int) Stream {
	buffer := buffers.Get().(*[StreamBuffer]byte) //nolint:errcheck,forcetypeassert // nothing else is in the pool
	n := copy(buffer[:], head)
	return Stream{from: f, to: to, buffer: buffer, at: n, end: n, left: left}
}

// Release frees the buffer.
func (s *Stream) Release() { buffers.Put(s.buffer) }

// Err returns the first error.
func (s *Stream) Err() error { return s.err }

// Remaining returns the number of bytes after the position.
func (s *Stream) Remaining() int { return s.end - s.at + s.left }

// Peek returns the next n bytes, which the caller may change until its next call. It returns fewer bytes if the frame
// ends earlier or n exceeds StreamBuffer, and none after an error.
func (s *Stream) Peek(n int) []byte {
	n = min(n, s.Remaining(), StreamBuffer)
	for s.err == nil && s.end-s.at < n {
		if s.at+n > StreamBuffer {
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
		if s.end > StreamBuffer/2 { // smaller parts are collected, to save system calls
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
	n, err := s.from.Read(s.buffer[s.end:min(s.end+s.left, StreamBuffer)])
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
	s.end = copy(s.buffer[:], s.buffer[s.at:s.end])
	s.at = 0
}
