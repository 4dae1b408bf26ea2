package testbed

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Operator is the host that runs the commands.
const Operator = "operator"

// Testbed is a network with clusters and processes. A fault of the Network names the host that was passed to Start or
// StartCluster.
type Testbed struct {
	Network *simulation.Network

	t     *testing.T
	dir   string
	ports int // the number of addresses that FreeAddress has returned
}

// New returns a testbed without clusters and processes.
func New(t *testing.T) *Testbed {
	t.Helper()
	b := &Testbed{Network: simulation.NewNetwork(), t: t, dir: t.TempDir()}
	t.Cleanup(func() { b.Network.Reset("*") })
	return b
}

// FreeAddress returns an unused address, as 127.0.0.1:PORT. Any host can listen on it.
func (b *Testbed) FreeAddress() string {
	b.ports++
	return fmt.Sprint("127.0.0.1:", 10_000+b.ports)
}

// Dir returns the directory for the files that processes write. It changes when a process is killed; see Process.Kill.
func (b *Testbed) Dir() string { return b.dir }

// Context returns a context in which Causeway's packages, such as the API client, use the named host.
func (b *Testbed) Context(host string) context.Context {
	return b.Network.Host(host).Context(b.t.Context())
}

// Connect connects applications to a cluster. No fault of the network affects them.
func (b *Testbed) Connect(bootstrap ...string) *kafkatest.Site {
	b.t.Helper()
	return kafkatest.NewSite(b.t, bootstrap, kgo.Dialer(b.Network.Host(simulation.Apps).Dial))
}

// HTTPClient returns a client that no fault of the network affects. It keeps no connection open.
func (b *Testbed) HTTPClient() *http.Client {
	transport := &http.Transport{DialContext: b.Network.Host(simulation.Apps).Dial, DisableKeepAlives: true}
	return &http.Client{Transport: transport}
}

// Run runs a command of `causeway` on the host Operator, to its end.
func (b *Testbed) Run(args ...string) harness.Result {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), testkit.Timeout)
	defer cancel()
	result := b.Network.Host(Operator).Run(ctx, args...)
	require.NoError(b.t, ctx.Err(), "the command does not end: %s", result)
	return result
}
