package cluster

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const mskBroker = "b-1.demo.abc123.c2.kafka.eu-west-1.amazonaws.com:9098"

func TestLoginsFromProperties(t *testing.T) {
	t.Parallel()
	const (
		handler   = "sasl.login.callback.handler.class"
		endpoint  = "sasl.oauthbearer.token.endpoint.url"
		assertion = "sasl.oauthbearer.assertion."
		role      = "arn:aws:iam::123456789012:role/mirror"
	)
	file := write(t, "token", "a.b.c")
	for name, row := range map[string]struct {
		give map[string]string
		want SASL
	}{
		"MSK over OAUTHBEARER": {
			saslWith("OAUTHBEARER", oauthModule+`awsProfileName="p" awsRoleArn="`+role+`" awsRoleSessionName="s" awsRoleExternalId="e" `+
				`awsStsRegion="us-west-2" awsDebugCreds=true;`, handler, "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"),
			SASL{Mechanism: "AWS_MSK_IAM", Profile: "p", RoleARN: role, RoleSessionName: "s", ExternalID: "e", STSRegion: "us-west-2"},
		},
		"Azure with options": {
			saslWith("OAUTHBEARER", oauthModule+`clientId="c" tenantId="t" scope="s";`,
				handler, "io.conduktor.kafka.security.oauthbearer.azure.AzureManagedIdentityCallbackHandler"),
			SASL{Mechanism: "OAUTHBEARER", Provider: "azure", ClientID: "c", TenantID: "t", Scope: "s"},
		},
		"Strimzi": {
			saslWith("OAUTHBEARER", oauthModule+`oauth.token.endpoint.uri="https://h/t" oauth.client.id="c" oauth.client.assertion.location="`+file+`";`,
				handler, "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler"),
			SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", ClientID: "c", Assertion: Assertion{File: file}},
		},
		"assertion file before key and secret": {
			saslWith("OAUTHBEARER", oauthModule+`clientSecret="s";`, endpoint, "https://h/t", assertion+"file", file, assertion+"private.key.file", "/key"),
			SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", Assertion: Assertion{File: file}},
		},
		"secret with unused assertion defaults": {
			saslWith("OAUTHBEARER", oauthModule+`clientId="c" clientSecret="s";`, endpoint, "https://h/t", assertion+"algorithm", "RS256"),
			SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", ClientID: "c", ClientSecret: "s"},
		},
		"jwt-bearer grant": {
			saslWith("OAUTHBEARER", oauthModule+";", endpoint, "https://h/t", assertion+"file", file,
				"sasl.oauthbearer.jwt.retriever.class", "org.apache.kafka.common.security.oauthbearer.JwtBearerJwtRetriever"),
			SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", Assertion: Assertion{File: file, BearerGrant: true}},
		},
		"unused Kerberos keys": {
			saslWith("PLAIN", plainModule+`username="u" password="p";`, "sasl.kerberos.service.name", "kafka", "sasl.kerberos.kinit.cmd", "kinit"),
			SASL{Mechanism: "PLAIN", Username: "u", Password: "p"},
		},
	} {
		row.give["security.protocol"] = "SASL_SSL"
		cfg, err := FromProperties("x", row.give)
		require.NoError(t, err, name)
		require.Equal(t, row.want, cfg.SASL, name)
	}
}

func TestInvalidLogins(t *testing.T) {
	t.Parallel()
	key := write(t, "key", newAuthority(t, "ca").issue(t, "me").keyPEM(t, ""))
	signing := func(a Assertion) SASL {
		return SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", ClientID: "c", Assertion: a}
	}
	for _, row := range []struct {
		give SASL
		key  string
	}{
		{SASL{Mechanism: "AWS_MSK_IAM", Region: "us-east-1"}, "sasl.region"}, // the broker is in eu-west-1
		{SASL{Mechanism: "AWS_MSK_IAM", STSRegion: "eu-west-1a"}, "sasl.sts_region"},
		{SASL{Mechanism: "AWS_MSK_IAM", RoleARN: "mirror"}, "sasl.role_arn"},
		{SASL{Mechanism: "AWS_MSK_IAM", Username: "AKIA"}, "sasl.username"},
		{SASL{Mechanism: "AWS_MSK_IAM", Provider: "google"}, "sasl.token"},
		{SASL{Region: "eu-west-1"}, "sasl.region"},
		{SASL{Mechanism: "OAUTHBEARER", Provider: "gcp"}, "sasl.provider"},
		{SASL{Mechanism: "OAUTHBEARER", Provider: "azure", ClientSecret: "s"}, "sasl.client_secret"},
		{SASL{Mechanism: "OAUTHBEARER", Token: "t", Assertion: Assertion{KeyFile: key}}, "sasl.token_endpoint"},
		{SASL{Mechanism: "GSSAPI", Principal: "me", KeytabFile: key}, "sasl.mechanism"},
		{signing(Assertion{KeyID: "1"}), "sasl.assertion.key_file"},
		{signing(Assertion{File: key, KeyFile: key}), "sasl.assertion.file"},
		{signing(Assertion{KeyFile: key, Algorithm: "RS256"}), "sasl.assertion.algorithm"},
		{signing(Assertion{KeyFile: key, Algorithm: "none"}), "sasl.assertion.algorithm"},
		{signing(Assertion{KeyFile: key, Algorithm: "HS256"}), "sasl.assertion.algorithm"},
		{signing(Assertion{KeyFile: key, TemplateFile: key}), "sasl.assertion.template_file"},
	} {
		var invalid *ConfigError
		require.ErrorAs(t, Config{Bootstrap: []string{mskBroker}, SASL: row.give}.Validate(), &invalid, row.key)
		require.Equal(t, row.key, invalid.Key)
	}
}

func TestCloudTokensAreNeverSentInClearText(t *testing.T) {
	t.Parallel()
	for _, s := range []SASL{
		{Mechanism: "AWS_MSK_IAM"}, {Mechanism: "OAUTHBEARER", Provider: "google"}, {Mechanism: "OAUTHBEARER", Provider: "azure"},
	} {
		cfg := Config{Bootstrap: []string{mskBroker}, SASL: s}
		var invalid *ConfigError
		require.ErrorAs(t, cfg.Validate(), &invalid)
		require.Equal(t, "tls.enabled", invalid.Key)
		cfg.TLS = TLS{Enabled: true}
		require.NoError(t, cfg.Validate())
	}
}

func TestAssertionAsGrant(t *testing.T) {
	t.Parallel()
	me := newAuthority(t, "ca").issue(t, "me")
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("grant_type") == "urn:ietf:params:oauth:grant-type:jwt-bearer" {
			fmt.Fprintf(w, `{"access_token":%q}`, r.FormValue("assertion"))
		}
	}))
	defer echo.Close()
	source := Config{SASL: SASL{TokenEndpoint: echo.URL, ClientID: "client", Assertion: Assertion{
		KeyFile: write(t, "key", me.keyPEM(t, "pw")), KeyPassword: "pw", KeyID: "k1", Audience: "setting", BearerGrant: true,
		TemplateFile: write(t, "template", `{"header":{"x5t":"thumb","alg":"none"},"payload":{"sub":"template","aud":"template"}}`),
	}}}.tokenSource()
	signed, err := source.Token(t.Context())
	require.NoError(t, err)
	parsed, err := jwt.Parse(signed, func(*jwt.Token) (any, error) { return me.key.Public(), nil },
		jwt.WithIssuer("client"), jwt.WithSubject("template"), jwt.WithAudience("setting"), jwt.WithExpirationRequired())
	require.NoError(t, err)
	require.Equal(t, map[string]any{"alg": "ES256", "typ": "JWT", "kid": "k1", "x5t": "thumb"}, parsed.Header)

	again, err := source.Token(t.Context())
	require.NoError(t, err)
	require.Equal(t, signed, again, "without expires_in, the token's exp claim gives the lifetime")
}

// The admin client sends an MSK token with OAUTHBEARER, for the region in the bootstrap addresses.
func TestAdminLogsInToMSK(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_PROFILE", "")
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	defer broker.Close()
	var mechanism, message atomic.Value
	broker.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		switch r := request.(type) {
		case *kmsg.SASLHandshakeRequest:
			mechanism.Store(r.Mechanism)
		case *kmsg.SASLAuthenticateRequest:
			message.Store(string(r.SASLAuthBytes))
		default:
			return nil, nil, false
		}
		return request.ResponseKind(), nil, true
	})
	cfg := Config{Bootstrap: []string{mskBroker}, SASL: SASL{Mechanism: "aws_msk_iam"}}.WithRole(RoleTarget)
	_, err = cfg.Mechanism() // fixes the region, before the address is replaced
	require.NoError(t, err)
	cfg.Bootstrap = broker.ListenAddrs()
	_, err = newAdmin(t, cfg).BrokerConfig(t.Context())
	require.NoError(t, err)
	require.Equal(t, "OAUTHBEARER", mechanism.Load())
	presigned, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(strings.TrimPrefix(fmt.Sprint(message.Load()), "n,,\x01auth=Bearer "), "\x01"))
	require.NoError(t, err)
	require.Contains(t, string(presigned), "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect")
}

func TestEventHubsScope(t *testing.T) {
	t.Parallel()
	require.Equal(t, "https://hubs.servicebus.windows.net/.default", eventHubsScope([]string{"hubs.servicebus.windows.net:9093"}))
}
