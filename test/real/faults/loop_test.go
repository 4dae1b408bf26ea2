package faults_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestC18ReplicationLoopIsRejected runs two routes that mirror the same topic name in opposite directions. The second
// route must halt that topic and keep mirroring its other topics. The error must name both routes. If a route renames
// the topic, there is a loop only if the new name also matches the topic pattern.
func TestC18ReplicationLoopIsRejected(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	const same, pair, grows = "ways.same", "ways.pair", "ways.grows"
	for _, k := range []*kafkatest.Cluster{a, b} {
		for _, topic := range []string{same, pair} {
			k.CreateTopic(t, topic, 1, nil)
		}
	}
	a.CreateTopic(t, grows, 1, nil)
	a.Load(t, same, 0, 100)
	a.Load(t, pair, 0, 10)
	b.Load(t, pair, 10, 20)
	a.Load(t, grows, 0, 30)
	startRoute := func(name string, from, to *kafkatest.Cluster, names ...string) *harness.Process {
		m := newMirror(t, name, routeFlags(from.Bootstrap(), to.Bootstrap(), `ways\.same,ways\.pair,(.*\.)?ways\.grows`,
			"--source-name", names[0], "--target-name", names[1])...)
		m.Configure(`route: {topics: {discover_interval: 1s, rename: "{source}.{topic}", rules: [{match: ways.same, rename: ways.same}]}}`)
		m.Start()
		return m
	}
	forward := startRoute("there", a, b, "sjc", "dca")
	forward.API().AwaitCaughtUp(same)
	forward.API().AwaitCaughtUp(grows)
	back := startRoute("back", b, a, "dca", "sjc")
	for _, topic := range []string{same, "sjc." + grows} {
		e := back.API().AwaitEvent("loop_refused", topic)
		require.Contains(t, e.Reason, "@sjc@dca@1")
		require.Contains(t, e.Reason, "@dca@sjc@1")
		for _, p := range back.API().Partitions(topic) {
			require.Equal(t, "halted", p.State)
			require.Equal(t, e.Reason, p.Reason)
		}
		excluded := back.API().Body("/api/v1/excluded-topics?filter=" + topic)
		require.Contains(t, excluded, "@sjc@dca@1")
	}
	back.API().AwaitCaughtUp(pair)
	forward.API().AwaitCaughtUp(pair)

	a.Load(t, same, 100, 50)
	b.Load(t, same, 1000, 7)
	forward.API().AwaitCaughtUp(same)
	back.API().AwaitCaughtUp(pair) // if there were a replication loop, it would copy records during this wait
	require.Equal(t, "halted", back.API().Partitions(same)[0].State)
	awaitCondition(t, back, status.ReplicationLoop)
	excluded := forward.API().Body("/api/v1/excluded-topics?filter=ways")
	require.NotContains(t, excluded, "@dca@sjc@1", "the first route must keep mirroring")
	forward.Stop()
	back.Stop()
	require.EqualValues(t, 150, a.RecordCount(t, same))
	require.EqualValues(t, 157, b.RecordCount(t, same))
	require.EqualValues(t, 20, a.RecordCount(t, "dca."+pair))
	require.EqualValues(t, 10, b.RecordCount(t, "sjc."+pair))
	require.EqualValues(t, 30, b.RecordCount(t, "sjc."+grows))
}

// TestC18ReplicationLoopDropsReturnedRecords produces to the same topic on both clusters and mirrors it in both
// directions, while both routes are repeatedly killed. Each cluster must end up with every record exactly once, in the
// order of its producer.
func TestC18ReplicationLoopDropsReturnedRecords(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, partitions, fromB = "both", 3, 500_000_000
	clusters := []*kafkatest.Cluster{a, b}
	for i, k := range clusters {
		k.CreateTopic(t, topic, partitions, nil)
		k.Load(t, topic, 900_000_000+i*1_000_000, 1000) // records that exist before mirroring starts
	}
	startRoute := func(name, from, to string, src, dst *kafkatest.Cluster) *harness.Process {
		m := newMirror(t, name, routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--source-name", from, "--target-name", to, "--commit-interval", "300ms")...)
		m.Configure("route: {loops: drop, topics: {discover_interval: 1s}}")
		m.Start()
		return m
	}
	forward, back := startRoute("there", "sjc", "dca", a, b), startRoute("back", "dca", "sjc", b, a)
	write := func(k *kafkatest.Cluster, first int) *harness.Feed {
		return harness.StartFeed(t, k, func(step int) kafkatest.LoadOptions {
			o := stepOptions(topic, step, 1000)
			o.First += first
			if step%3 == 2 {
				o.TxnRecords = 100
			}
			return o
		})
	}
	feeds := []*harness.Feed{write(a, 0), write(b, fromB)}
	for range testkit.Size(3, 30) {
		randomDelay(t, 1500*time.Millisecond)
		forward.Kill()
		forward.Start()
		randomDelay(t, 500*time.Millisecond)
		back.Kill()
		back.Start()
	}
	back.API().AwaitReady()
	back.Stop() // also restart a route after a clean shutdown
	back.Start()
	written := int64(2000)
	for _, f := range feeds {
		written += f.End()
	}
	// Counters reset when the process restarts, and the producers may have been idle since the last kill. Produce more
	// records, so that the running process counts some records that come back from the other cluster.
	const last = 100
	b.Load(t, topic, 950_000_000, last)
	written += last
	for range 2 { // each route must read past the records that the other route wrote
		forward.API().AwaitCaughtUp(topic)
		back.API().AwaitCaughtUp(topic)
	}
	for _, k := range clusters {
		requireOnce(t, k, topic, int(written))
	}
	require.GreaterOrEqual(t, forward.API().Metric("causeway_returned_records_total{"), float64(last))
	forward.API().AwaitCaughtUp(topic) // if there were a replication loop, it would copy records during this wait
	back.API().AwaitCaughtUp(topic)
	forward.Stop()
	back.Stop()
	for _, k := range clusters {
		requireOnce(t, k, topic, int(written))
	}
}

// requireOnce checks that the topic has exactly the given number of records, without duplicates, and that each
// producer's records are in order within each partition. A record's number divided by one million identifies its
// producer.
func requireOnce(t *testing.T, k *kafkatest.Cluster, topic string, written int) {
	t.Helper()
	type producerPartition struct{ writer, partition int }
	seen, last := map[int]int{}, map[producerPartition]int{}
	for _, r := range slices.Concat(kafkatest.Records(t, k.Bootstrap(), topic)...) {
		number, err := strconv.Atoi(string(r.Value[:12]))
		require.NoError(t, err)
		at := producerPartition{number / 1_000_000, int(r.Partition)}
		require.Greater(t, number, last[at]-1, "out of order in partition %d", r.Partition)
		last[at] = number
		seen[number]++
		require.Equal(t, 1, seen[number], "record %d", number)
	}
	require.Len(t, seen, written)
}
