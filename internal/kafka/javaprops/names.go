package javaprops

import (
	"regexp"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// javaNames maps configuration file keys to Java property names, for errors about a properties file.
func javaNames() map[string]string {
	return map[string]string{ //nolint:gosec // these are names of settings
		"bootstrap":                   "bootstrap.servers",
		"tls.enabled":                 "security.protocol",
		"tls.truststore":              "ssl.truststore.location",
		"tls.truststore.location":     "ssl.truststore.location",
		"tls.truststore.type":         "ssl.truststore.type",
		"tls.truststore.password":     "ssl.truststore.password",
		"tls.truststore.certificates": "ssl.truststore.certificates",
		"tls.keystore":                "ssl.keystore.location",
		"tls.keystore.location":       "ssl.keystore.location",
		"tls.keystore.type":           "ssl.keystore.type",
		"tls.keystore.password":       "ssl.keystore.password",
		"tls.keystore.key":            "ssl.keystore.key",
		"tls.keystore.certificates":   "ssl.keystore.certificate.chain",
		"tls.key_password":            "ssl.key.password",
		"sasl.username":               "sasl.jaas.config: username",
		"sasl.password":               "sasl.jaas.config: password",
		"sasl.token":                  "sasl.jaas.config: token",
		"sasl.token_file":             "sasl.oauthbearer.token.endpoint.url",
		"sasl.token_endpoint":         "sasl.oauthbearer.token.endpoint.url",
		"sasl.client_id":              "sasl.jaas.config: clientId",
		"sasl.client_secret":          "sasl.jaas.config: clientSecret",
		"sasl.extensions":             "sasl.jaas.config: extension",

		"sasl.principal":               "sasl.jaas.config: principal",
		"sasl.keytab_file":             "sasl.jaas.config: keyTab",
		"sasl.role_arn":                "sasl.jaas.config: awsRoleArn",
		"sasl.sts_region":              "sasl.jaas.config: awsStsRegion",
		"sasl.tenant_id":               "sasl.jaas.config: tenantId",
		"sasl.assertion.file":          "sasl.oauthbearer.assertion.file",
		"sasl.assertion.key_file":      "sasl.oauthbearer.assertion.private.key.file",
		"sasl.assertion.key_password":  "sasl.oauthbearer.assertion.private.key.passphrase",
		"sasl.assertion.algorithm":     "sasl.oauthbearer.assertion.algorithm",
		"sasl.assertion.issuer":        "sasl.oauthbearer.assertion.claim.iss",
		"sasl.assertion.template_file": "sasl.oauthbearer.assertion.template.file",
	}
}

var propertyName = regexp.MustCompile(`^(acks|retries|[a-z][\w-]*(\.[a-z][\w-]*)+)$`)

// printableKey masks a key that does not look like a Kafka property. If a multi-line value lacks its trailing
// backslashes, Java's format turns each following line into a key, and such a line can be part of a secret.
func printableKey(key string) string {
	if propertyName.MatchString(key) {
		return key
	}
	return redact.Mask
}
