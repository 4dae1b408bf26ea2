package cluster

import (
	"fmt"
	"os"
	"strings"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// mask replaces a secret wherever a configuration is printed.
const mask = redact.Mask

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
	return mask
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
