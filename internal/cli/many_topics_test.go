package cli

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/testkit"
)

// The names have 50 characters and are partly random, so that compression does not hide a record that grows with them.
func TestRouteWithManyTopicsStartsAndFailsOver(t *testing.T) {
	t.Parallel()
	skipDeployment(t)
	topics, random := 200, rand.New(rand.NewPCG(1, 1))
	if testkit.Long() {
		topics = 20_000
	}
	names := make([]string, topics)
	for i := range names {
		names[i] = fmt.Sprintf("team.service.events.%05d.%016x.version", i, random.Uint64())
	}
	// CreateTopic would take quadratic time. The function embedded would scan each log for DescribeProducers.
	source, sourceErr := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, names...))
	require.NoError(t, sourceErr)
	t.Cleanup(source.Close)
	target, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(target.Close)
	last := names[topics-1]
	fill(t, source, last, kgo.Record{Value: []byte("x")})
	run := []string{
		"run", "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0], "--listen", "127.0.0.1:0", "--topics", "team.*", "--memory", "1GiB",
	}
	began, p := time.Now(), start(t, run...)
	at := "--api=" + p.api(t)
	do := func(line string) string {
		out := exits(t, exitOK, line, at)
		t.Logf("%s: done after %s", line, time.Since(began))
		return out
	}
	do("wait --timeout 20m")
	require.EqualValues(t, 1, target.PartitionInfo(last, 0).HighWatermark)
	require.Contains(t, do("topics list"), last)
	p.awaitReady(t)
	do("status")
	require.Less(t, largestStateRecord(t, target), topics*len(last)/2, "no record lists all topics")

	source.Close()
	do("failover --yes --timeout 10m")
	require.Equal(t, exitOK, p.end(t))
	at = "--api=" + start(t, run...).api(t)
	awaitOutput(t, last, "failover", "--yes", "-o", "json", at) // the stored report
}

// largestStateRecord returns the size of the largest value in the state topic of a cluster.
func largestStateRecord(t *testing.T, c *kfake.Cluster) (largest int) {
	t.Helper()
	const topic = "__causeway-state-causeway"
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ConsumeTopics(topic))
	require.NoError(t, err)
	defer client.Close()
	for next, end := int64(0), c.PartitionInfo(topic, 0).HighWatermark; next < end; {
		fetches := client.PollFetches(t.Context())
		require.NoError(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { largest, next = max(largest, len(r.Value)), r.Offset+1 })
	}
	return largest
}

// Regression test: the leader crashed when it noticed an added partition before the next topic discovery.
func TestAddedPartitionIsMirroredBeforeTheNextDiscovery(t *testing.T) {
	t.Parallel()
	skipDeployment(t)
	source, target := embedded(t, "orders"), embedded(t)
	config := filepath.Join(t.TempDir(), "causeway.yaml")
	require.NoError(t, os.WriteFile(config, []byte("route: {topics: {include: [orders], discover_interval: 1h}}"), 0o600))
	at := "--api=" + start(t, "run", "--config", config, "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0], "--listen", "127.0.0.1:0").api(t)
	exits(t, exitOK, "wait", at)

	client, err := kgo.NewClient(kgo.SeedBrokers(source.ListenAddrs()...))
	require.NoError(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreatePartitions(t.Context(), 1, "orders")
	require.NoError(t, err)
	fill(t, source, "orders", kgo.Record{Partition: 2, Value: []byte("x")})
	require.True(t, eventually(func() bool {
		added := target.PartitionInfo("orders", 2)
		return added != nil && added.HighWatermark == 1
	}, deploymentTimeout))
}
