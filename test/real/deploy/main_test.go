package deploy_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// inRoot returns the path of a file, given relative to the repository root.
func inRoot(name string) string { return filepath.Join("..", "..", "..", filepath.FromSlash(name)) }

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(inRoot(name))
	require.NoError(t, err)
	return string(text)
}

// write creates a file and returns its path.
func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// promtool runs promtool with the given standard input, and requires success.
func promtool(t *testing.T, input string, args ...string) {
	t.Helper()
	harness.Needs(t, "promtool")
	harness.Command{Line: append([]string{"promtool"}, args...), Stdin: input}.Run(t).OK(t)
}

// start runs a program until the test ends. The program must then exit with code 0.
func start(t *testing.T, name string, line ...string) *harness.Process {
	t.Helper()
	p := harness.Start(t, name, line...)
	p.StopAtEnd()
	return p
}
