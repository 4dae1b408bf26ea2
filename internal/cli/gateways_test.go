package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

func TestGatewaysAreListedOnceAndRemovedAfterAConfirmation(t *testing.T) {
	t.Parallel()
	var removed atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method + " " + r.URL.Path {
		case "GET /api/v1/routes":
			_, _ = io.WriteString(w, `{"routes":[{"name":"r","label":"r"},{"name":"r","label":"r.reverse"}]}`)
		case "GET /api/v1/gateways":
			_, _ = io.WriteString(w, `{"gateways":[{"id":"lost:1","route":"r","state":"unresponsive"},
				{"id":"up:1","route":"r","state":"forwarding","cluster":"b","problems":["a is unreachable"],
				"clients":[{"client_id":"shop\u001b[2J","consumes":["orders"],"members":[{"group":"g"}],"commits":["g"]}]}]}`)
		case "DELETE /api/v1/gateways/lost:1":
			removed.Add(1)
		}
	}))
	defer server.Close()
	run := func(want int, line string) string {
		code, stdout, stderr := command(t.Context(), strings.Fields("gateways "+line+" --api "+server.URL)...)
		require.Equal(t, want, code, stderr)
		return stdout
	}
	require.Regexp(t, `(?s)unresponsive +unknown +unknown.*forwarding +b +1 .*shop\?\[2J.*orders +g\n.*a is unreachable`, run(exitOK, "list"))
	require.Equal(t, 1, strings.Count(run(exitOK, "list -o json"), `"clients": null`))
	run(1, "remove lost:1")
	require.Zero(t, removed.Load())
	run(exitOK, "remove lost:1 --yes")
	require.EqualValues(t, 1, removed.Load())
}

func TestCutoverShowsTheOutcomeOfEachClient(t *testing.T) {
	t.Parallel()
	f := &fakeCutovers{result: failover.Done, change: func(_ string, p *failover.Plan) {
		p.Gateways, p.Clients = []string{"up:1"}, []clientswitch.Move{{Client: clientswitch.Client{ClientID: "shop"}, Outcome: "needs_restart"}}
	}}
	for _, line := range []string{"promote --dry-run", "promote --yes", "promote"} { // the last one stops at the confirmation
		_, stdout, stderr := f.run(t, line)
		require.Regexp(t, `(?s)shop[ -]+needs_restart.*Gateways: +up:1\nClients: +needs_restart: 1`, stdout+stderr, line)
	}
}
