package api

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/program"
)

// certificate is the server's TLS certificate. Its files are read at each handshake, so a renewed certificate applies
// to every new connection. The certificate file and the key file cannot be replaced atomically, so the last valid key
// pair is used while the two files do not match.
type certificate struct {
	certFile, keyFile string
	log               hclog.Logger

	// mu guards all fields below.
	mu        sync.Mutex
	text      [2][]byte // contents of the certificate file and the key file
	pair      *tls.Certificate
	lastError string // the last reload error that was logged
}

// newCertificate loads the key pair.
func newCertificate(certFile, keyFile string, log hclog.Logger) (*certificate, error) {
	c := &certificate{certFile: certFile, keyFile: keyFile, log: log}
	if err := c.reload(); err != nil {
		return nil, err
	}
	return c, nil
}

// current returns the newest valid key pair. A reload error is logged once, not at every handshake.
func (c *certificate) current() *tls.Certificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	message := ""
	if err := c.reload(); err != nil {
		message = err.Error()
		if message != c.lastError {
			c.log.Warn("failed to reload the server certificate; using the previous one", "error", err)
		}
	}
	c.lastError = message
	return c.pair
}

// reload reads the files, and parses them if their contents have changed.
func (c *certificate) reload() error {
	var text [2][]byte
	for i, path := range []string{c.certFile, c.keyFile} {
		var err error
		if text[i], err = os.ReadFile(path); err != nil {
			return fmt.Errorf("failed to read the server certificate: %w", err)
		}
	}
	if bytes.Equal(text[0], c.text[0]) && bytes.Equal(text[1], c.text[1]) {
		return nil
	}
	pair, err := tls.X509KeyPair(text[0], text[1])
	if err != nil {
		return fmt.Errorf("failed to load the server certificate from %s and %s: %w", c.certFile, c.keyFile, err)
	}
	if c.pair != nil {
		c.log.Info("reloaded the server certificate", "file", c.certFile, "expires", pair.Leaf.NotAfter)
	}
	c.pair = &pair
	c.text = text
	return nil
}

// secondsLeft returns the time until the certificate expires. It is negative for an expired certificate.
func (c *certificate) secondsLeft() float64 { return time.Until(c.current().Leaf.NotAfter).Seconds() }

// Limits for connections to other processes of the cluster.
const (
	peerDialTimeout      = 5 * time.Second
	peerMaxIdleConns     = 4 // idle connections per peer
	maxPingResponseBytes = 64 << 10
)

// NewPeerTransport returns a transport for requests to the other processes of the cluster. It uses TLS for https
// addresses. A peer's certificate must be signed by a CA in caFile, which is read for every new connection. If caFile
// is empty, the system CAs are used. The caller must close idle connections on shutdown.
//
// A name that is not empty replaces the host of the URL when a certificate is verified. That is for processes whose
// addresses are not known when their certificate is issued.
func NewPeerTransport(caFile, name string) *http.Transport {
	monitor := network.NewMonitor(network.DefaultMonitorConfig(), hclog.NewNullLogger())
	plain := peerDialer{monitor: monitor}
	secure := peerDialer{monitor: monitor, tls: true, caFile: caFile, name: name}
	return &http.Transport{
		DialContext:         plain.dial,
		DialTLSContext:      secure.dial,
		MaxIdleConnsPerHost: peerMaxIdleConns,
		IdleConnTimeout:     monitor.Config().MaxIdle,
	}
}

// peerDialer opens connections to other processes.
type peerDialer struct {
	monitor      *network.Monitor // nil for a probe connection
	tls          bool
	caFile, name string // empty without TLS
}

func (d peerDialer) dial(ctx context.Context, protocol, address string) (net.Conn, error) {
	roots, err := network.ReadCertPool(d.caFile)
	if err != nil {
		return nil, fmt.Errorf("failed to read CA certificates from %s: %w", d.caFile, err)
	}
	ctx, cancel := context.WithTimeout(ctx, peerDialTimeout)
	defer cancel()
	conn, err := program.HostOf(ctx).Dial(ctx, protocol, address)
	if err != nil {
		return nil, err
	}
	conn = d.monitor.Watch(ctx, conn, address, d.probe(address))
	if !d.tls {
		return conn, nil
	}
	host, _, _ := net.SplitHostPort(address) // the address is valid, because it was dialed
	secure := tls.Client(conn, &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, ServerName: cmp.Or(d.name, host)})
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secure, nil
}

// probe returns the function with which the monitor connects to a process. The ping is "OPTIONS *", which carries no token,
// and to which the server responds without running an operation.
func (d peerDialer) probe(address string) network.Connect {
	d.monitor = nil
	return func(ctx context.Context) (network.Ping, error) {
		conn, err := d.dial(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		in := bufio.NewReader(nil)
		return func() (time.Duration, error) {
			_, _ = fmt.Fprintf(conn, "OPTIONS * HTTP/1.1\r\nHost: %s\r\n\r\n", address) // a failure also fails the read
			in.Reset(io.LimitReader(conn, maxPingResponseBytes))
			response, err := http.ReadResponse(in, nil)
			if err != nil {
				return 0, err
			}
			return 0, response.Body.Close()
		}, nil
	}
}
