package check

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/proxytest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestCheckGivesTheRemedyForEachProxyProblem(t *testing.T) {
	t.Parallel()
	working := proxytest.Start(t, nil)
	var text strings.Builder
	for _, proxy := range []string{
		"http://127.0.0.1:1",
		strings.Replace(working, "http", "https", 1),
		"socks5://" + proxytest.Script(t, "HTTP/1.1 400 Bad Request\r\n\r\n"),
		strings.Replace(working, "s3cr3t", "wrong", 1),
		"http://" + proxytest.Script(t, "HTTP/1.1 403 Forbidden\r\n\r\n"),
		working,
		"http://" + proxytest.Script(t, "HTTP/1.1 200 OK\r\n\r\n", proxytest.Hangup),
	} {
		file := parse(t, fmt.Sprintf("route: {source: {bootstrap: [kafka.invalid:1], proxy: %q}}", proxy))
		source, err := newClusterInfo("source", file.Source)
		require.NoError(t, err)
		var report Report
		source.connect(t.Context(), &report)
		source.Close()

		require.Equal(t, 1, report.Count(Error))
		fmt.Fprintln(&text, report.Findings[0])
	}
	ports := regexp.MustCompile(`127\.0\.0\.1:\d+`)
	testkit.Golden(t, "testdata/proxy_problems.txt", ports.ReplaceAllString(text.String(), "PROXY"))
}
