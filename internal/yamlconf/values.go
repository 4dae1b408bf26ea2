package yamlconf

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
	"time"
)

// ValueError reports text that cannot be parsed as a size or duration.
type ValueError struct {
	Reason string // describes the expected value
	Text   string
}

// Error returns the reason and the quoted text.
func (e *ValueError) Error() string { return fmt.Sprintf("%s, got %q", e.Reason, e.Text) }

// Bytes is a size, written as 64KiB, 256MiB, 10GB or a plain number of bytes. It is never negative.
type Bytes int64

type unit struct {
	name string
	size int64
}

// units returns the units in matching order. Binary units come first, largest first, as String requires.
func units() []unit {
	return []unit{
		{"TiB", 1 << 40},
		{"GiB", 1 << 30},
		{"MiB", 1 << 20},
		{"KiB", 1 << 10},
		{"TB", 1e12},
		{"GB", 1e9},
		{"MB", 1e6},
		{"KB", 1e3},
		{"kB", 1e3},
		{"B", 1},
	}
}

// UnmarshalText parses an integer with an optional unit.
func (b *Bytes) UnmarshalText(text []byte) error {
	number := strings.TrimSpace(string(text))
	size := int64(1)
	for _, u := range units() {
		if head, ok := strings.CutSuffix(number, u.name); ok {
			number = strings.TrimSpace(head)
			size = u.size
			break
		}
	}
	n, err := strconv.ParseInt(number, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange) && n > 0, err == nil && n > math.MaxInt64/size:
		return &ValueError{"is too large", string(text)}
	case err != nil && !errors.Is(err, strconv.ErrRange):
		return &ValueError{"expected a size such as 64KiB or 256MiB", string(text)}
	case n < 0:
		return &ValueError{"must not be negative", string(text)}
	}
	*b = Bytes(n * size)
	return nil
}

// String formats the size with the largest binary unit that divides it evenly.
func (b Bytes) String() string {
	for _, u := range units()[:4] {
		if b != 0 && int64(b)%u.size == 0 {
			return strconv.FormatInt(int64(b)/u.size, 10) + u.name
		}
	}
	return strconv.FormatInt(int64(b), 10)
}

// MarshalText implements encoding.TextMarshaler.
func (b Bytes) MarshalText() ([]byte, error) { return []byte(b.String()), nil }

// Set implements pflag.Value.
func (b *Bytes) Set(text string) error { return b.UnmarshalText([]byte(text)) }

// Type implements pflag.Value.
func (*Bytes) Type() string { return "size" }

// Duration is a time span, written as 5s, 200ms, 1h30m. It is never negative.
type Duration time.Duration

// UnmarshalText parses the format of time.ParseDuration.
func (d *Duration) UnmarshalText(text []byte) error {
	span, err := time.ParseDuration(strings.TrimSpace(string(text)))
	switch {
	case err != nil:
		return &ValueError{"expected a duration such as 200ms, 5s or 1h30m", string(text)}
	case span < 0:
		return &ValueError{"must not be negative", string(text)}
	}
	*d = Duration(span)
	return nil
}

// Duration returns d as a time.Duration.
func (d Duration) Duration() time.Duration { return time.Duration(d) }

// String formats the duration without trailing zero units: 5m instead of 5m0s.
func (d Duration) String() string {
	text := time.Duration(d).String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// Set implements pflag.Value.
func (d *Duration) Set(text string) error { return d.UnmarshalText([]byte(text)) }

// Type implements pflag.Value.
func (*Duration) Type() string { return "duration" }

// maxSecret limits the bytes that are read, in case the path points to the wrong file.
const maxSecret = 64 << 10

// Secret reads a secret from the file of a *_file setting and removes one trailing newline. Call it for each use, such
// as each new connection, so that a rotated secret takes effect without a restart. Errors include the path, but never
// the content.
func Secret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("read secret: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(f, maxSecret+1))
	if err := errors.Join(err, f.Close()); err != nil {
		return "", fmt.Errorf("read secret: %w", err)
	}
	secret := strings.TrimSuffix(strings.TrimSuffix(string(text), "\n"), "\r")
	switch {
	case len(text) > maxSecret:
		return "", fmt.Errorf("read secret %s: the file is larger than %d bytes", path, maxSecret)
	case secret == "":
		return "", fmt.Errorf("read secret %s: the file is empty", path)
	}
	return secret, nil
}

// SecretOr returns value if it is set, or else the secret in the file at path. It returns "" if neither is set, and an
// error if both are set.
func SecretOr(value, path string) (string, error) {
	switch {
	case value != "" && path != "":
		return "", fmt.Errorf("read secret %s: the secret is also set inline; set only one of the two", path)
	case path != "":
		return Secret(path)
	}
	return value, nil
}

// Split splits a list, such as regular expressions, at each separator that is neither inside (), [] or {}, nor after a
// backslash.
func Split(text string, separator byte) (parts []string) {
	start, depth := 0, 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '(', '[', '{':
			depth++
		case ')', ']', '}':
			depth--
		case separator:
			if depth == 0 {
				parts = append(parts, text[start:i])
				start = i + 1
			}
		}
	}
	return append(parts, text[start:])
}
