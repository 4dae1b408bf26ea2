package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

const (
	// registryIdleConnections is how many connections to a schema registry stay open between requests.
	registryIdleConnections = 8
	// registryIdleTimeout is below the 60 seconds after which common load balancers drop an idle connection.
	registryIdleTimeout = 50 * time.Second
	// maxRegistryResponseBytes limits the body of a response, after decompression. Some registries ignore paging, and
	// return all schemas at once.
	maxRegistryResponseBytes = 256 << 20
)

// ErrRegistryResponseTooLarge is the error from reading a response body that exceeds the limit of RegistryClient.
var ErrRegistryResponseTooLarge = errors.New("the response of the schema registry is too large")

// RegistryClient returns an HTTP client for the URLs that start with SchemaRegistry.Address. The client connects
// through the cluster's proxy, and authenticates each request. It reads secret files for each request and certificate
// files for each connection, so rotation needs no restart.
//
// The client has no timeout, so each request needs a deadline. Call CloseIdleConnections when the client is no longer
// needed.
func (c Config) RegistryClient() *http.Client {
	c.Monitor = nil // it would probe the registry with Kafka requests
	return &http.Client{
		Transport: &registryTransport{
			registry:         c.SchemaRegistry,
			maxResponseBytes: maxRegistryResponseBytes,
			connections: &http.Transport{
				DialContext:         c.dialRegistry,
				DialTLSContext:      c.dialRegistryTLS,
				MaxIdleConns:        registryIdleConnections,
				MaxIdleConnsPerHost: registryIdleConnections,
				IdleConnTimeout:     registryIdleTimeout,
			},
		},
		// A redirect would send the credentials to any host, and could turn a POST into a GET that appears to succeed.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// dialRegistry opens a TCP connection to the registry, or a tunnel through the proxy.
func (c Config) dialRegistry(ctx context.Context, _, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := c.connect(ctx, address)
	if tunnel, ok := errors.AsType[*ProxyError](err); ok {
		tunnel.toRegistry = true
	}
	return conn, err
}

// dialRegistryTLS is like dialRegistry, and then performs the TLS handshake.
func (c Config) dialRegistryTLS(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	settings := Config{TLS: c.SchemaRegistry.TLS}
	settings.TLS.Enabled = true
	secure, err := settings.TLSConfig()
	if err != nil {
		return nil, fmt.Errorf("%s%w", registryKey, err)
	}
	if secure.ServerName == "" {
		secure.ServerName = host
	}

	// net/http continues a dial after its request has been canceled, so the request's deadline does not limit it.
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := c.dialRegistry(ctx, network, address)
	if err != nil {
		return nil, err
	}
	encrypted := tls.Client(conn, secure)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("the TLS handshake failed: %w (check schema_registry.tls and the scheme of the URL)", err)
	}
	return encrypted, nil
}

// registryTransport authenticates the requests to a schema registry, and limits the size of the responses.
type registryTransport struct {
	registry         SchemaRegistry
	maxResponseBytes int64
	connections      *http.Transport
}

// RoundTrip implements http.RoundTripper.
func (t *registryTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context()) // a RoundTripper must not change the caller's request
	if err := t.registry.authenticate(request); err != nil {
		if request.Body != nil {
			_ = request.Body.Close()
		}
		return nil, err
	}

	response, err := t.connections.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	response.Body = limitedBody{http.MaxBytesReader(nil, response.Body, t.maxResponseBytes)}
	return response, nil
}

// CloseIdleConnections is called by the method of http.Client that has the same name.
func (t *registryTransport) CloseIdleConnections() { t.connections.CloseIdleConnections() }

// authenticate sets the Authorization header, if the registry has credentials. Errors are of type *ConfigError.
func (r SchemaRegistry) authenticate(request *http.Request) error {
	parsed, err := r.URL.parse()
	if err != nil {
		return err
	}

	switch {
	case parsed.User != nil:
		password, _ := parsed.User.Password()
		request.SetBasicAuth(parsed.User.Username(), password)
	case r.Username != "":
		password, err := r.Password.orFile(r.PasswordFile)
		if err != nil {
			return unreadableSecret(registryKey+"password_file", r.PasswordFile, err)
		}
		request.SetBasicAuth(r.Username, password)
	case r.Token != "" || r.TokenFile != "":
		token, err := r.Token.orFile(r.TokenFile)
		if err != nil {
			return unreadableSecret(registryKey+"token_file", r.TokenFile, err)
		}
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
	}
	return nil
}

// limitedBody replaces the error of http.MaxBytesReader, which is about the body of a request.
type limitedBody struct{ io.ReadCloser }

// Read implements io.Reader.
func (b limitedBody) Read(into []byte) (int, error) {
	n, err := b.ReadCloser.Read(into)
	if exceeded, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return n, fmt.Errorf("%w: the limit is %d MiB", ErrRegistryResponseTooLarge, exceeded.Limit>>20)
	}
	return n, err
}
