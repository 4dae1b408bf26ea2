package api

import (
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The test compares the UI sources and the built files with the checksums from the last build. It fails if the sources
// were changed without a rebuild, or if the built files were edited. `make ui-check`, which needs Node.js, verifies
// that the build reproduces the files.
func TestBuiltUIMatchesSources(t *testing.T) {
	t.Parallel()
	const uiDir = "ui"
	text, err := os.ReadFile(filepath.Join(uiDir, "built.sha256"))
	require.NoError(t, err)
	recorded := map[string]string{}
	for line := range strings.Lines(string(text)) {
		sum, path, ok := strings.Cut(strings.TrimSpace(line), "  ")
		require.True(t, ok, line)
		recorded[path] = sum
	}
	present := map[string]string{}
	sum := func(path string) {
		content, readErr := os.ReadFile(filepath.Join(uiDir, path))
		require.NoError(t, readErr)
		digest := sha256.Sum256(content)
		present[path] = hex.EncodeToString(digest[:])
	}
	for _, name := range []string{"build.mjs", "package.json", "package-lock.json", "tsconfig.json"} {
		sum(name)
	}
	for _, dir := range []string{"src", "../web"} {
		files, dirErr := os.ReadDir(filepath.Join(uiDir, dir))
		require.NoError(t, dirErr)
		for _, file := range files {
			sum(dir + "/" + file.Name())
		}
	}
	require.Equal(t, recorded, present, "run make ui")
}

func TestUILoadsNoExternalResources(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	require.NoError(t, fs.WalkDir(web, "web", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		name := strings.TrimSuffix(strings.TrimPrefix(path, "web/"), "index.html")
		code, header, body := h.do(t, "GET", "/ui/"+name)
		require.Equal(t, 200, code, name)
		require.Equal(t, UIContentPolicy, header.Get("Content-Security-Policy"), name)
		require.Equal(t, "nosniff", header.Get("X-Content-Type-Options"), name)
		require.NotEmpty(t, body, name)
		if strings.HasSuffix(path, ".html") || strings.HasSuffix(path, ".css") {
			require.NotContains(t, body, "://", name)
			require.NotContains(t, body, " style=", name)
		}
		return nil
	}))
}
