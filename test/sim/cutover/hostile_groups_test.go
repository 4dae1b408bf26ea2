package cutover

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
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

// runWithManyGroups is like runWithAllGroups, with 1,500 groups besides the one of the tests. The simulated clock does not
// count CPU time, so slowDown makes each round of group sync take as long as with hundreds of thousands of groups.
func (w *world) runWithManyGroups() (m *process, slowDown func()) {
	w.a.create("orders", 1)
	w.a.produce("orders", 3)
	w.a.Commit(group, "orders", 0, 2)
	for i := range 1500 {
		w.a.Commit(fmt.Sprint("tenant-", i), "orders", 0, 1)
	}
	m = w.runWithAllGroups()
	w.b.AwaitCommitted(group, "orders", 0, 2)

	return m, func() {
		w.b.fake.ControlKey(int16(kmsg.OffsetFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if fetch, ok := req.(*kmsg.OffsetFetchRequest); ok && len(fetch.Groups) > 1 {
				w.b.fake.SleepControl(func() { backoff.Sleep(w.t.Context(), 900*time.Millisecond) })
			}
			return nil, nil, false
		})
	}
}

func TestOperatorCanFailOverDespiteTooManyGroups(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, slowDown := w.runWithManyGroups()
		g := m.gateway("one")
		g.serves(clientswitch.Client{Consumes: []string{"orders"}, Commits: []string{group}})
		slowDown()
		w.a.lose()

		refused := m.command("failover", "--yes")
		require.Contains(t, refused.Stderr, "--accept not_checked ")

		began := time.Now()
		plan := m.complete(accepting(cutover.Failover, status.GroupsNotChecked))
		require.Less(t, time.Since(began), 2*time.Second)
		g.forwardsTo("b", 1)
		require.EqualValues(t, 2, w.b.committed("orders"))
		require.Contains(t, codes(plan.Warnings), status.GroupsNotChecked)
		require.Equal(t, groupsync.Unknown, plan.Totals.Groups)
		require.Equal(t, "may_lose", plan.Clients[0].Outcome)
		require.Regexp(t, `Groups +unknown`, string(m.succeed("cutovers", "describe", plan.ID)))

		w.b.Commit(group, "orders", 0, 0)
		w.a.restore()
		testkit.Await(t, func() error { return m.command("groups", "sync", group, "--force").Err() }) // the remedy
		require.EqualValues(t, 2, w.b.committed("orders"))
	})
}

func TestFailoverNamesTheCodeIfGroupSyncBecomesSlowAfterItsStart(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, slowDown := w.runWithManyGroups()
		w.a.lose()
		started := m.begin(request{Kind: cutover.Failover})
		slowDown()

		plan := m.finish(started)
		require.Equal(t, planstate.Failed, plan.State)
		require.Equal(t, []status.Code{status.GroupsNotChecked}, codes(plan.Blockers))
	})
}

func TestUncheckedGroupsKeepTheirKnownRisks(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		m, slowDown := w.runWithManyGroups()
		w.a.Commit("beyond", "orders", 0, 1000)
		m.awaitCondition(status.GroupNotSynced, true)
		slowDown()
		w.a.lose()
		m.refuses(status.GroupNotSynced, accepting(cutover.Failover, status.GroupsNotChecked))
	})
}

func TestLongRoundOfGroupSyncCommitsNothingAfterAFailover(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, _ := w.runWithManyGroups()
		var commits atomic.Int64
		w.b.fake.ControlKey(int16(kmsg.OffsetCommit), func(req kmsg.Request) (kmsg.Response, error, bool) {
			if commit, ok := req.(*kmsg.OffsetCommitRequest); ok && strings.Contains(commit.Group, "tenant-") {
				commits.Add(1)
				w.b.fake.SleepControl(func() { backoff.Sleep(t.Context(), 100*time.Millisecond) })
			}
			return nil, nil, false
		})
		for i := range 1500 {
			w.a.Commit(fmt.Sprint("tenant-", i), "orders", 0, 2)
		}
		testkit.AwaitTrue(t, func() bool { return commits.Load() > 0 })

		m.complete(accepting(cutover.Failover, status.SourceReachable, status.GroupsNotChecked))
		testkit.Sleep(t.Context(), time.Second) // for the requests in flight
		atFailover := commits.Load()
		testkit.Sleep(t.Context(), time.Minute)
		require.Equal(t, atFailover, commits.Load())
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
		require.Contains(t, codes(plan.Warnings), status.IdleGroupNotSelected)
		text, err := json.Marshal(plan)
		require.NoError(t, err)
		require.NotContains(t, string(text), long[:1000])
	})
}
