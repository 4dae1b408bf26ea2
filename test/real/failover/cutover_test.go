package failover

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/boundary"
	plans "github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/javaclient"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// trip is a Java application that moves between the clusters A and B. It uses a dense and a transactional topic.
type trip struct {
	a, b                        *kafkatest.Cluster
	java                        *javaclient.Client
	dense, transactional, group string

	members   []*harness.Process // the commands go to the first one
	next      int                // the number of the next record in each partition
	committed []javaclient.Record
	processed []javaclient.Record
}

func newTrip(t *testing.T, a, b *kafkatest.Cluster) *trip {
	t.Helper()
	tr := &trip{
		a: a, b: b, java: javaclient.Start(t, kafkatest.Kafka4),
		dense: kafkatest.Name(t, "dense"), transactional: kafkatest.Name(t, "transactional"), group: kafkatest.Name(t, "group"),
	}
	for _, topic := range tr.topics() {
		a.CreateTopic(t, topic, partitions, nil)
	}
	return tr
}

func (tr *trip) topics() []string { return []string{tr.dense, tr.transactional} }

// startMember starts a process that has an API. args are the program and its arguments, and more has additional
// sections of the configuration.
func (tr *trip) startMember(t *testing.T, more string, args ...string) {
	t.Helper()
	m := harness.NewProcess(t, fmt.Sprint("member-", len(tr.members)), args...)
	text := fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%q]}
  target: {name: b, bootstrap: [%q]}
  topics: {include: [%s]}
  sync: {groups: {include: [%s], interval: 1s}}
worker: {id: %[5]s, memory: 128MiB, commit_interval: 200ms}
controller: {id: %[5]s, lag_interval: 500ms, rebalance: {settle_time: 1s}}
server: {listen: "127.0.0.1:0"}
%[6]s
`, tr.a.Bootstrap()[0], tr.b.Bootstrap()[0], strings.Join(tr.topics(), ","), tr.group, m.Name, more)
	m.Configure(text)
	m.Start()
	tr.members = append(tr.members, m)
}

// command runs a cutover command that must succeed, and returns its report.
func (tr *trip) command(t *testing.T, args ...string) (report plans.Plan) {
	t.Helper()
	out := tr.members[0].API().CLI(append(args, "--yes", "-o", "json")...).OK(t)
	require.NoError(t, json.Unmarshal([]byte(out), &report))
	return report
}

// cutover runs a cutover command that must complete for all partitions.
func (tr *trip) cutover(t *testing.T, args ...string) plans.Plan {
	t.Helper()
	report := tr.command(t, args...)
	require.Equal(t, planstate.Done, report.State)
	require.Len(t, report.Partitions, 2*partitions)
	return report
}

// requireRefused runs a cutover command that must fail for the given reason.
func (tr *trip) requireRefused(t *testing.T, code status.Code, args ...string) {
	t.Helper()
	result := tr.members[0].API().CLI(append(args, "--yes", "-o", "json")...)
	require.Equal(t, 1, result.Code, result)
	require.Contains(t, result.Stderr, string(code))
}

// awaitMirror waits until the route has copied everything.
func (tr *trip) awaitMirror() {
	for _, topic := range tr.topics() {
		tr.members[0].API().AwaitCaughtUp(topic)
	}
}

// produce writes three transactions of which the second is aborted, and as many records to the dense topic.
func (tr *trip) produce(t *testing.T, on *kafkatest.Cluster) {
	t.Helper()
	dense := numbered(tr.dense, tr.next, tr.next+abortEvery*txnRecords)
	tr.committed = append(tr.committed, dense...)
	var all []javaclient.Transaction
	for i := range abortEvery {
		txn := javaclient.Transaction{Records: numbered(tr.transactional, tr.next, tr.next+txnRecords), Abort: i == 1}
		all, tr.next = append(all, txn), tr.next+txnRecords
		if !txn.Abort {
			tr.committed = append(tr.committed, txn.Records...)
		}
	}
	config := producerConfig()
	tr.java.Produce(t, on.Bootstrap(), config, javaclient.Transaction{Records: dense})
	config["transactional.id"], config["retry.backoff.ms"] = tr.transactional, "5"
	tr.java.Produce(t, on.Bootstrap(), config, all...)
	on.AwaitMarkers(t, tr.transactional)
}

// consume lets the group process the given number of records in each partition, or all records. After its first run,
// the group fails if a partition has no committed offset.
func (tr *trip) consume(t *testing.T, on *kafkatest.Cluster, limits ...int) {
	t.Helper()
	g := javaclient.Group{ID: tr.group, Topics: tr.topics(), Limits: map[string][]int{tr.dense: limits, tr.transactional: limits}}
	if tr.processed == nil {
		g.Config = map[string]string{"auto.offset.reset": "earliest"}
	}
	tr.processed = append(tr.processed, tr.java.Consume(t, on.Bootstrap(), g)...)
}

// stored reads the committed records of a cluster with an independent client.
func (tr *trip) stored(t *testing.T, on *kafkatest.Cluster) (all []javaclient.Record) {
	t.Helper()
	for _, topic := range tr.topics() {
		for _, r := range slices.Concat(kafkatest.Records(t, on.Bootstrap(), topic)...) {
			all = append(all, javaclient.Record{Topic: topic, Partition: r.Partition, Offset: r.Offset, Value: string(r.Value)})
		}
	}
	return all
}

// awaitReadiness waits until a failover has exactly the given problems.
func (tr *trip) awaitReadiness(t *testing.T, want ...status.Code) {
	t.Helper()
	testkit.Await(t, func() error {
		var readiness plans.Readiness
		tr.members[0].API().Read("/api/v1/readiness", &readiness)
		var codes []status.Code
		for _, problem := range readiness.Problems {
			codes = append(codes, problem.Code)
		}
		if !slices.Equal(codes, want) || len(want) == 0 && !readiness.Ready {
			return fmt.Errorf("the route is %s: %+v", readiness.Failover, readiness.Problems)
		}
		return nil
	})
}

// roundTrip promotes from A to B, writes on B, fails back, and promotes from B to A. At each cutover, the group is at a
// different place in each partition: before the previous cutover, at a marker, inside a batch, or at the end.
func (tr *trip) roundTrip(t *testing.T) {
	t.Helper()
	tr.produce(t, tr.a)
	tr.consume(t, tr.a, 0, 7, txnRecords, 2*txnRecords)
	tr.awaitMirror()
	report := tr.cutover(t, "promote")
	exact := plans.Totals{Topics: 2, Partitions: 2 * partitions, Groups: 1, ExactGroups: 1}
	exact.RecoveryPoint = report.Totals.RecoveryPoint
	require.Equal(t, exact, report.Totals)
	require.Equal(t, report.ID, tr.cutover(t, "promote", "--to", "b").ID, "a second promote must do nothing")

	tr.produce(t, tr.b)
	report = tr.cutover(t, "failback")
	require.Zero(t, report.Totals.Missing)
	tr.consume(t, tr.b, 3, 2*txnRecords+7, 2*txnRecords, 2*txnRecords)
	// The default configs of the two Kafka versions differ, which must not count as a problem.
	tr.awaitReadiness(t)
	report = tr.cutover(t, "promote", "--reverse", "--to", "a")
	exact.RecoveryPoint = report.Totals.RecoveryPoint
	require.Equal(t, exact, report.Totals)

	tr.produce(t, tr.a)
	tr.consume(t, tr.a, 5, 5, 5, 5)
}

// requireEveryRecordOnce requires that the group has processed each committed record once and in order, and that both
// clusters have each record once.
func (tr *trip) requireEveryRecordOnce(t *testing.T) {
	t.Helper()
	tr.consume(t, tr.a)
	tr.awaitMirror()
	want := processed(tr.committed)
	for what, got := range map[string][]javaclient.Record{"processed by the group": tr.processed, "on A": tr.stored(t, tr.a), "on B": tr.stored(t, tr.b)} {
		t.Log("comparing the records", what)
		requireExact(t, want, processed(got))
	}
}

func TestJavaGroupProcessesEveryRecordOnceOverTwoRoundTrips(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	tr := newTrip(t, kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4))
	for range 2 {
		tr.startMember(t, "", "causeway", "run", "--name", kafkatest.Name(t, "mirror"))
	}
	tr.roundTrip(t)
	tr.roundTrip(t)
	tr.requireEveryRecordOnce(t)
}

func TestJavaGroupProcessesEveryRecordOnceOverARoundTripWithZooKeeper(t *testing.T) {
	testkit.LongOnly(t) // the cutover tests on in-memory clusters make this trip too
	t.Parallel()
	tr := newTrip(t, kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4))
	cluster := fmt.Sprintf("coordination: {zookeeper: %q, zookeeper_site: independent, cluster: %[2]s}\noffsets: {group: %[2]s}", kafkatest.SharedZooKeeper(t).Addr(), kafkatest.Name(t, "mirror"))
	tr.startMember(t, cluster, "causeway-controller")
	tr.startMember(t, cluster, "causeway-worker")
	tr.roundTrip(t)
	tr.requireEveryRecordOnce(t)
}

// killUnderLoad kills A while Java producers write to both topics. The mirror is suspended shortly before, so that the
// stranded tail is never empty.
func (tr *trip) killUnderLoad(t *testing.T) {
	t.Helper()
	loaders := []*javaclient.Client{javaclient.Start(t, kafkatest.Kafka4), javaclient.Start(t, kafkatest.Kafka4)}
	for i, topic := range tr.topics() {
		config := map[string]string{"linger.ms": "0", "retry.backoff.ms": "5"}
		if topic == tr.transactional {
			config["transactional.id"] = topic
		}
		loaders[i].Load(t, tr.a.Bootstrap(), config, topic)
	}
	admin := kadm.NewClient(tr.a.Client(t))
	awaitGrowth := func() {
		before, err := admin.ListEndOffsets(t.Context(), tr.topics()...)
		require.NoError(t, errors.Join(err, before.Error()))
		testkit.Await(t, func() error {
			now, err := admin.ListCommittedOffsets(t.Context(), tr.topics()...)
			before.Each(func(o kadm.ListedOffset) {
				if now[o.Topic][o.Partition].Offset < o.Offset+100 {
					err = fmt.Errorf("partition %s-%d has not grown enough", o.Topic, o.Partition)
				}
			})
			return err
		})
	}
	awaitGrowth()
	tr.consume(t, tr.a) // the group commits near the end of the log, and can be ahead of the mirror
	awaitGrowth()
	process := tr.members[0]
	process.Pause()
	awaitGrowth()
	awaitGrowth() // the socket of the suspended mirror may hold a response with the first records
	require.NoError(t, tr.a.Broker(0).Kill())
	process.Resume()
	for _, loader := range loaders {
		require.NoError(t, loader.Kill())
	}
}

func TestJavaGroupProcessesEveryRecordOnceAfterARebuildInEachDirection(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	tr := newTrip(t, kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4))
	tr.startMember(t, "", "causeway", "run", "--name", kafkatest.Name(t, "mirror"))
	active, standby := tr.a, tr.b
	for _, destination := range []string{"b", "a"} {
		tr.produce(t, active)
		tr.consume(t, active, 1, 7, txnRecords, 2*txnRecords)
		tr.awaitMirror()
		report := tr.command(t, "topics", "rebuild", tr.dense, tr.transactional)
		require.Len(t, report.RebuiltTopics(), 2)
		require.Empty(t, report.UniqueRecords)

		tr.awaitReadiness(t)
		require.Equal(t, 1, tr.cutover(t, "promote", "--reverse", "--to", destination).Totals.ExactGroups)
		active, standby = standby, active
	}
	tr.requireEveryRecordOnce(t)
}

func TestJavaGroupSkipsNothingAfterTheSourceIsKilledUnderLoad(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	tr := newTrip(t, kafkatest.Start(t, kafkatest.Options{}), kafkatest.Shared(t, kafkatest.Kafka4))
	tr.startMember(t, "", "causeway", "run", "--name", kafkatest.Name(t, "mirror"))
	tr.produce(t, tr.a)
	tr.consume(t, tr.a, 0, 7, txnRecords, 2*txnRecords)
	tr.awaitMirror()
	onB := kadm.NewClient(tr.b.Client(t))
	testkit.Await(t, func() error {
		offsets, err := committed(t, onB, tr.group)
		if len(offsets[tr.dense])+len(offsets[tr.transactional]) != 2*partitions {
			return fmt.Errorf("the group has the offsets %v on B: %w", offsets, err)
		}
		return nil
	})
	tr.requireRefused(t, status.SourceReachable, "failover")
	tr.killUnderLoad(t)
	cutover := tr.cutover(t, "failover")
	tr.requireRefused(t, status.SourceUnreachable, "failback")
	tr.produce(t, tr.b)
	tr.consume(t, tr.b)
	require.Empty(t, without(tr.stored(t, tr.b), tr.processed), "records on B that the group has skipped")
	tr.produce(t, tr.b) // the group reads these records on A

	require.NoError(t, tr.a.Broker(0).Start(t.Context()))
	// A new producer with the same transactional ID makes the coordinator complete the transaction that was open at the
	// kill. If the broker has omitted its markers, the test aborts it as an operator would.
	tr.java.Produce(t, tr.a.Bootstrap(), map[string]string{"transactional.id": tr.transactional})
	tr.a.AbortHangingTransactions(t, tr.transactional)
	tr.a.AwaitMarkers(t, tr.transactional)
	stranded := without(tr.stored(t, tr.a), tr.stored(t, tr.b))
	require.NotEmpty(t, stranded)
	tr.members[0].API().AwaitBody("/api/v1/status", http.StatusOK, `"code":"stranded_records"`)
	file := filepath.Join(t.TempDir(), "stranded.jsonl")
	report := tr.cutover(t, "failback", "--export-stranded", file)
	require.Equal(t, stranded, exported(t, file))
	tr.requireRanges(t, &cutover, &report, stranded)

	tr.cutover(t, "promote", "--to", "a", "--accept", "group_repeats_records") // the group reads the stranded tail
	tr.consume(t, tr.a)
	a, b := tr.stored(t, tr.a), tr.stored(t, tr.b)
	require.Empty(t, without(b, tr.processed), "records that the group has skipped")
	require.Empty(t, without(b, a), "records of B that are not on A")
	require.Equal(t, stranded, without(a, b))
	for _, records := range [][]javaclient.Record{a, b} {
		require.Len(t, identities(records), len(records), "a cluster has duplicates")
	}
}

// requireRanges requires that the reported ranges contain exactly the stranded records.
func (tr *trip) requireRanges(t *testing.T, cutover, failback *plans.Plan, stranded []javaclient.Record) {
	t.Helper()
	var inRanges []javaclient.Record
	onA := tr.stored(t, tr.a)
	for i, p := range failback.Partitions {
		require.Equal(t, cutover.Partitions[i].SourceOffset, p.SourceOffset)
		before := len(inRanges)
		for _, r := range onA {
			if r.Topic == p.Topic && r.Partition == p.Partition && r.Offset >= int64(p.SourceOffset) && r.Offset < int64(p.SourceEnd) {
				inRanges = append(inRanges, r)
			}
		}
		if p.Topic == tr.dense {
			require.EqualValues(t, len(inRanges)-before, p.Missing)
		}
	}
	require.Equal(t, stranded, inRanges)
}

// identities returns the set of the records, without their offsets.
func identities(records []javaclient.Record) map[javaclient.Record]bool {
	set := map[javaclient.Record]bool{}
	for _, r := range records {
		set[javaclient.Record{Topic: r.Topic, Partition: r.Partition, Value: r.Value}] = true
	}
	return set
}

// without returns the records that are not among the others.
func without(records, others []javaclient.Record) []javaclient.Record {
	known := identities(others)
	return slices.DeleteFunc(slices.Clone(records), func(r javaclient.Record) bool {
		return known[javaclient.Record{Topic: r.Topic, Partition: r.Partition, Value: r.Value}]
	})
}

// exported reads a file of --export-stranded.
func exported(t *testing.T, file string) (all []javaclient.Record) {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	for line := range bytes.Lines(text) {
		var r boundary.GapRecord
		require.NoError(t, json.Unmarshal(line, &r))
		all = append(all, javaclient.Record{Topic: r.Topic, Partition: r.Partition, Offset: int64(r.Offset), Value: string(r.Value)})
	}
	return all
}
