package lifecycle

// With the option "hostile-viewer", the API has one token for each role. The token is the name of the role.

import (
	"net/http"
	"os"

	"github.com/stretchr/testify/require"
)

func (w *world) tokenFile(role string) string { return w.path(role + ".token") }

func (w *world) writeTokens() {
	for _, role := range []string{"operator", "viewer", "gateway"} {
		require.NoError(w.t, os.WriteFile(w.tokenFile(role), []byte(role), 0o600))
	}
}

func (w *world) tokenFlags(role string) []string {
	if !w.has("hostile-viewer") {
		return nil
	}
	return []string{"--token-file", w.tokenFile(role)}
}

// transportOf sends API requests with a role. All roles have the operator's address.
func (w *world) transportOf(role string) http.RoundTripper {
	transport := &http.Transport{DialContext: w.net.Host("operator").Dial, DisableKeepAlives: true}
	if !w.has("hostile-viewer") {
		return transport
	}
	return tokenTransport{transport, role}
}

type tokenTransport struct {
	next  http.RoundTripper
	token string
}

func (t tokenTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	request.Header.Set("Authorization", "Bearer "+t.token)
	return t.next.RoundTrip(request)
}
