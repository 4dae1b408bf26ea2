package failover

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	plans "github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/proxytest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// hiddenCluster has a TLS listener whose host name only a proxy resolves. The test's own clients use a plaintext listener.
type hiddenCluster struct {
	*kafkatest.Cluster

	site    *kafkatest.Site
	address string
	proxy   *proxytest.Server
}

func startHidden(t *testing.T, host string, startProxy func(testing.TB, string) *proxytest.Server) hiddenCluster {
	t.Helper()
	c := kafkatest.Start(t, kafkatest.Options{Secure: true, SecureHost: host, LongSessions: true, Heap: "256m"})
	address := c.Secure().Bootstrap[0]
	return hiddenCluster{Cluster: c, site: kafkatest.NewSite(t, c.Bootstrap()), address: address, proxy: startProxy(t, address)}
}

// settings returns the keys of the cluster in a configuration file.
func (c hiddenCluster) settings() string {
	secure := c.Secure()
	return fmt.Sprintf("bootstrap: [%q], proxy: %q, tls: {ca_file: %q}, sasl: {mechanism: PLAIN, username: %s, password: %s}",
		c.address, c.proxy.URL, secure.CAFile, secure.User, secure.Password)
}

func requireProxyProblem(t *testing.T, want cluster.ProxyProblem, proxy, broker string) {
	t.Helper()
	_, err := cluster.Config{Proxy: cluster.Proxy(proxy)}.Dial(t.Context(), broker)
	failure, ok := errors.AsType[*cluster.ProxyError](err)
	require.True(t, ok, err)
	require.Equal(t, want, failure.Problem, err)
}

// awaitOutage waits until the status has a condition whose message names the proxy of a cluster.
func awaitOutage(t *testing.T, api harness.API, code status.Code, of hiddenCluster) {
	t.Helper()
	namesProxy := func(c status.Condition) bool {
		return c.Code == code && strings.Contains(c.Message, cluster.Proxy(of.proxy.URL).Name())
	}
	testkit.Await(t, func() error {
		var current struct{ Route status.Route }
		api.Read("/api/v1/status", &current)
		if !slices.ContainsFunc(current.Route.Conditions, namesProxy) {
			return fmt.Errorf("no condition %s names the proxy: %v", code, current.Route.Conditions)
		}
		return nil
	})
}

func TestMirrorCopiesAndFailsOverThroughRealProxies(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	a := startHidden(t, "kafka-a.invalid", proxytest.StartMicroSocks)
	b := startHidden(t, "kafka-b.invalid", proxytest.StartTinyproxy)
	var values []string
	produce := func(on hiddenCluster) {
		first := len(values)
		for i := first; i < first+100; i++ {
			values = append(values, strconv.Itoa(i))
		}
		on.site.Produce("orders", values[first:]...)
	}
	a.CreateTopic(t, "orders", 1, nil)
	produce(a)
	a.site.Commit("billing", "orders", 0, 40)

	// The responses of real proxies have the meaning that the errors give them.
	for _, c := range []hiddenCluster{a, b} {
		proxy, err := url.Parse(c.proxy.URL)
		require.NoError(t, err)
		for _, user := range []*url.Userinfo{nil, url.UserPassword(proxytest.User, "wrong")} {
			proxy.User = user
			requireProxyProblem(t, cluster.ProxyAuthenticationFailed, proxy.String(), c.address)
		}
	}
	requireProxyProblem(t, cluster.ProxyDenied, b.proxy.URL, "kafka-b.invalid:1")
	requireProxyProblem(t, cluster.ProxyCannotReachBroker, a.proxy.URL, "kafka-a.invalid:1")
	_, port, err := net.SplitHostPort(b.address)
	require.NoError(t, err)
	requireProxyProblem(t, cluster.ProxyCannotReachBroker, b.proxy.URL, "127.0.0.2:"+port)

	m := harness.NewProcess(t, "mirror", "causeway", "run", "--log-level", "debug")
	m.Configure(fmt.Sprintf(`route:
  source: {name: a, %s}
  target: {name: b, %s}
  topics: {include: [orders]}
  sync: {groups: {include: [billing], interval: 1s}}
worker: {memory: 128MiB, commit_interval: 200ms}
controller: {lag_interval: 500ms, rebalance: {settle_time: 1s}}
server: {listen: "127.0.0.1:0"}
`, a.settings(), b.settings()))
	file := filepath.Join(m.Dir, "causeway.yaml")
	harness.Run(t, "causeway", "check", "--config", file).OK(t)
	m.Start()
	api := m.API()
	b.site.AwaitValues("orders", values)
	b.site.AwaitCommitted("billing", "orders", 0, 40)

	// The target also holds the state topic, so the mirror loses both during an outage of that proxy.
	b.proxy.Kill()
	produce(a)
	a.site.Commit("billing", "orders", 0, 140)
	awaitOutage(t, api, status.TargetUnreachable, b)
	outage := api.CLI("status").String() + api.Body("/api/v1/config") + api.Body("/metrics")
	b.proxy.Start()
	b.site.AwaitValues("orders", values)
	b.site.AwaitCommitted("billing", "orders", 0, 140)
	api.AwaitCaughtUp("orders")
	harness.Run(t, "causeway", "verify", "--config", file).OK(t)

	require.NoError(t, a.Broker(0).Kill())
	awaitOutage(t, api, status.SourceUnreachable, a)
	var report plans.Plan
	require.NoError(t, json.Unmarshal([]byte(api.CLI("failover", "--to", "b", "--yes", "-o", "json").OK(t)), &report))
	require.Equal(t, planstate.Done, report.State)
	produce(b)
	require.Equal(t, values, b.site.Values("orders"))
	require.EqualValues(t, 140, b.site.Committed("billing", "orders", 0))
	require.NotEmpty(t, b.site.Records("__causeway-state-causeway"))
	m.Stop()
	require.NotContains(t, m.Log()+outage, "s3cr3t")
}
