package conf

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
)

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
