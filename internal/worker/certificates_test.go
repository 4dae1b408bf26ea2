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
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now(), NotAfter: time.Now().Add(lasts)}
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

func TestExpiringCertificateIsReportedUntilRenewed(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	dir, now := t.TempDir(), time.Now()
	log := events.NewLog(route.Route{}, "w1", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	m := expiryMonitor{log: log, clusters: []cluster.Config{{Name: "plain"}, {Name: "ours", TLS: writeCertificate(t, dir, 90*day)}}}
	check := func(after time.Duration, conditions, emitted int) {
		t.Helper()
		m.check(now.Add(after))
		require.Len(t, m.conditions(), conditions)
		require.Len(t, log.Since(0), emitted)
	}
	check(75*day, 0, 0)
	check(77*day, 1, 1)
	check(77*day+time.Hour, 1, 1)
	check(78*day, 1, 2)
	require.Equal(t, events.CertificateExpiring, log.Since(0)[0].Type)
	require.Contains(t, log.Since(0)[0].Reason, "cluster ours")
	writeCertificate(t, dir, 180*day)
	check(79*day, 0, 2)

	writeCertificate(t, dir, day) // a short-lived certificate is a correct setup
	check(16*time.Hour, 0, 2)
	check(19*time.Hour, 1, 2)
}
