package cli

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// unreachableRoute has the flags of a mirror that cannot reach its clusters. The state directory follows.
const unreachableRoute = " --source 127.0.0.1:1 --target 127.0.0.1:2 --topics orders --state "

func TestDNSRebindingDoesNotReachTheDefaultAPI(t *testing.T) {
	t.Parallel()
	p := start(t, words("run"+unreachableRoute+t.TempDir()+" --listen 127.0.0.1:0")...)
	api := harness.NewAPI(t, p.api(t))
	statusFor := func(host, method, path string) int {
		api.Header.Set("Host", host)
		return api.Send(method, path, "").Status
	}

	require.Equal(t, http.StatusForbidden, statusFor("evil.example:8080", "POST", "/api/v1/topics/orders/partitions/0/reset"))
	require.Equal(t, http.StatusForbidden, statusFor("evil.example:8080", "GET", "/api/v1/status"))
	require.Equal(t, http.StatusForbidden, statusFor("evil.example:8080", "GET", "/metrics"))
	require.Equal(t, http.StatusOK, statusFor("localhost:8080", "GET", "/api/v1/status"))
	require.NotContains(t, p.end(t), "without a token", "loopback needs no warning")
}

func TestExposedAPIWithoutATokenIsRefused(t *testing.T) {
	t.Parallel()
	for _, listen := range []string{":0", "0.0.0.0:0"} {
		flags := unreachableRoute + t.TempDir() + " --listen " + listen
		for line, fix := range map[string]string{
			"run" + flags:             "server.auth.token_file",
			"config validate" + flags: "server.auth.token_file",
			"demo --listen " + listen: "--auth-disabled",
		} {
			code, _, stderr := command(t.Context(), words(line)...)
			require.Equal(t, exitFailure, code, line)
			require.Contains(t, stderr, fix, line)
		}
		exits(t, exitOK, "config show"+flags)
	}
}

func TestAuthSectionDecidesWhoReadsAnExposedAPI(t *testing.T) {
	t.Parallel()
	token := writeFile(t, "s3cret")
	for auth, want := range map[string]int{
		"token_file: " + token: exitFailure,
		"tokens: [{name: on-call, role: operator, token_file: " + token + "}]": exitFailure,
		"protect_reads: false, token_file: " + token:                           exitOK,
		"disabled: true": exitOK,
	} {
		file := writeFile(t, "server: {listen: ':0', auth: {"+auth+"}}")
		p := start(t, words("run"+unreachableRoute+t.TempDir()+" --config "+file)...)
		address, err := url.Parse(p.awaitOutput(t, `http://\S+:\d+`))
		require.NoError(t, err)
		api := " --api 127.0.0.1:" + address.Port()

		exits(t, want, "log-level get"+api)
		exits(t, exitOK, "log-level get --config "+file+api)
		exits(t, exitOK, "ping"+api)
	}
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
