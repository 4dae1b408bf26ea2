package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/auth"
)

// These are the defaults of Kafka's Java client.
const (
	defaultAssertionLifetime = 5 * time.Minute
	defaultAssertionBackdate = time.Minute
)

// assertion returns the JWT for one token request. It reads the files each time. Errors are of type *ConfigError.
func (s SASL) assertion() (string, error) {
	a := s.Assertion
	if a.File != "" {
		text, err := Secret("").orFile(a.File)
		if err != nil {
			return "", unreadableSecret("sasl.assertion.file", a.File, err)
		}
		return strings.TrimSpace(text), nil
	}
	key, err := a.readKey()
	if err != nil {
		return "", err
	}
	header, claims, err := a.readTemplate()
	if err != nil {
		return "", err
	}
	// A setting takes precedence over the template, and the template over the default.
	set := func(fields map[string]any, name, setting, fallback string) {
		if value := cmp.Or(setting, fallback); value != "" && (setting != "" || fields[name] == nil) {
			fields[name] = value
		}
	}
	set(header, "kid", a.KeyID, "")
	set(claims, "iss", a.Issuer, s.ClientID)
	set(claims, "sub", a.Subject, s.ClientID)
	set(claims, "aud", a.Audience, auth.DisplayURL(s.TokenEndpoint))
	if claims["iss"] == nil {
		return "", &ConfigError{Key: "sasl.assertion.issuer", Reason: "is missing", Hint: "set it or the client ID"}
	}
	signed, err := auth.Assertion{
		Key: key, Algorithm: strings.ToUpper(a.Algorithm), Header: header, Claims: claims,
		Lifetime: cmp.Or(a.Lifetime, defaultAssertionLifetime), Backdate: cmp.Or(a.Backdate, defaultAssertionBackdate),
	}.Sign(time.Now())
	if err != nil {
		return "", &ConfigError{
			Key: "sasl.assertion.algorithm", Value: a.Algorithm, Reason: "cannot sign the assertion", Err: err,
			Hint: "use RS256 or PS256 with an RSA key, or ES256 with a P-256 key",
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
	if a.TemplateFile != "" {
		text, err := os.ReadFile(a.TemplateFile)
		if err == nil {
			err = json.Unmarshal(text, &template)
		}
		if err != nil {
			return nil, nil, &ConfigError{Key: "sasl.assertion.template_file", Value: a.TemplateFile, Reason: "cannot be read", Err: err}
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
