package javaprops

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/magiconair/properties"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// Load reads a properties file in the same way as Java clients: ISO 8859-1 with \u escapes, and no expansion
// of ${...}.
func Load(path string) (map[string]string, error) {
	loader := properties.Loader{Encoding: properties.ISO_8859_1, DisableExpansion: true}
	loaded, err := loader.LoadFile(path)
	if err != nil {
		return nil, fmt.Errorf("load properties %s: %w", path, err)
	}
	return loaded.Map(), nil
}

// ToConfig converts Java client properties to a Config. docs/guides/security.md lists the supported keys. An unsupported
// security key is an error, because ignoring it could make the connection less secure than intended. Other unsupported
// keys are listed in Config.Ignored.
//
// All errors are reported together, under their Java property names. bootstrap.servers is optional here, because the
// brokers are often configured elsewhere; Validate requires them.
func ToConfig(name string, p map[string]string) (cluster.Config, error) {
	cfg, invalid := Parse(name, p)
	var errs []error
	for _, err := range invalid {
		errs = append(errs, err)
	}
	errs = append(errs, cfg.ValidateWithoutBrokers())
	return cfg, errors.Join(errs...)
}

// Parse is like ToConfig, but does not validate the result. It reads no key store or other file.
func Parse(name string, p map[string]string) (cluster.Config, []*cluster.ConfigError) {
	r := &reader{cfg: cluster.Config{Name: name, KeyNames: javaNames()}, given: p}
	keys := r.keys()
	for _, key := range slices.Sorted(maps.Keys(p)) {
		value := strings.TrimSpace(p[key])
		switch read, known := keys[key]; {
		case known:
			read(key, value)
		case isSecurityKey(key):
			r.rejectKey(key)
		default:
			r.cfg.Ignored = append(r.cfg.Ignored, printableKey(key))
		}
	}
	r.finish()
	return r.cfg, r.errs
}

func isSecurityKey(key string) bool {
	return strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "security.")
}

// reader builds a Config from Java properties.
type reader struct {
	cfg   cluster.Config
	given map[string]string
	errs  []*cluster.ConfigError

	encrypted, authenticated bool // from security.protocol
	unknownProtocol          bool // security.protocol has an unknown value
	login                    *loginModule
	handler                  string // the login that a callback handler class selects
	serviceName              string // sasl.kerberos.service.name
}

func (r *reader) addError(key, value, reason, hint string) {
	r.errs = append(r.errs, &cluster.ConfigError{Key: key, Value: value, Reason: reason, Hint: hint})
}

// rejectKey records an error for an unsupported security key. The value is omitted because it may be a secret.
func (r *reader) rejectKey(key string) {
	reason := "this security setting is not supported"
	hint := "remove it; docs/guides/security.md#java-properties lists the supported settings"
	for prefix, why := range map[string]string{
		"sasl.login.class":                 "Java classes cannot be loaded",
		"sasl.login.refresh.":              "tokens are always renewed after 75% of their lifetime",
		"sasl.server.":                     "this is a broker setting",
		"sasl.oauthbearer.jwks.":           "this is a broker setting",
		"ssl.cipher.suites":                "cipher suites are not configurable; Go's secure defaults are used",
		"ssl.client.auth":                  "this is a broker setting",
		"ssl.engine.factory.class":         "Java classes cannot be loaded",
		"ssl.keymanager.algorithm":         "this setting applies only to Java's TLS implementation",
		"ssl.trustmanager.algorithm":       "this setting applies only to Java's TLS implementation",
		"ssl.provider":                     "this setting applies only to Java's TLS implementation",
		"ssl.secure.random.implementation": "this setting applies only to Java's TLS implementation",
		"security.providers":               "Java classes cannot be loaded",
	} {
		if strings.HasPrefix(key, prefix) {
			reason = why
		}
	}
	r.addError(key, "", reason, hint)
}

// keys maps each supported key to the function that applies it.
func (r *reader) keys() map[string]setter {
	keys := map[string]setter{
		"bootstrap.servers": func(_, v string) { r.cfg.Bootstrap = SplitList(v) },
		"client.id":         setText(&r.cfg.ClientID),
		"client.rack":       setText(&r.cfg.ClientRack),
		"security.protocol": r.protocol,

		"ssl.truststore.location":               setText(&r.cfg.TLS.TrustStore.Location),
		"ssl.truststore.password":               r.setSecret(&r.cfg.TLS.TrustStore.Password),
		"ssl.truststore.type":                   setText(&r.cfg.TLS.TrustStore.Type),
		"ssl.truststore.certificates":           setText(&r.cfg.TLS.TrustStore.Certificates),
		"ssl.keystore.location":                 setText(&r.cfg.TLS.KeyStore.Location),
		"ssl.keystore.password":                 r.setSecret(&r.cfg.TLS.KeyStore.Password),
		"ssl.keystore.type":                     setText(&r.cfg.TLS.KeyStore.Type),
		"ssl.keystore.key":                      func(_, v string) { r.cfg.TLS.KeyStore.Key = cluster.Secret(v) },
		"ssl.keystore.certificate.chain":        setText(&r.cfg.TLS.KeyStore.Certificates),
		"ssl.key.password":                      r.setSecret(&r.cfg.TLS.KeyPassword),
		"ssl.endpoint.identification.algorithm": r.endpointIdentification,
		"ssl.enabled.protocols":                 r.enabledProtocols,
		"ssl.protocol":                          r.sslProtocol,

		"sasl.mechanism":   func(_, v string) { r.cfg.SASL.Mechanism = strings.ToUpper(v) },
		"sasl.jaas.config": r.jaas,

		"sasl.oauthbearer.token.endpoint.url":               r.endpoint,
		"sasl.oauthbearer.scope":                            setText(&r.cfg.SASL.Scope),
		"sasl.oauthbearer.client.credentials.client.id":     setText(&r.cfg.SASL.ClientID),
		"sasl.oauthbearer.client.credentials.client.secret": r.setSecret(&r.cfg.SASL.ClientSecret),
	}
	maps.Copy(keys, r.loginKeys())
	return keys
}

// setter applies one property. The value is trimmed.
type setter func(key, value string)

// setText stores the value in a field.
func setText(field *string) setter {
	return func(_, value string) { *field = value }
}

// setSecret stores the untrimmed value in a field, because a password may end with a space.
func (r *reader) setSecret(field *cluster.Secret) setter {
	return func(key, _ string) { *field = cluster.Secret(r.given[key]) }
}

// SplitList splits a comma-separated list, trims the items and drops empty ones.
func SplitList(value string) []string {
	var out []string
	for item := range strings.SplitSeq(value, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			out = append(out, item)
		}
	}
	return out
}

// protocol reads security.protocol.
func (r *reader) protocol(key, value string) {
	switch strings.ToUpper(value) {
	case "PLAINTEXT", "":
	case "SSL":
		r.encrypted = true
	case "SASL_PLAINTEXT":
		r.authenticated = true
	case "SASL_SSL":
		r.encrypted = true
		r.authenticated = true
	default:
		r.unknownProtocol = true
		r.addError(key, value, "is not a known protocol", "use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL")
	}
}

// endpointIdentification reads ssl.endpoint.identification.algorithm. An empty value disables host name verification.
func (r *reader) endpointIdentification(key, value string) {
	switch strings.ToLower(value) {
	case "https":
	case "":
		r.cfg.TLS.SkipHostname = true
	default:
		r.addError(key, value, "is not a known algorithm",
			"use https, or an empty value to disable host name verification")
	}
}

// tlsVersion parses the name of a TLS version. It accepts only TLS 1.2 and 1.3.
func tlsVersion(name string) (uint16, bool) {
	switch name {
	case "TLSv1.2":
		return tls.VersionTLS12, true
	case "TLSv1.3":
		return tls.VersionTLS13, true
	}
	return 0, false
}

// enabledProtocols reads ssl.enabled.protocols, the allowed TLS versions.
func (r *reader) enabledProtocols(key, value string) {
	var versions []uint16
	for _, name := range SplitList(value) {
		version, known := tlsVersion(name)
		if !known {
			r.addError(key, name, "is not a supported TLS version", "use TLSv1.2 and TLSv1.3")
			continue
		}
		versions = append(versions, version)
	}
	if len(versions) == 0 {
		return
	}
	r.cfg.TLS.MinVersion = slices.Min(versions)
	if highest := slices.Max(versions); r.cfg.TLS.MaxVersion == 0 || highest < r.cfg.TLS.MaxVersion {
		r.cfg.TLS.MaxVersion = highest
	}
}

// sslProtocol reads ssl.protocol, the highest allowed TLS version.
func (r *reader) sslProtocol(key, value string) {
	version, known := tlsVersion(value)
	if !known && value != "TLS" && value != "" {
		r.addError(key, value, "is not a supported TLS version", "use TLSv1.2 or TLSv1.3")
		return
	}
	if known && (r.cfg.TLS.MaxVersion == 0 || version < r.cfg.TLS.MaxVersion) {
		r.cfg.TLS.MaxVersion = version
	}
}

// endpoint reads the token endpoint URL. As in Java, a file: URL names a file that contains the token.
func (r *reader) endpoint(_, value string) {
	if path, isFile := strings.CutPrefix(value, "file:"); isFile {
		r.cfg.SASL.TokenFile = strings.TrimPrefix(path, "//")
		return
	}
	r.cfg.SASL.TokenEndpoint = value
}

// jaas reads sasl.jaas.config.
func (r *reader) jaas(key, _ string) {
	parsed, err := parseJAAS(r.given[key])
	if err != nil {
		r.addError(key, "", err.Error(),
			`example: org.apache.kafka.common.security.plain.PlainLoginModule required username="…" password="…";`)
		return
	}
	r.login = parsed
}

// finish applies the settings that depend on several keys. As in Java, security.protocol alone determines whether TLS
// and SASL are used. The keys of an unused protocol are listed as ignored.
func (r *reader) finish() {
	if r.encrypted {
		r.cfg.TLS.Enabled = true
	} else {
		r.cfg.TLS = cluster.TLS{}
		r.ignore("ssl.")
	}

	mechanism := cmp.Or(r.cfg.SASL.Mechanism, cluster.MechanismKerberos) // Java's default
	r.cfg.SASL.Mechanism = mechanism
	known := []string{
		cluster.MechanismPlain, cluster.MechanismScram256, cluster.MechanismScram512, cluster.MechanismOAuth,
		cluster.MechanismKerberos, cluster.MechanismMSK,
	}
	unknown := !slices.Contains(known, mechanism)
	if unknown && (r.authenticated || r.unknownProtocol) {
		is := cluster.UnknownMechanism(mechanism)
		r.addError("sasl.mechanism", mechanism, is.Reason, is.Hint)
	}
	if !r.authenticated {
		r.cfg.SASL = cluster.SASL{}
		r.ignore("sasl.")
		return
	}

	r.selectLogin()
	if !unknown || r.login != nil { // also report login module errors if the mechanism is invalid
		r.applyLogin()
	}
	if unknown {
		r.cfg.SASL = cluster.SASL{} // so that validation does not report the same error again
	}
	r.finishLogin()
}

// applyLogin takes credentials from the login module.
func (r *reader) applyLogin() {
	if r.login == nil {
		if r.cfg.SASL.Mechanism == cluster.MechanismOAuth || r.cfg.SASL.Mechanism == cluster.MechanismMSK {
			return
		}
		if r.given["sasl.mechanism"] == "" {
			r.addError("sasl.mechanism", "", "is missing, and Java's default GSSAPI (Kerberos) needs a login module",
				cluster.MechanismHint)
		}
		if _, given := r.given["sasl.jaas.config"]; !given {
			r.addError("sasl.jaas.config", "", "is missing; JAAS files are not read",
				"copy the login module from the JAAS file into this property")
		}
		r.cfg.SASL = cluster.SASL{} // so that validation does not report the same error again
		return
	}
	if err := r.login.apply(&r.cfg.SASL); err != nil {
		r.addError("sasl.jaas.config", "", err.Error(),
			"docs/guides/security.md#java-properties shows the options of each login module")
		r.cfg.SASL = cluster.SASL{}
	}
}

// ignore adds the supported keys with the given prefix to Config.Ignored. Unsupported keys were already rejected.
func (r *reader) ignore(prefix string) {
	known := r.keys()
	for key := range r.given {
		if _, ok := known[key]; ok && strings.HasPrefix(key, prefix) {
			r.cfg.Ignored = append(r.cfg.Ignored, key)
		}
	}
	slices.Sort(r.cfg.Ignored)
	r.cfg.Ignored = slices.Compact(r.cfg.Ignored)
}
