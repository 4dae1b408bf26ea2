package network

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// framed returns a connection pair: a raw client side, and a server side wrapped in Frames.
func framed(t *testing.T, limits Limits) (client net.Conn, server *Frames) {
	t.Helper()
	d := open(t, Quotas{PerAddress: 10, Total: 10})
	client, conn := d.connect("127.0.0.1")
	return client, NewFrames(conn, limits)
}

func frame(body []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

func send(t *testing.T, c net.Conn, b []byte) {
	t.Helper()
	require.NoError(t, c.SetDeadline(time.Now().Add(testkit.Timeout)))
	_, err := c.Write(b)
	require.NoError(t, err)
}

func TestFramesAreStreamed(t *testing.T) {
	t.Parallel()
	limits := Limits{Frame: 1 << 20, ReadTimeout: testkit.Timeout, WriteTimeout: testkit.Timeout}
	from, in := framed(t, limits)
	to, out := framed(t, limits)
	for _, size := range []int{4, 5, StreamBuffer - 4, StreamBuffer, StreamBuffer + 1, 1 << 20} {
		want := frame(bytes.Repeat([]byte{byte(size), 7}, size/2))
		done := make(chan error, 1)
		go func() {
			var head [8]byte
			left, err := in.Await(head[:], testkit.Timeout)
			if err == nil {
				err = new(in.Stream(out, head[:], left)).Finish()
			}
			done <- err
		}()
		go func() { _, _ = from.Write(want) }() // the test checks the received bytes instead
		got := make([]byte, len(want))
		require.NoError(t, to.SetDeadline(time.Now().Add(testkit.Timeout)))
		_, err := io.ReadFull(to, got)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.NoError(t, <-done)
	}
	send(t, from, frame(bytes.Repeat([]byte{1}, 3*StreamBuffer)))
	var head [8]byte
	left, err := in.Await(head[:], testkit.Timeout)
	require.NoError(t, err)
	whole, err := in.ReadFrame(head[:], left)
	require.NoError(t, err)
	require.Equal(t, frame(bytes.Repeat([]byte{1}, 3*StreamBuffer)), whole)
	require.NoError(t, from.Close())
	_, err = in.Await(head[:], testkit.Timeout)
	require.ErrorIs(t, err, io.EOF)
}

func TestInvalidFrameSizeIsRejected(t *testing.T) {
	t.Parallel()
	for name, sent := range map[string][]byte{
		"too long": {0, 0, 4, 1, 0, 0, 0, 0}, "too short": {0, 0, 0, 3, 0, 0, 0, 0}, "negative": {0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0},
		"text": []byte("GET / HTTP/1.1"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client, f := framed(t, Limits{Frame: 1024, ReadTimeout: testkit.Timeout, WriteTimeout: testkit.Timeout})
			send(t, client, sent)
			var head [8]byte
			_, err := f.Await(head[:], testkit.Timeout)
			var rejected *FrameError
			require.ErrorAs(t, err, &rejected)
			require.Equal(t, 1024, rejected.Max)
		})
	}
}

// A client that stalls in any part of a frame times out.
func TestStalledFrameTimesOut(t *testing.T) {
	t.Parallel()
	for name, prefix := range map[string][]byte{
		"the length": {0, 0}, "the head": {0, 0, 1, 0, 9}, "the body": append([]byte{0, 0, 1, 0}, make([]byte, 100)...),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client, f := framed(t, Limits{Frame: 1024, ReadTimeout: 50 * time.Millisecond, WriteTimeout: testkit.Timeout})
			send(t, client, prefix)
			var head [8]byte
			left, err := f.Await(head[:], time.Hour)
			if err == nil {
				_, err = f.ReadFrame(head[:], left)
			}
			require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		})
	}
	client, f := framed(t, Limits{Frame: 1024, ReadTimeout: testkit.Timeout, WriteTimeout: testkit.Timeout})
	send(t, client, []byte{0, 0, 1, 0, 9})
	require.NoError(t, client.Close())
	var head [8]byte
	_, err := f.Await(head[:], testkit.Timeout)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

func TestAwaitCanBeRetriedAfterTimeout(t *testing.T) {
	t.Parallel()
	client, f := framed(t, Limits{Frame: 1024, ReadTimeout: testkit.Timeout, WriteTimeout: testkit.Timeout})
	var head [8]byte
	_, err := f.Await(head[:], time.Millisecond)
	require.ErrorIs(t, err, ErrNoFrame)
	send(t, client, frame([]byte("late")))
	left, err := f.Await(head[:], testkit.Timeout)
	require.NoError(t, err)
	require.Zero(t, left)
}

func TestWriteTimesOutIfPeerDoesNotRead(t *testing.T) {
	t.Parallel()
	_, f := framed(t, Limits{Frame: 1024, ReadTimeout: testkit.Timeout, WriteTimeout: 50 * time.Millisecond})
	var err error
	for range 10000 { // more than the socket buffers hold
		if _, err = f.Write(make([]byte, StreamBuffer)); err != nil {
			break
		}
	}
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}

// The client declares a 2 GiB frame but sends only 1,000 bytes. The server must not allocate the declared size.
func TestDeclaredFrameSizeIsNotPreallocated(t *testing.T) {
	client, f := framed(t, Limits{Frame: 1<<31 - 1, ReadTimeout: 50 * time.Millisecond, WriteTimeout: testkit.Timeout})
	send(t, client, append([]byte{0x7f, 0xff, 0xff, 0xff}, make([]byte, 1000)...))
	var head [8]byte
	left, err := f.Await(head[:], testkit.Timeout)
	require.NoError(t, err)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err = f.ReadFrame(head[:], left)
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(4<<20))
}

func TestPartialFrameIsReadAfterStop(t *testing.T) {
	t.Parallel()
	client, f := framed(t, Limits{Frame: 1024, ReadTimeout: testkit.Timeout, WriteTimeout: testkit.Timeout})
	send(t, client, frame(make([]byte, 100))[:50])
	var head [8]byte
	left, err := f.Await(head[:], testkit.Timeout)
	require.NoError(t, err)
	got := make(chan error, 1)
	go func() {
		_, err := f.ReadFrame(head[:], left)
		got <- err
	}()
	f.Stop()
	send(t, client, make([]byte, 54))
	require.NoError(t, <-got)
	_, err = f.Await(head[:], testkit.Timeout)
	require.ErrorIs(t, err, ErrStopped)
}

func TestStopInterruptsAwait(t *testing.T) {
	t.Parallel()
	_, f := framed(t, Limits{Frame: 1024, ReadTimeout: testkit.Timeout, WriteTimeout: testkit.Timeout})
	got := make(chan error, 1)
	go func() {
		var head [8]byte
		_, err := f.Await(head[:], 0)
		got <- err
	}()
	f.Stop()
	require.ErrorIs(t, <-got, ErrStopped)
}

// eagerEOFConn returns io.EOF together with its last bytes. A TLS 1.2 connection does that when the close_notify alert
// arrives with the data.
type eagerEOFConn struct {
	net.Conn

	last io.Reader
}

func (p eagerEOFConn) Read(b []byte) (int, error) { return p.last.Read(b) }

// Regression test: a frame that arrives together with EOF must be delivered. The bug dropped the last request of an
// acks=0 producer, and the last response of a broker.
func TestLastFrameBeforeEOFIsForwarded(t *testing.T) {
	t.Parallel()
	limits := Limits{Frame: 1 << 20, ReadTimeout: testkit.Timeout, WriteTimeout: testkit.Timeout}
	to, out := framed(t, limits)
	from, _ := framed(t, limits)
	want := frame(bytes.Repeat([]byte{7}, 100))
	pass := func(b []byte) error {
		in := NewFrames(eagerEOFConn{from, iotest.DataErrReader(bytes.NewReader(b))}, limits)
		var head [8]byte
		left, err := in.Await(head[:], testkit.Timeout)
		require.NoError(t, err)
		return new(in.Stream(out, head[:], left)).Finish()
	}
	require.NoError(t, pass(want))
	got := make([]byte, len(want))
	require.NoError(t, to.SetDeadline(time.Now().Add(testkit.Timeout)))
	_, err := io.ReadFull(to, got)
	require.NoError(t, err)
	require.Equal(t, want, got)
	require.ErrorIs(t, pass(want[:50]), io.ErrUnexpectedEOF)
}
