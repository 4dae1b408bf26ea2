package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// A new dependency without a licence file fails here instead of during a release.
func TestEveryLinkedModuleHasItsLicence(t *testing.T) {
	testkit.NotShort(t)
	var out strings.Builder
	require.NoError(t, run(t.Context(), &out, "../../.."))
	for _, heading := range []string{
		`github.com/aws/aws-sdk-go-v2@\S+: NOTICE.txt`, `github.com/prometheus/client_golang@\S+: NOTICE`,
		`github.com/klauspost/compress@\S+: internal/snapref/LICENSE`, `Go standard library: LICENSE`, `Libraries of the web UI: licenses.txt`,
	} {
		require.Regexp(t, "===== "+heading+" =====", out.String())
	}
	require.NotContains(t, out.String(), "stretchr/testify@", "only tests use this module")
}
