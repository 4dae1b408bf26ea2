package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/test/kit/certtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// tlsServer responds to each connection with the common name of the client certificate.
type tlsServer struct {
	address string
	show    atomic.Pointer[tls.Certificate] // the server certificate, which a test may replace
}

// newTLSServer starts a server with the given identity. If clients is not nil, the server requires client certificates
// signed by that CA.
func newTLSServer(t *testing.T, own *certtest.KeyPair, clients *certtest.Authority, change func(*tls.Config)) *tlsServer {
	t.Helper()
	s := &tlsServer{}
	certificate := own.TLS()
	s.show.Store(&certificate)
	cfg := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.show.Load(), nil }}
	if clients != nil {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
		cfg.ClientCAs = x509.NewCertPool()
		cfg.ClientCAs.AddCert(clients.Cert)
	}
	if change != nil {
		change(cfg)
	}
	listener, err := tls.Listen("tcp", "127.0.0.1:0", cfg)
	require.NoError(t, err)
	s.address = listener.Addr().String()
	done := make(chan struct{})
	go func() { // the cleanup below waits for this goroutine
		defer close(done)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serveConn(conn)
		}
	}()
	t.Cleanup(func() {
		_ = listener.Close()
		<-done
	})
	return s
}

// serveConn serves one connection.
func serveConn(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(testkit.Timeout))
	secure, ok := conn.(*tls.Conn)
	if !ok || secure.Handshake() != nil {
		return
	}
	name := "anonymous"
	if shown := secure.ConnectionState().PeerCertificates; len(shown) > 0 {
		name = shown[0].Subject.CommonName
	}
	_, _ = io.WriteString(conn, name)
}

// dialAndRead connects and returns the server's response. With TLS 1.3, a rejected client certificate is only detected
// on the first read.
func dialAndRead(t *testing.T, cfg Config, address string) (string, error) {
	t.Helper()
	conn, err := cfg.Dial(t.Context(), address)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }()
	text, err := io.ReadAll(conn)
	return string(text), err
}

// Mutual TLS works with every supported certificate format.
func TestMutualTLS(t *testing.T) {
	t.Parallel()
	ca := certtest.NewAuthority(t, "ca")
	me := ca.Issue(t, "me")
	server := newTLSServer(t, ca.Issue(t, "broker"), ca, nil)
	caFile := certtest.WriteFile(t, "ca.pem", certtest.PEM(ca.Cert))
	joined := func(text string) string { // joins lines, like continuation lines in a properties file
		out := []byte(text)
		for i, c := range out {
			if c == '\n' {
				out[i] = ' '
			}
		}
		return string(out)
	}
	for _, row := range []struct {
		name string
		tls  TLS
	}{
		{"pem files", TLS{CAFile: caFile, CertFile: certtest.WriteFile(t, "c", me.ChainPEM()), KeyFile: certtest.WriteFile(t, "k", me.KeyPEM(t, ""))}},
		{"encrypted key", TLS{CAFile: caFile, CertFile: certtest.WriteFile(t, "c", me.ChainPEM()), KeyFile: certtest.WriteFile(t, "k", me.KeyPEM(t, "pw")), KeyPasswordFile: certtest.WriteFile(t, "p", "pw\n")}},
		{"one pem file", TLS{CAFile: caFile, KeyStore: Store{Location: certtest.WriteFile(t, "c", me.KeyPEM(t, "")+me.ChainPEM())}}},
		{"chain in the wrong order", TLS{CAFile: caFile, KeyStore: Store{Location: certtest.WriteFile(t, "c", certtest.PEM(ca.Cert)+certtest.PEM(me.Cert)+me.KeyPEM(t, ""))}}},
		{"inline pem", TLS{TrustStore: Store{Certificates: joined(certtest.PEM(ca.Cert))}, KeyStore: Store{Certificates: joined(me.ChainPEM()), Key: Secret(joined(me.KeyPEM(t, "")))}}},
		{"pkcs12", TLS{TrustStore: Store{Location: certtest.WriteFile(t, "t", ca.TrustPKCS12(t)), Password: certtest.StorePassword}, KeyStore: Store{Location: certtest.WriteFile(t, "k", me.PKCS12(t)), Password: certtest.StorePassword}}},
		{"pkcs12 called jks", TLS{TrustStore: Store{Location: certtest.WriteFile(t, "t", ca.TrustPKCS12(t)), Type: "JKS", Password: certtest.StorePassword}, KeyStore: Store{Location: certtest.WriteFile(t, "k", me.PKCS12(t)), Type: "JKS", PasswordFile: certtest.WriteFile(t, "p", certtest.StorePassword)}}},
		{"jks", TLS{TrustStore: Store{Location: certtest.WriteFile(t, "t", ca.TrustJKS(t)), Password: certtest.StorePassword}, KeyStore: Store{Location: certtest.WriteFile(t, "k", me.JKS(t, certtest.StorePassword)), Password: certtest.StorePassword}}},
		{"jks with a key password, trust unchecked", TLS{KeyPassword: "k3y-secret", TrustStore: Store{Location: certtest.WriteFile(t, "t", ca.TrustJKS(t))}, KeyStore: Store{Location: certtest.WriteFile(t, "k", me.JKS(t, "k3y-secret")), Password: certtest.StorePassword}}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			row.tls.ServerName = "broker"
			cfg := Config{Name: "x", Bootstrap: []string{server.address}, TLS: row.tls}
			require.NoError(t, cfg.Validate())
			name, err := dialAndRead(t, cfg, server.address)
			require.NoError(t, err)
			require.Equal(t, "me", name)
			end, err := cfg.CertificateExpiry()
			require.NoError(t, err)
			require.WithinDuration(t, me.Cert.NotAfter, end, time.Second)
		})
	}
}

// An untrusted peer is rejected with an authentication error.
func TestTLSRejectsUntrustedPeers(t *testing.T) {
	t.Parallel()
	ca, foreign := certtest.NewAuthority(t, "ca"), certtest.NewAuthority(t, "foreign")
	caFile, foreignFile := certtest.WriteFile(t, "ca.pem", certtest.PEM(ca.Cert)), certtest.WriteFile(t, "foreign.pem", certtest.PEM(foreign.Cert))
	me, stranger := ca.Issue(t, "me"), foreign.Issue(t, "me")
	mutual := newTLSServer(t, ca.Issue(t, "broker"), ca, nil)
	open := newTLSServer(t, ca.Issue(t, "broker"), nil, nil)
	old := newTLSServer(t, ca.Issue(t, "broker"), nil, func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 })
	for _, row := range []struct {
		name   string
		server *tlsServer
		tls    TLS
		ok     bool
	}{
		{"trusted", open, TLS{CAFile: caFile, ServerName: "broker"}, true},
		{"wrong CA", open, TLS{CAFile: foreignFile, ServerName: "broker"}, false},
		{"system CA certificates", open, TLS{Enabled: true, ServerName: "broker"}, false},
		{"wrong host name", open, TLS{CAFile: caFile, ServerName: "other"}, false},
		{"dialed address is not in the certificate", open, TLS{CAFile: caFile}, false},
		{"host not checked", open, TLS{CAFile: caFile, SkipHostname: true}, true},
		{"host not checked, wrong CA", open, TLS{CAFile: foreignFile, SkipHostname: true}, false},
		{"no certificate", mutual, TLS{CAFile: caFile, ServerName: "broker"}, false},
		{"client certificate from another CA", mutual, TLS{CAFile: caFile, ServerName: "broker", CertFile: certtest.WriteFile(t, "c", stranger.ChainPEM()), KeyFile: certtest.WriteFile(t, "k", stranger.KeyPEM(t, ""))}, false},
		{"valid client certificate", mutual, TLS{CAFile: caFile, ServerName: "broker", CertFile: certtest.WriteFile(t, "c", me.ChainPEM()), KeyFile: certtest.WriteFile(t, "k", me.KeyPEM(t, ""))}, true},
		{"old version", old, TLS{CAFile: caFile, ServerName: "broker"}, true},
		{"old version not allowed", old, TLS{CAFile: caFile, ServerName: "broker", MinVersion: tls.VersionTLS13}, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			_, err := dialAndRead(t, Config{TLS: row.tls}, row.server.address)
			if row.ok {
				require.NoError(t, err)
				return
			}
			require.Error(t, err)
			require.Equal(t, errclass.Authentication, errclass.Of(err), "%v", err)
		})
	}
}

// After the files are replaced, new connections use the new certificates without a restart.
func TestRotation(t *testing.T) {
	t.Parallel()
	before, after := certtest.NewAuthority(t, "before"), certtest.NewAuthority(t, "after")
	old, renewed := before.Issue(t, "old"), after.Issue(t, "renewed")
	both := func(c *tls.Config) {
		c.ClientCAs.AddCert(after.Cert)
	}
	server := newTLSServer(t, before.Issue(t, "broker"), before, both)
	caFile, store := certtest.WriteFile(t, "ca.pem", certtest.PEM(before.Cert)), certtest.WriteFile(t, "me.p12", old.PKCS12(t))
	cfg := Config{TLS: TLS{CAFile: caFile, ServerName: "broker", KeyStore: Store{Location: store, Password: certtest.StorePassword}}}
	kept, err := cfg.TLSConfig()
	require.NoError(t, err)

	name, err := dialAndRead(t, cfg, server.address)
	require.NoError(t, err)
	require.Equal(t, "old", name)

	require.NoError(t, os.WriteFile(store, renewed.PKCS12(t), 0o600))
	name, err = dialAndRead(t, cfg, server.address)
	require.NoError(t, err)
	require.Equal(t, "renewed", name)

	// Even an existing tls.Config reads the client certificate for each handshake.
	conn, err := (&tls.Dialer{Config: kept}).DialContext(t.Context(), "tcp", server.address)
	require.NoError(t, err)
	text, err := io.ReadAll(conn)
	require.NoError(t, err)
	require.Equal(t, "renewed", string(text))
	require.NoError(t, conn.Close())

	certificate := after.Issue(t, "broker").TLS()
	server.show.Store(&certificate)
	_, err = dialAndRead(t, cfg, server.address)
	require.Equal(t, errclass.Authentication, errclass.Of(err))
	require.NoError(t, os.WriteFile(caFile, []byte(certtest.PEM(after.Cert)), 0o600))
	name, err = dialAndRead(t, cfg, server.address)
	require.NoError(t, err)
	require.Equal(t, "renewed", name)
}

func TestPlaintext(t *testing.T) {
	t.Parallel()
	cfg := Config{Bootstrap: []string{"a:1"}}
	secure, err := cfg.TLSConfig()
	require.NoError(t, err)
	require.Nil(t, secure)
	mechanism, err := cfg.Mechanism()
	require.NoError(t, err)
	require.Nil(t, mechanism)
	end, err := cfg.CertificateExpiry()
	require.NoError(t, err)
	require.True(t, end.IsZero())
	_, err = cfg.Dial(t.Context(), "no-port")
	require.Error(t, err)
}
