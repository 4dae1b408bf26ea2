package javaprops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/test/kit/certtest"
)

func TestLoginsFromProperties(t *testing.T) {
	t.Parallel()
	const (
		handler   = "sasl.login.callback.handler.class"
		endpoint  = "sasl.oauthbearer.token.endpoint.url"
		assertion = "sasl.oauthbearer.assertion."
		role      = "arn:aws:iam::123456789012:role/mirror"
	)
	file := certtest.WriteFile(t, "token", "a.b.c")
	for name, row := range map[string]struct {
		give map[string]string
		want cluster.SASL
	}{
		"MSK over OAUTHBEARER": {
			saslWith("OAUTHBEARER", oauthModule+`awsProfileName="p" awsRoleArn="`+role+`" awsRoleSessionName="s" awsRoleExternalId="e" `+
				`awsStsRegion="us-west-2" awsDebugCreds=true;`, handler, "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"),
			cluster.SASL{Mechanism: "AWS_MSK_IAM", Profile: "p", RoleARN: role, RoleSessionName: "s", ExternalID: "e", STSRegion: "us-west-2"},
		},
		"Azure with options": {
			saslWith("OAUTHBEARER", oauthModule+`clientId="c" tenantId="t" scope="s";`,
				handler, "io.conduktor.kafka.security.oauthbearer.azure.AzureManagedIdentityCallbackHandler"),
			cluster.SASL{Mechanism: "OAUTHBEARER", Provider: "azure", ClientID: "c", TenantID: "t", Scope: "s"},
		},
		"Strimzi": {
			saslWith("OAUTHBEARER", oauthModule+`oauth.token.endpoint.uri="https://h/t" oauth.client.id="c" oauth.client.assertion.location="`+file+`";`,
				handler, "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler"),
			cluster.SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", ClientID: "c", Assertion: cluster.Assertion{File: file}},
		},
		"assertion file before key and secret": {
			saslWith("OAUTHBEARER", oauthModule+`clientSecret="s";`, endpoint, "https://h/t", assertion+"file", file, assertion+"private.key.file", "/key"),
			cluster.SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", Assertion: cluster.Assertion{File: file}},
		},
		"secret with unused assertion defaults": {
			saslWith("OAUTHBEARER", oauthModule+`clientId="c" clientSecret="s";`, endpoint, "https://h/t", assertion+"algorithm", "RS256"),
			cluster.SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", ClientID: "c", ClientSecret: "s"},
		},
		"jwt-bearer grant": {
			saslWith("OAUTHBEARER", oauthModule+";", endpoint, "https://h/t", assertion+"file", file,
				"sasl.oauthbearer.jwt.retriever.class", "org.apache.kafka.common.security.oauthbearer.JwtBearerJwtRetriever"),
			cluster.SASL{Mechanism: "OAUTHBEARER", TokenEndpoint: "https://h/t", Assertion: cluster.Assertion{File: file, BearerGrant: true}},
		},
		"unused Kerberos keys": {
			saslWith("PLAIN", plainModule+`username="u" password="p";`, "sasl.kerberos.service.name", "kafka", "sasl.kerberos.kinit.cmd", "kinit"),
			cluster.SASL{Mechanism: "PLAIN", Username: "u", Password: "p"},
		},
	} {
		row.give["security.protocol"] = "SASL_SSL"
		cfg, err := ToConfig("x", row.give)
		require.NoError(t, err, name)
		require.Equal(t, row.want, cfg.SASL, name)
	}
}
