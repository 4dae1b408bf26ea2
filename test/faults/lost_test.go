package faults_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/offsets/bolt"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// editCheckpoint changes the stored checkpoint of a one-partition topic while the process is stopped. Moving the
// checkpoint past the mirrored records simulates a target that has lost the end of its log.
func (m *mirrorProcess) editCheckpoint(t *testing.T, topic string, change func(*offsets.Checkpoint)) {
	t.Helper()
	s, err := bolt.Open(m.state())
	require.NoError(t, err)
	defer s.Close()
	key := route.Partition{Topic: topic}
	known, err := s.Load(t.Context(), []route.Partition{key})
	require.NoError(t, err)
	at := known[key]
	change(&at)
	require.NoError(t, s.Save(t.Context(), []offsets.Checkpoint{at}))
}

// ahead returns a function that advances a checkpoint by the given number of source offsets and the given number of
// mirrored records.
func ahead(positions route.Offset, records int32) func(*offsets.Checkpoint) {
	return func(at *offsets.Checkpoint) {
		at.SourceOffset, at.LeaderEpoch = at.SourceOffset+positions, -1
		at.Sequence, at.TargetOffset = offsets.Plus(at.Sequence, records), at.TargetOffset+route.Offset(records)
	}
}

// awaitRange waits for an event of the given type that reports exactly the given offset range of a topic.
func (m *mirrorProcess) awaitRange(t *testing.T, kind, topic string, first, last int64) {
	t.Helper()
	require.Eventually(t, func() bool {
		return slices.ContainsFunc(m.events(t, kind), func(e apiEvent) bool {
			return e.Topic == topic && e.FirstOffset != nil && e.LastOffset != nil && *e.FirstOffset == first && *e.LastOffset == last
		})
	}, catchUpTimeout, 50*time.Millisecond, "no %s event for topic %s and offsets %d to %d", kind, topic, first, last)
}

// transact writes numbered records in one transaction, which it commits or aborts.
func transact(t *testing.T, k *kafkatest.Cluster, topic string, numbers []int, commit kgo.TransactionEndTry) {
	t.Helper()
	cl := k.Client(t, kgo.DefaultProduceTopic(topic), kgo.TransactionalID(topic))
	require.NoError(t, cl.BeginTransaction())
	for _, n := range numbers {
		require.NoError(t, cl.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprintf("%012d", n))).FirstErr())
	}
	require.NoError(t, cl.EndTransaction(t.Context(), commit))
}

// TestLostRecordsAreSentAgainByPolicy tests target_lost: resend. The mirror appends the lost records again exactly
// once, and does not resend records that the target still has. Lost records that the source has deleted are reported as
// a gap. If the first lost record cannot be determined, the partition halts.
func TestLostRecordsAreSentAgainByPolicy(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const tail, holed, purged, recreated, unclear = "lost.tail", "lost.holed", "lost.purged", "lost.anew", "lost.unclear"
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), strings.Join([]string{tail, holed, purged, recreated, unclear}, ","), "--rename", "{topic}.copy")...)
	m.program = programWithShortTimers
	m.args = append(m.args, "--config", m.file(t, "route: {on: {target_lost: resend}}\n"))
	for _, topic := range []string{tail, purged, recreated, unclear} {
		k.CreateTopic(t, topic, 1, nil)
		load(t, k, topic, 0, 100)
	}
	k.CreateTopic(t, holed, 1, nil)
	transact(t, k, holed, ranges([2]int{0, 50}), kgo.TryCommit)
	m.start(t)
	for _, topic := range []string{tail, holed, purged, recreated, unclear} {
		m.caughtUp(t, topic)
	}
	m.stop(t)
	for _, topic := range []string{tail, purged, recreated, unclear} {
		load(t, k, topic, 100, 100)
	}
	transact(t, k, holed, ranges([2]int{1000, 1010}), kgo.TryAbort)
	transact(t, k, holed, ranges([2]int{50, 70}), kgo.TryCommit)
	m.editCheckpoint(t, tail, ahead(60, 60))
	m.editCheckpoint(t, holed, ahead(11+21, 20)) // each transaction ends with a transaction marker, which takes one offset
	m.editCheckpoint(t, purged, ahead(60, 60))
	m.editCheckpoint(t, unclear, ahead(60, 70)) // simulates the removal of ten already mirrored records from the source
	k.RecreateTopic(t, recreated+".copy", 1)
	var before kadm.Offsets
	before.AddOffset(purged, 0, 120, -1)
	_, err := kadm.NewClient(k.Client(t)).DeleteRecords(t.Context(), before)
	require.NoError(t, err)

	m.start(t)
	m.awaitRange(t, "target_changed", recreated, 0, 99)
	// Kill the mirror after it has decided to resend the lost records. It may or may not have stored the new checkpoint
	// yet.
	m.kill(t)
	m.start(t)
	for topic, want := range map[string][2]int64{tail: {100, 159}, holed: {62, 82}, purged: {100, 159}} {
		m.awaitRange(t, "target_changed", topic, want[0], want[1])
	}
	m.awaitRange(t, "source_truncated", purged, 100, 119)
	for _, topic := range []string{tail, holed, purged, recreated} {
		m.caughtUp(t, topic)
	}
	m.awaitEvent(t, "partition_halted", unclear, startTimeout)
	require.Eventually(t, func() bool {
		p := m.partitions(t, unclear)
		return len(p) == 1 && p[0].State == "halted"
	}, 20*time.Second, 50*time.Millisecond)
	require.EqualValues(t, 100, recordsOf(t, k, unclear+".copy"))
	m.reset(t, unclear, "100")
	m.caughtUp(t, unclear)
	load(t, k, tail, 200, 10)
	m.caughtUp(t, tail)
	m.stop(t)
	require.Equal(t, ranges([2]int{0, 210}), numbers(t, k, tail+".copy", 210))
	require.Equal(t, ranges([2]int{0, 70}), numbers(t, k, holed+".copy", 70))
	require.Equal(t, ranges([2]int{0, 100}, [2]int{120, 200}), numbers(t, k, purged+".copy", 180))
	require.Equal(t, ranges([2]int{0, 200}), numbers(t, k, recreated+".copy", 200))
	require.Equal(t, ranges([2]int{0, 200}), numbers(t, k, unclear+".copy", 200))
}
