package coordination

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/control"
)

func TestIgnoredPatternsFollowAReloadOfAnotherNode(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits for group rebalances; skipped with -short")
	}
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	routes := func(patterns ...string) []control.RouteSpec {
		return []control.RouteSpec{{Name: "a", Topics: patterns}, {Name: "ab", Topics: []string{"clicks"}}}
	}
	join := func(id string, patterns ...string) *Node {
		cfg, group := DefaultNodeConfig(), DefaultKafkaGroup()
		group.Cluster.Bootstrap, group.Name, cfg.ID, cfg.Candidate = c.ListenAddrs(), "group", id, true
		n := NewNode(t.Context(), cfg, nil, group, hclog.NewNullLogger())
		t.Cleanup(n.Close)
		n.Announce(routes(patterns...))
		n.Join()
		return n
	}
	first, second := join("a", "orders"), join("b", "orders", "users")
	require.Eventually(t, func() bool { return slices.Equal(first.IgnoredPatternsOf("a"), []string{"users"}) }, time.Minute, 10*time.Millisecond)
	second.Announce(routes("orders", "bills"))
	require.Eventually(t, func() bool { return slices.Equal(first.IgnoredPatternsOf("a"), []string{"bills"}) }, time.Minute, 10*time.Millisecond)
	require.Empty(t, first.IgnoredPatternsOf("ab"))
}
