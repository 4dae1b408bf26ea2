package cluster

import (
	"errors"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/auth"
	"github.com/causeway-mirror/causeway/internal/redact"
)

// Validate reports all errors in the configuration at once. It reads the files that the configuration names, so a wrong
// store password is detected at startup instead of on the first connection. It does not use the network.
func (c Config) Validate() error {
	if !c.Known() {
		return errors.Join(c.withUserKey(&ConfigError{
			Key: "bootstrap", Reason: "no broker is configured", Hint: "set one or more host:port addresses",
		}), c.check())
	}
	return c.check()
}

// check is like Validate, but does not require bootstrap brokers, which may be configured outside a properties file.
func (c Config) check() error {
	var v validator
	v.bootstrap(c.Bootstrap)
	v.errs = append(v.errs, c.tlsErrors()...)
	v.sasl(c.SASL, c.Bootstrap)
	v.cloudTLS(c)
	errs := make([]error, len(v.errs))
	for i, err := range v.errs {
		errs[i] = c.withUserKey(err)
	}
	return errors.Join(errs...)
}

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

// withUserKey changes the key in a ConfigError to the Java property name, if the configuration came from a properties
// file.
func (c Config) withUserKey(err error) error {
	var configErr *ConfigError
	if !c.java || !errors.As(err, &configErr) {
		return err
	}
	if name, ok := javaNames()[configErr.Key]; ok {
		renamed := *configErr
		renamed.Key = name
		return &renamed
	}
	return err
}

// validator collects the errors of a configuration.
type validator struct{ errs []*ConfigError }

// reject records a validation error for a config key. It does nothing if the argument "invalid" is false. Pass an empty
// value if the setting is missing or secret.
func (v *validator) reject(invalid bool, key, value, reason, hint string) {
	if invalid {
		v.errs = append(v.errs, &ConfigError{Key: key, Value: value, Reason: reason, Hint: hint})
	}
}

// exclusive records an error if two mutually exclusive config keys are both set.
func (v *validator) exclusive(both bool, one, other string) {
	v.reject(both, one, "", "cannot be set together with "+other, "remove one of them")
}

func (v *validator) bootstrap(addresses []string) {
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		number, numberErr := strconv.ParseUint(port, 10, 16)
		v.reject(err != nil || host == "" || strings.Contains(host, "@") || numberErr != nil || number == 0,
			"bootstrap", redact.URL(address), "is not host:port with a port from 1 to 65535", "example: kafka-1:9092")
	}
}

// tlsErrors checks the TLS settings and reads their files.
func (c Config) tlsErrors() []*ConfigError {
	var v validator
	t := c.TLS
	v.store(t.TrustStore, "tls.truststore")
	v.store(t.KeyStore, "tls.keystore")
	v.exclusive(t.CAFile != "" && t.TrustStore != (Store{}), "tls.ca_file", "tls.truststore")
	v.exclusive((t.CertFile != "" || t.KeyFile != "") && t.KeyStore != (Store{}), "tls.cert_file", "tls.keystore")
	v.reject(t.CertFile != "" && t.KeyFile == "", "tls.key_file", "", "is missing, but cert_file is set",
		"set it to the private key file")
	v.reject(t.KeyFile != "" && t.CertFile == "", "tls.cert_file", "", "is missing, but key_file is set",
		"set it to the certificate file")
	v.exclusive(t.KeyPassword != "" && t.KeyPasswordFile != "", "tls.key_password", "tls.key_password_file")
	v.reject(t.MinVersion != 0 && t.MaxVersion != 0 && t.MinVersion > t.MaxVersion,
		"ssl.enabled.protocols", "", "excludes the version that ssl.protocol selects", "remove ssl.protocol")
	if len(v.errs) > 0 {
		return v.errs // reading the files would report the same errors again
	}
	_, rootsErr := c.roots()
	_, certificatesErr := c.clientCertificates()
	for _, err := range []error{rootsErr, certificatesErr} {
		if invalid, ok := errors.AsType[*ConfigError](err); ok {
			v.errs = append(v.errs, invalid)
		} else if err != nil {
			v.errs = append(v.errs, &ConfigError{Key: "tls", Reason: "cannot be used", Err: err})
		}
	}
	return v.errs
}

// store checks the settings of a trust store or a key store.
func (v *validator) store(s Store, key string) {
	if s == (Store{}) {
		return
	}
	kind := strings.ToUpper(s.Type)
	inline := s.Certificates != "" || s.Key != ""
	v.reject(!slices.Contains([]string{"", storeJKS, storePKCS12, storePEM}, kind),
		key+".type", s.Type, "is not a known store type", "use JKS, PKCS12 or PEM")
	v.reject(inline && (kind == storeJKS || kind == storePKCS12),
		key+".type", s.Type, "must be PEM for inline certificates", "set it to PEM")
	v.reject(kind == storePEM && (s.Password != "" || s.PasswordFile != ""),
		key+".password", "", "a PEM store has no password", "for an encrypted key, set the key password instead")
	v.exclusive(inline && s.Location != "", key+".location", key+".certificates")
	v.reject(!inline && s.Location == "", key+".location", "", "is missing, but other store settings are present",
		"set it to the store file")
	v.reject(s.Key != "" && s.Certificates == "", key+".certificates", "", "is missing, but the key is set",
		"set the certificate chain")
	v.reject(key == "tls.keystore" && s.Certificates != "" && s.Key == "",
		key+".key", "", "is missing, but the certificate chain is set", "set the private key")
	v.exclusive(s.Password != "" && s.PasswordFile != "", key+".password", key+".password_file")
}

// sasl checks that all settings required by the SASL mechanism are present, and that no unused SASL setting is present.
func (v *validator) sasl(s SASL, bootstrap []string) {
	tokenSources := 0
	for _, set := range []bool{s.Token != "", s.TokenFile != "", s.TokenEndpoint != "", s.Unsecured != nil, s.Provider != ""} {
		if set {
			tokenSources++
		}
	}
	switch strings.ToUpper(s.Mechanism) {
	case "":
		v.reject(s.Username != "" || s.Password != "" || s.PasswordFile != "" || tokenSources > 0,
			"sasl.mechanism", "", "is missing, but credentials are set", mechanismHint)
	case mechanismPlain, mechanismScram256, mechanismScram512:
		v.reject(s.Username == "", "sasl.username", "", "is missing", s.Mechanism+" needs a user name")
		v.secret("sasl.password", s.Password, s.PasswordFile, s.Mechanism+" needs a password or a password file")
	case mechanismKerberos:
		v.kerberos(s)
	case mechanismMSK:
		v.msk(s, bootstrap)
	case mechanismOAuth:
		v.reject(tokenSources != 1, "sasl.token", "", strconv.Itoa(tokenSources)+" token sources are configured, but exactly one is required",
			"set either a token, a token file, a token endpoint or a provider")
		v.provider(s)
		v.oauth(s)
	default:
		v.errs = append(v.errs, unknownMechanism(s.Mechanism))
		return
	}
	v.reject(tokenSources > 0 && s.Mechanism != "" && !strings.EqualFold(s.Mechanism, mechanismOAuth), "sasl.token", "",
		"requires OAUTHBEARER, but the mechanism is "+s.Mechanism, "remove the token, token endpoint or provider, or change the mechanism")
	v.unusedLoginKeys(s)
}

// letters holds the characters allowed in the name of a SASL extension.
const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// oauth checks the token file, the extensions, and the token endpoint with its credentials.
func (v *validator) oauth(s SASL) {
	v.secretFile("sasl.token_file", s.TokenFile)
	for name := range s.Extensions {
		v.reject(name == "auth" || name == "" || strings.Trim(name, letters) != "",
			"sasl.extensions", name, "must contain only letters and must not be \"auth\" (RFC 7628 §3.1)", "rename or remove it")
	}
	if s.TokenEndpoint == "" {
		return
	}
	const key = "sasl.token_endpoint"
	parsed, err := url.Parse(s.TokenEndpoint)
	v.reject(err != nil || parsed.Host == "" || (parsed.Scheme != "https" && parsed.Scheme != "http"),
		key, auth.DisplayURL(s.TokenEndpoint), "is not an http or https URL", "example: https://login.example.com/oauth2/token")
	v.reject(err == nil && parsed.User != nil,
		key, auth.DisplayURL(s.TokenEndpoint), "must not contain a user name or password", "set the client ID and client secret instead")
	if s.Assertion != (Assertion{}) {
		v.assertion(s)
		return
	}
	v.reject(s.ClientID == "", "sasl.client_id", "", "is missing", "the token endpoint needs a client ID")
	v.secret("sasl.client_secret", s.ClientSecret, s.ClientSecretFile, "the token endpoint needs a client secret or an assertion")
}

// secret checks a required secret. The secret is either set inline or stored in a file. The key for the file is the
// secret's key with the suffix _file.
func (v *validator) secret(key string, value Secret, path, hint string) {
	v.exclusive(value != "" && path != "", key, key+"_file")
	v.reject(value == "" && path == "", key, "", "is missing", hint)
	if value == "" {
		v.secretFile(key+"_file", path)
	}
}

// secretFile checks that a secret's file is readable and not empty. It does nothing if no file is configured.
func (v *validator) secretFile(key, path string) {
	text, err := Secret("").orFile(path)
	if err != nil {
		v.errs = append(v.errs, unreadableSecret(key, path, err))
	}
	v.reject(path != "" && err == nil && text == "", key, path, "is empty", "write the secret to the file")
}
