package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// Secret is a string that must not be disclosed. Printing or marshalling it produces a mask. An empty Secret prints as
// an empty string, so that the output shows whether it is set. Use Reveal to get the value.
type Secret string

// Reveal returns the unmasked value.
func (s Secret) Reveal() string { return string(s) }

// String returns the mask.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return redact.Mask
}

// Format prints the mask for every verb, including %#v and %x.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(s.String())) }

// MarshalText returns the mask. It is used for JSON and logs.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText stores the text unchanged.
func (s *Secret) UnmarshalText(text []byte) error {
	*s = Secret(text)
	return nil
}

// MarshalYAML returns the mask.
func (s Secret) MarshalYAML() (any, error) { return s.String(), nil }

// orFile returns the secret itself if path is empty. Otherwise it returns the current content of that file, without
// trailing newlines. Reading the file on every use allows rotation without a restart.
func (s Secret) orFile(path string) (string, error) {
	if path == "" {
		return string(s), nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("read secret: %w", err)
	}
	return strings.TrimRight(string(text), "\r\n"), nil
}

// Some settings are not of type Secret but can still hold a secret. Examples are the query string of a token endpoint
// URL, a SASL extension, or a private key among inline certificates. The methods in this file mask these settings when
// a Config is printed or marshalled. The masked types have no methods, which prevents endless recursion.
type (
	maskedSASL  SASL
	maskedStore Store
)

func (s SASL) masked() maskedSASL {
	out := maskedSASL(s)
	out.TokenEndpoint = redact.URL(s.TokenEndpoint)
	out.Unsecured = nil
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

// unreadableSecret returns the error for a secret's file that cannot be read.
func unreadableSecret(key, path string, err error) *ConfigError {
	path, err = redact.SecretFile(path, err)
	return &ConfigError{Key: key, Value: path, Reason: "cannot be read", Err: err}
}
