package cli

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/harness"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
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
