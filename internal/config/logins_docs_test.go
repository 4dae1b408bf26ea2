package config

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
)

// Each login has an example in docs/guides/security.md. It is valid, and means the same as the Java properties in testdata.
func TestLoginExamples(t *testing.T) {
	dir := t.TempDir()
	put := func(name string, data []byte) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
		return filepath.Join(dir, name)
	}
	keys := keytab.New()
	require.NoError(t, keys.AddEntry("mirror", "EXAMPLE.COM", "password", time.Now(), 1, etypeID.AES256_CTS_HMAC_SHA1_96))
	data, err := keys.Marshal()
	require.NoError(t, err)
	put("mirror.keytab", data)
	key, err := rsa.GenerateKey(rand.Reader, 1024) // a larger key would only make the test slower
	require.NoError(t, err)
	put("client.key", pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
	put("token", []byte("a.b.c"))
	t.Setenv("KRB5_CONFIG", put("krb5.conf", nil))

	document, err := os.ReadFile("../../docs/guides/security.md")
	require.NoError(t, err)
	local := strings.NewReplacer("/etc/causeway/login", dir, "/var/run/secrets/causeway", dir).Replace
	for login, row := range map[string]string{
		"msk":            "Amazon MSK IAM",
		"google":         "Google Cloud",
		"azure":          "Azure",
		"assertion":      "OAuth with a private key",
		"assertion-file": "OAuth with a service account token",
		"kerberos":       "Kerberos",
	} {
		sasl := regexp.MustCompile(`(?m)^\| ` + row + " \\| `(.*)` \\|$").FindStringSubmatch(local(string(document)))
		require.NotNil(t, sasl, "no example for %s", login)
		example := `route: {target: {bootstrap: ["kafka-b.example.com:9093"], tls: {enabled: true}, sasl: ` + sasl[1] + "}}"
		text, err := os.ReadFile("testdata/logins/" + login + ".properties")
		require.NoError(t, err)
		f := Default()
		require.NoError(t, f.Load(put("causeway.yaml", []byte(example))), login)
		require.NoError(t, f.Route.Target.Validate(), login)
		properties, err := javaprops.Load(put("client.properties", []byte(local(string(text)))))
		require.NoError(t, err, login)
		java, err := javaprops.ToConfig("target", properties)
		require.NoError(t, err, login)
		require.Empty(t, java.Ignored, login)
		java.SASL.Region = f.Route.Target.SASL.Region // Java has no property for the region
		require.Equal(t, f.Route.Target.SASL, java.SASL, login)
		require.Equal(t, f.Route.Target.TLS, java.TLS, login)
	}
}
