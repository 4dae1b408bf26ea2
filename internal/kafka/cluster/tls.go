package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"
)

// dialTimeout limits the TCP connect, the request to a proxy and the TLS handshake together. Even across continents they
// normally take less than a second.
const dialTimeout = 10 * time.Second

// TLSConfig returns the TLS configuration for a connection, or nil for plaintext. This call reads the CA certificates
// from disk, and each handshake reads the client certificate. Call it for every new connection to pick up rotated
// files. If ServerName is empty, the caller must set it to the host that it dials. Errors are of type *ConfigError.
func (c Config) TLSConfig() (*tls.Config, error) {
	if !c.TLS.On() {
		return nil, nil //nolint:nilnil // nil means plaintext, as documented
	}
	roots, err := c.roots()
	if err != nil {
		return nil, err
	}

	out := &tls.Config{
		RootCAs:    roots,
		ServerName: c.TLS.ServerName,
		MinVersion: max(c.TLS.MinVersion, tls.VersionTLS12),
		MaxVersion: c.TLS.MaxVersion,
	}
	if c.TLS.HasClientCertificate() {
		out.GetClientCertificate = c.clientCertificate
	}
	if c.TLS.SkipHostname {
		out.InsecureSkipVerify = true //nolint:gosec // VerifyConnection verifies the chain, without the host name
		out.VerifyConnection = func(state tls.ConnectionState) error { return verifyChain(state, roots) }
	}
	return out, nil
}

// Dial connects to one broker, through the proxy if there is one, and performs the TLS handshake if TLS is enabled. The
// caller performs SASL authentication. Every connection to a broker comes from Dial.
func (c Config) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, &DialError{Address: address, Err: err}
	}
	if err := c.Monitor.CheckDial(c.Proxy.Qualify(address)); err != nil {
		return nil, &DialError{Address: address, Err: err}
	}

	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := c.connect(ctx, address)
	if err != nil {
		return nil, &DialError{Address: address, Err: err}
	}

	// The files are read after connecting, so that a broken file does not hide whether the cluster is down.
	secure, err := c.TLSConfig()
	if err != nil {
		_ = conn.Close()
		return nil, &DialError{Address: address, Err: err}
	}
	if secure == nil {
		return conn, nil
	}
	if secure.ServerName == "" {
		secure.ServerName = host
	}

	encrypted := tls.Client(conn, secure)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, &DialError{Address: address, Proxy: c.Proxy.Name(), Err: c.ExplainDisconnect(StageTLSHandshake, err)}
	}
	// Each connection has its own copy of the CA certificates, which can have hundreds of KiB. Without renegotiation, it
	// never uses them again.
	secure.RootCAs = nil
	secure.VerifyConnection = nil
	return encrypted, nil
}

// CertificateExpiry returns the earliest expiry time of the client certificates, or the zero time if there are none.
func (c Config) CertificateExpiry() (time.Time, error) {
	var first time.Time
	keys, err := c.clientCertificates()
	for _, key := range keys {
		if end := key.Leaf.NotAfter; first.IsZero() || end.Before(first) {
			first = end
		}
	}
	return first, err
}

// ExpiringCertificate returns the expiry time of a client certificate that is valid for less than notice, or false if
// there is none. A short-lived certificate counts only in the last quarter of its validity period, because issuers
// renew it after about two thirds. Unreadable files are ignored; they are reported when a connection is opened.
func (c Config) ExpiringCertificate(now time.Time, notice time.Duration) (end time.Time, found bool) {
	keys, _ := c.clientCertificates()
	for _, key := range keys {
		end = key.Leaf.NotAfter
		if end.Sub(now) < min(notice, end.Sub(key.Leaf.NotBefore)/4) {
			return end, true
		}
	}
	return time.Time{}, false
}

// HasClientCertificate reports whether connections to the brokers are authenticated with a certificate.
func (t TLS) HasClientCertificate() bool {
	return t.CertFile != "" || t.KeyFile != "" || t.KeyStore != Store{}
}

// trustStore returns the configured CA certificates as a Store, and the key of that setting.
func (t TLS) trustStore() (Store, string) {
	if t.CAFile != "" {
		return Store{Location: t.CAFile, Type: storePEM}, "tls.ca_file"
	}
	return t.TrustStore, "tls.truststore"
}

// roots reads the CA certificates. It returns nil if the system's CA certificates should be used.
func (c Config) roots() (*x509.CertPool, error) {
	if store, _ := c.TLS.trustStore(); store == (Store{}) {
		return nil, nil //nolint:nilnil // crypto/tls uses the system's CA certificates for a nil pool
	}
	pool := x509.NewCertPool()
	if err := c.addRoots(pool); err != nil {
		return nil, err
	}
	return pool, nil
}

// addRoots adds the configured CA certificates to a pool, if there are any.
func (c Config) addRoots(pool *x509.CertPool) error {
	store, key := c.TLS.trustStore()
	if store == (Store{}) {
		return nil
	}
	certificates, err := readTrust(store, key)
	if err != nil {
		return c.withUserKey(err)
	}
	for _, certificate := range certificates {
		pool.AddCert(certificate)
	}
	return nil
}

// clientCertificates reads the client certificates and their keys.
func (c Config) clientCertificates() ([]tls.Certificate, error) {
	if !c.TLS.HasClientCertificate() {
		return nil, nil
	}
	password, err := c.TLS.KeyPassword.orFile(c.TLS.KeyPasswordFile)
	if err != nil {
		return nil, c.withUserKey(unreadableSecret("tls.key_password_file", c.TLS.KeyPasswordFile, err))
	}
	var keys []tls.Certificate
	if c.TLS.CertFile != "" || c.TLS.KeyFile != "" {
		keys, err = readPair(c.TLS.CertFile, c.TLS.KeyFile, password)
	} else {
		keys, err = readKeys(c.TLS.KeyStore, "tls.keystore", password)
	}
	if err != nil {
		return nil, c.withUserKey(err)
	}
	return keys, nil
}

// clientCertificate selects a certificate that the broker accepts. If no certificate matches, the client sends none, as
// Java clients do. The broker then decides whether to continue.
func (c Config) clientCertificate(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	keys, err := c.clientCertificates()
	if err != nil {
		return nil, err
	}
	for i := range keys {
		if request.SupportsCertificate(&keys[i]) == nil {
			return &keys[i], nil
		}
	}
	return &tls.Certificate{}, nil
}

// verifyChain verifies a broker's certificate chain without checking the host name.
func verifyChain(state tls.ConnectionState, roots *x509.CertPool) error {
	if len(state.PeerCertificates) == 0 {
		return errors.New("cannot verify the broker's identity: the broker presented no certificate")
	}
	intermediates := x509.NewCertPool()
	for _, certificate := range state.PeerCertificates[1:] {
		intermediates.AddCert(certificate)
	}
	_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
	if err != nil {
		return fmt.Errorf("verify broker: %w", err)
	}
	return nil
}

// Validate reports every error in the TLS settings and reads the files that they name. Call it for connections to
// servers other than Kafka. For Kafka connections, Config.Validate performs the same checks. The keys in its errors
// start with "tls".
func (t TLS) Validate() error {
	var errs []error
	for _, err := range (Config{TLS: t}).tlsErrors() {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
