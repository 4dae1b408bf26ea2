package worker

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// writeCertificate writes a certificate and its key into dir.
func writeCertificate(t *testing.T, dir string, lasts time.Duration) cluster.TLS {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(lasts)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	write := func(name, kind string, bytes []byte) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes}), 0o600))
		return path
	}
	return cluster.TLS{CertFile: write("c.pem", "CERTIFICATE", cert), KeyFile: write("k.pem", "PRIVATE KEY", private)}
}

func TestCertificateExpiryMetric(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tls := writeCertificate(t, dir, time.Hour)
	gone := cluster.TLS{CertFile: filepath.Join(dir, "gone"), KeyFile: tls.KeyFile}
	reg := prometheus.NewPedanticRegistry()
	reg.MustRegister(newCertificates("@a@b@1", cluster.Config{Name: "ours", TLS: tls}, cluster.Config{Name: "plain"}, cluster.Config{Name: "broken", TLS: gone}))
	problems, err := testutil.GatherAndLint(reg)
	require.NoError(t, err)
	require.Empty(t, problems)
	found, err := reg.Gather()
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Len(t, found[0].GetMetric(), 1, "only the cluster with a readable certificate")
	require.InDelta(t, time.Hour.Seconds(), found[0].GetMetric()[0].GetGauge().GetValue(), 60)
}

func TestExpiringCertificateEmitsEventsUntilRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		dir := t.TempDir()
		log := events.NewLog(route.Route{}, "w1", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
		clusters := []cluster.Config{{Name: "plain"}, {Name: "ours", TLS: writeCertificate(t, dir, 15*day)}}
		go warnOfExpiry(t.Context(), log, clusters) // stops with the test's context
		eventCount := func(n int, within time.Duration) bool {
			return log.Await(t.Context(), within, events.CertificateExpiring, func() bool { return len(log.Since(0)) >= n })
		}
		require.False(t, eventCount(1, day+time.Hour))
		require.True(t, eventCount(2, 2*day))
		require.Equal(t, "cluster ours: valid until 2000-01-16T00:00:00Z", log.Since(0)[0].Reason)
		writeCertificate(t, dir, 90*day)
		require.False(t, eventCount(3, 2*day))
	})
}
