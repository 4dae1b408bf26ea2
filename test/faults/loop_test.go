package faults_test

import (
	"context"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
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
	load(t, a, same, 0, 100)
	load(t, a, pair, 0, 10)
	load(t, b, pair, 10, 20)
	load(t, a, grows, 0, 30)
	startRoute := func(name string, from, to *kafkatest.Cluster, names ...string) *mirrorProcess {
		m := newMirrorProcess(t, name, routeFlags(from.Bootstrap(), to.Bootstrap(), `ways\.same,ways\.pair,(.*\.)?ways\.grows`,
			"--source-name", names[0], "--target-name", names[1])...)
		m.args = append(m.args, "--config",
			m.file(t, `route: {topics: {discover_interval: 1s, rename: "{source}.{topic}", mapping: {ways.same: ways.same}}}`))
		m.start(t)
		return m
	}
	forward := startRoute("there", a, b, "sjc", "dca")
	forward.caughtUp(t, same)
	forward.caughtUp(t, grows)
	back := startRoute("back", b, a, "dca", "sjc")
	for _, topic := range []string{same, "sjc." + grows} {
		e := back.awaitEvent(t, "loop_refused", topic, 60*time.Second)
		require.Contains(t, e.Reason, "@sjc@dca@1")
		require.Contains(t, e.Reason, "@dca@sjc@1")
		for _, p := range back.partitions(t, topic) {
			require.Equal(t, "halted", p.State)
			require.Equal(t, e.Reason, p.Reason)
		}
		_, excluded := get(t, back.api(t)+"/api/v1/excluded-topics?filter="+topic)
		require.Contains(t, excluded, "@sjc@dca@1")
	}
	back.caughtUp(t, pair)
	forward.caughtUp(t, pair)

	load(t, a, same, 100, 50)
	load(t, b, same, 1000, 7)
	forward.caughtUp(t, same)
	back.caughtUp(t, pair) // if there were a replication loop, it would copy records during this wait
	require.Equal(t, "halted", back.partitions(t, same)[0].State)
	back.awaitCondition(t, status.ReplicationLoop)
	_, excluded := get(t, forward.api(t)+"/api/v1/excluded-topics?filter=ways")
	require.NotContains(t, excluded, "@dca@sjc@1", "the first route must keep mirroring")
	forward.stop(t)
	back.stop(t)
	require.EqualValues(t, 150, recordsOf(t, a, same))
	require.EqualValues(t, 157, recordsOf(t, b, same))
	require.EqualValues(t, 20, recordsOf(t, a, "dca."+pair))
	require.EqualValues(t, 10, recordsOf(t, b, "sjc."+pair))
	require.EqualValues(t, 30, recordsOf(t, b, "sjc."+grows))
}

// TestC18ReplicationLoopDropsReturnedRecords produces to the same topic on both clusters and mirrors it in both
// directions, while one route is repeatedly killed. Each cluster must end up with every record exactly once, in the
// order of its producer.
func TestC18ReplicationLoopDropsReturnedRecords(t *testing.T) {
	t.Parallel()
	a, b := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, partitions, fromB = "both", 3, 500_000_000
	clusters := []*kafkatest.Cluster{a, b}
	for i, k := range clusters {
		k.CreateTopic(t, topic, partitions, nil)
		load(t, k, topic, 900_000_000+i*1_000_000, 1000) // records that exist before mirroring starts
	}
	startRoute := func(name, from, to string, src, dst *kafkatest.Cluster) *mirrorProcess {
		m := newMirrorProcess(t, name, routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--source-name", from, "--target-name", to, "--commit-interval", "300ms")...)
		m.args = append(m.args, "--config", m.file(t, "route: {loops: drop, topics: {discover_interval: 1s}}"))
		m.start(t)
		return m
	}
	forward, back := startRoute("there", "sjc", "dca", a, b), startRoute("back", "dca", "sjc", b, a)
	write := func(k *kafkatest.Cluster, first int) *feed {
		return feedSteps(t, k.Bootstrap(), func(step int) kafkatest.LoadOptions {
			o := stepOptions(topic, step, 1000)
			if o.First += first; step%3 == 2 {
				o.TxnRecords = 300
			}
			return o
		})
	}
	feeds := []*feed{write(a, 0), write(b, fromB)}
	for range rounds(3, 30) {
		randomDelay(t, 1500*time.Millisecond)
		forward.kill(t)
		forward.start(t)
	}
	written := int64(2000)
	for _, f := range feeds {
		written += f.end(t)
	}
	// Counters reset when the process restarts, and the producers may have been idle since the last kill. Produce more
	// records, so that the running process counts some records that come back from the other cluster.
	const last = 100
	load(t, b, topic, 950_000_000, last)
	written += last
	for range 2 { // each route must read past the records that the other route wrote
		forward.caughtUp(t, topic)
		back.caughtUp(t, topic)
	}
	for _, k := range clusters {
		requireOnce(t, k, topic, int(written))
	}
	require.GreaterOrEqual(t, forward.counter(t, "causeway_returned_records_total", topic), float64(last))
	forward.caughtUp(t, topic) // if there were a replication loop, it would copy records during this wait
	back.caughtUp(t, topic)
	forward.stop(t)
	back.stop(t)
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
	for _, r := range committed(t, k, topic) {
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

// committed reads the topic up to its current log end offsets with isolation level read_committed.
func committed(t *testing.T, k *kafkatest.Cluster, topic string) (all []*kgo.Record) {
	t.Helper()
	left := map[int32]int64{}
	for p, end := range logEndOffsets(t, k, topic) {
		if end > 0 {
			left[int32(p)] = end
		}
	}
	cl := k.Client(t, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for len(left) > 0 {
		fetched := cl.PollFetches(ctx)
		require.NoError(t, ctx.Err(), "cannot read %s to the log end offsets %v", topic, left)
		fetched.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				all = append(all, r)
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
	}
	return all
}

// counter returns the value of a per-topic metric.
func (m *mirrorProcess) counter(t *testing.T, name, topic string) float64 {
	t.Helper()
	_, body := get(t, m.api(t)+"/metrics")
	found := regexp.MustCompile(`(?m)^` + name + `\{[^}]*topic="` + regexp.QuoteMeta(topic) + `"\} (\S+)$`).FindStringSubmatch(body)
	require.NotNil(t, found, "metric %s not found for topic %s", name, topic)
	value, err := strconv.ParseFloat(found[1], 64)
	require.NoError(t, err)
	return value
}
