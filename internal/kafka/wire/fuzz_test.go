package wire

import (
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// script is a fake broker connection that discards all writes. When the start channel is closed, it sends the given
// bytes and then EOF.
type script struct {
	net.Conn
	start chan struct{}
	in    *bytes.Reader
}

func (s *script) Read(b []byte) (int, error) {
	<-s.start
	return s.in.Read(b)
}
func (*script) Write(b []byte) (int, error)      { return len(b), nil }
func (*script) Close() error                     { return nil }
func (*script) SetReadDeadline(time.Time) error  { return nil }
func (*script) SetWriteDeadline(time.Time) error { return nil }

// FuzzResponses sends arbitrary bytes as the response to each request type that the mirror uses.
func FuzzResponses(f *testing.F) {
	kinds := []int16{keyProduce, keyFetch, 2, 3, keyAPIVersions, 22, 23, 36, 61}
	for i, key := range kinds {
		for _, version := range []int16{0, kmsg.RequestForKey(key).MaxVersion()} {
			resp := kmsg.ResponseForKey(key)
			resp.SetVersion(version)
			f.Add(uint8(i), version, encodeResponse(1, resp))
		}
	}
	whole := kmsg.NewPtrFetchResponse()
	whole.Version = maxFetch
	whole.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: someBatch(2, 20)}}}}
	f.Add(uint8(1), int16(maxFetch), encodeResponse(1, whole))
	f.Fuzz(func(t *testing.T, kind uint8, version int16, b []byte) {
		cfg := DefaultConfig()
		cfg.MaxFrameBytes = 1 << 20
		peer := &script{start: make(chan struct{}), in: bytes.NewReader(b)}
		c := newConn(t.Context(), peer, 1, "", offlineClient(cfg))
		pool := newPool(1 << 20)
		completed := make(chan struct{})
		req := kmsg.RequestForKey(kinds[int(kind)%len(kinds)])
		req.SetVersion(min(max(version, 0), req.MaxVersion()))
		w := c.newWaiter(req)
		switch req.Key() {
		case keyProduce:
			w.produced = func(*kmsg.ProduceResponse, error) { close(completed) }
		case keyFetch:
			w.pool = pool
		}
		require.NoError(t, c.submit(t.Context(), w, req))
		close(peer.start)
		<-c.Done()
		if w.produced != nil {
			<-completed
		} else {
			<-w.ready
		}
		require.ErrorAs(t, c.Err(), new(*LinkError), "the connection always ends with the script's EOF")
		if w.body != nil {
			w.body.Release()
		}
		require.Zero(t, pool.Budget().Used())
	})
}
