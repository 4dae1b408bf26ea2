package cluster_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/auth"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	brokerPrincipal = "kafka/127.0.0.1@" + kafkatest.Realm
	// briefLifetime is the lifetime of the tokens and tickets whose renewal is tested.
	briefLifetime = 4 * time.Second
)

// issuer is an OAuth server that accepts client assertions and issues signed tokens.
type issuer struct {
	*httptest.Server
	signingKey *rsa.PrivateKey
	clientKey  *ecdsa.PrivateKey
	usedIDs    sync.Map
	issued     atomic.Int32
}

func startIssuer(t *testing.T) *issuer {
	t.Helper()
	signingKey, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	clientKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	i := &issuer{signingKey: signingKey, clientKey: clientKey}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /token", i.token)
	mux.HandleFunc("GET /keys", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"keys":[{"kty":"RSA","kid":"1","e":"AQAB","n":%q}]}`, base64.RawURLEncoding.EncodeToString(signingKey.N.Bytes()))
	})
	i.Server = httptest.NewServer(mux)
	t.Cleanup(i.Close)
	return i
}

// token applies the rules of RFC 7523 §3, and accepts each assertion only once.
func (i *issuer) token(w http.ResponseWriter, r *http.Request) {
	var claims jwt.RegisteredClaims
	_, err := jwt.ParseWithClaims(r.FormValue("client_assertion"), &claims,
		func(*jwt.Token) (any, error) { return &i.clientKey.PublicKey, nil },
		jwt.WithIssuer("mirror"), jwt.WithSubject("mirror"), jwt.WithAudience("http://"+r.Host+"/token"), jwt.WithExpirationRequired())
	_, replayed := i.usedIDs.LoadOrStore(claims.ID, true)
	if err != nil || replayed || r.FormValue("grant_type") != "client_credentials" ||
		r.FormValue("client_assertion_type") != "urn:ietf:params:oauth:client-assertion-type:jwt-bearer" {
		http.Error(w, `{"error":"invalid_client"}`, http.StatusUnauthorized)
		return
	}
	token := jwt.NewWithClaims(jwt.SigningMethodRS256, jwt.MapClaims{
		"iss": "issuer", "sub": "mirror", "aud": r.FormValue("scope"), "iat": time.Now().Unix(),
		"exp": time.Now().Add(briefLifetime).Unix() + 1, // rounded up, so that the token lasts as long as expires_in says
	})
	token.Header["kid"] = "1"
	signed, err := token.SignedString(i.signingKey)
	if err != nil {
		panic(err)
	}
	i.issued.Add(1)
	_ = json.NewEncoder(w).Encode(map[string]any{"access_token": signed, "expires_in": briefLifetime.Seconds()})
}

// loginLab is a broker whose secure listener accepts Kerberos and the tokens of an issuer. SASL sessions last 3 s.
type loginLab struct {
	*lab
	kdc     *kafkatest.KDC
	issuer  *issuer
	keyFile string // the client's private key for assertions
}

func newLoginLab(t *testing.T) *loginLab {
	t.Helper()
	l := &loginLab{kdc: kafkatest.StartKDC(t), issuer: startIssuer(t), keyFile: filepath.Join(t.TempDir(), "client.key")}
	der, err := x509.MarshalPKCS8PrivateKey(l.issuer.clientKey)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(l.keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
	const listener, oauth = "listener.name.secure.", "org.apache.kafka.common.security.oauthbearer."
	l.lab = newLab(t)
	l.kafka = kafkatest.Start(t, kafkatest.Options{
		Secure: true, LongSessions: true, Heap: "384m",
		JavaOptions: []string{
			"-Djava.security.krb5.conf=" + l.kdc.ConfigFile, "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=" + l.issuer.URL + "/keys",
		},
		Config: map[string]string{
			listener + "sasl.enabled.mechanisms":     "GSSAPI,OAUTHBEARER",
			"connections.max.reauth.ms":              "3000",
			"sasl.kerberos.service.name":             "kafka",
			"sasl.kerberos.principal.to.local.rules": "RULE:[1:$1],DEFAULT",
			listener + "gssapi.sasl.jaas.config": fmt.Sprintf(
				"com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal=%q;",
				l.kdc.Add(t, brokerPrincipal), brokerPrincipal,
			),
			listener + "oauthbearer.sasl.jaas.config":                   oauth + `OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";`,
			listener + "oauthbearer.sasl.server.callback.handler.class": oauth + "OAuthBearerValidatorCallbackHandler",
			"sasl.oauthbearer.jwks.endpoint.url":                        l.issuer.URL + "/keys",
			"sasl.oauthbearer.expected.issuer":                          "issuer",
			"sasl.oauthbearer.expected.audience":                        "kafka",
		},
	})
	return l
}

func (l *loginLab) clientConfig(sasl cluster.SASL) cluster.Config {
	secure := l.kafka.Secure()
	return cluster.Config{Name: "secure", Bootstrap: secure.Bootstrap, TLS: cluster.TLS{CAFile: secure.CAFile}, SASL: sasl}
}

func (l *loginLab) kerberos(principal, keytab string) cluster.SASL {
	return cluster.SASL{Mechanism: "GSSAPI", Principal: principal, KeytabFile: keytab, Krb5ConfigFile: l.kdc.ConfigFile}
}

// connectBoth sends one request with a new data path client and one with a new admin client.
func connectBoth(t *testing.T, cfg cluster.Config) []error {
	t.Helper()
	client, err := wire.NewClient(cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	defer client.Close()
	adminClient := admin.New(cfg, hclog.NewNullLogger())
	defer func() { require.NoError(t, adminClient.Close()) }()
	_, dataErr := client.Metadata(t.Context())
	_, adminErr := adminClient.BrokerConfig(t.Context())
	return []error{dataErr, adminErr}
}

// eventuallyBoth waits until the errors of both clients meet a condition. It retries because a slow machine can exceed
// a client's timeout or the lifetime of a SASL session.
func eventuallyBoth(t *testing.T, cfg cluster.Config, wanted func(error) bool) {
	t.Helper()
	testkit.Await(t, func() error {
		if errs := connectBoth(t, cfg); !wanted(errs[0]) || !wanted(errs[1]) {
			return fmt.Errorf("unexpected results of the data path and the admin client: %v", errs)
		}
		return nil
	})
}

func succeeds(err error) bool { return err == nil }

func failsWith(problem auth.Problem) func(error) bool {
	return func(err error) bool {
		login, ok := errors.AsType[*auth.Error](err)
		return ok && login.Problem == problem && errclass.Of(err) == errclass.Authentication
	}
}

func TestLogins(t *testing.T) { //nolint:tparallel // the subtests share the KDC
	testkit.Integration(t)
	t.Parallel()
	l := newLoginLab(t)
	t.Run("failures", l.testFailures)
	t.Run("assertion in properties", l.testAssertionProperties)
	t.Run("mirror renews credentials", l.testMirror)
	t.Run("KDC outage", l.testKDCOutage) // last, because it stops the KDC
}

// Both clients name the cause of each failure.
func (l *loginLab) testFailures(t *testing.T) {
	sasl := func(name string, options ...string) cluster.SASL {
		return l.kerberos(name, l.kdc.Add(t, name+"@"+kafkatest.Realm, options...))
	}
	deleted := sasl("deleted")
	rekeyed := sasl("rekeyed")
	rekeyedPreauth := sasl("preauth", "+requires_preauth")
	wrongService := sasl("lost")
	l.kdc.Admin(t, "deleted@"+kafkatest.Realm, "delete_principal", "-force")
	l.kdc.Admin(t, "rekeyed@"+kafkatest.Realm, "change_password", "-randkey")
	l.kdc.Admin(t, "preauth@"+kafkatest.Realm, "change_password", "-randkey")
	wrongService.ServiceName = "kafak"
	oauth := cluster.SASL{
		Mechanism: "OAUTHBEARER", TokenEndpoint: l.issuer.URL + "/token", ClientID: "stranger", Assertion: cluster.Assertion{KeyFile: l.keyFile},
	}
	for _, row := range []struct {
		sasl cluster.SASL
		want auth.Problem
	}{
		{deleted, auth.UnknownPrincipal},
		{rekeyed, auth.WrongKey},
		{rekeyedPreauth, auth.WrongKey},
		{wrongService, auth.UnknownService},
		{oauth, auth.Denied},
	} {
		eventuallyBoth(t, l.clientConfig(row.sasl), failsWith(row.want))
	}

	// The issuer puts the scope into the audience, so the broker rejects this token.
	oauth.ClientID, oauth.Scope = "mirror", "another-service"
	eventuallyBoth(t, l.clientConfig(oauth), func(err error) bool { return strings.Contains(fmt.Sprint(err), "SASL_AUTHENTICATION_FAILED") })

	w := l.newWorker(t, "check", l.secured(deleted)...)
	testkit.AwaitTrue(t, func() bool {
		result := causeway(t, w, "check")
		return result.Code != 0 && strings.Contains(result.String(), "KDC_ERR_C_PRINCIPAL_UNKNOWN")
	})
}

func (l *loginLab) testAssertionProperties(t *testing.T) {
	secure := l.kafka.Secure()
	cfg, err := javaprops.ToConfig("secure", map[string]string{
		"bootstrap.servers": secure.Bootstrap[0], "security.protocol": "SASL_SSL",
		"ssl.truststore.type": "PEM", "ssl.truststore.location": secure.CAFile,
		"sasl.mechanism":                              "OAUTHBEARER",
		"sasl.jaas.config":                            "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
		"sasl.login.callback.handler.class":           "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
		"sasl.oauthbearer.token.endpoint.url":         l.issuer.URL + "/token",
		"sasl.oauthbearer.scope":                      "kafka",
		"sasl.oauthbearer.assertion.private.key.file": l.keyFile,
		"sasl.oauthbearer.assertion.algorithm":        "ES256",
		"sasl.oauthbearer.assertion.claim.iss":        "mirror",
		"sasl.oauthbearer.assertion.claim.sub":        "mirror",
	})
	require.NoError(t, err)
	eventuallyBoth(t, cfg, succeeds)
}

// secured returns the changes to the configuration for Kerberos on the source and a client assertion on the target.
func (l *loginLab) secured(source cluster.SASL) []string {
	secure := l.kafka.Secure()
	listener := fmt.Sprintf("bootstrap: [%s], tls: {ca_file: %s}, sasl: ", secure.Bootstrap[0], secure.CAFile)
	plain := "bootstrap: [" + l.brokers() + "]"
	return []string{
		"src, " + plain, fmt.Sprintf("src, %s{mechanism: GSSAPI, principal: %s, keytab_file: %s, krb5_config_file: %s}",
			listener, source.Principal, source.KeytabFile, source.Krb5ConfigFile),
		"dst, " + plain, fmt.Sprintf("dst, %s{mechanism: OAUTHBEARER, token_endpoint: %s/token, client_id: mirror, scope: kafka, assertion: {key_file: %s}}",
			listener, l.issuer.URL, l.keyFile),
	}
}

// A controller and a worker mirror exactly once while their tickets, tokens and SASL sessions expire several times.
func (l *loginLab) testMirror(t *testing.T) {
	const principal, topic = "mirror@" + kafkatest.Realm, "orders"
	source := l.kerberos(principal, l.kdc.Add(t, principal, "+requires_preauth", "-maxlife", briefLifetime.String()))
	b := l.newController(t, "controller", l.secured(source)...)
	w := l.newWorker(t, "worker", l.secured(source)...)
	l.kafka.CreateTopic(t, topic, 2, nil)
	b.Start()
	w.Start()
	f := l.startFeed(t, topic, 200)
	addTopic(b, topic)

	// Each of the two processes has one ticket and one token at a time, so these numbers include the renewed ones.
	tokens := l.issuer.issued.Load()
	testkit.AwaitTrue(t, func() bool {
		return l.kdc.Issued(principal, brokerPrincipal) >= 5 && l.issuer.issued.Load() >= tokens+5
	})
	written := f.End()
	kafkatest.AwaitRecords(t, l.kafka.Bootstrap(), topic+".copy", written)
	l.requireCopy(t, topic, written)
	require.NotContains(t, w.Log()+b.Log(), "eyJ", "a log contains a token or an assertion")
}

// The clients of a route share one ticket, and need no KDC while it is valid. The principal is in another realm than the
// broker.
func (l *loginLab) testKDCOutage(t *testing.T) {
	const principal = "guest@" + kafkatest.TrustedRealm
	cfg := l.clientConfig(l.kerberos(principal, l.kdc.Add(t, principal)))
	route := cfg.WithRole(cluster.RoleSource)
	eventuallyBoth(t, route, succeeds)

	require.NoError(t, l.kdc.Kill())
	eventuallyBoth(t, route, succeeds)
	eventuallyBoth(t, cfg, failsWith(auth.IssuerUnavailable))
}
