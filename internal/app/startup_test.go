package app

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func (p running) probe(t *testing.T, path string) int {
	t.Helper()
	w := httptest.NewRecorder()
	p.server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody))
	return w.Code
}

func TestStartupProbeWaitsForTheClustersAndIgnoresALaterOutage(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	f := unreachable(t)
	source := embedded(t, "source", 1, "orders")
	target := embedded(t, "target", 1, "orders")
	f.Route.Source.Bootstrap = source.ListenAddrs()
	f.Route.Target.Bootstrap = target.ListenAddrs()
	p, err := launch(t, f, bothRoles())
	require.NoError(t, err)
	typo := unreachable(t)
	typo.Route.Target.Bootstrap = f.Route.Target.Bootstrap
	stuck, err := launch(t, typo, bothRoles())
	require.NoError(t, err)
	await := func(path string, code int) {
		t.Helper()
		testkit.AwaitTrue(t, func() bool { return p.probe(t, path) == code }, path)
	}

	await("/startupz", http.StatusOK)
	await("/readyz", http.StatusOK)
	source.Close()
	await("/readyz", http.StatusServiceUnavailable)
	require.Equal(t, http.StatusOK, p.probe(t, "/startupz"))
	require.Equal(t, http.StatusServiceUnavailable, stuck.probe(t, "/startupz"), "its source has never responded")
}

// The proxy advertises its own address, like a second listener of the source. Only the IDs show that it is one cluster.
func TestStartupProbeFailsIfTopicsWouldBeMirroredOntoThemselves(t *testing.T) {
	t.Parallel()
	c := embedded(t, "one", 1, "orders")
	listener, err := kafkatest.NewProxy(c.ListenAddrs()[0])
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, listener.Close()) })
	listener.AdvertiseInsteadOf(int(netip.MustParseAddrPort(c.ListenAddrs()[0]).Port()))
	start := func(rename string) running {
		f := unreachable(t)
		f.Route.Source.Bootstrap, f.Route.Target.Bootstrap, f.Route.Topics.Rename = c.ListenAddrs(), []string{listener.Addr()}, rename
		p, err := launch(t, f, bothRoles())
		require.NoError(t, err)
		return p
	}
	wrong := start("{topic}")
	testkit.AwaitTrue(t, func() bool {
		w := httptest.NewRecorder()
		wrong.server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/readyz", http.NoBody))
		return strings.Contains(w.Body.String(), status.SameCluster.Entry().Summary)
	})
	renamed := start("copy.{topic}")
	testkit.AwaitTrue(t, func() bool { return renamed.probe(t, "/startupz") == http.StatusOK })
	require.Equal(t, http.StatusServiceUnavailable, wrong.probe(t, "/startupz"))
}
