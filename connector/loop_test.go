package connector_test

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Three routes form a replication loop. No route detects the loop at startup, because each learns of the routes further
// upstream only in its periodic loop check. The newest route must then halt the topic. The other routes, and the newest
// route's other topic, continue.
func TestLoopAmongRunningRoutesIsStopped(t *testing.T) {
	t.Parallel()
	clusters := map[string]*kfake.Cluster{}
	for _, id := range []string{"a", "b", "c"} {
		clusters[id] = fakeCluster(t, id, "ring", "alone")
	}
	end := func(id, topic string) int64 { return clusters[id].PartitionInfo(topic, 0).HighWatermark }
	startRoute := func(from, to string, interval time.Duration, topics ...string) (*connector.Connector, *events.Log) {
		store := openDir(t, t.TempDir())
		c, eventLog, _ := startAs(t, clusters[from].ListenAddrs(), clusters[to].ListenAddrs(), store, func(cfg *connector.Config, hc *handler.Config) {
			cfg.LoopInterval, hc.Rename = interval, "{topic}"
		})
		for _, topic := range topics {
			c.Assignment.Add(parts(topic, 1)...)
			awaitCopied(t, c, parts(topic, 1)...)
		}
		return c, eventLog
	}

	second, _ := startRoute("b", "c", 2*time.Second, "ring")
	first, _ := startRoute("a", "b", 50*time.Millisecond, "ring")
	last, eventLog := startRoute("c", "a", 50*time.Millisecond, "alone")
	last.Assignment.Add(parts("ring", 1)...)

	testkit.AwaitTrue(t, func() bool { return len(last.Status.Excluded()) == 1 })
	testkit.AwaitTrue(t, func() bool { return last.Shown()[1].State == status.StateHalted })
	require.Contains(t, last.Shown()[1].Reason, "replication loop")
	var rejected []events.Event
	for _, e := range eventLog.Since(0) {
		if e.Type == events.LoopRejected {
			rejected = append(rejected, e)
		}
	}
	require.Len(t, rejected, 1)
	require.Equal(t, "ring", rejected[0].Topic)

	before := end("a", "ring")
	appendRecord(t, clusters["a"], "ring")
	appendRecord(t, clusters["c"], "alone")
	testkit.AwaitTrue(t, func() bool { return end("c", "ring") == 1 && end("a", "alone") == 1 })
	require.Equal(t, before+1, end("a", "ring"))
	require.Empty(t, first.Status.Excluded())
	require.Empty(t, second.Status.Excluded())
}

// startDropping starts a route with `loops: drop` that keeps topic names.
func startDropping(t *testing.T, from, to *kfake.Cluster) *connector.Connector {
	t.Helper()
	store := openDir(t, t.TempDir())
	c, _, _ := startAs(t, from.ListenAddrs(), to.ListenAddrs(), store, func(cfg *connector.Config, hc *handler.Config) {
		cfg.DropLoops = true
		hc.Rename = "{topic}"
	})
	return c
}

// Two routes copy one topic in opposite directions. Each record is copied once, and dropped records do not count as
// lag.
func TestTwoWayRoutesDropReturnedRecords(t *testing.T) {
	t.Parallel()
	a, b := fakeCluster(t, "a", "both"), fakeCluster(t, "b", "both")
	for _, k := range []*kfake.Cluster{a, b} {
		writeTo(t, k, 3)
	}
	forward, back := startDropping(t, a, b), startDropping(t, b, a)
	sum := int64(6)
	holds := func() {
		t.Helper()
		for _, k := range []*kfake.Cluster{a, b} {
			testkit.AwaitTrue(t, func() bool { return k.PartitionInfo("both", 0).HighWatermark >= sum })
		}
		awaitCopied(t, forward, parts("both", 1)...)
		awaitCopied(t, back, parts("both", 1)...)
		for _, k := range []*kfake.Cluster{a, b} {
			require.Equal(t, sum, k.PartitionInfo("both", 0).HighWatermark)
		}
	}
	forward.Assignment.Add(parts("both", 1)...)
	back.Assignment.Add(parts("both", 1)...)
	holds()
	writeTo(t, a, 2)
	writeTo(t, b, 2)
	sum += 4
	holds()
	require.Empty(t, forward.Status.Excluded())
	require.Empty(t, back.Status.Excluded())
	testkit.AwaitTrue(t, func() bool { // the last returned record may not have been fetched yet
		return int64(forward.Shown()[0].Acked) == sum
	}, "dropped records must advance the acknowledged offset")

	testkit.AwaitTrue(t, func() bool { // the translation uses the stored checkpoint
		translated, err := forward.Translator.Translate(t.Context(), parts("both", 1)[0], 1)
		return err == nil && translated.TargetOffset == 4
	}, "three records of the target precede the copies")
}

// writeTo writes records to a cluster, each with a new producer.
func writeTo(t *testing.T, k *kfake.Cluster, records int) {
	t.Helper()
	for range records {
		appendRecord(t, k, "both")
	}
}

// Three clusters with one cluster ID are connected by two pairs of routes. Each cluster gets each record once.
func TestChainOfTwoWayRoutesBetweenClustersWithOneID(t *testing.T) {
	t.Parallel()
	var sites []*kfake.Cluster
	for range 3 {
		site := fakeCluster(t, "same", "both")
		writeTo(t, site, 2)
		sites = append(sites, site)
	}
	var routes []*connector.Connector
	for _, end := range []*kfake.Cluster{sites[0], sites[2]} {
		routes = append(routes, startDropping(t, end, sites[1]), startDropping(t, sites[1], end))
	}
	for _, c := range routes {
		c.Assignment.Add(parts("both", 1)...)
	}

	for _, site := range sites {
		testkit.AwaitTrue(t, func() bool { return site.PartitionInfo("both", 0).HighWatermark >= 6 })
	}
	for _, c := range routes {
		awaitCopied(t, c, parts("both", 1)...)
	}
	for _, site := range sites {
		require.EqualValues(t, 6, site.PartitionInfo("both", 0).HighWatermark)
	}
}

// A dead letter has the provenance header, so the opposite route does not copy it back after a replay.
func TestReplayedDeadLetterIsNotCopiedBack(t *testing.T) {
	t.Parallel()
	a := fakeCluster(t, "a", "both")
	b := fakeCluster(t, "b", "both", "dead")
	writeTo(t, a, 1)
	var rejects atomic.Bool
	rejects.Store(true)
	b.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		r := req.(*kmsg.ProduceRequest)
		sent := r.Topics[0]
		isDeadLetter := bytes.Contains(sent.Partitions[0].Records, []byte("causeway.reason"))
		if isDeadLetter || !rejects.Load() {
			return nil, nil, false
		}
		part := kmsg.NewProduceResponseTopicPartition()
		part.ErrorCode = kerr.InvalidRecord.Code
		resp := r.ResponseKind().(*kmsg.ProduceResponse)
		resp.Topics = []kmsg.ProduceResponseTopic{
			{Topic: sent.Topic, TopicID: sent.TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{part}},
		}
		return resp, nil, true
	})
	forward, _, _ := startSameName(t, a, b, t.TempDir(), func(cfg *connector.Config) {
		cfg.DropLoops = true
		cfg.DeadLetter = "dead"
		cfg.On.Refused = mirror.DeadLetter
		cfg.TargetCodecs = mirror.Codecs{batch.None} // the broker above searches the bytes of the records
	})
	forward.Assignment.Add(parts("both", 1)...)
	testkit.AwaitTrue(t, func() bool { return b.PartitionInfo("dead", 0).HighWatermark == 1 })

	rejects.Store(false)
	target := newClients(t, cluster.RoleTarget, cluster.Config{Name: "b", Bootstrap: b.ListenAddrs()}, hclog.NewNullLogger())
	result, err := deadletter.NewQueue("forward", target.Control, target.Groups).Replay(t.Context(), "both", "dead")
	require.NoError(t, err)
	require.EqualValues(t, 1, result.Replayed)

	back := startDropping(t, b, a)
	back.Assignment.Add(parts("both", 1)...)
	awaitCopied(t, back, parts("both", 1)...)
	require.EqualValues(t, 1, b.PartitionInfo("both", 0).HighWatermark)
	require.EqualValues(t, 1, a.PartitionInfo("both", 0).HighWatermark)
}
