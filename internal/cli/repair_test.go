package cli

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/cli/demo"
	"github.com/causeway-mirror/causeway/internal/status"
)

// newDistinctRig is like newRepairRig, but each cluster has its own ID, as the loop markers require.
func newDistinctRig(t *testing.T, backend string, topics ...string) *repairRig {
	t.Helper()
	r := newRepairRig(t, backend)
	for _, c := range []**kfake.Cluster{&r.a, &r.b} {
		distinct, err := demo.NewCluster(t.Context(), kfake.NumBrokers(1), kfake.ClusterID(rand.Text()))
		require.NoError(t, err)
		t.Cleanup(distinct.Close)
		*c = distinct
	}
	for _, topic := range topics {
		require.NoError(t, r.a.CreateTopic(topic, 2, nil))
	}
	return r
}

// awaitCountOnA waits until topic orders has n records on cluster a.
func (r *repairRig) awaitCountOnA(n int64) {
	r.t.Helper()
	require.True(r.t, eventually(func() bool { return r.count(r.a, "orders") >= n }, time.Minute))
	require.Equal(r.t, n, r.count(r.a, "orders"))
}

// startRoutes starts a process whose file has the clusters a and b, and the given routes.
func (r *repairRig) startRoutes(routes string) {
	r.process = start(r.t, "run", "--listen", "127.0.0.1:0", "--config", writeFile(r.t, fmt.Sprintf(
		"clusters: {a: {bootstrap: [%q]}, b: {bootstrap: [%q]}}\nroutes: [%s]", r.a.ListenAddrs()[0], r.b.ListenAddrs()[0], routes)))
}

func TestRestoreOmitsAPromotionThatHasEnded(t *testing.T) {
	t.Parallel()
	for _, marker := range []string{"kept", "kept without await-restore", "deleted"} {
		t.Run(marker, func(t *testing.T) {
			t.Parallel()
			r := newDistinctRig(t, "kafka", "orders", "clicks", "secret")
			r.write(r.a, "orders")
			r.start()
			r.run("wait", "promote --yes --topics orders", "failback --yes")
			r.write(r.b, "orders")
			r.run("wait --route target-source", "promote --yes --route target-source", "backup -o "+r.file, "failback --yes --route target-source")
			r.write(r.a, "orders")
			r.run("wait --route default --topic orders")
			r.loseState()
			if marker == "deleted" {
				groups, err := r.admin(r.b).ListGroups(t.Context())
				require.NoError(t, err)
				_, err = r.admin(r.b).DeleteGroups(t.Context(), groups.Groups()...)
				require.NoError(t, err)
			}
			r.write(r.a, "orders")
			if strings.HasSuffix(marker, "await-restore") {
				r.start()
				r.await(string(status.CheckpointMissing), "status -o json --route default")
			} else {
				r.start("--await-restore")
			}
			r.run("restore " + r.file)
			r.try("failback --dry-run --route default") // the route lists its topics now, so the status is final
			_, output := r.try("status -o json --route target-source")
			require.Contains(t, output, `"code": "`+string(status.FailedOver), "no route mirrors the topic")
			if marker == "deleted" {
				return
			}
			r.run("topics add orders --route default")
			r.await(string(status.CheckpointMissing), "status -o json --route default")
			r.run("partitions reset --topic orders --partition 0 --to target --route default",
				"partitions reset --topic orders --partition 1 --to target --route default")
			r.await(`"lag_records": 0`, "wait -o json --timeout 5s --route default --topic orders")
			require.EqualValues(t, 16, r.count(r.b, "orders"))
			r.requireEqual("orders")
		})
	}
}

func TestFailbackIsPossibleAfterATruncationLostThePromotion(t *testing.T) {
	t.Parallel()
	for _, remedy := range []string{"restore", "failover"} {
		t.Run(remedy, func(t *testing.T) {
			t.Parallel()
			r, oldState := newDistinctRig(t, "local", "orders", "clicks", "secret"), filepath.Join(t.TempDir(), "old")
			r.write(r.a, "orders")
			r.start()
			// After these cutovers, the document that holds the promotion exists in the old state.
			r.run("wait", "promote --yes --topics orders", "failback --yes", "wait --route target-source",
				"promote --yes --route target-source", "failback --yes --route target-source", "wait --route default")
			r.stop()
			require.NoError(t, os.CopyFS(oldState, os.DirFS(r.dir)))
			r.start()
			r.write(r.a, "orders") // the old state lacks the checkpoints of these records too
			r.run("wait --route default", "promote --yes --topics orders --route default", "backup -o "+r.file)
			r.loseState()
			require.NoError(t, os.Rename(oldState, r.dir))
			r.write(r.b, "orders")
			r.start()
			r.await(string(status.TopicMissing), "status -o json --route default")

			r.run(map[string]string{"restore": "restore " + r.file, "failover": "failover --force --yes --topics orders --route default"}[remedy])
			r.run("failback --yes --route default", "wait --route target-source")
			r.awaitCountOnA(12)
			r.requireEqual("orders")
		})
	}
}

func TestReverseRouteContinuesAfterTheRemedyForALostPromotion(t *testing.T) {
	t.Parallel()
	r := newDistinctRig(t, "kafka", "orders", "clicks", "secret")
	r.write(r.a, "orders")
	r.start()
	r.run("wait", "promote --yes --topics orders", "failback --yes", "wait --route target-source")
	r.loseState()
	r.start("--start", "target")
	r.await(string(status.TopicMissing), "status -o json --route default")
	require.Contains(t, r.run("events -o json --route default"), "runtime_routes.allow")
	r.stop()

	r.start("--exclude", "orders", "--config", writeFile(t, "runtime_routes: {allow: [{source: target, target: source, topics: [orders]}]}"))
	r.write(r.b, "orders")
	r.awaitCountOnA(8)
	r.run("wait --route default")
}

func TestPromotionDoesNotStopTheTopicOfAnotherSource(t *testing.T) {
	t.Parallel()
	first := newDistinctRig(t, "local", "orders", "clicks", "secret")
	first.start()
	first.run("wait", "promote --yes --topics orders")
	second := newDistinctRig(t, "local", "orders", "clicks", "secret")
	second.b = first.b
	second.write(second.a, "orders")
	second.start()
	second.run("wait --timeout 20s")
	require.EqualValues(t, 4, second.count(second.b, "orders"))
}

func TestOnlyRouteIsRenamedByARestart(t *testing.T) {
	t.Parallel()
	r := newDistinctRig(t, "kafka", "orders")
	for _, name := range []string{"old", "new"} {
		r.write(r.a, "orders")
		r.startRoutes("{name: " + name + ", source: a, target: b, topics: {include: [orders]}}")
		r.run("wait --timeout 30s")
		r.requireEqual("orders")
		r.stop()
	}

	r.a = embedded(t, "orders") // a topic of the same name on another source belongs to another deployment
	r.startRoutes("{name: theirs, source: a, target: b, topics: {include: [orders]}}")
	require.True(t, eventually(func() bool { return len(r.process.done) > 0 }, deploymentTimeout))
	require.Equal(t, exitFailure, r.process.end(t))
}

func TestFailbackWarnsIfTheReverseRouteLacksGroups(t *testing.T) {
	t.Parallel()
	r := newDistinctRig(t, "kafka", "orders")
	require.NoError(t, r.b.CreateTopic("audit", 1, nil))
	r.startRoutes(`{name: ab, source: a, target: b, topics: {include: [orders]}, sync: {groups: {include: [billing, shared]}}},
  {name: ba, source: b, target: a, topics: {include: [audit]}, sync: {groups: {include: [shared]}}}`)
	r.run("wait --route ab --topic orders", "promote --yes --route ab")
	require.NotContains(t, r.run("failback --dry-run -o json --route ab --reverse-route fresh"), string(status.GroupNotSynced))
	for _, flag := range []string{"--dry-run", "--yes"} {
		output := r.run("failback -o json --route ab " + flag)
		require.Contains(t, output, string(status.GroupNotSynced))
		require.Contains(t, output, `"message": "billing"`)
	}
}
