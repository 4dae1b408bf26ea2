package cluster_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestTwoWayClustersDropReturnedRecords mirrors one topic in both directions with two workers per route. Both Kafka
// clusters receive new records, and one worker is killed. Each Kafka cluster must end up with every record exactly
// once.
func TestTwoWayClustersDropReturnedRecords(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const topic, each = "both-ways", 1000
	a := newSite(t, "east", kafkatest.Kafka3)
	b := newSite(t, "west", kafkatest.Kafka4)
	written := 0
	write := func(l *lab) {
		_, err := kafkatest.Generate(t.Context(), l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: written, Records: each, BatchBytes: 2 << 10})
		require.NoError(t, err)
		written += each
	}
	for _, l := range []*lab{a, b} {
		l.kafka.CreateTopic(t, topic, partitions, nil)
		write(l)
	}
	forward := a.startDroppingRoute(t, b, topic)
	back := b.startDroppingRoute(t, a, topic)

	write(b)
	write(a)
	a.crash(t, forward[0])
	write(b)
	write(a)
	a.assign(t, topic, partitions, forward[1].Name)
	write(b)
	write(a)
	for range 2 { // each route must read past the records that the other route wrote
		awaitShare(forward[1], topic, partitions)
		for _, w := range back {
			awaitShare(w, topic, partitions/2)
		}
	}
	a.requireOnce(t, topic, written)
	b.requireOnce(t, topic, written)
}

// newSite creates a Helix cluster that is named after its source Kafka cluster.
func newSite(t *testing.T, name, version string) *lab {
	t.Helper()
	l := newLab(t)
	l.kafka = kafkatest.Shared(t, version)
	l.cluster = name
	l.lead(t)
	return l
}

// startDroppingRoute starts two workers with the setting "loops: drop". It assigns half of a topic's partitions to each
// worker at the same time, and waits until both have caught up.
func (l *lab) startDroppingRoute(t *testing.T, to *lab, topic string) []*harness.Process {
	t.Helper()
	workers := make([]*harness.Process, 2)
	for i := range workers {
		workers[i] = l.newWorker(t, l.cluster+strconv.Itoa(i),
			"name: src", "name: "+l.cluster,
			"dst, bootstrap: ["+l.brokers(), to.cluster+", bootstrap: ["+to.brokers(),
			`topics: {rename: "{topic}.copy"}`, "topics: {discover_interval: 1h}\n  loops: drop")
		workers[i].Start()
	}
	is := helix.NewIdealState(topic, partitions, 1)
	for p := range partitions {
		w := workers[p%len(workers)]
		w.API().AwaitReady()
		is.Assign(strconv.Itoa(p), w.Name, helix.Online)
	}
	require.NoError(t, l.admin.AddResource(t.Context(), is))
	for _, w := range workers {
		awaitShare(w, topic, partitions/len(workers))
	}
	return workers
}

// requireOnce checks that the topic has exactly the given number of records, without duplicates.
func (l *lab) requireOnce(t *testing.T, topic string, written int) {
	t.Helper()
	seen := map[string]bool{}
	for _, r := range slices.Concat(kafkatest.Records(t, l.kafka.Bootstrap(), topic)...) {
		number := string(r.Value[:12])
		require.False(t, seen[number], "%s has record %s twice", l.cluster, number)
		seen[number] = true
	}
	require.Len(t, seen, written, "records on %s", l.cluster)
}
