package cli

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// startUnreachable starts a mirror that cannot reach its clusters.
func startUnreachable(t *testing.T, listen string) *running {
	t.Helper()
	return start(t, words("run --source 127.0.0.1:1 --target 127.0.0.1:2 --topics orders --state "+t.TempDir()+" --listen "+listen)...)
}

func TestDNSRebindingDoesNotReachTheDefaultAPI(t *testing.T) {
	t.Parallel()
	p := startUnreachable(t, "127.0.0.1:0")
	api := harness.NewAPI(t, p.api(t))
	statusFor := func(host, method, path string) int {
		api.Header.Set("Host", host)
		return api.Send(method, path, "").Status
	}

	require.Equal(t, http.StatusForbidden, statusFor("evil.example:8080", "POST", "/api/v1/topics/orders/partitions/0/reset"))
	require.Equal(t, http.StatusForbidden, statusFor("evil.example:8080", "GET", "/api/v1/status"))
	require.Equal(t, http.StatusForbidden, statusFor("evil.example:8080", "GET", "/metrics"))
	require.Equal(t, http.StatusOK, statusFor("localhost:8080", "GET", "/api/v1/status"))
	require.NotContains(t, p.end(t), "server.auth.token_file", "loopback needs no warning")
}

func TestWritableAPIWithoutATokenLogsAWarning(t *testing.T) {
	t.Parallel()
	p := startUnreachable(t, ":0")
	warning := regexp.MustCompile(`WARN.*server\.auth\.token_file`)
	testkit.AwaitTrue(t, func() bool { return warning.MatchString(p.errs.String()) })
}

func TestCLISendsNoTokenToAnUnverifiedRedirectTarget(t *testing.T) {
	t.Parallel()
	var leaked atomic.Bool
	evil := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(fmt.Sprint(r.Header), "s3cret") {
			leaked.Store(true)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	standby := serve(t, http.RedirectHandler(evil+"/api/v1/topics/orders/pause", http.StatusTemporaryRedirect))
	code, _, stderr := command(t.Context(), "topics", "pause", "orders", "--api", standby, "--token-file", writeFile(t, "s3cret"))
	require.False(t, leaked.Load())
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "http 307")
}

func TestGatewayDoesNotLendItsCertificateToAnonymousClients(t *testing.T) {
	t.Parallel()
	ca := testkit.NewAuthority(t)
	cert, key := ca.Files(t, "gateway")
	pem := func(path string) string {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return string(text)
	}
	store := filepath.Join(t.TempDir(), "store.pem")
	require.NoError(t, os.WriteFile(store, []byte(pem(key)+pem(cert)), 0o600))
	oneLine := strings.NewReplacer("\n", " ").Replace
	for _, keys := range []string{
		"ssl.keystore.location=" + store,
		"ssl.keystore.key=" + oneLine(pem(key)) + "\nssl.keystore.certificate.chain=" + oneLine(pem(cert)),
	} {
		// The --listen address is invalid on purpose, so that the gateway exits instead of starting.
		base := []string{
			"gateway", "--upstream", "kafka:9093", "--advertise", "gate", "--listen", "256.0.0.1:1",
			"--upstream-config", writeFile(t, "security.protocol=SSL\nssl.keystore.type=PEM\n"+keys),
		}
		for _, row := range []struct {
			flags   []string
			refused bool
		}{
			{nil, true},
			{[]string{"--tls-cert", cert, "--tls-key", key}, true},
			{[]string{"--tls-cert", cert, "--tls-key", key, "--tls-client-ca", ca.File}, false},
			{[]string{"--allow-anonymous-clients"}, false},
			{[]string{"--config", writeFile(t, "allow_anonymous_clients: true")}, false},
			{[]string{"--config", writeFile(t, "allow_anonymous_clients: false")}, true},
		} {
			code, _, stderr := command(t.Context(), append(base, row.flags...)...)
			require.Equal(t, 1, code)
			require.Equal(t, row.refused, strings.Contains(stderr, "--allow-anonymous-clients"), stderr)
			require.Equal(t, !row.refused, strings.Contains(stderr, "256.0.0.1"), stderr)
		}
	}
}
