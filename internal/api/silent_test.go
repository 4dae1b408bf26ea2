package api

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// Regression test: a request to another process waited for its timeout on a connection that had died without a reset, and
// the leader reported the worker as unresponsive.
func TestRequestToAPeerIsRepeatedIfItsConnectionHasDied(t *testing.T) {
	t.Parallel()
	var pings atomic.Int32
	peer := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions {
			pings.Add(1)
		}
	}))
	peer.Config.DisableGeneralOptionsHandler = true
	peer.Start()
	defer peer.Close()
	proxy, err := kafkatest.NewProxy(peer.Listener.Addr().String())
	require.NoError(t, err)
	defer proxy.Close()
	client := &http.Client{Transport: NewPeerTransport("", ""), Timeout: 30 * time.Second}
	defer client.CloseIdleConnections()
	get := func() bool {
		response, err := client.Get("http://" + proxy.Addr())
		return err == nil && response.Body.Close() == nil
	}

	require.Eventually(t, func() bool { return get() && pings.Load() >= 2 }, time.Minute, 20*time.Millisecond)
	proxy.Drop()
	require.True(t, get())
}
