package testkit

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every package with tests imports testkit, so every test binary has this flag.
var update = flag.Bool("update", false, "write the golden files and the generated documents") //nolint:gochecknoglobals // a flag

// Golden requires that the file at path has exactly the given text. With the flag -update, it writes the file instead.
// The path is relative to the directory of the package under test.
func Golden(t testing.TB, path, text string) {
	t.Helper()
	if *update {
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return
	}
	const advice = "%s is out of date; run this test with -update, and review the change"
	want, err := os.ReadFile(path)
	require.NoError(t, err, advice, path)
	require.Equal(t, string(want), text, advice, path)
}
