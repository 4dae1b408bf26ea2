package testkit_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// Every package with tests must call testkit.Main from its TestMain. Otherwise goroutine leaks in that package would go
// unnoticed.
func TestEveryTestPackageChecksForGoroutineLeaks(t *testing.T) {
	t.Parallel()
	const root = "../../.."
	callsMain := regexp.MustCompile(`(?s)func TestMain\(.*\bMain(Isolated)?\(`)
	checked := map[string]bool{} // for each directory with tests, whether they call the leak check
	require.NoError(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		name := d.Name()
		if d.IsDir() && (name == "testdata" || name == "node_modules" || strings.HasPrefix(name, ".") || anotherModule(path)) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(path)
		dir := filepath.Dir(path)
		checked[dir] = checked[dir] || callsMain.Match(text)
		return err
	}))
	require.NotEmpty(t, checked)
	for dir, ok := range checked {
		require.True(t, ok, "%s has tests, but no TestMain that calls testkit.Main or kafkatest.Main", dir)
	}
}

// anotherModule reports whether dir is the root of a separate Go module.
func anotherModule(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	return err == nil
}
