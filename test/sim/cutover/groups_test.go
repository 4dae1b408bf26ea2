package cutover

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// joinGroup starts a member of the group that commits nothing, and waits until it has the topic.
func (s *site) joinGroup(topic string, options ...kgo.Opt) (leave func()) {
	s.t.Helper()
	var assigned atomic.Bool
	onAssigned := func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		assigned.CompareAndSwap(false, len(partitions) > 0)
	}
	member := s.Connect(append(options,
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.OnPartitionsAssigned(onAssigned))...)
	testkit.AwaitTrue(s.t, assigned.Load, "the member has no assignment")
	return member.LeaveGroup
}

// commitInTransaction adds an offset of the group to a transaction that writes the topic results.
func (s *site) commitInTransaction(topic string, offset int64) (commit func()) {
	s.t.Helper()
	ctx := s.t.Context()
	producer := s.Connect(kgo.TransactionalID(group), kgo.TransactionTimeout(time.Minute))
	require.NoError(s.t, producer.BeginTransaction())
	require.NoError(s.t, producer.ProduceSync(ctx, &kgo.Record{Topic: "results"}).FirstErr())
	id, epoch, err := producer.ProducerID(ctx)
	require.NoError(s.t, err)

	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: group, ProducerID: id, ProducerEpoch: epoch, Group: group}
	_, err = add.RequestWith(ctx, producer)
	require.NoError(s.t, err)
	send := kmsg.TxnOffsetCommitRequest{TransactionalID: group, ProducerID: id, ProducerEpoch: epoch, Group: group, Generation: -1}
	send.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic:      topic,
		TopicID:    s.fake.TopicInfo(topic).TopicID,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}
	sent, err := send.RequestWith(ctx, producer)
	require.NoError(s.t, err)
	require.Zero(s.t, sent.Topics[0].Partitions[0].ErrorCode)
	return func() { require.NoError(s.t, producer.EndTransaction(ctx, kgo.TryCommit)) }
}

// runWithGroup starts the mirror of a topic with 10 records, of which the group has read 4.
func (w *world) runWithGroup() *process {
	w.t.Helper()
	w.a.create("orders", 1)
	w.a.produce("orders", 10)
	w.a.consume("orders", 4)
	m := w.run()
	m.caughtUp()
	w.b.AwaitCommitted(group, "orders", 0, 4)
	return m
}

func TestPromoteIsRefusedWhileAGroupWouldRepeatRecordsAfterAGap(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.runWithGroup()
		m.failOverEarly()
		w.a.produce("orders", 1)
		w.b.produce("orders", 5)
		w.b.consume("orders", all)
		m.do(cutover.Failback)
		m.refuses(status.GroupRepeatsRecords, request{Kind: cutover.Promote, Reverse: true})

		require.NoError(t, m.AcceptGaps(m.ctx(), m.gaps()))
		m.promoteAndReverse()
		require.Empty(t, w.a.consume("orders", all))
	})
}

func TestGroupThatIsDeletedJustBeforeAPromoteReadsEverythingAgain(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.runWithGroup()
		for _, move := range []struct{ from, to *site }{{w.a, w.b}, {w.b, w.a}} {
			move.to.AwaitCommitted(group, "orders", 0, move.from.committed("orders"))
			_, err := move.from.Admin.DeleteGroup(t.Context(), group)
			require.NoError(t, err)
			m.promoteAndReverse()
			require.Len(t, move.to.consume("orders", all), 10)
		}
	})
}

func TestForcedSyncRemovesAClientsOffsetOfADeletedGroup(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.runWithGroup()
		synced := w.a.committed("orders")
		w.b.AwaitCommitted(group, "orders", 0, synced)
		w.b.Commit(group, "orders", 0, synced+1)
		_, err := w.a.Admin.DeleteGroup(t.Context(), group)
		require.NoError(t, err)

		require.Zero(t, m.command("groups", "sync", group, "--force").Code)
		require.Len(t, w.b.consume("orders", all), 10)
	})
}

func TestShareGroupBlocksARebuild(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.runWithGroup()
		w.b.Connect(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
		testkit.AwaitTrue(t, func() bool {
			listed, err := w.b.Admin.ListGroups(t.Context(), "Stable")
			return err == nil && slices.Contains(listed.Groups(), "workers")
		})
		m.refused(status.StandbyInUse, cutover.Rebuild, "orders")
	})
}

func TestPromoteWaitsForMembersOnTheTarget(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.runWithGroup()
		leave := w.b.joinGroup("orders")
		w.a.consume("orders", all)
		w.a.joinGroup("orders")
		plan := m.begin(request{Kind: cutover.Promote, Reverse: true})
		m.awaitBlocker(plan, status.GroupRepeatsRecords)
		leave()
		plan = m.requireDone(plan)
		require.Equal(t, 1, plan.Totals.ExactGroups)
		require.NotContains(t, codes(plan.Warnings), status.GroupRepeatsRecords)
		require.Empty(t, w.b.consume("orders", all))
	})
}

func TestPromoteWaitsForTheOffsetsOfATransaction(t *testing.T) {
	for name, committed := range map[string]int{"first commit": 0, "later commit": 4} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.topics = "include: [orders]"
				w.a.create("orders", 1)
				w.a.create("results", 1)
				w.a.produce("orders", 10)
				w.a.joinGroup("results")() // unlike Kafka, an embedded cluster creates no group for a pending offset
				w.a.consume("orders", committed)
				m := w.run()
				m.caughtUp()

				commit := w.a.commitInTransaction("orders", 10)
				plan := m.begin(request{Kind: cutover.Promote})
				m.awaitBlocker(plan, status.GroupRepeatsRecords)
				commit()
				m.requireDone(plan)
				require.EqualValues(t, 10, w.b.committed("orders"))
			})
		})
	}
}

func TestGroupThatHasMovedDoesNotBlockAFailover(t *testing.T) {
	for name, running := range map[string]bool{"running": true, "stopped": false} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				m := w.runWithGroup()
				w.a.lose()
				m.awaitStatus(status.StateDegraded, 0, status.SourceUnreachable)
				w.b.produce("orders", 5)
				w.b.consume("orders", all)
				if running {
					w.b.joinGroup("orders")
				}
				plan := m.do(cutover.Failover)
				require.Zero(t, plan.Totals.Skips)
				require.NotContains(t, codes(plan.Warnings), status.GroupSkipsRecords)
				require.EqualValues(t, 15, w.b.committed("orders"))
			})
		})
	}
}

func TestFailoverWarnsOfATrialOnTheTarget(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.runWithGroup()
		w.b.consume("orders", 3)
		plan := m.failOverEarly()
		require.EqualValues(t, 3, plan.Totals.Skips)
		at := slices.Index(codes(plan.Warnings), status.GroupSkipsRecords)
		m.succeed(strings.Fields(plan.Warnings[at].Commands[0])[1:]...)
		require.EqualValues(t, 4, w.b.committed("orders"))
	})
}

func TestGroupOnBothClustersBlocksAFailback(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		m := w.runWithGroup()
		leave := w.a.joinGroup("orders")
		m.failOverEarly()
		w.b.consume("orders", 1)
		plan := m.begin(request{Kind: cutover.Failback})
		m.awaitBlocker(plan, status.GroupOnBothClusters) // the member may still expire
		leave()
		m.requireDone(plan)
		m.awaitProblems()

		leave = w.a.joinGroup("orders")
		m.awaitStatus(status.StateDegraded, 0, status.GroupOnBothClusters)
		leave()
		m.awaitProblems()
	})
}

func TestFailbackIsRefusedIfMembersOnTheOldSourceDoNotExpire(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.runWithGroup()
		w.a.joinGroup("orders", kgo.ServerSideBalancer())
		m.failOverEarly()
		w.b.consume("orders", 1)
		require.Equal(t, planstate.TimedOut, m.finish(m.begin(request{Kind: cutover.Failback, TimeoutSeconds: 45})).State)
		require.Equal(t, planstate.Failed, m.finish(m.begin(request{Kind: cutover.Failback})).State)
		m.refused(status.GroupOnBothClusters, cutover.Failback)
		m.complete(accepting(cutover.Failback, status.GroupOnBothClusters))
	})
}

func TestGroupsAreSyncedAgainAfterTheSourceWasReplaced(t *testing.T) {
	for _, id := range []string{"a", "new-a"} {
		t.Run(id, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				m := w.runWithGroup()
				m.failOverEarly()
				w.a.fake.Close()
				w.startCluster(w.a, kfake.ClusterID(id))
				w.a.Reconnect()
				m.complete(request{Kind: cutover.Failback, Rebuild: true})
				m.promoteAndReverse()

				require.Len(t, w.a.consume("orders", 2), 2)
				w.b.AwaitCommitted(group, "orders", 0, 6)
				m.awaitStatus(status.StateMirroring, 0)
			})
		})
	}
}

func TestGroupIsSyncedWhenTheWaitForANewTopicEnds(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.file = fmt.Sprintf(`clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}}
routes:
  - {name: default, source: a, target: b, topics: {include: [orders]}, sync: {groups: {include: [".*"], interval: 1m}}}
worker: {memory: %s}
`, w.a.address, w.b.address, memory)
		w.a.create("orders", 1)
		w.a.produce("orders", 2)
		w.a.consume("orders", 1)
		slow := w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Topic: "orders", Err: kerr.NotController, Count: -1})
		m := w.run()
		holds(t, func() bool { return m.wait("") != nil }) // the pause between the rounds of group sync grows

		slow.Remove()
		m.succeed("wait")
		require.NotContains(t, m.command("status").Stdout, string(status.GroupNotSynced))
	})
}
