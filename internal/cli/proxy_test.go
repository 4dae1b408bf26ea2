package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/proxytest"
)

// onlyThrough returns a context in which a command fails the test if it connects to anything but the proxies and
// the API.
func onlyThrough(t *testing.T, proxies ...string) context.Context {
	t.Helper()
	host := program.HostOf(t.Context())
	dial := host.Dial
	host.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		toProxy := slices.ContainsFunc(proxies, func(url string) bool { return strings.HasSuffix(url, "@"+address) })
		if !toProxy && !strings.HasSuffix(os.Getenv("CAUSEWAY_API"), address) {
			t.Errorf("direct connection to %s", address)
		}
		return dial(ctx, network, address)
	}
	return program.WithHost(t.Context(), host)
}

func TestCommandsConnectOnlyToTheProxies(t *testing.T) {
	t.Parallel()
	source := embedded(t, "orders")
	target := embedded(t)
	kafkatest.NewSite(t, source.ListenAddrs()).Produce("orders", "one", "two")
	sourceProxy := proxytest.Start(t, nil)
	targetProxy := proxytest.Start(t, nil)
	ctx := onlyThrough(t, sourceProxy, targetProxy)
	// A properties file replaces the settings of a cluster, but must keep its proxy.
	properties := writeFile(t, "client.id=test")
	route := []string{
		"--config", writeFile(t, fmt.Sprintf("route: {source: {proxy: %q}}", sourceProxy)), "--source-config", properties,
		"--target-proxy", targetProxy, "--target-config", properties,
		"--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0], "--topics", "orders", "--state", t.TempDir(),
	}
	succeeds := func(args ...string) {
		code, stdout, stderr := command(ctx, append(args, route...)...)
		require.Zero(t, code, stdout+stderr)
	}

	succeeds("check", "--listen", "127.0.0.1:0")
	mirror := startIn(t, ctx, append([]string{"run", "--listen", "127.0.0.1:0", "--log-level", "trace"}, route...)...)
	kafkatest.NewSite(t, target.ListenAddrs()).AwaitValues("orders", []string{"one", "two"})
	require.NotContains(t, mirror.end(t), "s3cr3t")
	succeeds("verify")
}

func TestGatewayConnectsOnlyToTheProxy(t *testing.T) {
	t.Parallel()
	upstream := embedded(t, "orders")
	proxy := proxytest.Start(t, nil)
	p := startIn(t, onlyThrough(t, proxy), "gateway", "--upstream", upstream.ListenAddrs()[0], "--upstream-proxy", proxy,
		"--upstream-config", writeFile(t, "client.id=test"), "--listen", "127.0.0.1:0", "--advertise", "127.0.0.1")
	front := regexp.MustCompile(` on (\S+),`).FindStringSubmatch(p.awaitOutput(t, `proxying .* advertised`))

	kafkatest.NewSite(t, front[1:]).Produce("orders", "one")
	require.Equal(t, []string{"one"}, kafkatest.NewSite(t, upstream.ListenAddrs()).Values("orders"))
	require.NotContains(t, p.end(t), "s3cr3t")
}

func TestOneAddressBehindTwoProxiesIsNotOneCluster(t *testing.T) {
	t.Parallel()
	const validate = "config validate --topics orders --source kafka:9092 --target kafka:9092 --source-proxy socks5://a"
	exits(t, 0, validate)
	exits(t, 0, validate, "--target-proxy", "socks5://b")
	exits(t, 1, validate, "--target-proxy", "socks5h://me:pw@a:1080")
}
