package cluster

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/test/kit/proxytest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	hiddenBroker = "kafka.invalid:9092"
	// The responses of a SOCKS5 server. socksBound follows the reply code.
	socksNoLogin = "\x05\x00"
	socksLogin   = "\x05\x02"
	socksBound   = "\x00\x01\x00\x00\x00\x00\x00\x00"
)

func requireProxyProblem(t *testing.T, want ProxyProblem, err error) {
	t.Helper()
	failure, ok := errors.AsType[*ProxyError](err)
	require.True(t, ok, err)
	require.Equal(t, want, failure.Problem, err)
	require.NotContains(t, err.Error(), "s3cr3t")

	// With any other class or type, the clients would not retry.
	require.Contains(t, []errclass.Class{errclass.Unreachable, errclass.Authentication}, errclass.Of(err))
	dial, ok := errors.AsType[*net.OpError](err)
	require.True(t, ok)
	require.Equal(t, "dial", dial.Op)
}

func TestProxyURLs(t *testing.T) {
	t.Parallel()
	var report strings.Builder
	for _, text := range []Proxy{
		"http://proxy", "HTTPS://proxy/", "socks5://proxy", "socks5h://[::1]:9", "http://me:s3cr3t@proxy:3128",
		"http://me:s3cr3t@x%2F@proxy", "http://s3cr3t@proxy",

		"proxy:3128", "me:s3cr3t@proxy:3128", "me:s3cr3t://x@proxy", "proxy:3128:me:s3cr3t", "socks4://proxy", " http://proxy",
		"http://", "http://me:s3cr3t@", "http://me:s3cr3t", "http://proxy:0", "http://proxy:65536", "http://proxy/proxy.pac",
		"http://proxy?key=s3cr3t", "http://me:1/s3cr3t@proxy", "http://me:1#s3cr3t@proxy", "http://me:s3cr3t%@proxy",
		"http://me:s3cr3t\n@proxy", "http://:s3cr3t@proxy", "http://a%3Ab:s3cr3t@proxy",
		Proxy("socks5://me:" + strings.Repeat("s3cr3t", 50) + "@proxy"),
	} {
		cfg := Config{Bootstrap: []string{hiddenBroker}, Proxy: text}
		err := cfg.Validate()
		if err == nil {
			fmt.Fprintf(&report, "%s is %s\n", text, text.Name())
		} else {
			fmt.Fprintln(&report, err)
		}

		asJSON, jsonErr := json.Marshal(cfg)
		asYAML, yamlErr := yaml.Marshal(cfg)
		require.NoError(t, errors.Join(jsonErr, yamlErr))
		require.NotContains(t, fmt.Sprintf("%v %+v %#v %s %s %v", cfg, cfg, cfg, asJSON, asYAML, err), "s3cr3t")
	}
	testkit.Golden(t, "testdata/proxy_urls.txt", report.String())
}

func TestErrorsSayWhetherTheProxyOrTheBrokerFailed(t *testing.T) {
	t.Parallel()
	httpProxy := func(response string) string { return "http://me:s3cr3t@" + proxytest.Script(t, response) }
	status := func(code string) string {
		return httpProxy("HTTP/1.1 " + code + " s3cr3t\r\nContent-Length: 99\r\n\r\n")
	}
	socksProxy := func(responses ...string) string { return "socks5://me:s3cr3t@" + proxytest.Script(t, responses...) }
	reply := func(code string) string { return socksProxy(socksNoLogin, "\x05"+code+socksBound) }

	for problem, urls := range map[ProxyProblem][]string{
		ProxyUnreachable: {"http://me:s3cr3t@127.0.0.1:1", "socks5://127.0.0.1:1"},
		ProxyTLSFailed: {
			proxytest.Start(t, testkit.NewAuthority(t)),
			strings.Replace(proxytest.Start(t, nil), "http", "https", 1),
		},
		ProxyInvalidResponse: {
			httpProxy(proxytest.Hangup), httpProxy("SSH-2.0 s3cr3t\r\n"), status("405"),
			httpProxy("HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", maxConnectResponseBytes)),
			socksProxy(proxytest.Hangup), socksProxy("HTTP/1.1 400 Bad Request\r\n\r\n"),
		},
		ProxyAuthenticationFailed: {status("407"), status("401"), socksProxy("\x05\xff"), socksProxy(socksLogin, "\x01\x01")},
		ProxyDenied:               {status("403"), reply("\x02")},
		ProxyCannotReachBroker: {
			status("500"), status("502"), status("503"), status("504"),
			reply("\x01"), reply("\x03"), reply("\x04"), reply("\x05"), reply("\x06"),
		},
	} {
		for _, url := range urls {
			_, err := Config{Proxy: Proxy(url)}.Dial(t.Context(), hiddenBroker)
			requireProxyProblem(t, problem, err)
		}
	}
}

func TestDialThroughASilentProxyEndsWithItsContext(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"http", "https", "socks5"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer listener.Close()
			cfg := Config{Proxy: Proxy(scheme + "://" + listener.Addr().String())}

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			result := make(chan error)
			go func() {
				_, err := cfg.Dial(ctx, hiddenBroker)
				result <- err
			}()
			accepted, err := listener.Accept()
			require.NoError(t, err)
			defer accepted.Close()
			_, err = accepted.Read(make([]byte, 1))
			require.NoError(t, err)
			cancel()
			err = <-result
			require.ErrorIs(t, err, context.Canceled)
			requireProxyProblem(t, ProxyTimedOut, err)

			limited, stop := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer stop()
			_, err = cfg.Dial(limited, hiddenBroker)
			require.ErrorIs(t, err, context.DeadlineExceeded) // the wire client then tries again with a longer timeout
		})
	}
}

func TestPlainTunnelIsTheSocketAndKeepsEarlyBytes(t *testing.T) {
	t.Parallel()
	for _, url := range []string{
		"http://" + proxytest.Script(t, "HTTP/1.0 200 OK\r\n\r\nearly"),
		"http://" + proxytest.Script(t, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nVia: a\r\n\r\nearly"),
		"socks5://me:pw@" + proxytest.Script(t, socksLogin, "\x01\x00", "\x05\x00"+socksBound+"early"),
	} {
		ctx, cancel := context.WithCancel(t.Context())
		conn, err := Config{Proxy: Proxy(url)}.Dial(ctx, hiddenBroker)
		cancel() // the tunnel outlives the context of its dial
		require.NoError(t, err)
		require.IsType(t, &net.TCPConn{}, conn)

		require.NoError(t, conn.SetDeadline(time.Now().Add(testkit.Timeout)))
		received := make([]byte, len("early"))
		_, err = io.ReadFull(conn, received)
		require.NoError(t, err)
		require.Equal(t, "early", string(received))
		require.NoError(t, conn.Close())
	}
}

func TestTLSToTheBrokerInsideTLSToTheProxy(t *testing.T) {
	t.Parallel()
	ca := testkit.NewAuthority(t)
	certificate, err := tls.LoadX509KeyPair(ca.Files(t, "broker"))
	require.NoError(t, err)
	broker := httptest.NewUnstartedServer(http.NotFoundHandler())
	broker.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	broker.StartTLS()
	defer broker.Close()
	_, port, err := net.SplitHostPort(broker.Listener.Addr().String())
	require.NoError(t, err)
	cfg := Config{
		Proxy:   Proxy(proxytest.Start(t, ca)),
		TLS:     TLS{CAFile: ca.File},
		Monitor: network.NewMonitor(network.DefaultMonitorConfig(), hclog.NewNullLogger()),
	}

	conn, err := cfg.Dial(t.Context(), "localhost:"+port)
	require.NoError(t, err)
	defer conn.Close()
	require.Equal(t, "broker", conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName)
	require.NotNil(t, network.SocketOf(conn), "a tunnel that dies without a reset would not be replaced")

	// The broker's certificate is valid for the host of the proxy, but not for this name.
	_, err = cfg.Dial(t.Context(), "kafka.invalid:"+port)
	require.ErrorAs(t, err, new(*tls.CertificateVerificationError))
	require.NotErrorAs(t, err, new(*ProxyError))

	// A vectored write or a low-water mark on the socket would bypass the encryption of the tunnel.
	tunnel, err := cfg.connect(t.Context(), "localhost:"+port)
	require.NoError(t, err)
	defer tunnel.Close()
	require.NotImplements(t, (*syscall.Conn)(nil), tunnel)
}
