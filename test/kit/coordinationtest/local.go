package coordinationtest

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/ownership"
)

// RouteName is the name of the route that Nodes connects to.
const RouteName = "a-b"

// Nodes is a Backend that gives each controller and worker its own node, as if it were a separate process.
type Nodes struct {
	TB     testing.TB
	Config coordination.NodeConfig
	Group  coordination.Group
	// Store returns the store for a new node. The store must stay open until the test ends.
	Store func() kv.Store
}

// OpenStore opens a state directory until the test ends.
func OpenStore(tb testing.TB, dir string) kv.Store {
	tb.Helper()
	store, err := bolt.Open(dir)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, store.Close()) })
	return store
}

// NewLocal returns a backend whose nodes share one store and one local group.
func NewLocal(tb testing.TB, store kv.Store) Nodes {
	tb.Helper()
	return Nodes{TB: tb, Config: coordination.DefaultNodeConfig(), Group: &coordination.LocalGroup{}, Store: func() kv.Store { return store }}
}

func (n Nodes) start(id, address string, worker bool) (r *coordination.RouteClient, stop func()) {
	cfg := n.Config
	cfg.ID = id
	cfg.Address = address
	cfg.Worker = worker
	cfg.Candidate = !worker
	node := coordination.NewNode(n.TB.Context(), cfg, n.Store(), n.Group, hclog.NewNullLogger())
	node.Join()
	r = node.Route(RouteName)
	stop = func() {
		r.Close()
		node.Close()
	}
	n.TB.Cleanup(stop)
	return r, stop
}

// Coordinator implements Backend.
func (n Nodes) Coordinator(id, address string) coordination.Coordinator {
	r, stop := n.start(id, address, false)
	return controllerProcess{r, stop}
}

// Member implements Backend.
func (n Nodes) Member(id, address string) coordination.Member {
	r, stop := n.start(id, address, true)
	return workerProcess{r.Member(), stop}
}

// Shared implements Backend.
func (n Nodes) Shared(id string, _ bool) ownership.Store {
	r, _ := n.start(id, "", true)
	return r.Shared()
}

type controllerProcess struct {
	coordination.Coordinator

	exit func()
}

// Campaign closes the node afterwards, as a process does.
func (p controllerProcess) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	defer p.exit()
	return p.Coordinator.Campaign(ctx, lead)
}

type workerProcess struct {
	coordination.Member

	exit func()
}

// Run closes the node afterwards, as a process does.
func (p workerProcess) Run(ctx context.Context, h coordination.Handler) error {
	defer p.exit()
	return p.Member.Run(ctx, h)
}
