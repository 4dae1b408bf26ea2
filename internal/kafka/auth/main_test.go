package auth

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// canary is a secret that no error may contain.
const canary = "c4Nary7Qx"

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// setEnvironment hides the cloud credentials of the machine that runs the test, and sets the given names and values.
func setEnvironment(t *testing.T, pairs ...string) {
	t.Helper()
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		switch prefix, _, _ := strings.Cut(name, "_"); prefix {
		case "AWS", "GOOGLE", "GCE", "AZURE", "IDENTITY", "MSI", "IMDS":
			t.Setenv(name, "")
		}
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("AWS_CONFIG_FILE", write(t, ""))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", write(t, ""))
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for i := 0; i < len(pairs); i += 2 {
		t.Setenv(pairs[i], pairs[i+1])
	}
}

func token(t *testing.T, source TokenSource) string {
	t.Helper()
	text, err := source.Token(t.Context())
	require.NoError(t, err)
	return text
}

func requireProblem(t *testing.T, want Problem, err error) {
	t.Helper()
	var explained *Error
	require.ErrorAs(t, err, &explained)
	require.Equal(t, want, explained.Problem, err)
	require.NotEmpty(t, explained.Fix)
	require.NotContains(t, err.Error(), canary)
}

func requireFailure(t *testing.T, want Problem, source TokenSource) {
	t.Helper()
	_, err := source.Token(t.Context())
	requireProblem(t, want, err)
}
