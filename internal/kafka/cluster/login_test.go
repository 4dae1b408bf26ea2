package cluster

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/certtest"
)

const mskBroker = "b-1.demo.abc123.c2.kafka.eu-west-1.amazonaws.com:9098"

func TestInvalidLogins(t *testing.T) {
	t.Parallel()
	key := certtest.WriteFile(t, "key", certtest.NewAuthority(t, "ca").Issue(t, "me").KeyPEM(t, ""))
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
	me := certtest.NewAuthority(t, "ca").Issue(t, "me")
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("grant_type") == "urn:ietf:params:oauth:grant-type:jwt-bearer" {
			fmt.Fprintf(w, `{"access_token":%q}`, r.FormValue("assertion"))
		}
	}))
	defer echo.Close()
	source := Config{SASL: SASL{TokenEndpoint: echo.URL, ClientID: "client", Assertion: Assertion{
		KeyFile: certtest.WriteFile(t, "key", me.KeyPEM(t, "pw")), KeyPassword: "pw", KeyID: "k1", Audience: "setting", BearerGrant: true,
		TemplateFile: certtest.WriteFile(t, "template", `{"header":{"x5t":"thumb","alg":"none"},"payload":{"sub":"template","aud":"template"}}`),
	}}}.tokenSource()
	signed, err := source.Token(t.Context())
	require.NoError(t, err)
	parsed, err := jwt.Parse(signed, func(*jwt.Token) (any, error) { return me.Key.Public(), nil },
		jwt.WithIssuer("client"), jwt.WithSubject("template"), jwt.WithAudience("setting"), jwt.WithExpirationRequired())
	require.NoError(t, err)
	require.Equal(t, map[string]any{"alg": "ES256", "typ": "JWT", "kid": "k1", "x5t": "thumb"}, parsed.Header)

	again, err := source.Token(t.Context())
	require.NoError(t, err)
	require.Equal(t, signed, again, "without expires_in, the token's exp claim gives the lifetime")
}

func TestEventHubsScope(t *testing.T) {
	t.Parallel()
	require.Equal(t, "https://hubs.servicebus.windows.net/.default", eventHubsScope([]string{"hubs.servicebus.windows.net:9093"}))
}
