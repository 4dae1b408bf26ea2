package cli

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/gateway"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestInvalidGatewaySettings(t *testing.T) {
	t.Parallel()
	tr := newTranscript(t)
	tr.Define("VALID", "--upstream a:1 --advertise b")
	tr.replay()
}

func TestGatewayServesUntilItIsInterrupted(t *testing.T) {
	t.Parallel()
	c := embedded(t, "orders")
	cert, key := testkit.NewAuthority(t).Files(t, "gateway")
	for name, more := range map[string][]string{"plain": nil, "secure": {"--tls-cert", cert, "--tls-key", key}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := start(t, append([]string{
				"gateway", "--upstream", c.ListenAddrs()[0], "--listen", "127.0.0.1:0", "--advertise", "127.0.0.1", "--metrics", "127.0.0.1:0",
			}, more...)...)
			page := harness.NewAPI(t, p.api(t))
			require.NoError(t, page.Get("/healthz").Err())
			front := regexp.MustCompile(`proxying \S+ on (\S+), advertised as `).FindStringSubmatch(p.out.String())
			require.NotNil(t, front)
			if more == nil {
				kafkatest.NewSite(t, front[1:]).Produce("orders", "one")
				require.Equal(t, 1.0, page.Metric(`causeway_gateway_requests_total{request="Produce",route="gateway"}`))
			}
			p.end(t)
		})
	}
}

func TestGatewayFlagOverridesFileAndFileOverridesEnvironment(t *testing.T) {
	t.Setenv("CAUSEWAY_API", "http://environment")
	t.Setenv("CAUSEWAY_TOKEN_FILE", "environment")
	path := filepath.Join(t.TempDir(), "gateway.yaml")
	text := `{upstream: ["a:1,a:2"], target_upstream: ["b:1"], advertise: file, api: "http://file", max_connections_of: {10.0.0.1: 1}}`
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	command := gatewayCommand{cmd: newGateway(io.Discard, io.Discard), path: path, settings: config.DefaultGateway()}
	require.NoError(t, command.cmd.ParseFlags([]string{"--advertise", "flag", "--max-connections-of", "0::1=2"}))

	got, _, err := command.load()
	require.NoError(t, err)
	require.Equal(t, "http://file", command.settings.API)
	require.Equal(t, "environment", command.settings.TokenFile)
	require.True(t, command.isSet("api"))
	require.False(t, command.isSet("token-file"))

	want := gateway.DefaultConfig() // the struct tags must have the same defaults
	want.Upstream = cluster.Config{Name: "upstream", Bootstrap: []string{"a:1", "a:2"}}
	want.Follow.Target = cluster.Config{Name: "target-upstream", Bootstrap: []string{"b:1"}}
	want.Advertise = "flag"
	want.Connections.Overrides = map[string]int{"::1": 2}
	require.Equal(t, want, got)
}
