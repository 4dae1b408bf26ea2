package program

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// outputCapacity is the maximum number of bytes in an OutputQueue. It is enough for several thousand lines.
const outputCapacity = 1 << 20

// OutputQueue provides output that never waits for its reader. Otherwise a busy disk, a stalled pipe or a suspended
// terminal would block every goroutine that logs, including the data path. When the queue is full, lines are dropped and
// replaced with one line that reports how many.
//
// It buffers lines for one or more writers, and writes them in the order in which they were queued. A blocked writer
// delays the lines of the other writers, so use a separate OutputQueue for writers that can block independently.
type OutputQueue struct {
	mu     sync.Mutex
	more   *sync.Cond // signalled when a line is queued or the queue is closed
	lines  []line     // guarded by mu
	bytes  int        // the total size of lines; guarded by mu
	closed bool       // guarded by mu
}

// line is the text of one Write call. If text is nil, it is a placeholder for lines that were dropped.
type line struct {
	to      io.Writer
	text    []byte
	dropped int // the number of lines dropped at this point
}

// NewOutputQueue returns a queue that accepts lines immediately. They are written while Serve is running.
func NewOutputQueue() *OutputQueue {
	q := &OutputQueue{}
	q.more = sync.NewCond(&q.mu)
	return q
}

// To returns a writer that queues lines for w. It never blocks, never fails and is safe for concurrent use. Each Write
// should contain complete lines.
func (q *OutputQueue) To(w io.Writer) io.Writer { return &queueWriter{q, w} }

type queueWriter struct {
	queue *OutputQueue
	to    io.Writer
}

// Write queues a copy of text.
func (e *queueWriter) Write(text []byte) (int, error) {
	q := e.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.lines)
	switch {
	case q.bytes+len(text) <= outputCapacity:
		q.lines = append(q.lines, line{to: e.to, text: bytes.Clone(text)})
		q.bytes += len(text)
	case n > 0 && q.lines[n-1].dropped > 0:
		q.lines[n-1].dropped++
	default:
		q.lines = append(q.lines, line{to: e.to, dropped: 1})
	}
	q.more.Signal()
	return len(text), nil
}

// Serve starts writing the queued lines in the background. The caller must call the returned finish function, which
// waits up to timeout for the queued lines to be written. Lines that are queued after that may be lost.
func (q *OutputQueue) Serve() (finish func(timeout time.Duration)) {
	done := make(chan struct{})
	go func() { // the returned finish function stops this goroutine
		defer close(done)
		q.serve()
	}()
	return func(timeout time.Duration) {
		q.mu.Lock()
		q.closed = true
		q.more.Signal()
		q.mu.Unlock()
		select {
		case <-done:
		case <-time.After(timeout):
		}
	}
}

func (q *OutputQueue) serve() {
	for {
		l, ok := q.next()
		if !ok {
			return
		}
		text := l.text
		if l.dropped > 0 {
			text = fmt.Appendf(nil, "%d lines dropped: the reader of this output was too slow\n", l.dropped)
		}
		_, _ = l.to.Write(text) // there is nowhere to report a write error
		q.mu.Lock()
		q.bytes -= len(l.text)
		q.mu.Unlock()
	}
}

// next removes the oldest line. It blocks while the queue is empty and open. The line counts toward outputCapacity
// until it has been written.
func (q *OutputQueue) next() (queued line, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) == 0 && !q.closed {
		q.more.Wait()
	}
	if len(q.lines) == 0 {
		return line{}, false
	}
	queued = q.lines[0]
	q.lines[0] = line{}
	q.lines = q.lines[1:]
	if len(q.lines) == 0 {
		q.lines = nil
	}
	return queued, true
}

// ReplaceFile replaces a file atomically. A reader sees either the complete old content or the complete new content, even
// after the machine crashes. A failed call never leaves a partially written file at path.
//
// A rename would destroy a symbolic link, a device or a pipe. ReplaceFile therefore replaces the file that a link
// points to, and writes directly to a device or a pipe.
func ReplaceFile(path string, content []byte) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return os.WriteFile(path, content, 0o600)
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}

	next, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	if err = writeAndClose(next, content); err != nil {
		_ = os.Remove(next.Name())
		return err
	}
	if err = RenameDurably(next.Name(), path); err != nil {
		_ = os.Remove(next.Name()) // it no longer exists if only the sync has failed
		return err
	}
	return nil
}

// writeAndClose writes content to disk. It closes the file after an error too.
func writeAndClose(file *os.File, content []byte) (err error) {
	defer func() { err = errors.Join(err, file.Close()) }()
	if _, err = file.Write(content); err != nil {
		return err
	}
	return file.Sync()
}

// RenameDurably is like os.Rename within one directory, but returns only when the new name is on the disk.
func RenameDurably(old, path string) error {
	if err := os.Rename(old, path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close()) // the directory is closed after an error too
}
