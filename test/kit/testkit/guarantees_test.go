package testkit_test

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestGuaranteesNameTestsThatExist checks that every failure scenario in docs/development/guarantee-tests.md names a test, and that
// each named test or subtest exists in some package.
func TestGuaranteesNameTestsThatExist(t *testing.T) {
	t.Parallel()
	root := os.DirFS("../../..")
	text, err := fs.ReadFile(root, "docs/development/guarantee-tests.md")
	require.NoError(t, err)
	reference := regexp.MustCompile("`(?:[a-z/]+\\.)?(Test\\w+)(?:/(\\w+))?`")
	cases := regexp.MustCompile(`(?m)^\| C\d+ \|.*$`).FindAllString(string(text), -1)
	require.NotEmpty(t, cases)
	for _, row := range cases {
		require.Regexp(t, reference, row)
	}
	bodies := testBodies(t, root)
	var missing []string
	for _, m := range reference.FindAllStringSubmatch(string(text), -1) {
		body, found := bodies[m[1]]
		if !found || m[2] != "" && !regexp.MustCompile(`t\.Run\("[^"]*\b`+m[2]+`\b`).MatchString(body) {
			missing = append(missing, m[0])
		}
	}
	require.Empty(t, missing)
}

// testBodies returns the source code of the module's test functions by name. Tests of the same name are concatenated.
func testBodies(t *testing.T, root fs.FS) map[string]string {
	t.Helper()
	bodies := map[string]string{}
	require.NoError(t, fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "node_modules" || path == "bin"):
			return fs.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := fs.ReadFile(root, path)
		for _, function := range strings.Split(string(source), "\nfunc ")[1:] {
			if name, body, ok := strings.Cut(function, "(t *testing.T) {"); ok && strings.HasPrefix(name, "Test") {
				bodies[name] += body
			}
		}
		return err
	}))
	return bodies
}
