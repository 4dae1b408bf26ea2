package program

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// stuck is a writer that blocks until its channel "free" is closed.
type stuck struct {
	bytes.Buffer

	entered, free chan struct{}
}

func newStuck() *stuck { return &stuck{entered: make(chan struct{}, 1), free: make(chan struct{})} }

// Write blocks until the channel "free" is closed.
func (s *stuck) Write(text []byte) (int, error) {
	select {
	case s.entered <- struct{}{}:
	default:
	}
	<-s.free
	return s.Buffer.Write(text)
}

func TestLinesKeepTheirOrderAcrossWriters(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	q := NewOutputQueue()
	finish := q.Serve()
	a, b := q.To(&out), q.To(&out)
	text := []byte("a0\n")
	_, err := a.Write(text)
	require.NoError(t, err)
	copy(text, "XX\n") // the caller may reuse its buffer
	fmt.Fprintln(b, "b1")
	fmt.Fprintln(a, "a2")
	finish(testkit.Timeout)
	require.Equal(t, "a0\nb1\na2\n", out.String())
}

func TestStalledReaderDoesNotBlockWriters(t *testing.T) {
	t.Parallel()
	out := newStuck()
	q := NewOutputQueue()
	finish := q.Serve()
	w := q.To(out)
	line := strings.Repeat("x", 1023) + "\n"
	for range 3 * outputCapacity / len(line) {
		fmt.Fprint(w, line)
	}
	<-out.entered
	finish(time.Millisecond) // hangs if it waits for the blocked writer
	close(out.free)
	finish(testkit.Timeout)
	kept := outputCapacity / len(line)
	notice, found := strings.CutPrefix(out.String(), strings.Repeat(line, kept))
	require.True(t, found)
	testkit.NewTranscript(t).Add(fmt.Sprint(2*kept, " more lines"), notice)
}

func TestOutputResumesWhenReaderResumes(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	q := NewOutputQueue()
	finish := q.Serve()
	to := q.To(w)
	for i := range 200_000 {
		fmt.Fprintln(to, i)
	}
	text := make(chan string)
	go func() { // returns when the pipe is closed
		var all bytes.Buffer
		_, _ = all.ReadFrom(r)
		text <- all.String()
	}()
	testkit.AwaitTrue(t, func() bool {
		q.mu.Lock()
		defer q.mu.Unlock()
		return q.bytes == 0
	})
	fmt.Fprintln(to, "again")
	finish(testkit.Timeout)
	require.NoError(t, w.Close())
	all := <-text
	require.Contains(t, all, "lines dropped")
	require.True(t, strings.HasSuffix(all, "\nagain\n"))
}
