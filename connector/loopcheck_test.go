package connector_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func fakeCluster(t testing.TB, id string, topics ...string) *kfake.Cluster {
	t.Helper()
	return kfaketest.NewCluster(t, kfake.ClusterID(id), kfake.SeedTopics(1, topics...))
}

func appendRecord(t testing.TB, k *kfake.Cluster, topic string) {
	t.Helper()
	client := kfaketest.NewClient(t, k, kgo.DefaultProduceTopic(topic))
	produce(t, client, kgo.StringRecord("x"))
}

// startSameName starts a connector that keeps topic names, with its state in dir.
func startSameName(t testing.TB, from, to *kfake.Cluster, dir string, change func(*connector.Config)) (
	c *connector.Connector, log *events.Log, stop func(),
) {
	t.Helper()
	store := openDir(t, dir)
	return startAs(t, from.ListenAddrs(), to.ListenAddrs(), store, func(cfg *connector.Config, hc *handler.Config) {
		cfg.LoopInterval, hc.Rename = 50*time.Millisecond, "{topic}"
		change(cfg)
	})
}

// failCoordinator makes every FindCoordinator request fail.
func failCoordinator(k *kfake.Cluster) {
	k.ControlKey(int16(kmsg.FindCoordinator), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
		resp.ErrorCode, resp.NodeID = kerr.CoordinatorNotAvailable.Code, -1
		for _, key := range req.(*kmsg.FindCoordinatorRequest).CoordinatorKeys { // since version 4 (KIP-699)
			resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, ErrorCode: resp.ErrorCode})
		}
		return resp, nil, true
	})
}

func TestUnavailableGroupCoordinatorDoesNotDelayPartitionsWithCheckpoints(t *testing.T) {
	t.Parallel()
	a := fakeCluster(t, "a", "old", "later", "new")
	b := fakeCluster(t, "b", "old", "later", "new")
	dir := t.TempDir()
	old := route.Partition{Topic: "old"}
	later := route.Partition{Topic: "later"}
	fresh := route.Partition{Topic: "new"}
	c, _, stop := startSameName(t, a, b, dir, func(*connector.Config) {})
	c.Assignment.Add(old, later)
	awaitCopied(t, c, old, later)
	stop()

	failCoordinator(b)
	for _, topic := range []string{"old", "later", "new"} {
		appendRecord(t, a, topic)
	}
	copied := func(p route.Partition) func() bool {
		return func() bool { return b.PartitionInfo(p.Topic, 0).HighWatermark == 1 }
	}
	c, waiting, stop := startSameName(t, a, b, dir, func(cfg *connector.Config) { cfg.LoopWait = time.Hour })
	c.Assignment.Add(old, fresh)
	testkit.AwaitTrue(t, copied(old))
	c.Assignment.Add(later) // while loop detection is waiting for the coordinator
	testkit.AwaitTrue(t, copied(later))
	testkit.AwaitTrue(t, func() bool { return strings.Contains(stateOf(c, fresh).Reason, "group coordinator") })
	stop()

	c, bounded, _ := startSameName(t, a, b, dir, func(cfg *connector.Config) { cfg.LoopWait = 100 * time.Millisecond })
	c.Assignment.Add(fresh)
	testkit.AwaitTrue(t, copied(fresh), "the wait of a new topic is bounded")
	for _, e := range append(waiting.Since(0), bounded.Since(0)...) {
		require.NotEqual(t, events.RouteDegraded, e.Type)
	}
}

// Partitions with a checkpoint start before their loop check. A loop must still be stopped, and must stay stopped
// after a restart.
func TestLoopingTopicWithCheckpointIsStoppedAndStaysStopped(t *testing.T) {
	t.Parallel()
	a := fakeCluster(t, "a", "ring")
	b := fakeCluster(t, "b", "ring")
	dir := t.TempDir()
	ring := route.Partition{Topic: "ring"}
	forward, _, _ := startSameName(t, a, b, t.TempDir(), func(*connector.Config) {})
	forward.Assignment.Add(ring)
	awaitCopied(t, forward, ring)

	// Hide the lineage record of the forward route, so that the reverse route detects no loop and stores a checkpoint.
	var hidden atomic.Bool
	hidden.Store(true)
	b.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		return req.ResponseKind(), nil, hidden.Load()
	})
	reverse, _, stop := startSameName(t, b, a, dir, func(*connector.Config) {})
	reverse.Assignment.Add(ring)
	awaitCopied(t, reverse, ring)
	stop()
	hidden.Store(false)

	halted := func() bool { return stateOf(reverse, ring).State == status.StateHalted }
	reverse, _, stop = startSameName(t, b, a, dir, func(cfg *connector.Config) { cfg.LoopInterval = time.Hour })
	reverse.Assignment.Add(ring)
	testkit.AwaitTrue(t, halted)
	stop()

	appendRecord(t, b, "ring")
	b.ControlKey(int16(kmsg.ListGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.DropControl()
		b.SleepControl(func() { <-time.After(time.Second) }) // the loop check is slower than the start of a partition
		return nil, nil, false
	})
	reverse, _, _ = startSameName(t, b, a, dir, func(*connector.Config) {})
	reverse.Assignment.Add(ring)
	testkit.AwaitTrue(t, halted)
	require.Zero(t, a.PartitionInfo("ring", 0).HighWatermark, "a record was copied in a loop")
}
