package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGatewaysAreListedOnceAndRemovedAfterAConfirmation(t *testing.T) {
	t.Parallel()
	var removed atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method + " " + r.URL.Path {
		case "GET /api/v1/routes":
			_, _ = io.WriteString(w, `{"routes":[{"name":"r"},{"name":"r","direction":"reverse"}]}`)
		case "GET /api/v1/gateways":
			_, _ = io.WriteString(w, `{"gateways":[{"id":"lost:1","instance":"1a","route":"r","state":"unresponsive"},
				{"id":"up:1","instance":"2b","route":"r","state":"forwarding","cluster":"b","problems":["a is unreachable"],
				"clients":[{"client_id":"shop\u001b[2J","consumes":["orders"],"members":[{"group":"g"}],"commits":["g"]}]}]}`)
		case "DELETE /api/v1/gateways/lost:1":
			removed.Add(1)
		}
	}))
	defer server.Close()
	tr := newTranscript(t, "--api", server.URL)

	tr.run("gateways list", "gateways remove lost:1")
	require.Equal(t, 1, strings.Count(exits(t, exitOK, "gateways list -o json --api", server.URL), `"clients": null`))
	require.Zero(t, removed.Load())
	tr.run("gateways remove lost:1 --yes")
	require.EqualValues(t, 1, removed.Load())
}
