package clients

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/test/kit/certtest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// listen serves each connection with a function, and then closes it.
func listen(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serve(conn)
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

func listenTLS(t *testing.T, config *tls.Config) string {
	t.Helper()
	return listen(t, func(conn net.Conn) {
		_ = tls.Server(conn, config).Handshake()
		_, _ = io.Copy(io.Discard, conn) // unread bytes would cause a reset
	})
}

func TestOnlyAResponseOfTheClusterIsARejection(t *testing.T) {
	t.Parallel()
	authority := certtest.NewAuthority(t, "ca")
	served := []tls.Certificate{authority.Issue(t, "localhost").TLS()}
	trusting := cluster.TLS{ServerName: "localhost", Enabled: true}
	trusting.CAFile = certtest.WriteFile(t, "ca.pem", certtest.PEM(authority.Cert))
	wrongName := trusting
	wrongName.ServerName = "other"
	otherCA := trusting
	otherCA.CAFile = certtest.WriteFile(t, "other.pem", certtest.PEM(certtest.NewAuthority(t, "other").Cert))
	otherCAWithoutName := otherCA
	otherCAWithoutName.SkipHostname = true

	secure := listenTLS(t, &tls.Config{Certificates: served})
	mutual := func(version uint16) string {
		return listenTLS(t, &tls.Config{
			Certificates: served, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool(), MaxVersion: version,
		})
	}
	withoutBackend := listenTLS(t, &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, errors.New("no backend") },
	})
	closing := listen(t, func(net.Conn) {})
	closingAfterTLS := listen(t, func(conn net.Conn) { _ = tls.Server(conn, &tls.Config{Certificates: served}).Handshake() })

	fake := kfaketest.NewCluster(t)
	kfaketest.CheckLogins(fake)
	withLogins := fake.ListenAddrs()[0]
	requiringSASL := kfaketest.NewCluster(t, kfake.EnableSASL()).ListenAddrs()[0]
	stale := cluster.SASL{Mechanism: cluster.MechanismPlain, Username: "mirror", Password: "stale"}
	token := cluster.SASL{Mechanism: cluster.MechanismOAuth, TokenFile: certtest.WriteFile(t, "token", "revoked")}

	at := func(addresses ...string) []string { return addresses }
	for name, test := range map[string]struct {
		config   cluster.Config
		rejected bool
	}{
		"wrong password":            {cluster.Config{Bootstrap: at(withLogins), SASL: stale}, true},
		"unsupported mechanism":     {cluster.Config{Bootstrap: at(requiringSASL), SASL: token}, true},
		"no login":                  {cluster.Config{Bootstrap: at(requiringSASL)}, true},
		"another CA":                {cluster.Config{Bootstrap: at(secure), TLS: otherCA}, true},
		"another CA, with any name": {cluster.Config{Bootstrap: at(secure), TLS: otherCAWithoutName}, true},
		"another name":              {cluster.Config{Bootstrap: at(secure), TLS: wrongName}, true},
		"mutual TLS 1.2":            {cluster.Config{Bootstrap: at(mutual(tls.VersionTLS12)), TLS: trusting}, true},
		"mutual TLS 1.3":            {cluster.Config{Bootstrap: at(mutual(tls.VersionTLS13)), TLS: trusting}, true},
		"one of two brokers":        {cluster.Config{Bootstrap: at(closing, mutual(tls.VersionTLS13)), TLS: trusting}, true},

		"a load balancer closes":           {cluster.Config{Bootstrap: at(closing), SASL: stale}, false},
		"a load balancer closes in TLS":    {cluster.Config{Bootstrap: at(closing), TLS: trusting}, false},
		"a load balancer closes after TLS": {cluster.Config{Bootstrap: at(closingAfterTLS), TLS: trusting}, false},
		"an ingress has no backend":        {cluster.Config{Bootstrap: at(withoutBackend), TLS: trusting}, false},
		"the proxy has another CA":         {cluster.Config{Bootstrap: at(closing), Proxy: cluster.Proxy("https://" + secure)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, err := New(cluster.RoleSource, test.config, hclog.NewNullLogger())
			require.NoError(t, err)
			defer s.Close()

			_, err = s.Control.Brokers(t.Context())
			require.Error(t, err)
			require.Equal(t, test.rejected, errclass.Rejected(err), "%v", err)
			if test.rejected {
				_, err = s.Admin.Bindings(t.Context())
				require.True(t, errclass.Rejected(err), "sarama: %v", err)
			}
		})
	}

	t.Run("a broken CA file", func(t *testing.T) {
		broken := cluster.TLS{Enabled: true, CAFile: certtest.WriteFile(t, "ca.pem", "")}
		require.NoError(t, os.Remove(broken.CAFile))
		_, err := cluster.Config{TLS: broken}.Dial(t.Context(), secure)
		require.True(t, errclass.Rejected(err), "%v", err)
	})
}

func TestHangingBrokersDoNotHideARejection(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		fake := kfaketest.NewCluster(t, kfake.NumBrokers(3))
		kfaketest.CheckLogins(fake)
		t.Cleanup(synctest.Wait) // see TestOneHangingBrokerIsNotAnOutage
		var allHang atomic.Bool
		fake.ControlKey(int16(kmsg.ApiVersions), func(kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			if (fake.CurrentNode() > 0 || allHang.Load()) && t.Context().Err() == nil {
				fake.SleepControl(func() { <-t.Context().Done() })
			}
			return nil, nil, false
		})
		stale := cluster.SASL{Mechanism: cluster.MechanismPlain, Username: "mirror", Password: "stale"}
		s, err := New(cluster.RoleSource, cluster.Config{Bootstrap: fake.ListenAddrs(), SASL: stale}, hclog.NewNullLogger())
		require.NoError(t, err)
		t.Cleanup(s.Close)
		rejectedWithin := func(timeout time.Duration) bool {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			_, err := s.Unbound.Brokers(ctx)
			return errclass.Rejected(err)
		}

		require.True(t, rejectedWithin(time.Minute))
		for range 3 {
			require.True(t, rejectedWithin(time.Second), "the broker that has responded is tried first")
		}
		allHang.Store(true)
		require.False(t, rejectedWithin(time.Second))
	})
}

func TestRejectionOutlastsABriefFailureWithoutAResponse(t *testing.T) {
	t.Parallel()
	now := time.Now()
	var state probeState
	state.fail(kerr.SaslAuthenticationFailed, now)
	state.fail(io.EOF, now.Add(probeRetry))
	require.ErrorIs(t, state.err, kerr.SaslAuthenticationFailed)

	state.fail(io.EOF, now.Add(unreachableAfter))
	require.ErrorIs(t, state.err, io.EOF)
}
