package proxytest

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The credentials of the proxies. The password needs percent-encoding in a URL.
const (
	User     = "mirror"
	Password = "s3cr3t/@:% #"
)

// Start runs an HTTP CONNECT proxy, and returns its URL with the credentials. The proxy resolves every host name to
// 127.0.0.1. With a CA, it is an https:// proxy whose certificate is from that CA.
func Start(t testing.TB, ca *testkit.Authority) string {
	t.Helper()
	var tunnels sync.WaitGroup
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tunnels.Add(1)
		defer tunnels.Done()
		serveTunnel(w, r)
	}))
	server.Config.BaseContext = func(net.Listener) context.Context { return t.Context() }
	server.Config.ErrorLog = log.New(io.Discard, "", 0) //nolint:forbidigo // net/http logs the failed handshakes of the tests
	t.Cleanup(func() {
		server.Close()
		tunnels.Wait()
	})

	if ca == nil {
		server.Start()
		return withCredentials("http", server.Listener.Addr().String(), Password)
	}
	certificate, err := tls.LoadX509KeyPair(ca.Files(t, "proxy"))
	require.NoError(t, err)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	server.StartTLS()
	return withCredentials("https", server.Listener.Addr().String(), Password)
}

func withCredentials(scheme, address, password string) string {
	return (&url.URL{Scheme: scheme, User: url.UserPassword(User, password), Host: address}).String()
}

// serveTunnel forwards the bytes of one CONNECT request until a peer closes its connection or the test ends.
func serveTunnel(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte(User+":"+Password)) {
		w.WriteHeader(http.StatusProxyAuthRequired)
		return
	}
	broker, err := net.Dial("tcp", "127.0.0.1:"+r.URL.Port())
	if err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	defer broker.Close()
	client, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer client.Close()

	_, _ = io.WriteString(client, "HTTP/1.1 200 Connection established\r\n\r\n") // a failure also ends the copying
	ctx, end := context.WithCancel(r.Context())
	defer end()
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		end()
	}
	go forward(broker, client) // both end when the deferred calls close the connections
	go forward(client, broker)
	<-ctx.Done()
}

// Hangup is a response with which Script closes the connection.
const Hangup = ""

// Script returns the address of a server that sends the next response whenever it has received bytes. After the last
// response, the connection stays open and silent. The server accepts one connection at a time.
func Script(t testing.TB, responses ...string) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			replay(t.Context(), conn, responses)
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		serving.Wait()
	})
	return listener.Addr().String()
}

func replay(ctx context.Context, conn net.Conn, responses []string) {
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	for _, response := range responses {
		if _, err := conn.Read(make([]byte, 4096)); err != nil || response == Hangup {
			return
		}
		_, _ = io.WriteString(conn, response) // the next read fails too
	}
	_, _ = io.Copy(io.Discard, conn)
}
