package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// An export may replace a file only if it has all records of that file.
func TestHasAllLines(t *testing.T) {
	t.Parallel()
	export, older := filepath.Join(t.TempDir(), "export"), filepath.Join(t.TempDir(), "older")
	require.NoError(t, os.WriteFile(export, []byte("a\nb\nc\n"), 0o600))
	for text, want := range map[string]bool{"": true, "a\nc\n": true, "a\nb\nc\n": true, "a\nd\n": false} {
		require.NoError(t, os.WriteFile(older, []byte(text), 0o600))
		require.Equal(t, want, hasAllLines(export, older), "%q", text)
	}
}
