package coordination

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
)

func TestIgnoredPatternsFollowAReloadOfAnotherNode(t *testing.T) {
	t.Parallel()
	store, err := bolt.Open(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	group := &LocalGroup{}
	routes := func(patterns ...string) []control.RouteSpec {
		return []control.RouteSpec{{Name: "a", Topics: patterns}, {Name: "ab", Topics: []string{"clicks"}}}
	}
	join := func(id string, patterns ...string) *Node {
		n := NewNode(t.Context(), NodeConfig{ID: id, Candidate: true}, store, group, hclog.NewNullLogger())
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
