package cluster

import (
	"encoding/json"
	"fmt"
	"regexp"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// Some settings are not of type Secret but can still hold a secret. Examples are the query string of a token endpoint
// URL, a SASL extension, or a private key among inline certificates. The methods in this file mask these settings when
// a Config is printed or marshalled. The masked types have no methods, which prevents endless recursion.
type (
	maskedSASL  SASL
	maskedStore Store
)

func (s SASL) masked() maskedSASL {
	out := maskedSASL(s)
	out.TokenEndpoint, out.Unsecured = redact.URL(s.TokenEndpoint), nil
	out.Extensions = make(map[string]string, len(s.Extensions))
	for name := range s.Extensions {
		out.Extensions[name] = redact.Mask
	}
	return out
}

// MarshalYAML masks secrets.
func (s SASL) MarshalYAML() (any, error) { return s.masked(), nil }

// MarshalJSON masks secrets.
func (s SASL) MarshalJSON() ([]byte, error) { return json.Marshal(s.masked()) }

// Format masks secrets.
func (s SASL) Format(f fmt.State, verb rune) {
	_, _ = fmt.Fprintf(f, fmt.FormatString(f, verb), s.masked())
}

func (s Store) masked() maskedStore {
	s.Certificates = redact.PrivateKeys(s.Certificates)
	return maskedStore(s)
}

// MarshalYAML masks secrets.
func (s Store) MarshalYAML() (any, error) { return s.masked(), nil }

// MarshalJSON masks secrets.
func (s Store) MarshalJSON() ([]byte, error) { return json.Marshal(s.masked()) }

// Format masks secrets.
func (s Store) Format(f fmt.State, verb rune) {
	_, _ = fmt.Fprintf(f, fmt.FormatString(f, verb), s.masked())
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

// unreadableSecret returns the error for a secret's file that cannot be read.
func unreadableSecret(key, path string, err error) *ConfigError {
	path, err = redact.SecretFile(path, err)
	return &ConfigError{Key: key, Value: path, Reason: "cannot be read", Err: err}
}
