package upgrade_test

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const switched = "switched" // the topic whose clients a gateway has moved to b

func gatewayState(on sites) string { return filepath.Join(on.dir, "gateway-state") }

func startGateway(t *testing.T, on sites, release programs, address, api string) *harness.Process {
	t.Helper()
	_, port, err := net.SplitHostPort(harness.FreeAddress(t))
	require.NoError(t, err)
	p := harness.Start(t, "gateway", release.path("causeway"), "gateway", "--state", gatewayState(on), "--api", api,
		"--upstream", on.a.Bootstrap()[0], "--target-upstream", on.b.Bootstrap()[0],
		"--listen", address, "--advertise", "127.0.0.1", "--port-range", port+"-"+port)
	p.AwaitLog("proxying")
	return p
}

// recordGateway moves the clients of a gateway to b.
func recordGateway(t *testing.T, on sites, release programs) {
	t.Helper()
	on.a.CreateTopic(t, switched, partitions, map[string]string{"retention.ms": "-1"})
	mirror := harness.Start(t, "mirror", release.path("causeway"), "run", "--state", t.TempDir(), "--listen", "127.0.0.1:0",
		"--source", on.a.Bootstrap()[0], "--target", on.b.Bootstrap()[0], "--topics", switched, "--preserve-offsets")
	address := harness.FreeAddress(t)
	gateway := startGateway(t, on, release, address, mirror.API().URL)
	clients := kafkatest.NewSite(t, []string{address})
	write(clients, switched, first)

	testkit.Await(t, func() error { return command(t, release, mirror.API(), "promote", "--yes").Err() })
	write(clients, switched, standby)
	awaitSteps(t, kafkatest.NewSite(t, on.b.Bootstrap()), switched, first, standby)
	gateway.Stop()
	mirror.Stop()
}

// resumeGateway starts the gateway without the mirror, so that only its state directory knows the active cluster.
func resumeGateway(t *testing.T, on sites, release programs) {
	t.Helper()
	address := harness.FreeAddress(t)
	moveGateway(t, gatewayState(on), address)
	gateway := startGateway(t, on, release, address, "http://"+harness.FreeAddress(t))
	write(kafkatest.NewSite(t, []string{address}), switched, upgraded)

	awaitSteps(t, kafkatest.NewSite(t, on.b.Bootstrap()), switched, first, standby, upgraded)
	awaitSteps(t, kafkatest.NewSite(t, on.a.Bootstrap()), switched, first)
	gateway.Stop()
}

// moveGateway gives the stored gateway the name of this host and a new port. A gateway ignores the state of another one.
func moveGateway(t *testing.T, dir, address string) {
	t.Helper()
	host, err := os.Hostname()
	require.NoError(t, err)
	_, port, err := net.SplitHostPort(address)
	require.NoError(t, err)

	state, err := bolt.Open(dir)
	require.NoError(t, err)
	defer state.Close()
	entries, err := state.Get(t.Context(), "gateway")
	require.NoError(t, err)
	var stored map[string]json.RawMessage
	require.NoError(t, json.Unmarshal(entries["gateway"].Value, &stored))
	stored["id"] = json.RawMessage(strconv.Quote(net.JoinHostPort(host, port)))
	text, err := json.Marshal(stored)
	require.NoError(t, err)
	require.NoError(t, state.Put(t.Context(), map[string][]byte{"gateway": text}))
}
