package cluster_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// TestTwoWayClustersDropReturnedRecords mirrors one topic in both directions with two workers per route. Both Kafka
// clusters receive new records, and one worker is killed. Each Kafka cluster must end up with every record exactly
// once.
func TestTwoWayClustersDropReturnedRecords(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	const topic, each = "both-ways", 1000
	a, b := newSite(t, "east", kafkatest.Kafka3), newSite(t, "west", kafkatest.Kafka4)
	written := 0
	write := func(l *lab) {
		_, err := kafkatest.Generate(t.Context(), l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: written, Records: each, BatchBytes: 2 << 10})
		require.NoError(t, err)
		written += each
	}
	for _, l := range []*lab{a, b} {
		l.kafka.CreateTopic(t, topic, partitions, nil)
		// Write to the target first, so that each worker uses its own producer ID. The workers share a producer ID only
		// if the target is empty.
		write(l)
	}
	forward := a.startDroppingRoute(t, b, topic)
	// Delete the consumer group that stores the route's loop marker. This simulates the worst case, in which a delayed
	// write overwrites the loop marker. The workers do not restore the marker during the test, because
	// discover_interval is long.
	deleted, err := kadm.NewClient(b.kafka.Client(t)).DeleteGroup(t.Context(), "__causeway.@east@west@1")
	require.NoError(t, err)
	require.NoError(t, deleted.Err)
	back := b.startDroppingRoute(t, a, topic)

	write(b)
	write(a)
	forward[0].kill(t)
	write(b)
	write(a)
	a.awaitGone(t, forward[0].id)
	a.assign(t, topic, partitions, forward[1].id)
	write(b)
	write(a)
	for range 2 { // each route must read past the records that the other route wrote
		forward[1].caughtUp(t, topic, partitions)
		for _, w := range back {
			w.caughtUp(t, topic, partitions/2)
		}
	}
	a.requireOnce(t, topic, written)
	b.requireOnce(t, topic, written)
}

// newSite creates a Helix cluster that is named after its source Kafka cluster.
func newSite(t *testing.T, name, version string) *lab {
	t.Helper()
	l := &lab{kafka: kafkatest.Shared(t, version), zookeeper: kafkatest.SharedZooKeeper(t), cluster: name}
	l.servers = l.zookeeper.Addr()
	l.lead(t)
	return l
}

// startDroppingRoute starts two workers with the setting "loops: drop". It assigns half of a topic's partitions to each
// worker at the same time, and waits until both have caught up.
func (l *lab) startDroppingRoute(t *testing.T, to *lab, topic string) []*worker {
	t.Helper()
	workers := make([]*worker, 2)
	for i := range workers {
		id := l.cluster + strconv.Itoa(i)
		workers[i] = newWorker(t, id, fmt.Sprintf(`route:
  source: {name: %[1]s, bootstrap: [%[2]s]}
  target: {name: %[3]s, bootstrap: [%[4]s]}
  topics: {discover_interval: 1h}
  loops: drop
worker: {id: %[5]s, memory: 128MiB, commit_interval: 2s}
coordination: {zookeeper: "%[6]s", cluster: %[1]s, session_timeout: %[7]s}
offsets: {group: %[1]s}
server: {listen: "127.0.0.1:0"}
`, l.cluster, l.brokers(), to.cluster, to.brokers(), id, l.servers, session))
		workers[i].start(t)
	}
	is := helix.NewIdealState(topic, partitions, 1)
	for p := range partitions {
		w := workers[p%len(workers)]
		w.ready(t)
		is.Assign(strconv.Itoa(p), w.id, helix.Online)
	}
	require.NoError(t, l.admin.AddResource(t.Context(), is))
	for _, w := range workers {
		w.caughtUp(t, topic, partitions/len(workers))
	}
	return workers
}

// requireOnce checks that the topic has exactly the given number of records, without duplicates.
func (l *lab) requireOnce(t *testing.T, topic string, written int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	cl := l.kafka.Client(t, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	seen := map[string]bool{}
	for len(seen) < written {
		fetched := cl.PollFetches(ctx)
		require.NoError(t, ctx.Err(), "%s has %d records of %d", l.cluster, len(seen), written)
		fetched.EachRecord(func(r *kgo.Record) {
			number := string(r.Value[:12])
			require.False(t, seen[number], "%s has record %s twice", l.cluster, number)
			seen[number] = true
		})
	}
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topic)
	require.NoError(t, err)
	var stored int64
	ends.Each(func(end kadm.ListedOffset) { stored += end.Offset })
	require.EqualValues(t, written, stored, "records on %s", l.cluster)
}
