package cluster

import (
	"errors"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/auth"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/redact"
)

// ConfigError describes one invalid setting. Its Value is never a secret.
type ConfigError struct {
	// Key is the name of the setting as the user wrote it: a configuration file key or a Java property.
	Key string
	// Value is the configured value. It is empty if the value is missing or secret.
	Value string
	// Reason describes the problem, and Hint describes how to fix it.
	Reason, Hint string
	// Err is the underlying error, if any.
	Err error
}

// Error returns a single line with the key, the value, the reason and the hint.
func (f *ConfigError) Error() string {
	var b strings.Builder
	b.WriteString(f.Key)
	if f.Value != "" {
		b.WriteString(" \"" + f.Value + "\"")
	}
	b.WriteString(": " + f.Reason)
	if f.Err != nil {
		b.WriteString(": " + f.Err.Error())
	}
	if f.Hint != "" {
		b.WriteString("; " + f.Hint)
	}
	return b.String()
}

// Unwrap returns the cause.
func (f *ConfigError) Unwrap() error { return f.Err }

// Is gives the error the class errclass.Invalid.
func (*ConfigError) Is(target error) bool { return target == errclass.ErrInvalidConfig }

// Validate reports all errors in the configuration at once. It reads the files that the configuration names, so a wrong
// store password is detected at startup instead of on the first connection. It does not use the network.
func (c Config) Validate() error {
	if !c.Known() {
		return errors.Join(c.withUserKey(&ConfigError{
			Key:    "bootstrap",
			Reason: "no broker is configured",
			Hint:   "set one or more host:port addresses",
		}), c.ValidateWithoutBrokers())
	}
	return c.ValidateWithoutBrokers()
}

// ValidateWithoutBrokers is like Validate, but does not require bootstrap brokers, which may be configured outside a
// properties file.
func (c Config) ValidateWithoutBrokers() error {
	var v validator
	v.bootstrap(c.Bootstrap)
	if invalid, ok := errors.AsType[*ConfigError](c.Proxy.Validate()); ok {
		v.errs = append(v.errs, invalid)
	}
	v.errs = append(v.errs, c.tlsErrors()...)
	v.sasl(c.SASL, c.Bootstrap)
	v.cloudTLS(c)
	v.registry(c.SchemaRegistry)
	errs := make([]error, len(v.errs))
	for i, err := range v.errs {
		errs[i] = c.withUserKey(err)
	}
	return errors.Join(errs...)
}

// withUserKey changes the key in a ConfigError to the name under which the user wrote the setting.
func (c Config) withUserKey(err error) error {
	configErr, ok := errors.AsType[*ConfigError](err)
	if !ok {
		return err
	}
	if name, ok := c.KeyNames[configErr.Key]; ok {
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
	var checks validator
	t := c.TLS
	checks.store(t.TrustStore, "tls.truststore")
	checks.store(t.KeyStore, "tls.keystore")
	checks.exclusive(t.CAFile != "" && t.TrustStore != (Store{}), "tls.ca_file", "tls.truststore")
	checks.exclusive((t.CertFile != "" || t.KeyFile != "") && t.KeyStore != (Store{}), "tls.cert_file", "tls.keystore")
	checks.reject(t.CertFile != "" && t.KeyFile == "", "tls.key_file", "", "is missing, but cert_file is set",
		"set it to the private key file")
	checks.reject(t.KeyFile != "" && t.CertFile == "", "tls.cert_file", "", "is missing, but key_file is set",
		"set it to the certificate file")
	checks.exclusive(t.KeyPassword != "" && t.KeyPasswordFile != "", "tls.key_password", "tls.key_password_file")
	checks.reject(t.MinVersion != 0 && t.MaxVersion != 0 && t.MinVersion > t.MaxVersion,
		"ssl.enabled.protocols", "", "excludes the version that ssl.protocol selects", "remove ssl.protocol")
	if len(checks.errs) > 0 {
		return checks.errs // reading the files would report the same errors again
	}

	_, rootsErr := c.roots()
	_, certificatesErr := c.clientCertificates()
	for _, err := range []error{rootsErr, certificatesErr} {
		if invalid, ok := errors.AsType[*ConfigError](err); ok {
			checks.errs = append(checks.errs, invalid)
		} else if err != nil {
			checks.errs = append(checks.errs, &ConfigError{Key: "tls", Reason: "cannot be used", Err: err})
		}
	}
	return checks.errs
}

// store checks the settings of a trust store or a key store.
func (v *validator) store(settings Store, key string) {
	if settings == (Store{}) {
		return
	}
	kind := strings.ToUpper(settings.Type)
	inline := settings.Certificates != "" || settings.Key != ""
	v.reject(!slices.Contains([]string{"", storeJKS, storePKCS12, storePEM}, kind),
		key+".type", settings.Type, "is not a known store type", "use JKS, PKCS12 or PEM")
	v.reject(inline && (kind == storeJKS || kind == storePKCS12),
		key+".type", settings.Type, "must be PEM for inline certificates", "set it to PEM")
	v.reject(kind == storePEM && (settings.Password != "" || settings.PasswordFile != ""),
		key+".password", "", "a PEM store has no password", "for an encrypted key, set the key password instead")
	v.exclusive(inline && settings.Location != "", key+".location", key+".certificates")
	v.reject(!inline && settings.Location == "", key+".location", "", "is missing, but other store settings are present",
		"set it to the store file")
	v.reject(settings.Key != "" && settings.Certificates == "", key+".certificates", "", "is missing, but the key is set",
		"set the certificate chain")
	v.reject(key == "tls.keystore" && settings.Certificates != "" && settings.Key == "",
		key+".key", "", "is missing, but the certificate chain is set", "set the private key")
	v.exclusive(settings.Password != "" && settings.PasswordFile != "", key+".password", key+".password_file")
}

// sasl checks that all settings required by the SASL mechanism are present, and that no unused SASL setting is present.
func (v *validator) sasl(login SASL, bootstrap []string) {
	tokenSources := 0
	for _, set := range []bool{
		login.Token != "", login.TokenFile != "", login.TokenEndpoint != "", login.Unsecured != nil, login.Provider != "",
	} {
		if set {
			tokenSources++
		}
	}

	switch strings.ToUpper(login.Mechanism) {
	case "":
		v.reject(login.Username != "" || login.Password != "" || login.PasswordFile != "" || tokenSources > 0,
			"sasl.mechanism", "", "is missing, but credentials are set", MechanismHint)
	case MechanismPlain, MechanismScram256, MechanismScram512:
		v.reject(login.Username == "", "sasl.username", "", "is missing", login.Mechanism+" needs a user name")
		v.secret("sasl.password", login.Password, login.PasswordFile,
			login.Mechanism+" needs a password or a password file")
	case MechanismKerberos:
		v.kerberos(login)
	case MechanismMSK:
		v.msk(login, bootstrap)
	case MechanismOAuth:
		v.reject(tokenSources != 1, "sasl.token", "",
			strconv.Itoa(tokenSources)+" token sources are configured, but exactly one is required",
			"set either a token, a token file, a token endpoint or a provider")
		v.provider(login)
		v.oauth(login)
	default:
		v.errs = append(v.errs, UnknownMechanism(login.Mechanism))
		return
	}

	v.reject(tokenSources > 0 && login.Mechanism != "" && !strings.EqualFold(login.Mechanism, MechanismOAuth),
		"sasl.token", "",
		"requires OAUTHBEARER, but the mechanism is "+login.Mechanism,
		"remove the token, token endpoint or provider, or change the mechanism")
	v.unusedLoginKeys(login)
}

// letters holds the characters allowed in the name of a SASL extension.
const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// oauth checks the token file, the extensions, and the token endpoint with its credentials.
func (v *validator) oauth(login SASL) {
	v.secretFile("sasl.token_file", login.TokenFile)
	for name := range login.Extensions {
		v.reject(name == "auth" || name == "" || strings.Trim(name, letters) != "",
			"sasl.extensions", name, "must contain only letters and must not be \"auth\" (RFC 7628 §3.1)",
			"rename or remove it")
	}

	if login.TokenEndpoint == "" {
		return
	}
	const key = "sasl.token_endpoint"
	parsed, err := url.Parse(login.TokenEndpoint)
	v.reject(err != nil || parsed.Host == "" || (parsed.Scheme != "https" && parsed.Scheme != "http"),
		key, auth.DisplayURL(login.TokenEndpoint), "is not an http or https URL",
		"example: https://login.example.com/oauth2/token")
	v.reject(err == nil && parsed.User != nil,
		key, auth.DisplayURL(login.TokenEndpoint), "must not contain a user name or password",
		"set the client ID and client secret instead")
	if login.Assertion != (Assertion{}) {
		v.assertion(login)
		return
	}
	v.reject(login.ClientID == "", "sasl.client_id", "", "is missing", "the token endpoint needs a client ID")
	v.secret("sasl.client_secret", login.ClientSecret, login.ClientSecretFile,
		"the token endpoint needs a client secret or an assertion")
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

var (
	awsRegion  = regexp.MustCompile(`^[a-z]{2,4}(-[a-z]+)+-\d+$`)
	awsRoleARN = regexp.MustCompile(`^arn:aws[a-z-]*:iam::\d{12}:role/.+$`)
)

// unusedLoginKeys rejects the keys that belong to another login. Ignoring such a key could make the mirror log in with
// another identity than the operator intended.
func (v *validator) unusedLoginKeys(cfg SASL) {
	is := func(mechanism string) bool { return strings.EqualFold(cfg.Mechanism, mechanism) }
	type setting struct{ key, value string }
	only := func(used bool, login string, settings ...setting) {
		for _, one := range settings {
			v.reject(!used && one.value != "", "sasl."+one.key, "", "is used only with "+login,
				"remove it, or correct sasl.mechanism")
		}
	}

	only(is(MechanismMSK), "the mechanism AWS_MSK_IAM",
		setting{"region", cfg.Region}, setting{"profile", cfg.Profile}, setting{"role_arn", cfg.RoleARN},
		setting{"role_session_name", cfg.RoleSessionName}, setting{"external_id", cfg.ExternalID.Reveal()},
		setting{"sts_region", cfg.STSRegion})
	only(is(MechanismKerberos), "the mechanism GSSAPI",
		setting{"keytab_file", cfg.KeytabFile}, setting{"service_name", cfg.ServiceName},
		setting{"krb5_config_file", cfg.Krb5ConfigFile})
	only(is(MechanismKerberos) || cfg.Provider == ProviderGoogle, "the mechanism GSSAPI or the provider google",
		setting{"principal", cfg.Principal})
	only(cfg.Provider == ProviderAzure, "the provider azure", setting{"tenant_id", cfg.TenantID})
	only(!is(MechanismMSK) && !is(MechanismKerberos) && cfg.Provider == "", "PLAIN and SCRAM",
		setting{"username", cfg.Username}, setting{"password", cfg.Password.Reveal()},
		setting{"password_file", cfg.PasswordFile})
	only(cfg.Provider == "", "a token endpoint",
		setting{"client_secret", cfg.ClientSecret.Reveal()}, setting{"client_secret_file", cfg.ClientSecretFile})
	v.reject(cfg.Assertion != (Assertion{}) && cfg.TokenEndpoint == "", "sasl.token_endpoint", "",
		"is missing, but an assertion is configured", "set the URL to which the assertion is sent")
}

// cloudTLS rejects a cloud login without TLS. The managed services accept only TLS, so such a login can only reach a
// wrong address, and it would send the token of the host's cloud identity there in clear text. A Google token is valid
// for all Google Cloud APIs.
func (v *validator) cloudTLS(c Config) {
	cloud := strings.EqualFold(c.SASL.Mechanism, MechanismMSK) || c.SASL.Provider != ""
	v.reject(cloud && !c.TLS.On(), "tls.enabled", "",
		"does not enable TLS, so the token of the cloud identity would be sent in clear text",
		"set tls.enabled: true, or security.protocol=SASL_SSL in a properties file")
}

// msk checks the settings of AWS_MSK_IAM. It does not look for credentials, because that can need the network.
func (v *validator) msk(s SASL, bootstrap []string) {
	v.reject(s.Region != "" && !awsRegion.MatchString(s.Region), "sasl.region", s.Region, "is not an AWS region",
		"example: us-east-1")
	v.reject(s.STSRegion != "" && !awsRegion.MatchString(s.STSRegion), "sasl.sts_region", s.STSRegion,
		"is not an AWS region", "example: us-east-1")
	actual := mskRegion(bootstrap)
	v.reject(s.Region != "" && actual != "" && s.Region != actual, "sasl.region", s.Region,
		"is the wrong region, because the bootstrap brokers are in "+actual, "set it to "+actual+" or remove it")
	v.reject(s.RoleARN != "" && !awsRoleARN.MatchString(s.RoleARN), "sasl.role_arn", "", "is not the ARN of an IAM role",
		"example: arn:aws:iam::123456789012:role/mirror")
	v.reject(s.ExternalID != "" && s.RoleARN == "", "sasl.role_arn", "", "is missing, but an external ID is set",
		"set the role to assume")
}

// kerberos checks the settings of GSSAPI and reads their files.
func (v *validator) kerberos(s SASL) {
	v.reject(s.Principal == "", "sasl.principal", "", "is missing", "example: mirror@EXAMPLE.COM")
	v.reject(s.KeytabFile == "", "sasl.keytab_file", "", "is missing",
		"Kerberos needs a keytab; passwords and ticket caches are not supported")
	if s.Principal == "" || s.KeytabFile == "" {
		return
	}
	if invalid, ok := errors.AsType[*auth.Error](s.kerberos().Validate()); ok {
		v.reject(true, "sasl.mechanism", s.Mechanism, invalid.Reason, invalid.Fix)
	}
}

func (v *validator) provider(s SASL) {
	v.reject(!slices.Contains([]string{"", ProviderGoogle, ProviderAzure}, s.Provider), "sasl.provider", s.Provider,
		"is not a known provider", "use google or azure; for Amazon MSK, use the mechanism AWS_MSK_IAM")
}

// assertion checks the settings of a client assertion by creating one.
func (v *validator) assertion(login SASL) {
	a := login.Assertion
	v.exclusive(login.ClientSecret != "" || login.ClientSecretFile != "", "sasl.client_secret", "sasl.assertion")
	v.exclusive(a.KeyPassword != "" && a.KeyPasswordFile != "", "sasl.assertion.key_password",
		"sasl.assertion.key_password_file")
	switch {
	case a.File != "":
		v.exclusive(a != Assertion{
			File:        a.File,
			BearerGrant: a.BearerGrant,
		}, "sasl.assertion.file", "the settings for signing an assertion")
		v.secretFile("sasl.assertion.file", a.File)
	case a.KeyFile == "":
		v.reject(true, "sasl.assertion.key_file", "", "is missing",
			"set a private key, or a file that contains a signed assertion")
	default:
		_, err := login.assertion()
		if invalid, ok := errors.AsType[*ConfigError](err); ok {
			v.errs = append(v.errs, invalid)
		}
	}
}
