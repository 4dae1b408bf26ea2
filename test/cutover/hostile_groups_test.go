package cutover

import (
	"crypto/rand"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestLongGroupNamesDoNotEnlargeAFailover(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		long := strings.Repeat(rand.Text(), 1200)
		w.a.Commit(long, "orders", 0, 0)
		w.a.Commit(group, "orders", 0, 0)
		w.file = "route: {source: {name: a, bootstrap: [" + w.a.address + "]}, target: {name: b, bootstrap: [" + w.b.address + "]}, " +
			"topics: {include: [orders]}, sync: {groups: {include: ['.*']}}}\nworker: {memory: " + memory + "}\n" + w.extra
		m := w.run()
		m.caughtUp()
		g := m.gateway("one")
		g.serves(clientswitch.Client{Commits: []string{usage.Clip(long)}})

		plan := m.complete(accepting(cutover.Failover, status.SourceReachable))
		require.Len(t, plan.Groups, 1)
		require.Equal(t, group, plan.Groups[0].Group)
		require.NotEqual(t, "continues", plan.Clients[0].Outcome, "the shortened name must not count as selected")
		require.Contains(t, codes(plan.Warnings), status.GroupNotSelected)
		text, err := json.Marshal(plan)
		require.NoError(t, err)
		require.NotContains(t, string(text), long[:1000])
	})
}
