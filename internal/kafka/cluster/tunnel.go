package cluster

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/net/proxy"

	"github.com/causeway-mirror/causeway/internal/program"
)

// maxConnectResponseBytes limits the header of the response to a CONNECT request.
const maxConnectResponseBytes = 64 << 10

var (
	errProxyClosed = errors.New("it closed the connection")
	errNotHTTP     = errors.New("the response is not HTTP")
	errNotSOCKS    = errors.New("the response is not SOCKS5")
)

// connect returns a connection that carries bytes to and from a broker: a TCP connection, or a tunnel through the proxy.
// The broker's host name is sent to the proxy without a DNS lookup.
func (c Config) connect(ctx context.Context, address string) (net.Conn, error) {
	if c.Proxy == "" {
		return c.dialTCP(ctx, address, address)
	}
	server, err := c.Proxy.parse()
	if err != nil {
		return nil, err
	}
	socket, err := c.dialTCP(ctx, server.address, address)
	if err != nil {
		return nil, &ProxyError{Proxy: c.Proxy.Name(), Problem: ProxyUnreachable, Err: err}
	}

	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	tunnel, problem, err := c.openTunnel(ctx, socket, server, address)
	stop()
	if ctx.Err() != nil { // the socket may have been closed, even if the tunnel was opened
		problem = ProxyTimedOut
		err = ctx.Err()
	}
	if err != nil {
		_ = socket.Close()
		return nil, &ProxyError{Proxy: c.Proxy.Name(), Problem: problem, Err: err}
	}
	return tunnel, nil
}

// dialTCP connects to peer, which is the broker or its proxy. The Monitor watches the connection as one to the broker,
// because one broker can stop responding while the proxy works.
func (c Config) dialTCP(ctx context.Context, peer, broker string) (net.Conn, error) {
	conn, err := program.HostOf(ctx).Dial(ctx, "tcp", peer)
	if err != nil {
		return nil, err
	}
	return c.Monitor.Watch(ctx, conn, c.Proxy.Qualify(broker), c.Probe(broker)), nil
}

// openTunnel asks the proxy to connect to a broker. Without TLS to the proxy, the tunnel is the socket itself, so the
// data path keeps its vectored writes. The problem is valid only if there is an error.
func (c Config) openTunnel(
	ctx context.Context, socket net.Conn, server proxyServer, broker string,
) (net.Conn, ProxyProblem, error) {
	tunnel := socket
	if server.scheme == schemeHTTPS {
		var err error
		if tunnel, err = c.encryptToProxy(ctx, socket, server.host); err != nil {
			return nil, ProxyTLSFailed, err
		}
	}
	request := server.requestHTTP
	if server.scheme == schemeSOCKS {
		request = server.requestSOCKS
	}
	problem, err := request(tunnel, broker)
	return tunnel, problem, err
}

// encryptToProxy performs the TLS handshake with a proxy. The system's CAs and those of the cluster verify its
// certificate. The cluster's other TLS settings are only for the brokers.
func (c Config) encryptToProxy(ctx context.Context, socket net.Conn, host string) (net.Conn, error) {
	roots, err := x509.SystemCertPool()
	if err != nil { // the cluster's CAs may be enough
		roots = x509.NewCertPool()
	}
	if err := c.addRoots(roots); err != nil {
		return nil, err
	}

	secure := &tls.Config{RootCAs: roots, ServerName: host, MinVersion: tls.VersionTLS12}
	encrypted := tls.Client(socket, secure)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	secure.RootCAs = nil // see Dial
	return encryptedTunnel{Conn: encrypted, socket: socket}, nil
}

// encryptedTunnel is a tunnel through an https:// proxy. It is not a *tls.Conn, so that no caller mistakes the proxy's
// certificate for the broker's.
type encryptedTunnel struct {
	net.Conn
	socket net.Conn
}

// NetConn returns the connection to the proxy; see network.Underlying.
func (t encryptedTunnel) NetConn() net.Conn { return t.socket }

// Close closes the socket without a TLS alert, which would block for seconds if the proxy has stopped reading.
func (t encryptedTunnel) Close() error { return t.socket.Close() }

// requestHTTP sends a CONNECT request (RFC 9110 §9.3.6), and reads the header of the response.
func (s proxyServer) requestHTTP(conn net.Conn, broker string) (ProxyProblem, error) {
	request := &http.Request{
		Method: http.MethodConnect,
		URL:    &url.URL{Host: broker},
		Header: http.Header{"User-Agent": {DefaultClientID}},
	}
	if s.username != "" {
		credentials := s.username.Reveal() + ":" + s.password.Reveal()
		request.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(credentials)))
	}
	if err := request.Write(conn); err != nil {
		return explainBrokenHandshake(err, errProxyClosed)
	}

	header := bufio.NewReader(io.LimitReader(singleByteReader{conn}, maxConnectResponseBytes))
	response, err := http.ReadResponse(header, request) //nolint:bodyclose // Close would read from the tunnel
	if err != nil {
		return explainBrokenHandshake(err, errNotHTTP)
	}
	code := response.StatusCode
	if code/100 == 2 {
		return 0, nil
	}

	err = errors.New(strings.TrimSpace(fmt.Sprintf("HTTP %d %s", code, http.StatusText(code))))
	switch code {
	case http.StatusProxyAuthRequired, http.StatusUnauthorized: // Tinyproxy sends 401 for a wrong password
		return ProxyAuthenticationFailed, err
	case http.StatusForbidden:
		return ProxyDenied, err
	case http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable,
		http.StatusGatewayTimeout:
		return ProxyCannotReachBroker, err
	}
	return ProxyInvalidResponse, err
}

// singleByteReader keeps a bufio.Reader from reading ahead, so the bytes after the response header stay in the tunnel.
type singleByteReader struct{ io.Reader }

// Read reads at most one byte.
func (r singleByteReader) Read(b []byte) (int, error) { return r.Reader.Read(b[:min(1, len(b))]) }

// requestSOCKS authenticates (RFC 1929), and sends a CONNECT command (RFC 1928).
func (s proxyServer) requestSOCKS(conn net.Conn, broker string) (ProxyProblem, error) {
	var credentials *proxy.Auth
	if s.username != "" {
		credentials = &proxy.Auth{User: s.username.Reveal(), Password: s.password.Reveal()}
	}
	dialer, err := proxy.SOCKS5("tcp", s.address, credentials, openConnection{conn})
	if err == nil {
		_, err = dialer.Dial("tcp", broker)
	}
	if err == nil {
		return 0, nil
	}

	// The library has no error types, so the tests cover each of these texts.
	for text, problem := range map[string]ProxyProblem{
		"no acceptable authentication methods":    ProxyAuthenticationFailed,
		"username/password authentication failed": ProxyAuthenticationFailed,
		"connection not allowed by ruleset":       ProxyDenied,
		"general SOCKS server failure":            ProxyCannotReachBroker, // many servers send it for an unknown host
		"network unreachable":                     ProxyCannotReachBroker,
		"host unreachable":                        ProxyCannotReachBroker,
		"connection refused":                      ProxyCannotReachBroker,
		"TTL expired":                             ProxyCannotReachBroker,
	} {
		if strings.HasSuffix(err.Error(), text) {
			return problem, errors.New(text)
		}
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok { // the library wraps every error, with both addresses
		err = failed.Err
	}
	return explainBrokenHandshake(err, errNotSOCKS)
}

// openConnection is a proxy.Dialer that returns a connection that is already open.
type openConnection struct{ conn net.Conn }

// Dial returns the connection.
func (o openConnection) Dial(_, _ string) (net.Conn, error) { return o.conn, nil }

// explainBrokenHandshake explains why a request to the proxy has no valid response. It replaces a parser's error with
// malformed, because that error quotes the response.
func explainBrokenHandshake(err, malformed error) (ProxyProblem, error) {
	socketErr, fromSocket := errors.AsType[*net.OpError](err)
	switch {
	case fromSocket && socketErr.Op == "remote error": // with TLS 1.3, a demand for a client certificate arrives late
		return ProxyTLSFailed, err
	case fromSocket:
		return ProxyInvalidResponse, err
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return ProxyInvalidResponse, errProxyClosed
	}
	return ProxyInvalidResponse, malformed
}
