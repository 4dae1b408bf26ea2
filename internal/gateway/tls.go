package gateway

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"

	"github.com/causeway-mirror/causeway/internal/network"
)

// Check verifies that the certificate files can be loaded.
func (t TLS) Check() error {
	if t.CertFile == "" {
		return nil
	}
	_, err := t.config()
	return err
}

func (t TLS) config() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(t.CertFile, t.KeyFile)
	if err != nil {
		return nil, &ConfigError{"tls-cert", t.CertFile, err.Error()}
	}
	out := &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	if t.ClientCAFile == "" {
		return out, nil
	}
	if out.ClientCAs, err = network.ReadCertPool(t.ClientCAFile); err != nil {
		return nil, &ConfigError{"tls-client-ca", t.ClientCAFile, err.Error()}
	}
	out.ClientAuth = tls.RequireAndVerifyClientCert
	return out, nil
}

// certificateCache lets the connections share the parsed files. A list of CAs can be larger than all other memory of a
// connection.
type certificateCache struct {
	mu     sync.Mutex // guards the fields below
	hashes [3][sha256.Size]byte
	parsed *tls.Config
}

// load parses the files if their content has changed.
func (c *certificateCache) load(files TLS) (*tls.Config, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var hashes [3][sha256.Size]byte
	for i, path := range []string{files.CertFile, files.KeyFile, files.ClientCAFile} {
		content, _ := os.ReadFile(path) // files.config reports the error
		hashes[i] = sha256.Sum256(content)
	}
	if hashes != c.hashes {
		parsed, err := files.config()
		if err != nil {
			return nil, err
		}
		c.parsed = parsed
		c.hashes = hashes
	}
	return c.parsed.Clone(), nil // the copy gets its own ticket keys, so no session is resumed without a check
}

const (
	maxHandshakeBytes = 64 << 10 // twice the limit of Java for one handshake message
	maxRecordBytes    = 19 << 10 // one TLS record with its overhead, and a few key updates

	// clientTLSBytes covers a handshake of the usual size. Each further byte needs a reservation, because crypto/tls
	// allocates a string or a structure for each list item of a few bytes.
	usualHandshakeBytes = 3 << 10
	handshakeFactor     = 24
	// After the handshake, only a buffer and the client's certificates remain.
	usualRetainedBytes = 10 << 10
)

var errTLSOverhead = errors.New("the client has sent too many TLS bytes without application data")

// tlsMeter limits what crypto/tls reads from a client without returning it. That package buffers a handshake message of
// up to 256 KiB, even after the handshake.
type tlsMeter struct {
	net.Conn

	read, limit int
	reserve     func(bytes int) error // nil after the handshake
}

// Read reads encrypted bytes.
func (m *tlsMeter) Read(b []byte) (int, error) {
	if m.read >= m.limit {
		return 0, errTLSOverhead
	}
	n, err := m.Conn.Read(b[:min(len(b), m.limit-m.read)])
	m.read += n
	if m.reserve != nil && m.read > usualHandshakeBytes {
		if err := m.reserve(handshakeFactor * min(n, m.read-usualHandshakeBytes)); err != nil {
			return 0, err
		}
	}
	return n, err
}

// meteredTLS is a TLS connection that reads from a tlsMeter.
type meteredTLS struct {
	*tls.Conn

	meter *tlsMeter
}

// Read reads application data.
func (c meteredTLS) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.meter.read = 0
	}
	return n, err
}

// handshake performs the TLS handshake with a client, if TLS is enabled. name is the server name (SNI) that the client
// sent.
func (g *Gateway) handshake(ctx context.Context, raw net.Conn, reserved *reservations) (conn net.Conn, name string, err error) {
	if g.cfg.TLS.CertFile == "" {
		return raw, "", nil
	}
	cfg, err := g.certificates.load(g.cfg.TLS)
	if err != nil {
		g.log.Error("failed to load TLS certificate files", "error", err)
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.FrameTimeout)
	defer cancel()
	defer reserved.accounts[requestFrames].ReleaseAll()
	meter := &tlsMeter{Conn: raw, limit: maxHandshakeBytes}
	meter.reserve = func(bytes int) error { return reserved.reserve(ctx, requestFrames, bytes) }
	encrypted := tls.Server(meter, cfg)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		return nil, "", fmt.Errorf("TLS handshake: %w", err)
	}

	err = reserved.growState(ctx, tlsState, handshakeFactor*(meter.read-usualRetainedBytes))
	*meter = tlsMeter{Conn: raw, limit: maxRecordBytes}
	return meteredTLS{encrypted, meter}, encrypted.ConnectionState().ServerName, err
}
