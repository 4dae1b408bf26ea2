package cluster

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/auth"
)

// defaultUnsecuredLifetime is the default lifetime of an unsigned token.
const defaultUnsecuredLifetime = time.Hour

// The values of SASL.Provider.
const (
	ProviderGoogle = "google"
	ProviderAzure  = "azure"
)

// Unsecured describes an unsigned token (RFC 7519 §6), like those that Java's unsecured login creates for test
// clusters.
type Unsecured struct {
	// Claims are the token's claims, except for iat and exp.
	Claims map[string]any
	// Lifetime is how long each token is valid.
	Lifetime time.Duration
}

// tokenSource returns a new source of OAUTHBEARER tokens.
func (c Config) tokenSource() auth.TokenSource {
	login := c.SASL
	switch {
	case strings.EqualFold(login.Mechanism, MechanismMSK):
		return auth.AWS{
			Region:      cmp.Or(login.Region, mskRegion(c.Bootstrap)),
			Profile:     login.Profile,
			STSRegion:   login.STSRegion,
			RoleARN:     login.RoleARN,
			SessionName: login.RoleSessionName,
			ExternalID:  login.ExternalID.Reveal(),
		}.Source()
	case login.Provider == ProviderGoogle:
		return auth.Google{Principal: login.Principal}.Source()
	case login.Provider == ProviderAzure:
		scope := cmp.Or(login.Scope, eventHubsScope(c.Bootstrap))
		return auth.Azure{ClientID: login.ClientID, TenantID: login.TenantID, Scope: scope, Roots: c.issuerRoots}.Source()
	case login.Unsecured != nil:
		return localToken(func() (string, error) { return login.Unsecured.token(time.Now()) })
	case login.TokenEndpoint == "":
		return localToken(func() (string, error) { return login.Token.orFile(login.TokenFile) })
	}

	endpoint := auth.Endpoint{
		URL:      login.TokenEndpoint,
		ClientID: login.ClientID,
		Scope:    login.Scope,
		Roots:    c.issuerRoots,
		Secret:   func() (string, error) { return login.ClientSecret.orFile(login.ClientSecretFile) },
	}
	if login.Assertion != (Assertion{}) {
		endpoint.Assertion = login.assertion
		endpoint.BearerGrant = login.Assertion.BearerGrant
	}
	return endpoint.Source()
}

// localToken is a token source that needs no request, and therefore no cache.
type localToken func() (string, error)

// Token implements auth.TokenSource.
func (t localToken) Token(context.Context) (string, error) { return t() }

// Rejected implements auth.TokenSource.
func (localToken) Rejected() {}

// mskRegion returns the region in the first address that belongs to Amazon MSK, or "".
func mskRegion(bootstrap []string) string {
	for _, address := range bootstrap {
		if region := auth.MSKRegion(address); region != "" {
			return region
		}
	}
	return ""
}

// eventHubsScope returns the OAuth scope of the Event Hubs namespace, whose host name is the bootstrap address.
func eventHubsScope(bootstrap []string) string {
	if len(bootstrap) == 0 {
		return ""
	}
	host, _, _ := net.SplitHostPort(bootstrap[0]) // Validate has checked the address
	return "https://" + host + "/.default"
}

// token creates an unsigned token with the given issue time.
func (u Unsecured) token(now time.Time) (string, error) {
	lifetime := cmp.Or(u.Lifetime, defaultUnsecuredLifetime)
	claims := map[string]any{}
	maps.Copy(claims, u.Claims)
	claims["iat"] = float64(now.UnixMilli()) / 1000
	claims["exp"] = float64(now.Add(lifetime).UnixMilli()) / 1000
	body, err := json.Marshal(claims)
	if err != nil {
		return "", fmt.Errorf("marshal claims: %w", err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(body) + ".", nil
}

// issuerRoots returns the CA certificates that verify a token endpoint. They are those of the system and those of the
// brokers, because a company often uses one CA for the brokers and for the endpoint.
func (c Config) issuerRoots() (*x509.CertPool, error) {
	store, key := c.TLS.trustStore()
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	if store == (Store{}) {
		return pool, nil
	}
	certificates, err := readTrust(store, key)
	if err != nil {
		return nil, c.withUserKey(err)
	}
	for _, certificate := range certificates {
		pool.AddCert(certificate)
	}
	return pool, nil
}

// These are the defaults of Kafka's Java client.
const (
	defaultAssertionLifetime = 5 * time.Minute
	defaultAssertionBackdate = time.Minute
)

// assertion returns the JWT for one token request. It reads the files each time. Errors are of type *ConfigError.
func (s SASL) assertion() (string, error) {
	settings := s.Assertion
	if settings.File != "" {
		text, err := Secret("").orFile(settings.File)
		if err != nil {
			return "", unreadableSecret("sasl.assertion.file", settings.File, err)
		}
		return strings.TrimSpace(text), nil
	}

	key, err := settings.readKey()
	if err != nil {
		return "", err
	}
	header, claims, err := settings.readTemplate()
	if err != nil {
		return "", err
	}

	// A setting takes precedence over the template, and the template over the default.
	set := func(fields map[string]any, name, setting, fallback string) {
		if value := cmp.Or(setting, fallback); value != "" && (setting != "" || fields[name] == nil) {
			fields[name] = value
		}
	}

	set(header, "kid", settings.KeyID, "")
	set(claims, "iss", settings.Issuer, s.ClientID)
	set(claims, "sub", settings.Subject, s.ClientID)
	set(claims, "aud", settings.Audience, auth.DisplayURL(s.TokenEndpoint))
	if claims["iss"] == nil {
		return "", &ConfigError{Key: "sasl.assertion.issuer", Reason: "is missing", Hint: "set it or the client ID"}
	}

	signed, err := auth.Assertion{
		Key:       key,
		Algorithm: strings.ToUpper(settings.Algorithm),
		Header:    header,
		Claims:    claims,
		Lifetime:  cmp.Or(settings.Lifetime, defaultAssertionLifetime),
		Backdate:  cmp.Or(settings.Backdate, defaultAssertionBackdate),
	}.Sign(time.Now())
	if err != nil {
		return "", &ConfigError{
			Key:    "sasl.assertion.algorithm",
			Value:  settings.Algorithm,
			Reason: "cannot sign the assertion",
			Err:    err,
			Hint:   "use RS256 or PS256 with an RSA key, or ES256 with a P-256 key",
		}
	}
	return signed, nil
}

func (a Assertion) readKey() (any, error) {
	const name = "sasl.assertion.key_file"
	text, err := Secret("").orFile(a.KeyFile)
	if err != nil {
		return nil, unreadableSecret(name, a.KeyFile, err)
	}
	password, err := a.KeyPassword.orFile(a.KeyPasswordFile)
	if err != nil {
		return nil, unreadableSecret("sasl.assertion.key_password_file", a.KeyPasswordFile, err)
	}
	key, err := parseKey(text, password)
	switch {
	case errors.Is(err, errKeyPassword):
		return nil, &ConfigError{Key: "sasl.assertion.key_password", Reason: err.Error()}
	case err != nil:
		return nil, &ConfigError{Key: name, Value: a.KeyFile, Reason: "contains no usable private key", Err: err}
	}
	return key, nil
}

// readTemplate reads the template file of KIP-1139. The maps are empty if there is no file, and are never nil.
func (a Assertion) readTemplate() (header, claims map[string]any, err error) {
	var template struct {
		Header  map[string]any `json:"header"`
		Payload map[string]any `json:"payload"`
	}
	unreadable := func(err error) error {
		return &ConfigError{
			Key:    "sasl.assertion.template_file",
			Value:  a.TemplateFile,
			Reason: "cannot be read",
			Err:    err,
		}
	}
	if a.TemplateFile != "" {
		text, err := os.ReadFile(a.TemplateFile)
		if err != nil {
			return nil, nil, unreadable(err)
		}
		if err = json.Unmarshal(text, &template); err != nil {
			return nil, nil, unreadable(err)
		}
	}
	if template.Header == nil {
		template.Header = map[string]any{}
	}
	if template.Payload == nil {
		template.Payload = map[string]any{}
	}
	return template.Header, template.Payload, nil
}
