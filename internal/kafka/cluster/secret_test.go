package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/test/kit/certtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// No way of printing a configuration reveals its secrets.
func TestSecretsAreMasked(t *testing.T) {
	t.Parallel()
	const hidden = "hunter2"
	cfg := Config{
		Name: "sjc1", Bootstrap: []string{"a:1"},
		TLS: TLS{
			KeyPassword: hidden, TrustStore: Store{Location: "/t", Password: hidden}, KeyStore: Store{Password: hidden, Key: hidden},
		},
		SASL: SASL{Mechanism: "PLAIN", Username: "alice", Password: hidden, Token: hidden, ClientSecret: hidden},
	}
	asJSON, err := json.Marshal(cfg)
	require.NoError(t, err)
	asYAML, err := yaml.Marshal(cfg)
	require.NoError(t, err)
	var text, inJSON bytes.Buffer
	hclog.New(&hclog.LoggerOptions{Output: &text}).Info("configuration", "cluster", cfg, "password", cfg.SASL.Password)
	hclog.New(&hclog.LoggerOptions{Output: &inJSON, JSONFormat: true}).Info("configuration", "cluster", cfg, "password", cfg.SASL.Password)
	shown := map[string]string{
		"json": string(asJSON), "yaml": string(asYAML), "log": text.String(), "json log": inJSON.String(), "error": fmt.Sprint(cfg.Validate()),
		"string": cfg.SASL.Password.String(), "pointer": fmt.Sprintf("%+v", &cfg),
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x"} {
		shown[verb] = fmt.Sprintf(verb, cfg)
		shown["secret "+verb] = fmt.Sprintf(verb, cfg.SASL.Password)
	}
	for how, text := range shown {
		require.NotContains(t, text, hidden, how)
		require.NotContains(t, text, fmt.Sprintf("%x", hidden), how)
	}
	require.Contains(t, shown["yaml"], "alice")
	require.Contains(t, shown["yaml"], redact.Mask)
	require.Equal(t, hidden, cfg.SASL.Password.Reveal())
}

// The documented YAML form decodes with strict field checking.
func TestYAMLForm(t *testing.T) {
	t.Parallel()
	const text = `{name: sjc1, bootstrap: [kafka-a:9092], tls: {ca_file: /ca, cert_file: /c, key_file: /k, server_name: n}, sasl: {mechanism: SCRAM-SHA-512, username: u, password: p, token_file: /t}}`
	decoder := yaml.NewDecoder(bytes.NewBufferString(text))
	decoder.KnownFields(true)
	var got Config
	require.NoError(t, decoder.Decode(&got))
	require.Equal(t, Config{
		Name: "sjc1", Bootstrap: []string{"kafka-a:9092"}, TLS: TLS{CAFile: "/ca", CertFile: "/c", KeyFile: "/k", ServerName: "n"},
		SASL: SASL{Mechanism: "SCRAM-SHA-512", Username: "u", Password: "p", TokenFile: "/t"},
	}, got)
	require.False(t, Config{}.TLS.On())
	require.True(t, got.TLS.On())
}

// Errors in a YAML configuration name the YAML key.
func TestValidate(t *testing.T) {
	t.Parallel()
	ca := certtest.NewAuthority(t, "ca")
	me, other := ca.Issue(t, "me"), ca.Issue(t, "other")
	certFile, keyFile := certtest.WriteFile(t, "c", me.ChainPEM()), certtest.WriteFile(t, "k", me.KeyPEM(t, ""))
	otherKey, lockedKey := certtest.WriteFile(t, "o", other.KeyPEM(t, "")), certtest.WriteFile(t, "l", me.KeyPEM(t, "pw"))
	secretFile, emptyFile := certtest.WriteFile(t, "s", "secret\n"), certtest.WriteFile(t, "e", "\n")
	with := func(change func(*Config)) Config {
		cfg := Config{Name: "x", Bootstrap: []string{"a:1"}}
		change(&cfg)
		return cfg
	}
	var results strings.Builder
	for _, row := range []struct {
		name string
		give Config
	}{
		{"plaintext", with(func(*Config) {})},
		{"files", with(func(c *Config) { c.TLS = TLS{CAFile: certFile, CertFile: certFile, KeyFile: keyFile} })},
		{"encrypted key", with(func(c *Config) { c.TLS = TLS{CertFile: certFile, KeyFile: lockedKey, KeyPassword: "pw"} })},
		{"password file", with(func(c *Config) { c.SASL = SASL{Mechanism: "plain", Username: "u", PasswordFile: secretFile} })},
		{"no brokers", Config{SASL: SASL{Mechanism: "X"}}},
		{"kerberos", with(func(c *Config) { c.SASL.Mechanism = "GSSAPI" })},
		{"key without certificate", with(func(c *Config) { c.TLS.KeyFile = keyFile })},
		{"certificate without key", with(func(c *Config) { c.TLS.CertFile = certFile })},
		{"no ca", with(func(c *Config) { c.TLS.CAFile = "/nowhere" })},
		{"no certificate file", with(func(c *Config) { c.TLS = TLS{CertFile: "/nowhere", KeyFile: keyFile} })},
		{"no key file", with(func(c *Config) { c.TLS = TLS{CertFile: certFile, KeyFile: "/nowhere"} })},
		{"mismatched key", with(func(c *Config) { c.TLS = TLS{CertFile: certFile, KeyFile: otherKey} })},
		{"key file without a key", with(func(c *Config) { c.TLS = TLS{CertFile: certFile, KeyFile: certFile} })},
		{"certificate file without a certificate", with(func(c *Config) { c.TLS = TLS{CertFile: keyFile, KeyFile: keyFile} })},
		{"encrypted key without password", with(func(c *Config) { c.TLS = TLS{CertFile: certFile, KeyFile: lockedKey} })},
		{"two CA settings", with(func(c *Config) { c.TLS = TLS{CAFile: certFile, TrustStore: Store{Location: certFile}} })},
		{"two keys", with(func(c *Config) { c.TLS = TLS{CertFile: certFile, KeyFile: keyFile, KeyStore: Store{Location: keyFile}} })},
		{"two key passwords", with(func(c *Config) { c.TLS = TLS{KeyPassword: "a", KeyPasswordFile: "b"} })},
		{"no key password file", with(func(c *Config) { c.TLS = TLS{CertFile: certFile, KeyFile: keyFile, KeyPasswordFile: "/nowhere"} })},
		{"two store passwords", with(func(c *Config) { c.TLS.TrustStore = Store{Location: "x", Password: "a", PasswordFile: "b"} })},
		{"no store password file", with(func(c *Config) { c.TLS.TrustStore = Store{Location: certFile, PasswordFile: "/nowhere"} })},
		{"credentials without mechanism", with(func(c *Config) { c.SASL.Username = "u" })},
		{"two passwords", with(func(c *Config) {
			c.SASL = SASL{Mechanism: "PLAIN", Username: "u", Password: "a", PasswordFile: secretFile}
		})},
		{"no password file", with(func(c *Config) { c.SASL = SASL{Mechanism: "PLAIN", Username: "u", PasswordFile: "/nowhere"} })},
		{"empty password file", with(func(c *Config) { c.SASL = SASL{Mechanism: "PLAIN", Username: "u", PasswordFile: emptyFile} })},
		{"token with scram", with(func(c *Config) { c.SASL = SASL{Mechanism: "SCRAM-SHA-256", Username: "u", Password: "p", Token: "t"} })},
		{"two client secrets", with(func(c *Config) {
			c.SASL = SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", ClientID: "i", ClientSecret: "s", ClientSecretFile: secretFile}
		})},
	} {
		fmt.Fprintf(&results, "# %s\n%v\n", row.name, row.give.Validate())
	}
	testkit.Golden(t, "testdata/validate.txt", certtest.WithoutTempDir(t, results.String()))
}
