package wire

import (
	"bufio"
	"bytes"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A low-water mark above the bytes that are still missing would block the reader forever.
func TestResponsesThatArriveInPiecesAreReadCompletely(t *testing.T) {
	t.Parallel()
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	client, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", listener.Addr().String())
	require.NoError(t, err)
	defer client.Close()
	broker, err := listener.Accept()
	require.NoError(t, err)
	defer broker.Close()
	require.NoError(t, client.SetReadDeadline(time.Now().Add(time.Minute)))

	c := &Conn{in: bufio.NewReaderSize(client, readBufferBytes), socket: plainSocket(client)}
	for i := range 20 {
		for _, size := range []int{maxLowWater, 8, minLowWater, 3 * maxLowWater, 5000, 1} {
			want := bytes.Repeat([]byte{byte(i)}, size)
			got := make([]byte, size)
			written := make(chan struct{})
			go func() {
				defer close(written)
				for piece := range slices.Chunk(want, 200+rand.IntN(2000)) {
					_, _ = broker.Write(piece) // a failure makes the read time out
				}
			}()
			require.NoError(t, c.fill(got))
			require.Equal(t, want, got)
			<-written
		}
	}
}
