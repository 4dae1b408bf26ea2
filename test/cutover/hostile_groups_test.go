package cutover

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/status"
)

// runWithAllGroups mirrors the topic orders, and syncs every group.
func (w *world) runWithAllGroups() *process {
	w.file = fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%s]}
  target: {name: b, bootstrap: [%s]}
  topics: {include: [orders]}
  sync: {groups: {include: [".*"]}}
worker: {memory: %s}
%s`, w.a.address, w.b.address, memory, w.extra)
	m := w.run()
	m.caughtUp()
	return m
}

// The simulated clock does not count CPU time, so a slow coordinator makes 1,500 groups take as long as 100,000.
func TestOperatorCanFailOverDespiteTooManyGroups(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 3)
		w.a.Commit(group, "orders", 0, 2)
		for i := range 1500 {
			w.a.Commit(fmt.Sprint("tenant-", i), "orders", 0, 1)
		}
		m := w.runWithAllGroups()
		w.b.AwaitCommitted(group, "orders", 0, 2)
		g := m.gateway("one")
		g.serves(clientswitch.Client{Consumes: []string{"orders"}, Commits: []string{group}})
		w.b.fake.ControlKey(int16(kmsg.OffsetFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if len(req.(*kmsg.OffsetFetchRequest).Groups) > 1 {
				w.b.fake.SleepControl(func() { backoff.Sleep(t.Context(), 900*time.Millisecond) })
			}
			return nil, nil, false
		})
		w.a.lose()

		refused := m.command("failover", "--yes")
		require.Contains(t, refused.Stderr, "--accept groups_not_checked ")

		began := time.Now()
		plan := m.complete(accepting(cutover.Failover, status.GroupsNotChecked))
		require.Less(t, time.Since(began), 2*time.Second)
		g.forwardsTo("b", 1)
		require.EqualValues(t, 2, w.b.committed("orders"))
		require.Contains(t, codes(plan.Warnings), status.GroupsNotChecked)
		require.Equal(t, groupsync.Unknown, plan.Totals.Groups)
		require.Equal(t, "may_lose", plan.Clients[0].Outcome)
		require.Regexp(t, `Groups: +unknown`, string(m.succeed("cutovers", "describe", plan.ID)))
	})
}

func TestFailoverChecksFewGroupsAlthoughItNeedNot(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.runWithGroup()
		w.a.lose()
		plan := m.complete(accepting(cutover.Failover, status.GroupsNotChecked))
		require.Equal(t, 1, plan.Totals.Groups)
		require.NotContains(t, codes(plan.Warnings), status.GroupsNotChecked)
	})
}

func TestLongGroupNamesDoNotEnlargeAFailover(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		long := strings.Repeat(rand.Text(), 1200)
		w.a.Commit(long, "orders", 0, 0)
		w.a.Commit(group, "orders", 0, 0)
		m := w.runWithAllGroups()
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
