package cli

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// readBundle returns the files of a support bundle by name. It decompresses the profiles, so that they can be searched.
func readBundle(t *testing.T, path string) map[string]string {
	t.Helper()
	gunzip := func(compressed []byte) string {
		r, err := gzip.NewReader(strings.NewReader(string(compressed)))
		require.NoError(t, err)
		content, err := io.ReadAll(r)
		require.NoError(t, err)
		return string(content)
	}
	compressed, err := os.ReadFile(path)
	require.NoError(t, err)
	files := map[string]string{}
	for archive := tar.NewReader(strings.NewReader(gunzip(compressed))); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		require.NoError(t, err)
		content, err := io.ReadAll(archive)
		require.NoError(t, err)
		_, name, _ := strings.Cut(header.Name, "/")
		files[name] = string(content)
		if strings.HasSuffix(name, ".pprof") {
			files[name] = gunzip(content)
		}
	}
}

// The route named broken has a wrong password, which the bundle must describe but not contain.
func TestSupportBundleHasAllRoutesAndNoSecret(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	source, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.EnableSASL(), kfake.Superuser("PLAIN", "me", canary))
	require.NoError(t, err)
	t.Cleanup(source.Close)
	token := writeFile(t, "token-"+canary)
	p := start(t, "run", "--state", t.TempDir(), "--config", writeFile(t, fmt.Sprintf(`
clusters:
  a: {bootstrap: [%[1]q], sasl: {mechanism: PLAIN, username: me, password: %[3]s}}
  b: {bootstrap: [%[2]q]}
  c: {bootstrap: [%[1]q], sasl: {mechanism: PLAIN, username: me, password: wrong-%[3]s}}
routes:
  - {name: healthy, source: a, target: b, topics: {include: [orders]}}
  - {name: broken, source: c, target: b, topics: {include: [other]}}
server: {listen: "127.0.0.1:0", pprof: true, auth: {token_file: %[4]q}}
`, source.ListenAddrs()[0], embedded(t).ListenAddrs()[0], canary, token)))
	api, path := p.api(t), filepath.Join(t.TempDir(), "bundle.tar.gz")
	exits(t, exitOK, "wait --route healthy --timeout 2m --api", api)
	exits(t, exitOK, "log-level set debug --token-file "+token, "--api", api)
	require.Contains(t, exits(t, exitOK, "log-level get --api", api), "debug")

	exits(t, exitOK, "support-bundle --cpu-profile 1s --file "+path+" --token-file "+token, "--api", api)
	files := readBundle(t, path)
	require.Empty(t, files["failures.txt"])
	for name, want := range map[string]string{
		"routes.json": "broken", "log-level.json": "debug", "metrics.txt": "causeway_", "route-healthy/partitions.json": "orders",
		"route-healthy/config.yaml": "username: me", "route-broken/config.yaml": "username: me", "route-broken/status.json": `"state"`,
		"route-healthy/schemas.json": `"enabled": false`,
		"route-broken/events.json":   `"items"`, "profiles/goroutines.txt": "goroutine ", "profiles/heap.pprof": "inuse_space", "profiles/cpu.pprof": "cpu",
	} {
		require.Contains(t, files[name], want, name)
	}
	for _, content := range files {
		requireNoCanary(t, content)
	}

	// Without the token, the configuration and the profiles are missing, and the command says so.
	code, stdout, stderr := command(t.Context(), "support-bundle", "--route", "healthy", "--file", path, "--api", api)
	require.Equal(t, exitFailure, code, stdout)
	require.Contains(t, stderr, "route-healthy/config.yaml")
	require.Equal(t, files, readBundle(t, path), "the complete bundle is kept")
	files = readBundle(t, path+".partial")
	require.Contains(t, files, "route-healthy/status.json")
	require.NotContains(t, files, "route-broken/status.json")
	require.NotContains(t, files, "profiles/heap.pprof")
	require.Contains(t, files["failures.txt"], "profiles/heap.pprof")
	p.end(t)
}
