package api

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: a request to another process waited for its timeout on a connection that had died without a reset, and
// the leader reported the worker as unresponsive.
func TestRequestToAPeerIsRepeatedIfItsConnectionHasDied(t *testing.T) {
	testkit.NotShort(t)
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
	client := &http.Client{Transport: NewPeerTransport("", ""), Timeout: testkit.Timeout}
	defer client.CloseIdleConnections()
	get := func() bool {
		response, err := client.Get("http://" + proxy.Addr())
		return err == nil && response.Body.Close() == nil
	}

	testkit.AwaitTrue(t, func() bool { return get() && pings.Load() >= 2 })
	proxy.Drop()
	require.True(t, get())
}
