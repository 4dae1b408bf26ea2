package cluster

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/certtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Stores that the JDK's keytool creates with its default options can be read, in both formats.
func TestKeytoolStores(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	keytool, err := exec.LookPath("keytool")
	if err != nil {
		t.Skipf("needs the keytool of a JDK: %v", err)
	}
	for _, row := range []struct{ name, kind, keyPassword string }{
		{"jks", "JKS", certtest.StorePassword},
		{"jks with a key password", "JKS", "k3y-secret"},
		{"pkcs12", "PKCS12", certtest.StorePassword},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			run := func(args ...string) {
				args = append(args, "-storepass", certtest.StorePassword, "-storetype", row.kind, "-noprompt")
				out, err := exec.CommandContext(t.Context(), keytool, args...).CombinedOutput()
				require.NoError(t, err, string(out))
			}
			keys := filepath.Join(dir, "keys")
			trust := filepath.Join(dir, "trust")
			cert := filepath.Join(dir, "cert")
			run("-genkeypair", "-keyalg", "EC", "-alias", "me", "-dname", "CN=me", "-keystore", keys, "-keypass", row.keyPassword, "-ext", "san=dns:broker")
			run("-exportcert", "-rfc", "-alias", "me", "-keystore", keys, "-file", cert)
			run("-importcert", "-alias", "ca", "-keystore", trust, "-file", cert)
			got := Config{TLS: TLS{
				TrustStore:  Store{Location: trust, Type: row.kind, Password: certtest.StorePassword},
				KeyStore:    Store{Location: keys, Type: row.kind, Password: certtest.StorePassword},
				KeyPassword: Secret(row.keyPassword),
			}}
			require.NoError(t, got.TLS.Validate())

			pair, err := got.clientCertificates()
			require.NoError(t, err)
			require.Len(t, pair, 1)
			trusted, err := readTrust(got.TLS.TrustStore, "tls.truststore")
			require.NoError(t, err)
			require.Len(t, trusted, 1)
			require.Equal(t, pair[0].Leaf.Raw, trusted[0].Raw)

			got.TLS.ServerName = "broker" // client and server use the same self-signed certificate
			self := &certtest.KeyPair{Cert: pair[0].Leaf, CA: &certtest.Authority{Cert: pair[0].Leaf}}
			server := newTLSServer(t, withKey(t, self, pair[0].PrivateKey), self.CA, nil)
			name, err := dialAndRead(t, got, server.address)
			require.NoError(t, err)
			require.Equal(t, "me", name)
		})
	}
}
