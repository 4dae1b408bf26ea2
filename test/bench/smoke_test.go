package main

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// smokeEnv uses one cluster as both source and target. Target topics have different names.
func smokeEnv(t *testing.T) *testEnv {
	t.Helper()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	l := &testEnv{opts: options{pairs: 1, quick: true, limit: testkit.Timeout}, stdout: t.Output(), dir: t.TempDir()}
	for _, place := range []**kafkaCluster{&l.source, &l.target} {
		s, err := newKafkaCluster(k)
		require.NoError(t, err)
		t.Cleanup(s.adm.Close)
		s.shared = true
		*place = s
	}
	return l
}

// requireNoTopics fails the test if a topic whose name contains prefix still exists.
func (l *testEnv) requireNoTopics(ctx context.Context, t *testing.T, prefix string) {
	t.Helper()
	topics, err := l.target.topics(ctx, "")
	require.NoError(t, err)
	for _, name := range topics {
		require.NotContains(t, name, prefix, "topics must be deleted")
	}
}

// This test runs one benchmark case with minimal load and without MirrorMaker, to check that the program still works.
func TestBenchCaseOnRealBroker(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	l := smokeEnv(t)
	ctx := t.Context()
	require.NoError(t, l.build(ctx, "cmd/causeway", "test/bench/floor"))
	s, err := l.runCase(ctx, benchCase{
		name: "smoke", job: l.job("smoke", 2, "lz4", 20_000), batch: 4 << 10, pairs: 1, target: l.target,
		candidates: []candidate{l.floor("floor"), l.causeway("causeway", ""), l.recordCopier(), l.mirrorMaker()},
		compare:    [][2]string{{"causeway", "floor"}},
	})
	require.NoError(t, err)
	for _, name := range []string{"floor", "causeway", "kgo"} {
		require.Len(t, s.results[name], 1)
		r := s.results[name][0]
		require.NotContains(t, r.note, "failed", name)
		require.NotContains(t, r.note, "stopped", name)
		require.Positive(t, r.resident, name)
	}
	require.Equal(t, errMissing.Error(), s.results["mm2"][0].note)
	rep := newReport("Smoke.")
	rep.add(s)
	require.Contains(t, rep.String(), "causeway / floor")
	left, err := os.ReadDir(l.dir)
	require.NoError(t, err)
	require.Len(t, left, 2, "only the two binaries may remain after the runs")
	l.requireNoTopics(ctx, t, "smoke")
}

func TestStateStartOnRealBroker(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	l := smokeEnv(t)
	target, err := newKafkaCluster(kafkatest.Shared(t, kafkatest.Kafka4)) // the copy has the name of the source topic
	require.NoError(t, err)
	t.Cleanup(target.adm.Close)
	l.target = target
	require.NoError(t, l.build(t.Context(), "cmd/causeway"))

	rep, err := l.stateStart(t.Context())
	require.NoError(t, err)
	require.Len(t, rep.results.rows, 2)
	l.requireNoTopics(t.Context(), t, stateName)
}

// This test runs the cluster benchmark with few partitions and short ZooKeeper sessions. It ignores timings and checks
// that no record is lost or duplicated.
func TestClusterOnRealBroker(t *testing.T) {
	testkit.LongOnly(t) // test/real/cluster checks the same faults
	t.Parallel()
	l := smokeEnv(t)
	ctx := t.Context()
	rep, err := l.cluster(ctx)
	require.NoError(t, err)
	t.Log("\n" + rep.String())
	events := map[string]bool{}
	for _, row := range rep.results.rows {
		event := row[0]
		metric := row[1]
		largest := row[3]
		events[event] = true
		switch metric {
		case figureLost, metricDuplicates, figureDuplicates:
			require.Equal(t, "0", largest, "%s: %s", event, metric)
		}
	}
	require.Len(t, events, 13, "one event of each kind, and two for kinds that run with both session timeouts")
	for _, prefix := range []string{"short", "usual"} {
		l.requireNoTopics(ctx, t, prefix)
	}
}

func TestCompanyIsPromoted(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	l := &testEnv{opts: options{quick: true, limit: testkit.Timeout}, stdout: t.Output(), dir: t.TempDir()}
	require.NoError(t, l.build(t.Context(), "cmd/causeway"))

	rep, err := l.company(t.Context())
	require.NoError(t, err)
	require.Len(t, rep.results.rows, 2)
	for _, row := range rep.results.rows {
		require.NotEqual(t, "0.0", row[4], "the command must tell the operator to start the clients")
	}
}
