package gateway

import (
	"context"
	"crypto/tls"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The brokers require a client certificate from the gateway, and the gateway requires one from its clients.
func TestMutualTLSOnBothSides(t *testing.T) {
	t.Parallel()
	ca, other := testkit.NewAuthority(t), testkit.NewAuthority(t)
	pair := func(ca *testkit.Authority, name string) tls.Certificate {
		p, err := tls.LoadX509KeyPair(ca.Files(t, name))
		require.NoError(t, err)
		return p
	}
	c := fake(t, kfake.TLS(&tls.Config{
		Certificates: []tls.Certificate{pair(ca, "broker")}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool(),
	}))
	own := cluster.TLS{CAFile: ca.File}
	own.CertFile, own.KeyFile = ca.Files(t, "gateway at the brokers")
	serverTLS := TLS{ClientCAFile: ca.File}
	serverTLS.CertFile, serverTLS.KeyFile = ca.Files(t, "gateway")
	s := startGateway(t, c.ListenAddrs()[:1], 3, func(c *Config) { c.Upstream.TLS, c.TLS = own, serverTLS })
	client := func(certificates ...tls.Certificate) *kgo.Client {
		return s.client(t, kgo.Dialer((&tls.Dialer{Config: &tls.Config{RootCAs: ca.Pool(), Certificates: certificates}}).DialContext),
			kgo.ConsumeTopics("numbers"), kgo.RetryTimeout(time.Second))
	}
	cl := client(pair(ca, "ann"))
	produce(t, cl, 0, 100)
	consume(t, cl, 100)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	require.Error(t, client().Ping(ctx), "no certificate")
	require.Error(t, client(pair(other, "eve")).Ping(ctx), "certificate from another CA")

	bare := startGateway(t, c.ListenAddrs()[:1], 3, func(c *Config) { c.Upstream.TLS.CAFile = ca.File })
	require.Error(t, bare.client(t, kgo.RetryTimeout(time.Second)).Ping(ctx), "the gateway has no client certificate for the brokers")
}
