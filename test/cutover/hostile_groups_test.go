package cutover

import (
	"crypto/rand"
	"encoding/json"
	"flag"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/status"
)

var (
	groupCount = flag.Int("groups", 2, "number of ordinary groups in TestLongGroupNamesDoNotEnlargeAFailover")
	longCount  = flag.Int("long-groups", 3, "number of groups with long names in that test")
)

func TestLongGroupNamesDoNotEnlargeAFailover(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		const partitions = 10
		w.a.create("orders", partitions)
		var offsets kadm.Offsets
		for n := range int32(partitions) {
			offsets.AddOffset("orders", n, 0, -1)
		}
		var long string
		for range *longCount {
			long = strings.Repeat(rand.Text(), 1200)
			w.a.Commit(long, "orders", 0, 0)
		}
		for range *groupCount {
			require.NoError(t, w.a.Admin.CommitAllOffsets(t.Context(), rand.Text(), offsets))
		}
		w.file = "route: {source: {name: a, bootstrap: [" + w.a.address + "]}, target: {name: b, bootstrap: [" + w.b.address + "]}, " +
			"topics: {include: [orders]}, sync: {groups: {include: ['.*']}}}\nworker: {memory: " + memory + "}\n" + w.extra
		m := w.run()
		m.caughtUp()
		g := m.gateway("one")
		g.serves(clientswitch.Client{Commits: []string{usage.Clip(long)}})

		began := cpuTime(t)
		g.stalls(clientswitch.HoldAll)
		plan := m.begin(accepting(cutover.Failover, status.SourceReachable))
		g.holds(clientswitch.HoldAll)
		held := cpuTime(t)
		g.follows(nil)
		g.forwardsTo("b", 1)
		t.Logf("CPU time: %s before the hold, %s during it", held-began, cpuTime(t)-held)

		plan = m.requireDone(plan)
		require.Len(t, plan.Groups, *groupCount)
		require.Len(t, plan.Groups[0].Partitions, partitions)
		require.Contains(t, codes(plan.Warnings), status.GroupNotSelected)
		text, err := json.Marshal(plan)
		require.NoError(t, err)
		require.NotContains(t, string(text), long[:1000])
	})
}

func cpuTime(t *testing.T) time.Duration {
	t.Helper()
	var used syscall.Rusage
	require.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
