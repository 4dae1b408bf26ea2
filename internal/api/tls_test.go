package api

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// startTLSServer runs a TLS server and returns its address and its certificate files, which the test may replace.
func startTLSServer(t *testing.T, ca *testkit.Authority, log hclog.Logger) (address, certFile, keyFile string) {
	t.Helper()
	h := newHarness(t)
	cfg := DefaultConfig()
	cfg.CertFile, cfg.KeyFile = ca.Files(t, "first")
	h.server = newServer(t, cfg, RouteDeps{Log: log, Mirror: h.mirror, Events: h.log, Registry: prometheus.NewRegistry(), Identity: h.server.deps.Identity})
	base, stop := startServer(t, h)
	t.Cleanup(func() { require.NoError(t, stop()) })
	return base[len("http://"):], cfg.CertFile, cfg.KeyFile
}

// serverCertificate opens a new connection and returns the certificate that the server presents.
func serverCertificate(t *testing.T, address string, cfg *tls.Config) (*x509.Certificate, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	conn, err := (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0], nil
}

func TestCertificatesAreReplacedWithoutARestart(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	ca := testkit.NewAuthority(t)
	address, certFile, keyFile := startTLSServer(t, ca, hclog.New(&hclog.LoggerOptions{Output: &log}))
	trust := &tls.Config{RootCAs: ca.Pool(), MinVersion: tls.VersionTLS12}
	name := func() string {
		cert, err := serverCertificate(t, address, trust)
		require.NoError(t, err)
		return cert.Subject.CommonName
	}
	require.Equal(t, "first", name())
	ca.Issue(t, "second", certFile, filepath.Join(t.TempDir(), "elsewhere"))
	require.Equal(t, "first", name(), "the key has not been replaced yet")
	require.Equal(t, "first", name())
	require.NoError(t, os.Remove(keyFile))
	require.Equal(t, "first", name())
	ca.Issue(t, "third", certFile, keyFile)
	require.Equal(t, "third", name())
	require.Equal(t, 2, bytes.Count(log.Bytes(), []byte("[WARN]")), "each error is logged once: %s", log.String())
	require.NotContains(t, log.String(), "BEGIN")
}

func TestOldTLSAndPlainHTTPAreRejected(t *testing.T) {
	t.Parallel()
	ca := testkit.NewAuthority(t)
	address, _, _ := startTLSServer(t, ca, hclog.NewNullLogger())
	_, err := serverCertificate(t, address, &tls.Config{RootCAs: ca.Pool(), MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11})
	require.Error(t, err)
	_, err = serverCertificate(t, address, &tls.Config{MinVersion: tls.VersionTLS12})
	require.ErrorAs(t, err, &x509.UnknownAuthorityError{})
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/healthz", http.NoBody)
	require.NoError(t, err)
	resp, err := client.Do(r)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusBadRequest, resp.StatusCode)
}

func TestPeerTransportReloadsCAFile(t *testing.T) {
	t.Parallel()
	ca, other := testkit.NewAuthority(t), testkit.NewAuthority(t)
	address, _, _ := startTLSServer(t, ca, hclog.NewNullLogger())
	file := filepath.Join(t.TempDir(), "ca.pem")
	trust := func(a *testkit.Authority) {
		text, err := os.ReadFile(a.File)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, text, 0o600))
	}
	peers := NewPeerTransport(file, "")
	defer peers.CloseIdleConnections()
	get := func() error {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+address+"/healthz", http.NoBody)
		require.NoError(t, err)
		r.Close = true // the file is read for each new connection
		resp, err := peers.RoundTrip(r)
		if err == nil {
			require.Equal(t, http.StatusOK, resp.StatusCode)
			require.NoError(t, resp.Body.Close())
		}
		return err
	}
	require.ErrorIs(t, get(), os.ErrNotExist)
	trust(other)
	require.ErrorAs(t, get(), &x509.UnknownAuthorityError{})
	trust(ca)
	require.NoError(t, get())
	require.NoError(t, os.WriteFile(file, []byte("none"), 0o600))
	require.ErrorContains(t, get(), "PEM")
}

func TestPeerCertificateIsVerifiedForThePeerName(t *testing.T) {
	t.Parallel()
	ca := testkit.NewAuthority(t)
	address, _, _ := startTLSServer(t, ca, hclog.NewNullLogger())
	dial := func(name string) error {
		conn, err := NewPeerTransport(ca.File, name).DialTLSContext(t.Context(), "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	require.NoError(t, dial("localhost"))
	require.ErrorAs(t, dial("other.example.com"), &x509.HostnameError{})
}

func TestAStandbyReachesTheLeaderOverTLS(t *testing.T) {
	t.Parallel()
	ca := testkit.NewAuthority(t)
	address, _, _ := startTLSServer(t, ca, hclog.NewNullLogger())
	peers := NewPeerTransport(ca.File, "")
	defer peers.CloseIdleConnections()
	h := newHarness(t)
	s := newServer(t, DefaultConfig(), RouteDeps{
		Log: hclog.NewNullLogger(), Mirror: h.mirror, Events: h.log, Registry: prometheus.NewRegistry(), Identity: h.server.deps.Identity,
		Leadership: standby{"https://" + address},
	})
	s.peers.transport = peers
	w := send(t, s, http.MethodGet, "/api/v1/topics/orders")
	require.Equal(t, http.StatusOK, w.Code, w.Body)
	require.Contains(t, w.Body.String(), `"topic":"orders"`)
}

func TestNewFailsWithoutCertificateFile(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	cfg.CertFile, cfg.KeyFile = "/nosuch", "/nosuch"
	_, err := New(cfg, Deps{Log: hclog.NewNullLogger(), Registry: prometheus.NewRegistry()})
	require.ErrorContains(t, err, "/nosuch")
}

func TestReadsAreLimitedPerAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := harnessWithConfig(t, func(c *Config) { c.Connections.PerAddress = 2 })
		poll := func(from, wait string) int {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api/v1/events?wait="+wait, http.NoBody)
			r.RemoteAddr = from + ":1234"
			w := httptest.NewRecorder()
			h.server.ServeHTTP(w, r)
			return w.Code
		}
		inBackground(t, 2, func() { poll("10.0.0.1", "1m") })
		require.Equal(t, http.StatusServiceUnavailable, poll("10.0.0.1", "1s"))
		require.Equal(t, http.StatusOK, poll("10.0.0.2", "2m"))
		require.Equal(t, http.StatusOK, poll("10.0.0.1", "1s"))
	})
}

func TestALimitOfZeroBlocksAnAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := harnessWithConfig(t, func(c *Config) { c.Connections.Overrides = map[string]int{"pipe": 0} })
		conn, err := serveInMemory(t, h.server)(t.Context(), "tcp", "localhost:80")
		require.NoError(t, err)
		_, err = io.WriteString(conn, "GET /healthz HTTP/1.1\r\n")
		require.ErrorIs(t, err, io.ErrClosedPipe)
	})
}

// pipeListener connects in memory, so that a server can run in a testing/synctest bubble.
type pipeListener struct {
	conns  chan net.Conn
	closed <-chan struct{}
	cancel func()
}

// serveInMemory runs a server until the test ends, and returns a function that connects to it.
func serveInMemory(t *testing.T, s *Server) (dial func(context.Context, string, string) (net.Conn, error)) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := pipeListener{make(chan net.Conn), ctx.Done(), cancel}
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context(), l) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	return func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		// A pipe has no buffer. If both ends close a TLS connection at once, each blocks on its close_notify alert until
		// a deadline, which never comes: the clock of a bubble stops when its test ends. Closing the pipe ends both writes.
		context.AfterFunc(t.Context(), func() { _ = client.Close() })
		l.conns <- server
		return client, nil
	}
}

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l pipeListener) Close() error {
	l.cancel()
	return nil
}

func (pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv6loopback} }

func TestIdleConnectionsAreClosed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		conn, err := serveInMemory(t, newHarness(t).server)(t.Context(), "", "")
		require.NoError(t, err)
		defer conn.Close()
		_, err = conn.Write([]byte("HEAD /healthz HTTP/1.1\r\nHost: x\r\n\r\n"))
		require.NoError(t, err)

		began := time.Now()
		response, err := io.ReadAll(conn) // returns when the server closes the connection
		require.NoError(t, err)
		require.Contains(t, string(response), "200 OK")
		require.Equal(t, DefaultConfig().IdleTimeout, time.Since(began))
	})
}

func TestLongPollsAndStreamsOutlastTheTimeouts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ca := testkit.NewAuthority(t)
		h := harnessWithConfig(t, func(c *Config) { c.CertFile, c.KeyFile = ca.Files(t, "me") })
		wait := 3 * DefaultConfig().WriteTimeout
		transport := &http.Transport{
			DialContext:       serveInMemory(t, h.server),
			TLSClientConfig:   &tls.Config{RootCAs: ca.Pool(), MinVersion: tls.VersionTLS12},
			ForceAttemptHTTP2: true,
		}
		defer transport.CloseIdleConnections()
		get := func(accept string) *http.Response {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://localhost/api/v1/events?wait="+wait.String(), http.NoBody)
			require.NoError(t, err)
			r.Header.Set("Accept", accept)
			resp, err := transport.RoundTrip(r)
			require.NoError(t, err)
			require.Equal(t, 1, resp.ProtoMajor, "admission relies on one request per connection")
			require.Equal(t, http.StatusOK, resp.StatusCode)
			return resp
		}

		began := time.Now()
		resp := get("application/json")
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Contains(t, string(body), `"items":[]`)
		require.Equal(t, wait, time.Since(began))

		resp = get("text/event-stream")
		defer resp.Body.Close()
		time.AfterFunc(wait, func() { h.log.Emit(events.Event{Type: events.RouteRecovered, Severity: events.Info, Message: "new"}) })
		lines := bufio.NewScanner(resp.Body)
		for !strings.HasPrefix(lines.Text(), "id: ") { // heartbeats come first
			require.True(t, lines.Scan(), "the stream has ended: %v", lines.Err())
		}
	})
}
