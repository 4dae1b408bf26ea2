package walkthrough_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/javaclient"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// preservingSite runs commands with a route that preserves offsets.
type preservingSite struct {
	*site
}

// newPreservingSite writes the configuration. target and topics are the keys of route.target and route.topics.
func newPreservingSite(t *testing.T, source *kafkatest.Cluster, target, topics string) *preservingSite {
	t.Helper()
	s := &preservingSite{newSite(t, standbyGuide)}
	s.WriteFile("route.yaml", fmt.Sprintf(`route:
  source: {name: %s, bootstrap: [%q]}
  target: {%s}
  topics: {%s}
  preserve_offsets: true
server: {listen: %q}
`, kafkatest.Name(t, "a"), source.Bootstrap()[0], target, topics, s.address))
	return s
}

func (s *preservingSite) startMirror(t *testing.T) {
	t.Helper()
	s.start("mirror", command("causeway run --config route.yaml --state state"))
}

// run requires an exit code of a command, and returns its output.
func (s *preservingSite) run(t *testing.T, code int, arguments string) string {
	t.Helper()
	result := s.Try("causeway " + arguments + " --config route.yaml")
	require.Equal(t, code, result.Code, "%s", result)
	return result.Stdout + result.Stderr
}

// awaitOffsets waits until the topics are copied, and the status has these numbers of partitions.
func (s *preservingSite) awaitOffsets(t *testing.T, identical, different int) *status.Route {
	t.Helper()
	s.api.AwaitCaughtUp("")
	return s.awaitRoute(func(r *status.Route) bool {
		return r.Offsets["identical"] == identical && r.Offsets["different"] == different
	})
}

// The test runs with three replicas, on a Kafka 3 target and on a Kafka 4 target.
func TestConsumersReadTheSameOffsets(t *testing.T) { //nolint:tparallel // two mirrors at once would form a loop between the clusters
	testkit.LongOnly(t)
	t.Parallel()
	open := func(t testing.TB, version string) *kafkatest.Cluster {
		t.Helper()
		return kafkatest.Start(t, kafkatest.Options{Version: version, Brokers: 3, Heap: "256m", Config: map[string]string{"min.insync.replicas": "2"}})
	}
	older, newer := open(t, kafkatest.Kafka3), open(t, kafkatest.Kafka4)
	t.Run("4", func(t *testing.T) { compareConsumers(t, older, newer) })
	t.Run("3", func(t *testing.T) { compareConsumers(t, newer, older) })
}

func compareConsumers(t *testing.T, source, target *kafkatest.Cluster) {
	t.Helper()
	const partitions = 2
	transactional := kafkatest.Name(t, "txn")
	compacted := kafkatest.Name(t, "compacted")
	filtered := kafkatest.Name(t, "filtered")
	topics := []string{transactional, compacted, filtered}
	source.CreateTopic(t, transactional, partitions, nil)
	source.CreateTopic(t, filtered, partitions, nil)
	source.CreateTopic(t, compacted, partitions, map[string]string{"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"})
	java := javaclient.Start(t, target.Version())
	// The key of a record states whether the target must have it. Each topic starts and ends with a record that it must not have.
	write := func(round string, at time.Time, topics ...string) {
		for _, topic := range topics {
			var all []javaclient.Transaction
			for n := range 7 {
				txn := javaclient.Transaction{Abort: n%3 == 0}
				for i := range 5 * partitions {
					r := javaclient.Record{Topic: topic, Partition: int32(i % partitions), Time: at, Value: fmt.Sprintf("%s-%d-%d", round, n, i)}
					r.Key = "keep-" + r.Value
					if txn.Abort && topic != compacted {
						r.Key = "drop"
					} else if txn.Abort && round == "old" {
						r.Key = "keep-latest"
					}
					txn.Records = append(txn.Records, r)
				}
				all = append(all, txn)
			}
			java.Produce(t, source.Bootstrap(), map[string]map[string]string{transactional: {"transactional.id": topic}}[topic], all...)
		}
	}
	write("old", time.Now().Add(-time.Minute), topics...)
	write("roll", time.Now(), compacted) // starts a new segment
	testkit.AwaitTrue(t, func() bool {
		return len(slices.Concat(kafkatest.Records(t, source.Bootstrap(), compacted)...)) == (21+35)*partitions
	}, "the log cleaner must leave one of the 15 records with the same key")

	s := newPreservingSite(t, source, fmt.Sprintf("bootstrap: [%q]", target.Bootstrap()[0]),
		fmt.Sprintf("include: [%s], replication_factor: %d, rules: [{match: %s, filter: {key: {matches: ^keep}}}]",
			strings.Join(topics, ", "), len(target.Bootstrap()), filtered))
	s.startMirror(t)
	s.awaitOffsets(t, len(topics)*partitions, 0)
	write("new", time.Now(), topics...)
	kafkatest.AwaitRecords(t, source.Bootstrap(), transactional, 2*(35+7)*partitions) // the last marker
	s.awaitOffsets(t, len(topics)*partitions, 0)
	for _, topic := range topics {
		require.Equal(t, source.RecordCount(t, topic), target.RecordCount(t, topic), "the log end offsets of %s", topic)
	}

	for level, sourceOnly := range map[string]int{"read_committed": 30 * partitions, "read_uncommitted": 60 * partitions} {
		read := func(from *kafkatest.Cluster) []javaclient.Record {
			all := java.Consume(t, from.Bootstrap(), javaclient.Group{
				ID: kafkatest.Name(t, level), Topics: topics, Config: map[string]string{"isolation.level": level, "auto.offset.reset": "earliest"},
			})
			require.ElementsMatch(t, all, consume(t, from, level, topics), "Java and franz-go with %s", level)
			return all
		}
		original, copied := read(source), read(target)
		require.Len(t, copied, (40+91+40)*partitions)
		require.Len(t, original, len(copied)+sourceOnly)
		require.ElementsMatch(t, slices.DeleteFunc(original, func(r javaclient.Record) bool { return r.Key == "drop" }), copied, level)
	}
	require.Contains(t, s.run(t, 0, "verify --preserve-offsets"), "identical offsets")
}

// consume reads topics to their ends with franz-go.
func consume(t *testing.T, from *kafkatest.Cluster, level string, topics []string) (all []javaclient.Record) {
	t.Helper()
	levels := map[string]kgo.IsolationLevel{"read_committed": kgo.ReadCommitted(), "read_uncommitted": kgo.ReadUncommitted()}
	cl := from.Client(t, kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(levels[level]), kgo.KeepControlRecords()) // a log can end with a marker
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topics...)
	require.NoError(t, err)
	for unread := ends.Offsets(); len(unread) > 0; {
		fetches := cl.PollFetches(ctx)
		require.NoError(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() {
				all = append(all, javaclient.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: string(r.Key), Value: string(r.Value)})
			}
			if r.Offset+1 == ends[r.Topic][r.Partition].Offset {
				unread.Delete(r.Topic, r.Partition)
			}
		}
	}
	return all
}

func TestOffsetsWithoutTheClusterACL(t *testing.T) {
	testkit.LongOnly(t) // needs its own broker
	t.Parallel()
	source := kafkatest.Shared(t, kafkatest.Kafka3)
	target := kafkatest.Start(t, kafkatest.Options{Secure: true, LongSessions: true, Heap: "256m", Config: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	}})
	login, admin := target.Secure(), kadm.NewClient(target.Client(t))
	allow := func(b *kadm.ACLBuilder) {
		grant(t, admin, b.Allow("User:"+login.User).ResourcePatternType(kadm.ACLPatternLiteral))
	}
	allow(kadm.NewACLs().Topics("*").Groups("*").Operations(kadm.OpAll))
	plain, transactional := kafkatest.Name(t, "plain"), kafkatest.Name(t, "txn")
	for topic, txnRecords := range map[string]int{plain: 0, transactional: 10} {
		source.CreateTopic(t, topic, 1, nil)
		require.NoError(t, kafkatest.AdvanceLog(t.Context(), source.Bootstrap(), topic, 0, 1000))
		kafkatest.Load(t, source.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 50, TxnRecords: txnRecords, AbortEvery: 3})
	}
	s := newPreservingSite(t, source, fmt.Sprintf("bootstrap: [%q], tls: {ca_file: %q}, sasl: {mechanism: PLAIN, username: %q, password: %q}",
		login.Bootstrap[0], login.CAFile, login.User, login.Password), fmt.Sprintf("include: [%s, %s]", plain, transactional))
	check := func() string { return s.run(t, 0, "check --state state --listen "+harness.FreeAddress(t)) }
	require.Regexp(t, `warning .*no markers`, check())

	s.startMirror(t)
	differ, found := status.Find(s.awaitOffsets(t, 1, 1).Conditions, status.OffsetsDiffer)
	require.True(t, found)
	require.Len(t, differ.Subjects, 1)
	require.Contains(t, differ.Subjects[0], transactional)
	require.Contains(t, differ.Message, "ClusterAction")
	kafkatest.RequireSameOffsets(t, source.Bootstrap(), target.Bootstrap(), plain, plain)
	require.Equal(t, kafkatest.Diff{Records: 40}, kafkatest.Compare(t, source.Bootstrap(), target.Bootstrap(), transactional, ""))
	require.Regexp(t, `\b1011\b.*\b1010\b`, s.run(t, 1, "verify --preserve-offsets"))
	s.run(t, 0, "verify --preserve-offsets=false")

	allow(kadm.NewACLs().Clusters().Operations(kadm.OpAlter))
	require.Contains(t, check(), " 15 markers")
}
