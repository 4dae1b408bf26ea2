package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

// A rollout continues when /startupz of the new pod succeeds. If that happened with a wrong address, the rollout would
// replace every process that works.
func TestProcessWithAWrongAddressNeverStarts(t *testing.T) {
	t.Parallel()
	skipDeployment(t)
	source, target := embedded(t, "orders"), embedded(t)
	const wrong = "127.0.0.1:1"
	started := func(p *running) bool {
		code, _ := get(t, p.api(t)+"/startupz")
		return code == http.StatusOK
	}
	old := startNode(t, source, target, "--topics", "orders")
	old.awaitReady(t)
	require.True(t, started(old))

	run := func(from, to string) *running {
		return start(t, "run", "--source", from, "--target", to, "--topics", "orders", "--listen", "127.0.0.1:0")
	}
	misconfigured := map[status.Code]*running{
		status.SourceUnreachable: run(wrong, target.ListenAddrs()[0]),
		status.TargetUnreachable: run(source.ListenAddrs()[0], wrong),
	}
	correct := startNode(t, source, target, "--topics", "orders")
	require.True(t, eventually(func() bool {
		done := started(correct)
		for code, p := range misconfigured {
			require.False(t, started(p), code)
			ready, body := get(t, p.api(t)+"/readyz")
			require.NotEqual(t, http.StatusOK, ready, code)
			done = done && strings.Contains(body, code.Entry().Summary) && strings.Contains(body, wrong)
		}
		return done
	}, deploymentTimeout), "the correct process must start, and the others must name the wrong address")
	correct.awaitReady(t)
	for code, p := range misconfigured {
		require.False(t, started(p), code)
	}
}
