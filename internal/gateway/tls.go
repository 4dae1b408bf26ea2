package gateway

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"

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

// handshake performs the TLS handshake with a client, if TLS is enabled. name is the server name (SNI) that the client
// sent.
func (g *Gateway) handshake(ctx context.Context, raw net.Conn) (conn net.Conn, name string, err error) {
	if g.cfg.TLS.CertFile == "" {
		return raw, "", nil
	}
	cfg, err := g.cfg.TLS.config()
	if err != nil {
		g.log.Error("failed to load TLS certificate files", "error", err)
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.FrameTimeout)
	defer cancel()
	encrypted := tls.Server(raw, cfg)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		return nil, "", fmt.Errorf("TLS handshake: %w", err)
	}
	return encrypted, encrypted.ConnectionState().ServerName, nil
}
