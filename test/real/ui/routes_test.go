package ui_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/docs"
	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kit/harness"
)

const viewerToken = "v1ewer"

// signOnProxy serves a site under a path prefix, and adds the viewer's token to every request. It returns the base URL.
func signOnProxy(t *testing.T, site string) string {
	t.Helper()
	target, err := url.Parse(site)
	require.NoError(t, err)
	proxy := httptest.NewServer(http.StripPrefix("/mirror", &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Header.Set("Authorization", "Bearer "+viewerToken)
		},
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL + "/mirror"
}

// severalRoutes runs a mirror with two routes between three clusters, and returns its base URL. Its operator token is
// s3cret. A route with the name "broken" fails to start, because its stored record has another rename pattern.
func severalRoutes(t *testing.T) string {
	t.Helper()
	mirror := harness.NewProcess(t, "routes", "causeway", "run", "--config", "causeway.yaml")
	var clusters strings.Builder
	for name, topic := range map[string]string{"sjc1": "orders", "dca1": "replies", "fra1": "audit"} {
		c, err := embedded.NewCluster(t.Context(), kfake.NumBrokers(1), kfake.SeedTopics(2, topic))
		require.NoError(t, err)
		t.Cleanup(c.Close)
		fmt.Fprintf(&clusters, "  %s: {bootstrap: [%q]}\n", name, c.ListenAddrs()[0])
	}
	text := "clusters:\n" + clusters.String() + `routes:
  - {name: sjc1-dca1, source: sjc1, target: dca1, topics: {include: [orders]}}
  - {name: dca1-sjc1, source: dca1, target: sjc1, topics: {include: [replies]}}
runtime_routes: {allow: [{source: fra1, target: dca1}, {source: dca1, target: fra1}]}
offsets: {dir: state}
server: {auth: {tokens: [{name: on-call, role: operator, token_file: token}, {name: support, role: viewer, token_file: viewer}]}}
`
	state := coordinationtest.OpenStore(t, filepath.Join(mirror.Dir, "state"))
	require.NoError(t, state.Update(t.Context(), []string{"routes/broken/route"}, func(string, []byte) ([]byte, error) {
		return []byte(`{"rename":"other.{topic}"}`), nil
	}))
	require.NoError(t, state.Close())
	for name, content := range map[string]string{"causeway.yaml": text, "token": "s3cret", "viewer": viewerToken} {
		mirror.WriteFile(name, content)
	}
	return start(mirror)
}

// namesOf returns the members of a union type of the web UI.
func namesOf(t *testing.T, union string) (names []string) {
	t.Helper()
	source, err := os.ReadFile(filepath.Join("..", "..", "..", "internal", "api", "ui", "src", "api.ts"))
	require.NoError(t, err)
	declaration := regexp.MustCompile(`export type ` + union + ` =[^;]+`).Find(source)
	for _, match := range regexp.MustCompile(`"(\w+)"`).FindAllSubmatch(declaration, -1) {
		names = append(names, string(match[1]))
	}
	require.NotEmpty(t, names)
	return names
}

func TestEveryRunbookLinkHasAnEntry(t *testing.T) {
	t.Parallel()
	entries := regexp.MustCompile(`(?m)^### \w+$`).FindAllString(docs.Runbook, -1)
	for _, name := range namesOf(t, "RunbookEntry") {
		require.Contains(t, entries, "### "+name)
	}
}

func TestEveryReasonOfTheUIExists(t *testing.T) {
	t.Parallel()
	for _, name := range namesOf(t, "Reason") {
		require.EqualValues(t, name, status.Code(name).Entry().Code)
	}
}
