package javaprops

import (
	"crypto/tls"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/test/kit/certtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule required "
	oauthModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "
)

// saslWith returns properties for SASL_PLAINTEXT.
func saslWith(mechanism, jaas string, more ...string) map[string]string {
	p := map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.jaas.config": jaas}
	for i := 0; i < len(more); i += 2 {
		p[more[i]] = more[i+1]
	}
	return p
}

// sslWith returns properties for SSL.
func sslWith(more ...string) map[string]string {
	p := map[string]string{"security.protocol": "SSL"}
	for i := 0; i < len(more); i += 2 {
		p[more[i]] = more[i+1]
	}
	return p
}

// The test cases cover every supported property.
func TestToConfigSupportedKeys(t *testing.T) {
	t.Parallel()
	ca := certtest.NewAuthority(t, "ca")
	me := ca.Issue(t, "me")
	caFile := certtest.WriteFile(t, "ca.pem", certtest.PEM(ca.Cert))
	trustFile := certtest.WriteFile(t, "trust.p12", ca.TrustPKCS12(t))
	keyFile := certtest.WriteFile(t, "me.jks", me.JKS(t, "k3y-secret"))
	encrypted := me.KeyPEM(t, "k3y-secret")
	tokenFile := certtest.WriteFile(t, "token", "t0ken\n")

	for _, row := range []struct {
		name string
		give map[string]string
		want cluster.Config
	}{
		{"nothing", nil, cluster.Config{}},
		{"addresses", map[string]string{"bootstrap.servers": "a:1, b:2,", "client.id": "me", "client.rack": "r1"}, cluster.Config{Bootstrap: []string{"a:1", "b:2"}, ClientID: "me", ClientRack: "r1"}},
		{"plaintext", map[string]string{"security.protocol": "PLAINTEXT"}, cluster.Config{}},
		{"ssl with the system's CA certificates", sslWith(), cluster.Config{TLS: cluster.TLS{Enabled: true}}},
		{"pem trust store file", sslWith("ssl.truststore.location", caFile, "ssl.truststore.type", "PEM"), cluster.Config{TLS: cluster.TLS{Enabled: true, TrustStore: cluster.Store{Location: caFile, Type: "PEM"}}}},
		{"pkcs12 trust store", sslWith("ssl.truststore.location", trustFile, "ssl.truststore.type", "PKCS12", "ssl.truststore.password", certtest.StorePassword), cluster.Config{TLS: cluster.TLS{Enabled: true, TrustStore: cluster.Store{Location: trustFile, Type: "PKCS12", Password: certtest.StorePassword}}}},
		{"inline trust store", sslWith("ssl.truststore.certificates", certtest.PEM(ca.Cert), "ssl.truststore.type", "PEM"), cluster.Config{TLS: cluster.TLS{Enabled: true, TrustStore: cluster.Store{Type: "PEM", Certificates: trimmed(certtest.PEM(ca.Cert))}}}},
		{"jks key store with a key password", sslWith("ssl.keystore.location", keyFile, "ssl.keystore.type", "JKS", "ssl.keystore.password", certtest.StorePassword, "ssl.key.password", "k3y-secret"), cluster.Config{TLS: cluster.TLS{Enabled: true, KeyPassword: "k3y-secret", KeyStore: cluster.Store{Location: keyFile, Type: "JKS", Password: certtest.StorePassword}}}},
		{"inline encrypted key", sslWith("ssl.keystore.type", "PEM", "ssl.keystore.key", encrypted, "ssl.keystore.certificate.chain", me.ChainPEM(), "ssl.key.password", "k3y-secret"), cluster.Config{TLS: cluster.TLS{Enabled: true, KeyPassword: "k3y-secret", KeyStore: cluster.Store{Type: "PEM", Key: cluster.Secret(trimmed(encrypted)), Certificates: trimmed(me.ChainPEM())}}}},
		{"host names checked", sslWith("ssl.endpoint.identification.algorithm", "HTTPS"), cluster.Config{TLS: cluster.TLS{Enabled: true}}},
		{"host names not checked", sslWith("ssl.endpoint.identification.algorithm", ""), cluster.Config{TLS: cluster.TLS{Enabled: true, SkipHostname: true}}},
		{"both versions", sslWith("ssl.enabled.protocols", "TLSv1.2,TLSv1.3", "ssl.protocol", "TLSv1.3"), cluster.Config{TLS: cluster.TLS{Enabled: true, MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS13}}},
		{"only 1.3", sslWith("ssl.enabled.protocols", "TLSv1.3"), cluster.Config{TLS: cluster.TLS{Enabled: true, MinVersion: tls.VersionTLS13, MaxVersion: tls.VersionTLS13}}},
		{"up to 1.2", sslWith("ssl.protocol", "TLSv1.2"), cluster.Config{TLS: cluster.TLS{Enabled: true, MaxVersion: tls.VersionTLS12}}},
		{"plain", saslWith("PLAIN", plainModule+`username="u" password="p\"w";`), cluster.Config{SASL: cluster.SASL{Mechanism: "PLAIN", Username: "u", Password: `p"w`}}},
		{"plain over ssl", map[string]string{"security.protocol": "sasl_ssl", "sasl.mechanism": "plain", "sasl.jaas.config": plainModule + `username='u' password=pw;`}, cluster.Config{TLS: cluster.TLS{Enabled: true}, SASL: cluster.SASL{Mechanism: "PLAIN", Username: "u", Password: "pw"}}},
		{"scram 256", saslWith("SCRAM-SHA-256", scramModule+`username="u" password="p";`), cluster.Config{SASL: cluster.SASL{Mechanism: "SCRAM-SHA-256", Username: "u", Password: "p"}}},
		{"delegation token", saslWith("SCRAM-SHA-512", scramModule+`username="u" password="p" tokenauth="true";`), cluster.Config{SASL: cluster.SASL{Mechanism: "SCRAM-SHA-512", Username: "u", Password: "p", DelegationToken: true}}},
		{"fixed token", saslWith("OAUTHBEARER", oauthModule+`token="t0ken" extension_logicalCluster="lkc";`), cluster.Config{SASL: cluster.SASL{Mechanism: "OAUTHBEARER", Token: "t0ken", Extensions: map[string]string{"logicalCluster": "lkc"}}}},
		{"unsecured token", saslWith("OAUTHBEARER", oauthModule+`unsecuredLoginStringClaim_sub="bob" unsecuredLoginListClaim_scope="|a|b" unsecuredLoginNumberClaim_level="3" unsecuredLoginLifetimeSeconds="60" unsecuredLoginExtension_x="y";`), cluster.Config{SASL: cluster.SASL{
			Mechanism: "OAUTHBEARER", Extensions: map[string]string{"x": "y"},
			Unsecured: &cluster.Unsecured{Claims: map[string]any{"sub": "bob", "scope": []string{"a", "b"}, "level": 3.0}, Lifetime: time.Minute},
		}}},
		{"token endpoint", saslWith("OAUTHBEARER", oauthModule+`clientId="id" clientSecret="s3cret" scope="all";`, "sasl.oauthbearer.token.endpoint.url", "https://login.example/token", "sasl.login.callback.handler.class", "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler"), cluster.Config{SASL: cluster.SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://login.example/token", ClientID: "id", ClientSecret: "s3cret", Scope: "all"}}},
		{"token endpoint by keys", saslWith("OAUTHBEARER", oauthModule+`;`, "sasl.oauthbearer.token.endpoint.url", "https://login.example/token", "sasl.oauthbearer.client.credentials.client.id", "id", "sasl.oauthbearer.client.credentials.client.secret", "s3cret", "sasl.oauthbearer.scope", "all"), cluster.Config{SASL: cluster.SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://login.example/token", ClientID: "id", ClientSecret: "s3cret", Scope: "all"}}},
		{"token file", saslWith("OAUTHBEARER", oauthModule+`;`, "sasl.oauthbearer.token.endpoint.url", "file://"+tokenFile), cluster.Config{SASL: cluster.SASL{Mechanism: "OAUTHBEARER", TokenFile: tokenFile}}},
		{"other keys", map[string]string{"acks": "all", "max.poll.records": "5", "group.id": "g"}, cluster.Config{Ignored: []string{"acks", "group.id", "max.poll.records"}}},
		{"keys that the protocol leaves unused", map[string]string{"sasl.mechanism": "PLAIN", "ssl.truststore.location": "/nowhere", "acks": "1"}, cluster.Config{Ignored: []string{"acks", "sasl.mechanism", "ssl.truststore.location"}}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			got, err := ToConfig("sjc1", row.give)
			require.NoError(t, err)
			row.want.Name = "sjc1"
			row.want.KeyNames = javaNames()
			require.Equal(t, row.want, got)
		})
	}
}

// trimmed removes the trailing newline, as ToConfig does.
func trimmed(text string) string { return text[:len(text)-1] }

// The test cases cover every possible error. Each message must name the key and must not contain a secret.
func TestToConfigErrors(t *testing.T) {
	t.Parallel()
	ca := certtest.NewAuthority(t, "ca")
	me, other := ca.Issue(t, "me"), ca.Issue(t, "other")
	caFile := certtest.WriteFile(t, "ca.pem", certtest.PEM(ca.Cert))
	trustP12 := certtest.WriteFile(t, "trust.p12", ca.TrustPKCS12(t))
	trustJKS := certtest.WriteFile(t, "trust.jks", ca.TrustJKS(t))
	keyP12 := certtest.WriteFile(t, "me.p12", me.PKCS12(t))
	keyJKS := certtest.WriteFile(t, "me.jks", me.JKS(t, "k3y-secret"))
	junk := certtest.WriteFile(t, "junk", "junk")
	jceks := certtest.WriteFile(t, "x.jceks", "\xce\xce\xce\xce0000")
	const hidden = "hunter2-secret"

	type row struct {
		name string
		give map[string]string
	}
	rows := []row{
		{"protocol", map[string]string{"security.protocol": "TLS"}},
		{"address", map[string]string{"bootstrap.servers": "a:1,b,c:0,d:70000"}},
		{"algorithm", sslWith("ssl.endpoint.identification.algorithm", "ldap")},
		{"old versions", sslWith("ssl.enabled.protocols", "TLSv1.2,TLSv1.1,SSLv3")},
		{"old version", sslWith("ssl.protocol", "TLSv1")},
		{"no version left", sslWith("ssl.enabled.protocols", "TLSv1.3", "ssl.protocol", "TLSv1.2")},
		{"store type", sslWith("ssl.truststore.location", caFile, "ssl.truststore.type", "BKS", "ssl.keystore.location", keyP12, "ssl.keystore.type", "DER")},
		{"inline needs pem", sslWith("ssl.truststore.certificates", "x", "ssl.truststore.type", "JKS")},
		{"inline and file", sslWith("ssl.truststore.certificates", "x", "ssl.truststore.location", caFile)},
		{"pem with a password", sslWith("ssl.truststore.location", caFile, "ssl.truststore.type", "PEM", "ssl.truststore.password", hidden)},
		{"password alone", sslWith("ssl.truststore.password", hidden)},
		{"key alone", sslWith("ssl.keystore.key", hidden)},
		{"chain alone", sslWith("ssl.keystore.certificate.chain", certtest.PEM(me.Cert))},
		{"no file", sslWith("ssl.truststore.location", "/nowhere/x", "ssl.keystore.location", "/nowhere/y")},
		{"wrong content", sslWith("ssl.truststore.location", junk)},
		{"jceks", sslWith("ssl.keystore.location", jceks)},
		{"pem called jks", sslWith("ssl.truststore.location", caFile, "ssl.truststore.type", "JKS")},
		{"wrong pkcs12 password", sslWith("ssl.truststore.location", trustP12, "ssl.truststore.password", hidden)},
		{"wrong jks password", sslWith("ssl.truststore.location", trustJKS, "ssl.truststore.password", hidden)},
		{"wrong key store password", sslWith("ssl.keystore.location", keyP12, "ssl.keystore.password", hidden)},
		{"wrong jks key password", sslWith("ssl.keystore.location", keyJKS, "ssl.keystore.password", certtest.StorePassword, "ssl.key.password", hidden)},
		{"missing jks key password", sslWith("ssl.keystore.location", keyJKS, "ssl.keystore.password", certtest.StorePassword)},
		{"wrong pem key password", sslWith("ssl.keystore.key", me.KeyPEM(t, "k3y-secret"), "ssl.keystore.certificate.chain", me.ChainPEM(), "ssl.key.password", hidden)},
		{"mismatched key", sslWith("ssl.keystore.key", other.KeyPEM(t, ""), "ssl.keystore.certificate.chain", me.ChainPEM())},
		{"unreadable key", sslWith("ssl.keystore.key", hidden, "ssl.keystore.certificate.chain", me.ChainPEM())},
		{"unreadable certificate", sslWith("ssl.truststore.certificates", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----")},
		{"no certificate", sslWith("ssl.truststore.certificates", "none")},
		{"truststore without trusted certificates", sslWith("ssl.truststore.location", keyJKS, "ssl.truststore.password", certtest.StorePassword)},
		{"key store without key", sslWith("ssl.keystore.location", trustJKS, "ssl.keystore.password", certtest.StorePassword)},

		{"no mechanism", map[string]string{"security.protocol": "SASL_SSL"}},
		{"kerberos without jaas", map[string]string{"security.protocol": "SASL_SSL", "sasl.mechanism": "GSSAPI"}},
		{"kerberos", saslWith("GSSAPI", `com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true;`)},
		{"unknown mechanism", map[string]string{"security.protocol": "SASL_SSL", "sasl.mechanism": "OAUTHBEARER2", "sasl.jaas.config": plainModule + ";"}},
		{"no jaas", map[string]string{"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN"}},
		{"module of another mechanism", saslWith("PLAIN", scramModule+`username="u" password="`+hidden+`";`)},
		{"no user", saslWith("PLAIN", plainModule+`password="`+hidden+`";`)},
		{"no password", saslWith("SCRAM-SHA-256", scramModule+`username="u";`)},
		{"unknown option", saslWith("PLAIN", plainModule+`username="u" password="`+hidden+`" serviceName="kafka";`)},
		{"unquoted password", saslWith("PLAIN", plainModule+`username="u" password=`+hidden+` `+hidden+`;`)},
		{"no semicolon", saslWith("PLAIN", plainModule+`username="u" password="`+hidden+`"`)},
		{"open quote", saslWith("PLAIN", plainModule+`username="u" password="`+hidden+`;`)},
		{"no flag", saslWith("PLAIN", `PlainLoginModule username="u" password="`+hidden+`";`)},
		{"two modules", saslWith("PLAIN", plainModule+`username="u" password="`+hidden+`"; X required;`)},
		{"no module", saslWith("PLAIN", hidden)},
		{"no token", saslWith("OAUTHBEARER", oauthModule+`;`)},
		{"two tokens", saslWith("OAUTHBEARER", oauthModule+`token="`+hidden+`" unsecuredLoginStringClaim_sub="x";`)},
		{"token without a principal", saslWith("OAUTHBEARER", oauthModule+`unsecuredLoginStringClaim_x="y";`)},
		{"non-numeric number claim", saslWith("OAUTHBEARER", oauthModule+`unsecuredLoginNumberClaim_x="y";`)},
		{"zero lifetime", saslWith("OAUTHBEARER", oauthModule+`unsecuredLoginLifetimeSeconds="0";`)},
		{"reserved extension", saslWith("OAUTHBEARER", oauthModule+`token="`+hidden+`" extension_auth="x";`)},
		{"endpoint with a wrong scheme", saslWith("OAUTHBEARER", oauthModule+`clientId="x" clientSecret="`+hidden+`";`, "sasl.oauthbearer.token.endpoint.url", "ftp://u:"+hidden+"@h/t")},
		{"endpoint with a password", saslWith("OAUTHBEARER", oauthModule+`clientId="x" clientSecret="`+hidden+`";`, "sasl.oauthbearer.token.endpoint.url", "https://u:"+hidden+"@h/t?x="+hidden)},
		{"endpoint without credentials", saslWith("OAUTHBEARER", oauthModule+`;`, "sasl.oauthbearer.token.endpoint.url", "https://h/t")},
		{"no token file", saslWith("OAUTHBEARER", oauthModule+`;`, "sasl.oauthbearer.token.endpoint.url", "file:///nowhere/t")},
		{"own login handler", saslWith("OAUTHBEARER", oauthModule+`token="`+hidden+`";`, "sasl.login.callback.handler.class", "com.example.Handler")},
		{"handler without endpoint", saslWith("OAUTHBEARER", oauthModule+`clientSecret="`+hidden+`";`, "sasl.login.callback.handler.class", "x.OAuthBearerLoginCallbackHandler")},
		{"all at once", map[string]string{"security.protocol": "SASL_SSL", "ssl.provider": hidden, "ssl.protocol": "SSLv3", "sasl.mechanism": "PLAIN", "bootstrap.servers": "x"}},
	}
	for _, key := range []string{
		"ssl.cipher.suites", "ssl.client.auth", "ssl.engine.factory.class", "ssl.keymanager.algorithm", "ssl.trustmanager.algorithm", "ssl.provider",
		"ssl.secure.random.implementation", "ssl.made.up", "sasl.kerberos.principal.to.local.rules", "sasl.oauthbearer.jwt.retriever.class", "sasl.client.callback.handler.class",
		"sasl.login.class", "sasl.login.refresh.window.factor", "sasl.login.retry.backoff.ms", "sasl.login.connect.timeout.ms", "sasl.server.max.receive.size",
		"sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.sub.claim.name", "sasl.made.up", "security.providers", "security.made.up",
	} {
		rows = append(rows, row{"key " + key, map[string]string{key: hidden}})
	}
	var messages strings.Builder
	for _, row := range rows {
		_, err := ToConfig("sjc1", row.give)
		require.Error(t, err, row.name)
		require.Equal(t, errclass.Invalid, errclass.Of(err), row.name)
		for _, secret := range []string{hidden, "k3y-secret", certtest.StorePassword} {
			require.NotContains(t, err.Error(), secret, row.name)
		}
		fmt.Fprintf(&messages, "# %s\n%v\n", row.name, err)
	}
	testkit.Golden(t, "testdata/invalid_properties.txt", certtest.WithoutTempDir(t, messages.String()))
}

func TestToConfigDoesNotModifyInput(t *testing.T) {
	t.Parallel()
	give := saslWith("PLAIN", plainModule+`username="u" password="p";`)
	before := maps.Clone(give)
	_, err := ToConfig("x", give)
	require.NoError(t, err)
	require.Equal(t, before, give)
}

func TestLoad(t *testing.T) {
	t.Parallel()
	path := certtest.WriteFile(t, "client.properties", "# a comment\nbootstrap.servers = a:1\\\n  ,b:2\nsasl.jaas.config=x ${HOME} \\u00e9\xe9\nssl.keystore.key=a\\nb\n")
	got, err := Load(path)
	require.NoError(t, err)
	require.Equal(t, map[string]string{"bootstrap.servers": "a:1,b:2", "sasl.jaas.config": "x ${HOME} éé", "ssl.keystore.key": "a\nb"}, got)

	_, err = Load("/nowhere/x")
	require.ErrorIs(t, err, os.ErrNotExist)
}

func FuzzParseJAAS(f *testing.F) {
	f.Add(plainModule + `username="u" password="p\"w";`)
	f.Add(`X required a='b';`)
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := parseJAAS(text)
		if err == nil && parsed.module == "" && text[0] != '"' && text[0] != '\'' {
			t.Fatalf("module without a name from %q", text)
		}
	})
}

// An unsupported mechanism is reported together with the other errors, so that the operator can fix the file in one pass.
func TestUnknownMechanismIsReportedWithOtherErrors(t *testing.T) {
	t.Parallel()
	const krb5 = "com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true;"
	for _, p := range []map[string]string{
		{"security.protocol": "SASL_SLS", "sasl.mechanism": "NTLM", "ssl.protcol": "TLS"},
		{"security.protocol": "SASL_SSL", "sasl.mechanism": "NTLM", "ssl.protcol": "TLS", "sasl.jaas.config": krb5},
		{"security.protocol": "SASL_SSL", "sasl.mechanism": "NTLM", "ssl.protcol": "TLS", "sasl.jaas.config": "nonsense"},
	} {
		_, err := ToConfig("source", p)
		require.ErrorContains(t, err, `sasl.mechanism "NTLM"`, p)
		require.ErrorContains(t, err, "ssl.protcol", p)
	}
	_, err := ToConfig("source", map[string]string{"security.protocol": "PLAINTEXT", "sasl.mechanism": "NTLM"})
	require.NoError(t, err, "as in Java, security.protocol alone determines whether SASL is used")
}
