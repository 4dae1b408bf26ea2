package cutover

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testbed"
)

func TestMain(m *testing.M) { simulation.Main(m) }

// platform runs the programs of a test. It is a simulation, or the operating system.
type platform interface {
	// hostContext returns a context in which program.HostOf is the named host.
	hostContext(host string) context.Context
	freeAddress() string
	// startBroker starts an embedded cluster with one broker.
	startBroker(host, address string, options ...kfake.Opt) *kfake.Cluster
	// directory holds the files that the programs write. It can change when a program is killed.
	directory() string
	// launch starts a program on a new host. The program is killed when the test ends.
	launch(host string, line ...string) stoppable
	// causeway runs a command to its end.
	causeway(args ...string) harness.Result
}

// stoppable is a running program. Both methods fail the test if the program has exited by itself.
type stoppable interface {
	// Stop sends SIGTERM, and requires the exit code 0.
	Stop()
	Kill()
}

// operatingSystem runs the real programs in real time.
type operatingSystem struct {
	t   *testing.T
	dir string
}

func newOperatingSystem(t *testing.T) operatingSystem {
	t.Helper()
	return operatingSystem{t: t, dir: t.TempDir()}
}

func (o operatingSystem) hostContext(string) context.Context { return o.t.Context() }

func (o operatingSystem) freeAddress() string { return harness.FreeAddress(o.t) }

func (o operatingSystem) startBroker(_, address string, options ...kfake.Opt) *kfake.Cluster {
	o.t.Helper()
	listen := func(network, _ string) (net.Listener, error) { return net.Listen(network, address) }
	cluster, err := embedded.NewCluster(o.t.Context(), append(options, kfake.NumBrokers(1), kfake.ListenFn(listen))...)
	require.NoError(o.t, err)
	o.t.Cleanup(cluster.Close)
	return cluster
}

func (o operatingSystem) directory() string { return o.dir }

func (o operatingSystem) launch(host string, line ...string) stoppable {
	return harness.Start(o.t, host, line...)
}

func (o operatingSystem) causeway(args ...string) harness.Result {
	return harness.Run(o.t, append([]string{"causeway"}, args...)...)
}

// simulated runs the programs in the test's process. Use it only within simulation.Test.
type simulated struct{ *testbed.Testbed }

func (s simulated) hostContext(host string) context.Context { return s.Context(host) }

func (s simulated) freeAddress() string { return s.FreeAddress() }

func (s simulated) startBroker(host, address string, options ...kfake.Opt) *kfake.Cluster {
	return s.StartCluster(host, address, options...)
}

func (s simulated) directory() string { return s.Dir() }

func (s simulated) launch(host string, line ...string) stoppable { return s.Start(host, line...) }

func (s simulated) causeway(args ...string) harness.Result { return s.Run(args...) }
