package faults_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// editCheckpoint changes the stored checkpoint of a one-partition topic while the process is stopped. Moving the
// checkpoint past the mirrored records simulates a target that has lost the end of its log.
func editCheckpoint(t *testing.T, m *harness.Process, topic string, change func(*offsets.Checkpoint)) {
	t.Helper()
	s, err := storetest.OpenDir(stateDir(m))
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

// transact writes numbered records in one transaction, which it commits or aborts.
func transact(t *testing.T, k *kafkatest.Cluster, topic string, numbers []int, commit kgo.TransactionEndTry) {
	t.Helper()
	cl := k.Client(t, kgo.DefaultProduceTopic(topic), kgo.TransactionalID(topic))
	require.NoError(t, cl.BeginTransaction())
	for _, n := range numbers {
		require.NoError(t, cl.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprintf("%012d", n))).FirstErr())
	}
	require.NoError(t, cl.EndTransaction(t.Context(), commit))
	k.AwaitMarkers(t, topic)
}

// haltCommand waits until all partitions of a topic have halted with the same command in their reason. It returns the
// arguments of that command.
func haltCommand(t *testing.T, m *harness.Process, topic string, partitions int) []string {
	t.Helper()
	command := regexp.MustCompile("`causeway (partitions reset [^`]*)`")
	halted := m.API().AwaitPartitions(topic, partitions, func(p harness.Partition) bool {
		return p.State == "halted" && command.MatchString(p.Reason)
	})
	args := command.FindStringSubmatch(halted[0].Reason)[1]
	for _, p := range halted {
		require.Equal(t, args, command.FindStringSubmatch(p.Reason)[1])
	}
	return append(strings.Fields(args), "--yes")
}

// With the default policies, a recreated or deleted target topic halts its partitions. The one command in the halt
// reason copies every partition again exactly once, even if the operator runs it twice.
func TestOneCommandCopiesARecreatedTargetAgain(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const recreated, deleted, partitions = "again.recreated", "again.deleted", 3
	topics := []string{recreated, deleted}
	m := mirrorWithin(t, k, strings.Join(topics, ","))
	m.Args[0] = testkit.ShortTimers
	m.Configure(discoverOften) // this is also the interval of the check of idle target topics
	for _, topic := range topics {
		k.CreateTopic(t, topic, partitions, nil)
		k.Load(t, topic, 0, 300)
	}
	m.Start()
	for _, topic := range topics {
		m.API().AwaitCaughtUp(topic)
	}
	k.RecreateTopic(t, recreated+".copy", partitions)
	k.DeleteTopic(t, deleted+".copy")
	for _, topic := range topics {
		command := haltCommand(t, m, topic, partitions)
		k.Load(t, topic, 300, 300)
		for range 2 {
			m.API().CLI(command...).OK(t)
			m.API().AwaitCaughtUp(topic)
		}
		k.Load(t, topic, 600, 300)
		m.API().AwaitCaughtUp(topic)
		k.RequireCopy(t, k, topic, topic+".copy", 900)
	}
	require.Empty(t, m.API().Events("duplicates_possible"))
	m.Stop()
}

// If the target has lost the end of its log, the command in the halt reason appends the lost records exactly once. The
// reset is rejected if the source no longer has the target's last record.
func TestResetCopiesLostRecordsAgain(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const tail, holed, purged = "lost.tail", "lost.holed", "lost.purged"
	topics := []string{tail, holed, purged}
	m := mirrorWithin(t, k, strings.Join(topics, ","))
	m.Args[0] = testkit.ShortTimers
	for _, topic := range []string{tail, purged} {
		k.CreateTopic(t, topic, 1, nil)
		k.Load(t, topic, 0, 100)
	}
	k.CreateTopic(t, holed, 1, nil)
	transact(t, k, holed, ranges([2]int{0, 50}), kgo.TryCommit)
	m.Start()
	for _, topic := range topics {
		m.API().AwaitCaughtUp(topic)
	}
	m.Stop()
	for _, topic := range []string{tail, purged} {
		k.Load(t, topic, 100, 100)
		editCheckpoint(t, m, topic, ahead(60, 60))
	}
	transact(t, k, holed, ranges([2]int{1000, 1010}), kgo.TryAbort)
	transact(t, k, holed, ranges([2]int{50, 70}), kgo.TryCommit)
	editCheckpoint(t, m, holed, ahead(11+21, 20)) // each transaction ends with a transaction marker, which takes one offset
	k.DeleteRecords(t, purged, 120)

	m.Start()
	m.API().CLI(haltCommand(t, m, tail, 1)...).OK(t)
	m.API().CLI(haltCommand(t, m, holed, 1)...).OK(t)
	rejected := m.API().CLI(haltCommand(t, m, purged, 1)...)
	require.Error(t, rejected.Err())
	require.Contains(t, rejected.String(), "--to OFFSET")
	reset(m, purged, "earliest")
	k.Load(t, tail, 200, 10)
	for _, topic := range topics {
		m.API().AwaitCaughtUp(topic)
	}
	m.Stop()
	require.Equal(t, ranges([2]int{0, 210}), numbers(t, k, tail+".copy"))
	require.Equal(t, ranges([2]int{0, 70}), numbers(t, k, holed+".copy"))
	require.Equal(t, ranges([2]int{0, 100}, [2]int{120, 200}), numbers(t, k, purged+".copy"))
}
