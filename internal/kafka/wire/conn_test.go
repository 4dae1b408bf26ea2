package wire

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func oneBatch(records []byte) *Produce {
	return &Produce{Batches: []ProduceBatch{{Topic: "t", Records: records}}}
}

// outcomes records the results passed to done callbacks, in order.
type outcomes struct {
	mu   sync.Mutex
	ids  []int
	errs []error
}

func (o *outcomes) of(id int) func(*kmsg.ProduceResponse, error) {
	return func(_ *kmsg.ProduceResponse, err error) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.ids, o.errs = append(o.ids, id), append(o.errs, err)
	}
}

func (o *outcomes) count() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.ids)
}

func TestInvalidResponseClosesConnection(t *testing.T) {
	t.Parallel()
	good := kmsg.NewPtrMetadataResponse()
	good.Version = 13
	for _, row := range []struct {
		name  string
		bytes []byte
		want  string
	}{
		{"oversized", []byte{0x7f, 0, 0, 0, 0, 0, 0, 1}, "response size"},
		{"undersized", []byte{0, 0, 0, 3, 0, 0, 0, 1}, "response size"},
		{"negative size", []byte{0xff, 0xff, 0xff, 0xff, 0, 0, 0, 1}, "response size"},
		{"HTTP", []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), "response size"},
		{"wrong correlation ID", encodeResponse(2, good), "ID 1"},
		{"not decodable", []byte{0, 0, 0, 8, 0, 0, 0, 1, 0, 1, 2, 3}, "decode"},
		{"truncated header", []byte{0, 0, 0, 5, 0, 0, 0, 1, 0x80}, "truncated"},
		{"duplicate response", append(encodeResponse(1, good), encodeResponse(1, good)...), "in flight"},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			c, p := connected(t, DefaultConfig())
			go func() {
				_, _ = p.receive()
				_, _ = p.Write(row.bytes)
			}()
			_, _ = c.Call(t.Context(), kmsg.NewPtrMetadataRequest())
			<-c.Done()
			var link *LinkError
			require.ErrorAs(t, c.Err(), &link)
			require.ErrorContains(t, c.Err(), row.want)
			require.Equal(t, int32(1), link.Broker)
			_, err := c.Call(t.Context(), kmsg.NewPtrMetadataRequest())
			require.Equal(t, c.Err(), err)
			require.Equal(t, c.Err(), c.Produce(oneBatch(nil), func(*kmsg.ProduceResponse, error) { t.Error("done was called for a request that was not queued") }))
		})
	}
}

func TestResponseTimeoutClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := DefaultConfig()
		c, p := piped(t, cfg)
		go io.Copy(io.Discard, p)
		require.Zero(t, c.OldestWait())
		started := time.Now()
		_, err := c.Call(t.Context(), kmsg.NewPtrMetadataRequest())
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.ErrorContains(t, err, "Metadata")
		require.Equal(t, cfg.RequestTimeout, time.Since(started))
	})
}

func TestTimeoutStartsAtHeadOfQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := DefaultConfig()
		c, p := piped(t, cfg)
		const requests = 4
		var errs [requests]error
		var calls sync.WaitGroup
		for i := range requests {
			calls.Go(func() { _, errs[i] = c.Call(t.Context(), kmsg.NewPtrMetadataRequest()) })
		}
		var received [requests]frame
		for i := range received {
			f, err := p.receive()
			require.NoError(t, err)
			received[i] = f
		}
		for i, f := range received {
			time.Sleep(cfg.RequestTimeout - 1)
			n, _ := c.InFlight()
			require.Equal(t, requests-i, n)
			require.Equal(t, cfg.RequestTimeout-1, c.OldestWait())
			require.NoError(t, p.reply(f, nil))
			synctest.Wait()
		}
		calls.Wait()
		require.NoError(t, errors.Join(errs[:]...))
		n, bytes := c.InFlight()
		require.Zero(t, n)
		require.Zero(t, bytes)
	})
}

func TestProducePeerThatNeverReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := piped(t, DefaultConfig())
		var got outcomes
		require.NoError(t, c.Produce(oneBatch(make([]byte, 64<<20)), got.of(0)))
		<-c.Done()
		require.Equal(t, []int{0}, got.ids)
		require.ErrorIs(t, got.errs[0], os.ErrDeadlineExceeded)
	})
}

func TestDisconnectFailsRequestsInOrder(t *testing.T) {
	t.Parallel()
	c, p := connected(t, DefaultConfig())
	var got outcomes
	for i := range 10 {
		require.NoError(t, c.Produce(oneBatch([]byte("records")), got.of(i)))
	}
	for range 3 {
		f, err := p.receive()
		require.NoError(t, err)
		require.NoError(t, p.reply(f, nil))
	}
	testkit.AwaitTrue(t, func() bool { return got.count() == 3 })
	require.NoError(t, p.Close())
	<-c.Done()
	require.Equal(t, []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, got.ids)
	for i, err := range got.errs {
		if i < 3 {
			require.NoError(t, err)
			continue
		}
		var link *LinkError
		require.ErrorAs(t, err, &link)
	}
	n, bytes := c.InFlight()
	require.Zero(t, n)
	require.Zero(t, bytes)
}

func TestIdleDisconnectIsDetected(t *testing.T) {
	t.Parallel()
	c, p := connected(t, DefaultConfig())
	require.NoError(t, p.Close())
	<-c.Done()
	require.ErrorIs(t, c.Err(), io.ErrUnexpectedEOF)
}

func TestCloseFailsInFlightRequests(t *testing.T) {
	t.Parallel()
	c, _ := connected(t, DefaultConfig())
	var got outcomes
	require.NoError(t, c.Produce(oneBatch([]byte("records")), got.of(0)))
	c.Close()
	require.Equal(t, []int{0}, got.ids)
	require.ErrorIs(t, got.errs[0], ErrClosed)
	c.Close()
	require.ErrorIs(t, c.Err(), ErrClosed)
}

// The callback may release the records, so it must not run while the socket write is still reading them.
func TestDoneWaitsForTheWrite(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name  string
		reads bool // whether the peer reads the rest of the request after its early response
	}{{"early response", true}, {"response without reading", false}} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			cfg := DefaultConfig()
			if !row.reads {
				cfg.WriteGrace = 200 * time.Millisecond
			}
			c, p := connected(t, cfg)
			records := make([]byte, 32<<20)
			for i := range records {
				records[i] = byte(i / 7)
			}
			want := slices.Clone(records)
			got := make(chan []byte, 1)
			go func() {
				defer close(got)
				h := make([]byte, 12)
				if _, err := io.ReadFull(p, h); err != nil {
					return
				}
				resp := kmsg.NewPtrProduceResponse()
				resp.Version = int16(binary.BigEndian.Uint16(h[6:]))
				_, _ = p.Write(encodeResponse(int32(binary.BigEndian.Uint32(h[8:])), resp))
				if !row.reads {
					return
				}
				<-time.After(100 * time.Millisecond)
				rest := make([]byte, binary.BigEndian.Uint32(h)-8)
				_, _ = io.ReadFull(p, rest)
				got <- rest
			}()
			completed := make(chan struct{})
			require.NoError(t, c.Produce(oneBatch(records), func(*kmsg.ProduceResponse, error) {
				clear(records)
				close(completed)
			}))
			<-completed
			if row.reads {
				rest := <-got
				require.True(t, slices.Equal(want, rest[len(rest)-len(want)-3:len(rest)-3]), "records changed while they were written")
				require.NoError(t, c.Err())
			}
		})
	}
}

// However the connection fails, each queued request completes exactly once and in order.
func TestDisconnectAtAnyPoint(t *testing.T) {
	t.Parallel()
	for round := range 20 {
		c, p := connected(t, DefaultConfig())
		go func() {
			for range round * 3 {
				f, err := p.receive()
				if err != nil || p.reply(f, nil) != nil {
					break
				}
			}
			_ = p.Close()
		}()
		var got outcomes
		queued := 0
		for i := 0; ; i++ {
			records := make([]byte, 50_000)
			if err := c.Produce(oneBatch(records), func(r *kmsg.ProduceResponse, err error) {
				clear(records)
				got.of(i)(r, err)
			}); err != nil {
				break
			}
			queued++
		}
		<-c.Done()
		require.Len(t, got.ids, queued)
		require.True(t, slices.IsSorted(got.ids))
	}
}

func TestThrottleDelaysTheNextSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := DefaultConfig()
		throttle := 2 * cfg.RequestTimeout
		c, p := piped(t, cfg)
		go p.serve(func(r kmsg.Response) {
			if m, ok := r.(*kmsg.MetadataResponse); ok {
				m.ThrottleMillis = int32(throttle.Milliseconds())
			}
		})
		_, err := c.Call(t.Context(), kmsg.NewPtrMetadataRequest())
		require.NoError(t, err)
		require.Equal(t, throttle, c.Throttled())
		started := time.Now()
		_, err = produce(t, c, oneBatch(nil))
		require.NoError(t, err)
		require.Equal(t, throttle, time.Since(started))
	})
}

// A broker does not read while it throttles. Requests in flight during that time must not count as overdue.
func TestOldestWaitExcludesThrottleTime(t *testing.T) {
	t.Parallel()
	c, p := connected(t, DefaultConfig())
	var calls sync.WaitGroup
	defer calls.Wait()
	defer c.Close()
	calls.Go(func() { _, _ = c.Call(t.Context(), kmsg.NewPtrMetadataRequest()) })
	first, err := p.receive()
	require.NoError(t, err)
	calls.Go(func() { _, _ = c.Call(t.Context(), kmsg.NewPtrMetadataRequest()) }) // sent before the client knows about the throttle
	_, err = p.receive()
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool { return c.OldestWait() > time.Millisecond })
	require.NoError(t, p.reply(first, func(r kmsg.Response) {
		if m, ok := r.(*kmsg.MetadataResponse); ok {
			m.ThrottleMillis = 1 << 30
		}
	}))
	testkit.AwaitTrue(t, func() bool { return c.Throttled() > 0 })
	require.Never(t, func() bool { return c.OldestWait() > time.Millisecond }, 100*time.Millisecond, 10*time.Millisecond)
	require.Positive(t, c.OldestWait(), "the second request is still in flight")
}

func TestThrottleWaitIsCancelable(t *testing.T) {
	t.Parallel()
	c, p := connected(t, DefaultConfig())
	go p.serve(func(r kmsg.Response) {
		if m, ok := r.(*kmsg.MetadataResponse); ok {
			m.ThrottleMillis = 1 << 30
		}
	})
	_, err := c.Call(t.Context(), kmsg.NewPtrMetadataRequest())
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err = c.Call(ctx, kmsg.NewPtrMetadataRequest())
	require.ErrorIs(t, err, context.DeadlineExceeded)
	failed := make(chan error, 1)
	go func() {
		failed <- c.Produce(oneBatch(nil), func(*kmsg.ProduceResponse, error) { t.Error("done was called for a request that was not queued") })
	}()
	c.Close()
	require.ErrorIs(t, <-failed, ErrClosed)
}

func TestCanceledCallLeavesConnectionUsable(t *testing.T) {
	t.Parallel()
	c, p := connected(t, DefaultConfig())
	ctx, cancel := context.WithCancel(t.Context())
	got := make(chan error, 1)
	go func() {
		_, err := c.Call(ctx, kmsg.NewPtrMetadataRequest())
		got <- err
	}()
	f, err := p.receive()
	require.NoError(t, err)
	cancel()
	require.ErrorIs(t, <-got, context.Canceled)
	require.NoError(t, p.reply(f, nil))
	go p.serve(nil)
	_, err = c.Call(t.Context(), kmsg.NewPtrMetadataRequest())
	require.NoError(t, err)
}

func TestProduceRejectsInvalidRequests(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name string
		req  *Produce
	}{
		{"no batches", &Produce{}},
		{"no topic", &Produce{Batches: []ProduceBatch{{}}}},
		{"long topic", &Produce{Batches: []ProduceBatch{{Topic: string(make([]byte, 40_000))}}}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			c, _ := connected(t, DefaultConfig())
			require.Error(t, c.Produce(row.req, func(*kmsg.ProduceResponse, error) { t.Error("done was called for a request that was not queued") }))
			require.NoError(t, c.Err())
		})
	}
}

func TestNegotiateFallsBackToVersionZero(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	nc, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	other, err := l.Accept()
	require.NoError(t, err)
	defer other.Close()
	c := newConn(t.Context(), nc, 1, "", offlineClient(DefaultConfig()))
	defer c.Close()
	require.Equal(t, int16(-1), c.MaxVersion(keyFetch))
	p := &peer{Conn: other}
	p.in = newReader(other)
	go func() {
		for _, code := range []int16{35, 0} {
			f, err := p.receive()
			if err != nil {
				return
			}
			f.version = 0
			_ = p.reply(f, func(r kmsg.Response) {
				a := r.(*kmsg.ApiVersionsResponse)
				a.ErrorCode = code
				a.ApiKeys = []kmsg.ApiVersionsResponseApiKey{
					{ApiKey: keyProduce, MaxVersion: 5},
					{ApiKey: keyFetch, MinVersion: 30, MaxVersion: 40},
					{ApiKey: 3, MaxVersion: 99},
					{ApiKey: 999, MaxVersion: 1},
					{ApiKey: -3, MaxVersion: 1},
				}
			})
		}
	}()
	require.NoError(t, c.negotiate(t.Context()))
	require.Equal(t, int16(5), c.MaxVersion(keyProduce))
	require.Equal(t, int16(-1), c.MaxVersion(keyFetch), "no version in common")
	require.Equal(t, kmsg.NewPtrMetadataRequest().MaxVersion(), c.MaxVersion(3))
	require.Equal(t, int16(-1), c.MaxVersion(999))
	require.Equal(t, int16(-1), c.MaxVersion(-1))
}
