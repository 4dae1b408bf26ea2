package controller

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// Regression test: while one request waited for an unresponsive ZooKeeper, it blocked all other requests and the
// shutdown.
func TestBrokerLookupDoesNotBlockOtherCallers(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	k := newKafka(endpoint{zookeeper: silent.Addr().String()}, "source", false, hclog.NewNullLogger())
	first, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { // the test waits for this goroutine
		_, err := k.Counts(first)
		ended <- err
	}()
	conn, err := silent.Accept()
	require.NoError(t, err)
	defer conn.Close()

	second, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = k.Counts(second)
	require.ErrorIs(t, err, context.Canceled)
	k.close()
	require.Empty(t, ended, "the first request is still waiting")
	stop()
	require.ErrorIs(t, <-ended, context.Canceled)
}

// Regression test: a target address that belonged to an HTTP server was reported only as "unexpected EOF".
func TestClosedConnectionIsExplained(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ReadTimeout = 100 * time.Millisecond
	server.Start()
	defer server.Close()
	at := endpoint{cluster: cluster.Config{Name: "target", Bootstrap: []string{server.Listener.Addr().String()}}}
	k := newKafka(at, "target", false, hclog.NewNullLogger())
	defer k.close()
	_, err := k.Counts(t.Context())
	var explained *cluster.DisconnectError
	require.ErrorAs(t, err, &explained)
}
