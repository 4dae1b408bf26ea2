package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// runningMirror is a mirror that runs inside the test process.
type runningMirror struct {
	address string // HOST:PORT on loopback
	stop    func() (output string)
}

// startMirror runs a mirror with the flags on a free port of host, and waits for its API.
func startMirror(t *testing.T, host string, flags ...string) runningMirror {
	t.Helper()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	output := make(chan string, 1)
	args := append([]string{"run", "--state", t.TempDir(), "--listen", fmt.Sprintf("%s:%d", host, ports[0])}, flags...)
	go func() { // the stop function waits for this goroutine
		_, stdout, stderr := command(ctx, args...)
		output <- stdout + stderr
	}()
	m := runningMirror{kafkad.Loopback(ports[0]), sync.OnceValue(func() string { cancel(); return <-output })}
	t.Cleanup(func() { m.stop() })
	require.Eventually(t, func() bool {
		status, _ := m.request(t, http.MethodGet, "/healthz", "")
		return status == http.StatusOK
	}, time.Minute, 10*time.Millisecond)
	return m
}

// request sends an HTTP request to the mirror, and returns status 0 if there is no response. If host is empty, the Host
// header is the mirror's address.
func (m runningMirror) request(t *testing.T, method, path, host string) (status int, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+m.address+path, http.NoBody)
	require.NoError(t, err)
	r.Host, r.Close = host, true
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, ""
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

var unreachableRoute = []string{"--source", "127.0.0.1:1", "--target", "127.0.0.1:2", "--topics", "orders"}

func TestDNSRebindingDoesNotReachTheDefaultAPI(t *testing.T) {
	t.Parallel()
	m := startMirror(t, "127.0.0.1", unreachableRoute...)
	for _, row := range [][2]string{{"POST", "/api/v1/topics/orders/partitions/0/reset"}, {"GET", "/api/v1/status"}, {"GET", "/metrics"}} {
		status, body := m.request(t, row[0], row[1], "evil.example:8080")
		require.Equal(t, http.StatusForbidden, status, row)
		require.Contains(t, body, `"code":"host_not_allowed"`)
	}
	status, _ := m.request(t, http.MethodGet, "/api/v1/status", "localhost:8080")
	require.Equal(t, http.StatusOK, status)
	require.NotContains(t, m.stop(), "server.auth.token_file", "loopback needs no warning")
}

func TestWritableAPIWithoutATokenLogsAWarning(t *testing.T) {
	t.Parallel()
	require.Regexp(t, `WARN.*server\.auth\.token_file`, startMirror(t, "", unreachableRoute...).stop())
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
