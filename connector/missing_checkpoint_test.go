package connector_test

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// recoveryFixture is a source topic with one partition, its copy, and a state directory that a test can lose or restore.
type recoveryFixture struct {
	t       *testing.T
	k       *kafkatest.Cluster
	part    route.Partition
	state   string
	writer  *kgo.Client
	started time.Time
	step    time.Duration // time between the timestamps of consecutive records

	c      *connector.Connector
	events *events.Log
	stop   func()
}

func newRecovery(t *testing.T, topic string, targetConfig map[string]string) *recoveryFixture {
	t.Helper()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	k.CreateTopic(t, topic, 1, nil)
	k.CreateTopic(t, topic+"-copy", 1, targetConfig)
	return &recoveryFixture{
		t: t, k: k, part: route.Partition{Topic: topic}, state: t.TempDir(), writer: k.Client(t),
		started: time.Now().Add(-time.Hour), step: time.Millisecond,
	}
}

func appendTime() map[string]string {
	return map[string]string{"message.timestamp.type": "LogAppendTime"}
}

func awaitState(t testing.TB, c *connector.Connector, p route.Partition, state status.State) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool { return stateOf(c, p).State == state }, "state of %s", p)
}

// writeTo writes one record for each number in the range [first, end). Records with the same number have the same
// timestamp in every topic.
func (r *recoveryFixture) writeTo(topic string, first, end int) {
	r.t.Helper()
	var records []*kgo.Record
	for i := first; i < end; i++ {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(strconv.Itoa(i)), Timestamp: r.started.Add(time.Duration(i) * r.step)})
	}
	produce(r.t, r.writer, records...)
}

func (r *recoveryFixture) write(first, end int) { r.writeTo(r.part.Topic, first, end) }

func (r *recoveryFixture) start(start string) {
	r.t.Helper()
	store := openDir(r.t, r.state)
	r.c, r.events, r.stop = startWith(r.t, r.k.Bootstrap(), r.k.Bootstrap(), store, func(cfg *connector.Config) { cfg.Start = start })
	r.c.Assignment.Add(r.part)
}

// mirrorOnce writes records, mirrors them and stops.
func (r *recoveryFixture) mirrorOnce(first, end int) {
	r.t.Helper()
	r.write(first, end)
	r.start(connector.StartEarliest)
	caughtUp(r.t, r.c, r.part.Topic)
	r.stop()
}

func (r *recoveryFixture) backup() string {
	r.t.Helper()
	dir := r.t.TempDir()
	require.NoError(r.t, os.CopyFS(dir, os.DirFS(r.state)))
	return dir
}

func (r *recoveryFixture) reset(to string) error {
	return r.c.Commands.Reset(r.t.Context(), r.part, connector.Reset{To: offsetSpec(r.t, to)})
}

func (r *recoveryFixture) targetEnd() int {
	r.t.Helper()
	ends, err := kadm.NewClient(r.writer).ListEndOffsets(r.t.Context(), r.part.Topic+"-copy")
	require.NoError(r.t, err)
	end, _ := ends.Lookup(r.part.Topic+"-copy", 0)
	return int(end.Offset)
}

func (r *recoveryFixture) requireCheckpointMissing(targetEnd int) {
	r.t.Helper()
	testkit.AwaitTrue(r.t, func() bool { return slices.Contains(eventTypes(r.events, r.part), events.CheckpointMissing) })
	require.Equal(r.t, status.StateHalted, stateOf(r.c, r.part).State)
	require.Equal(r.t, targetEnd, r.targetEnd())
}

func (r *recoveryFixture) requireTarget(want []string) {
	r.t.Helper()
	caughtUp(r.t, r.c, r.part.Topic)
	require.Equal(r.t, len(want), r.targetEnd())
	require.Equal(r.t, want, values(r.t, r.k, r.part.Topic, len(want)))
}

// Regression test: an operator restores a checkpoint from a backup and then resets the partition. The reset must choose
// a producer epoch that the target has not seen. Otherwise the worker would mistake the old records of that epoch for
// new copies, and would skip source records.
func TestResetOfARestoredCheckpointLosesNothing(t *testing.T) {
	t.Parallel()
	for _, to := range []string{"200", "target"} {
		t.Run(to, func(t *testing.T) {
			t.Parallel()
			r := newRecovery(t, "restored-"+to, appendTime())
			r.mirrorOnce(0, 100)
			backup := r.backup()
			r.start(connector.StartEarliest)
			require.NoError(t, r.reset("100"))
			r.write(100, 200)
			r.requireTarget(numbers(0, 200))
			r.stop()

			r.state = backup
			r.write(200, 400)
			r.start(connector.StartEarliest)
			require.NoError(t, r.reset(to))
			r.requireTarget(numbers(0, 400))
		})
	}
}

// Regression test: if the state directory is lost, the records must not be copied a second time.
func TestLostStateHaltsUntilTheOperatorDecides(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		target map[string]string
		step   time.Duration
	}{
		"create-time":        {step: time.Millisecond},
		"constant-timestamp": {},
		"append-time":        {target: appendTime(), step: time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRecovery(t, "lost-"+name, tc.target)
			r.step = tc.step
			r.mirrorOnce(0, 100)
			backup := r.backup()
			r.write(100, 150)

			r.state = t.TempDir()
			for _, start := range []string{connector.StartEarliest, connector.StartLatest} { // the second iteration tests that the partition is still halted after a restart
				r.start(start)
				r.requireCheckpointMissing(100)
				r.stop()
			}
			r.start(connector.StartTarget)
			r.requireTarget(numbers(0, 150))
			r.stop()

			r.state = backup // the old checkpoint is fenced, because the partition resumed in a newer producer epoch
			r.start(connector.StartEarliest)
			testkit.AwaitTrue(t, func() bool {
				return strings.HasPrefix(stateOf(r.c, r.part).LastError, takeover.CodeFenced)
			})
			require.False(t, stateOf(r.c, r.part).Copying)
			require.Equal(t, 150, r.targetEnd())
		})
	}
}

func TestLostStateHaltsAfterTheSourceHasDeletedTheCopiedRecords(t *testing.T) {
	t.Parallel()
	r := newRecovery(t, "lost-expired", nil)
	r.mirrorOnce(0, 100)
	r.write(100, 150)
	deleted := kadm.Offsets{}
	deleted.AddOffset(r.part.Topic, 0, 120, -1)
	_, err := kadm.NewClient(r.writer).DeleteRecords(t.Context(), deleted)
	require.NoError(t, err)

	r.state = t.TempDir()
	for _, start := range []string{connector.StartEarliest, connector.StartTarget} {
		r.start(start)
		r.requireCheckpointMissing(100)
		r.stop()
	}
	r.start(connector.StartEarliest)
	var unmatched *recovery.NoMatchError
	require.ErrorAs(t, r.reset("target"), &unmatched)
	require.NoError(t, r.reset("earliest"))
	r.requireTarget(append(numbers(0, 100), numbers(120, 150)...))
}

// Regression test: with `start: latest`, an idle partition must not skip the records that arrive after its checkpoint
// is lost.
func TestLostStateHaltsAnIdlePartitionThatWouldSkipRecords(t *testing.T) {
	t.Parallel()
	r := newRecovery(t, "lost-idle", nil)
	r.start(connector.StartLatest)
	awaitState(t, r.c, r.part, status.StateMirroring)
	r.stop()
	r.write(0, 10)

	r.state = t.TempDir()
	r.start(connector.StartLatest)
	r.requireCheckpointMissing(0)
	require.NoError(t, r.reset("target"))
	r.requireTarget(numbers(0, 10))
}

func TestStartTargetHaltsIfTheMatchIsAmbiguous(t *testing.T) {
	t.Parallel()
	t.Run("two equal records", func(t *testing.T) {
		t.Parallel()
		r := newRecovery(t, "ambiguous-twice", appendTime())
		r.mirrorOnce(0, 10)
		r.write(5, 20)
		r.state = t.TempDir()
		r.start(connector.StartTarget)
		r.requireCheckpointMissing(10)
	})
	t.Run("only a newer equal record", func(t *testing.T) {
		t.Parallel()
		r := newRecovery(t, "ambiguous-newer", appendTime())
		r.writeTo(r.part.Topic+"-copy", 0, 10) // the source no longer has these records
		r.write(10, 20)
		r.write(9, 10)
		r.start(connector.StartTarget)
		r.requireCheckpointMissing(10)
	})
}

func TestCopyOfAnotherMirrorIsContinuedAndNeverRepeated(t *testing.T) {
	t.Parallel()
	r := newRecovery(t, "other-mirror", nil)
	r.write(0, 150)
	r.writeTo(r.part.Topic+"-copy", 0, 100)
	r.start(connector.StartEarliest)
	r.requireCheckpointMissing(100)
	r.stop()
	r.start(connector.StartTarget)
	r.requireTarget(numbers(0, 150))
}

// Regression test: retention empties idle partitions on both clusters, and they must not halt when Causeway replaces
// another mirror.
func TestStartTargetContinuesAPartitionThatIsEmptyOnBothClusters(t *testing.T) {
	t.Parallel()
	r := newRecovery(t, "other-mirror-expired", nil)
	deleted := kadm.Offsets{}
	for _, topic := range []string{r.part.Topic, r.part.Topic + "-copy"} {
		r.writeTo(topic, 0, 10)
		deleted.AddOffset(topic, 0, 10, -1)
	}
	_, err := kadm.NewClient(r.writer).DeleteRecords(t.Context(), deleted)
	require.NoError(t, err)
	r.start(connector.StartTarget)
	awaitState(t, r.c, r.part, status.StateMirroring)
	r.write(10, 20)
	caughtUp(t, r.c, r.part.Topic)
	require.Equal(t, numbers(10, 20), values(t, r.k, r.part.Topic, 10))
}

func TestUnrelatedRecordsOnTheTargetDoNotHaltANewPartition(t *testing.T) {
	t.Parallel()
	r := newRecovery(t, "unrelated", nil)
	r.write(0, 50)
	r.writeTo(r.part.Topic+"-copy", 1000, 1010)
	r.start(connector.StartEarliest)
	r.requireTarget(append(numbers(1000, 1010), numbers(0, 50)...))
	require.NotContains(t, eventTypes(r.events, r.part), events.CheckpointMissing)
	require.True(t, slices.ContainsFunc(r.events.Since(0), func(e events.Event) bool { return e.Type == events.DuplicatesPossible }))
}

// Regression test: the search for the target's last record must continue past the last stable offset. Otherwise the
// records after an open transaction would be copied again.
func TestStartTargetSeesRecordsAfterAnOpenTransactionOnTheTarget(t *testing.T) {
	t.Parallel()
	r := newRecovery(t, "open-on-target", nil)
	r.mirrorOnce(0, 100)
	open := r.k.Client(t, kgo.TransactionalID(r.part.Topic), kgo.TransactionTimeout(5*time.Minute))
	require.NoError(t, open.BeginTransaction())
	produce(t, open, &kgo.Record{Topic: r.part.Topic + "-copy", Value: []byte("open")})
	r.mirrorOnce(100, 200)

	r.state = t.TempDir()
	r.write(200, 250)
	r.start(connector.StartTarget)
	caughtUp(t, r.c, r.part.Topic)
	require.Equal(t, 250+1, r.targetEnd())
}

// The source log is empty, so its end is the only offset at which the partition can resume.
func TestStartTargetResumesAnIdlePartitionWhoseSourceRecordsWereDeleted(t *testing.T) {
	t.Parallel()
	filled := func(topic string) *recoveryFixture {
		r := newRecovery(t, topic, nil)
		r.write(0, 10)
		return r
	}
	emptyAndStart := func(r *recoveryFixture) {
		deleted := kadm.Offsets{}
		deleted.AddOffset(r.part.Topic, 0, 10, -1)
		_, err := kadm.NewClient(r.writer).DeleteRecords(t.Context(), deleted)
		require.NoError(t, err)
		r.state = t.TempDir()
		r.start(connector.StartTarget)
	}
	r := filled("emptied-idle")
	r.writeTo(r.part.Topic+"-copy", 0, 10)
	emptyAndStart(r)
	testkit.AwaitTrue(t, func() bool {
		return slices.Contains([]status.State{status.StateMirroring, status.StateHalted}, stateOf(r.c, r.part).State)
	})
	require.Equal(t, status.StateMirroring, stateOf(r.c, r.part).State)
	r.write(10, 15)
	r.requireTarget(numbers(0, 15))

	promoted := filled("emptied-promoted")
	promoted.mirrorOnce(10, 10)
	promoted.writeTo(promoted.part.Topic+"-copy", 100, 101)
	emptyAndStart(promoted)
	promoted.requireCheckpointMissing(11)
}
