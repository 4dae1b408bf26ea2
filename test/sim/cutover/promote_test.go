package cutover

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestPromotedTopicIsNeverMirroredAgain(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = `include: [orders, other]`
		w.a.create("orders", 2)
		w.a.create("other", 1)
		written := w.a.transact("orders")
		read := w.a.consume("orders", 4)
		m := w.run()
		m.caughtUp()
		var backup state.Snapshot
		require.NoError(t, m.Get(m.ctx(), "/api/v1/backup", nil, &backup))

		dry, err := m.request(request{Kind: cutover.Promote, Topics: []string{"ord.*"}, DryRun: true})
		require.NoError(t, err)
		require.Equal(t, planstate.Planned, dry.State)
		m.awaitStatus(status.StateMirroring, 0)
		plan := m.do(cutover.Promote, "ord.*")
		require.Equal(t, []cutover.Partition{
			{Topic: "orders", TargetTopic: "orders", SourceOffset: 12, TargetOffset: 6, SourceEnd: 12},
			{Topic: "orders", Partition: 1, TargetTopic: "orders", TargetPartition: 1},
		}, plan.Partitions)
		require.Equal(t, plan.Partitions, dry.Partitions)
		totals := cutover.Totals{Topics: 1, Partitions: 2, Groups: 1, ExactGroups: 1, RecoveryPoint: plan.Totals.RecoveryPoint}
		require.Equal(t, totals, plan.Totals)
		require.NotZero(t, plan.Totals.RecoveryPoint)
		require.Empty(t, plan.Warnings)
		require.Equal(t, written, append(read, w.b.consume("orders", all)...))
		plan.Unchanged = true
		repeated := m.do(cutover.Promote, "orders")
		plan.Summary = repeated.Summary
		require.Equal(t, plan, repeated, "the second command does nothing")
		require.Equal(t, 1, m.count(events.TopicPromoted))
		m.awaitStatus(status.StateMirroring, 2)
		m.caughtUp()
		testkit.Await(t, func() error { return m.wait("orders") })
		m.requireNoSurprise()

		require.Equal(t, "invalid", codeOf(m.post("topics", map[string]string{"topic": "orders"})))
		require.Equal(t, "invalid", codeOf(m.post("topics/orders/resume", nil)))
		require.NoError(t, m.post("restore", backup))
		late := w.a.produce("orders", 2)
		m.awaitEvent(events.SourceWrittenAfterCutover)
		require.Error(t, m.wait("orders"), "the target lacks records")
		require.Equal(t, late, m.stranded("orders"))

		// The exclusion is lost, and the state moves to another backend.
		m.Stop()
		state := coordinationtest.OpenStore(t, filepath.Join(w.directory(), "state"))
		require.NoError(t, state.Update(t.Context(), []string{"routes/default/excluded/orders"}, func(string, []byte) ([]byte, error) { return nil, nil }))
		require.NoError(t, state.Close())
		from := w.configFile()
		w.extra = "coordination: {backend: kafka}"
		w.causeway("state", "migrate", "--from", from, "--to", w.configFile()).OK(t)
		m = w.run()
		w.b.AwaitValues("other", w.a.produce("other", 1))
		m.awaitStatus(status.StateDegraded, 2, status.SourceWrittenAfterCutover, status.StrandedRecords)
		require.Equal(t, written, w.b.Values("orders"))
		require.Error(t, m.wait("orders"))
		again := m.do(cutover.Promote, "orders")
		require.Equal(t, plan.Partitions, again.Partitions)
		require.Equal(t, []status.Code{status.SourceWrittenAfterCutover}, codes(again.Warnings))
	})
}

func TestPromoteTimesOutWhileProducersWrite(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 2)
		m := w.run()
		m.caughtUp()
		stop := w.a.keepProducing("orders")
		plan, err := m.request(request{Kind: cutover.Promote, TimeoutSeconds: 3})
		require.NoError(t, err)
		plan = m.finish(plan)
		require.Equal(t, planstate.TimedOut, plan.State)
		require.Equal(t, status.SourceStillWritten, plan.Blockers[0].Code)
		require.Equal(t, []string{"orders-0"}, plan.Blockers[0].Subjects)

		plan, err = m.request(request{Kind: cutover.Promote})
		require.NoError(t, err)
		again, err := m.request(request{Kind: cutover.Promote})
		require.NoError(t, err)
		require.Equal(t, plan.ID, again.ID)
		plan, err = m.CancelCutover(m.ctx(), plan.ID)
		require.NoError(t, err)
		require.Equal(t, planstate.Canceled, plan.State)
		stop()
		w.a.produce("orders", 1)
		w.b.AwaitValues("orders", w.a.Values("orders"))
		m.awaitStatus(status.StateMirroring, 0)
	})
}

func TestRepeatedPromoteAppliesANewTimeout(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		m := w.run()
		m.caughtUp()
		defer w.a.keepProducing("orders")()
		first := m.begin(request{Kind: cutover.Promote, TimeoutSeconds: 3600})
		require.False(t, first.Joined)
		m.awaitBlocker(first, status.SourceStillWritten)

		for _, unchanged := range []request{{TimeoutSeconds: 3600}, {}, {TimeoutSeconds: 1, DryRun: true}} {
			unchanged.Kind = cutover.Promote
			again := m.begin(unchanged)
			require.True(t, again.Joined)
			require.Equal(t, first.Deadline, again.Deadline)
		}
		longer := m.begin(request{Kind: cutover.Promote, TimeoutSeconds: 7200})
		require.Greater(t, longer.Deadline.Sub(first.Deadline), time.Hour)

		shorter := m.command("promote", "--timeout", "5s", "--yes")
		require.Contains(t, shorter.Stderr, "Joined the promote "+first.ID)
		ended, err := m.Cutover(m.ctx(), first.ID)
		require.NoError(t, err)
		require.Equal(t, planstate.TimedOut, ended.State)
	})
}

func TestPromoteWaitsUntilTheTargetHasEveryRecord(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		m := w.run()
		m.caughtUp()
		rejecting := w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: -1})
		written := w.a.produce("orders", 3)
		plan := m.finish(m.begin(request{Kind: cutover.Promote, TimeoutSeconds: 5}))
		require.Equal(t, planstate.TimedOut, plan.State)
		require.Equal(t, []status.Code{status.Lagging}, codes(plan.Blockers))

		rejecting.Remove()
		m.do(cutover.Promote)
		require.Equal(t, written, w.b.Values("orders"))
	})
}

func TestUnsafeCutoversAreRefused(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		for _, topic := range []string{"open", "paused", "halted", "fine"} {
			w.a.create(topic, 1)
			w.a.produce(topic, 1)
		}
		m := w.run()
		m.caughtUp()
		_, err := m.request(request{Kind: cutover.Promote, Topics: []string{"fine", "tpyo"}})
		require.Equal(t, "invalid", codeOf(err))
		m.refused(status.SourceReachable, cutover.Failover, "fine")
		m.refused(status.NotPromoted, cutover.Failback)
		w.a.begin("open", 1)
		m.refused(status.OpenTransaction, cutover.Promote, "open")
		require.NoError(t, m.post("topics/paused/pause", nil))
		awaitState(m, "paused", status.StatePaused)
		unmirrored := w.a.produce("paused", 1)
		m.refused(status.PartitionPaused, cutover.Promote, "paused")
		_, err = w.b.Admin.DeleteTopic(t.Context(), "halted")
		require.NoError(t, err)
		w.b.create("halted", 1)
		w.a.produce("halted", 1)
		m.refused(status.PartitionHalted, cutover.Promote, "halted")

		plan, err := m.request(request{Kind: cutover.Failover, Topics: []string{"paused"}, Accept: status.Accepted{status.RiskSourceReachable}})
		require.NoError(t, err)
		plan = m.finish(plan)
		require.EqualValues(t, 1, plan.Totals.Missing)
		require.Contains(t, codes(plan.Warnings), status.StrandedRecords)
		require.Equal(t, unmirrored, m.stranded("paused"))

		w.a.lose()
		m.refused(status.SourceUnreachable, cutover.Promote, "fine")
		m.refused(status.SourceUnreachable, cutover.Failback, "paused")
		w.a.restore()
		testkit.Await(t, func() error { _, err := w.a.Admin.DeleteTopic(t.Context(), "paused"); return err })
		w.a.create("paused", 1)
		m.refused(status.TopicRebuilt, cutover.Failback, "paused")
	})
}

func awaitState(p *process, topic string, want status.State) {
	p.t.Helper()
	testkit.Await(p.t, func() error {
		var got api.Topic
		err := p.Get(p.ctx(), "/api/v1/topics/"+topic, nil, &got)
		if err == nil && got.States[want] != got.PartitionCount {
			err = fmt.Errorf("topic %s has the states %v", topic, got.States)
		}
		return err
	})
}

func TestPromoteWaitsForAGroupThatIsStillReading(t *testing.T) {
	simulate(t, checkPromoteWaitsForAGroup)
}

// The target ends with a marker too, which the group never reads.
func TestPromoteWithIdenticalOffsetsWaitsOnlyForUnreadRecords(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = preserveOffsets
		checkPromoteWaitsForAGroup(t, w)
	})
}

func checkPromoteWaitsForAGroup(t *testing.T, w *world) {
	w.a.create("orders", 1)
	w.a.transact("orders")
	w.a.consume("orders", 1)
	consumer := w.a.Connect(kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var records []*kgo.Record
	for len(records) < 5 {
		records = append(records, consumer.PollFetches(t.Context()).Records()...)
	}
	m := w.run()
	m.caughtUp()
	plan, err := m.request(request{Kind: cutover.Promote})
	require.NoError(t, err)
	m.awaitBlocker(plan, status.GroupActive)
	require.NoError(t, consumer.CommitRecords(t.Context(), records...))
	require.Equal(t, planstate.Done, m.finish(plan).State)
	require.Empty(t, w.b.consume("orders", all))
	m.awaitStatus(status.StatePromoted, 1)
	m.awaitProbe("/readyz")
	m.caughtUp()
}

func TestReadinessShowsWhatAFailoverWouldLose(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 5)
		w.a.consume("orders", 2)
		m := w.run()
		awaitReadiness := func(ok func(r *cutover.Readiness) bool) (r cutover.Readiness) {
			testkit.Await(t, func() (err error) {
				if r, err = m.Readiness(m.ctx(), nil); err == nil && !ok(&r) {
					err = fmt.Errorf("the readiness is %+v", r)
				}
				return err
			})
			return r
		}
		awaitReadiness(func(r *cutover.Readiness) bool {
			return r.Failover == status.Ready && r.Ready && r.FailoverPossible && r.Totals.Missing == 0 && !r.Totals.RecoveryPoint.IsZero() && r.Totals.ExactGroups == 1
		})
		require.NoError(t, m.post("topics/orders/pause", nil))
		awaitState(m, "orders", status.StatePaused)
		w.a.produce("orders", 3)
		w.a.consume("orders", all)
		r := awaitReadiness(func(r *cutover.Readiness) bool { return len(r.Groups) == 1 && r.Totals.Missing > 0 })
		require.EqualValues(t, 3, r.Totals.Missing)
		require.Equal(t, status.NotReady, r.Failover)
		require.Contains(t, conditionCodes(r.Problems), status.PartitionPaused)
		// The readiness reads the source itself, and the failover knows only what the worker has seen.
		m.awaitVerdict(m.Route, func(s *api.Status) bool { return s.Route.LagRecords == 3 })
		w.a.lose()
		awaitReadiness(func(r *cutover.Readiness) bool {
			return !r.Ready && r.FailoverPossible && !r.SourceReachable && r.Totals.Missing == -1
		})
		totals := m.do(cutover.Failover).Totals
		require.EqualValues(t, -1, totals.Missing, "the source may have grown since it last responded")
		require.EqualValues(t, 3, totals.MissingAtLeast)
	})
}

func TestStatusDuringAnOutageSaysWhetherAFailoverSucceeds(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 5)
		m := w.run()
		m.caughtUp()
		m.awaitStatus(status.StateMirroring, 0)
		w.a.lose()
		verdict := m.awaitStatus(status.StateDegraded, 0, status.SourceUnreachable)
		require.Equal(t, status.ReadyWithLimits, verdict.Failover)
		require.True(t, verdict.FailoverPossible)

		w.b.lose()
		require.False(t, m.awaitStatus(status.StateDegraded, 0, status.TargetUnreachable, status.SourceUnreachable).FailoverPossible)
		m.refused(status.TargetUnreachable, cutover.Failover)
	})
}

func TestFailoverIsRefusedIfOnlyTheLeaderHasLostTheSource(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.extra = "coordination: {backend: kafka, session_timeout: 6s}"
		w.a.create("orders", 2)
		w.a.produce("orders", 5)
		leader := w.run()
		leader.caughtUp()
		other := w.run()
		awaitOutage := func(processes int) {
			other.awaitVerdict(other.Route, func(s *api.Status) bool {
				c, found := status.Find(s.Route.Conditions, status.SourceUnreachable)
				return found && len(c.Workers) == processes
			})
		}
		w.bed.Network.Set(leader.host, w.a.name, simulation.Refused)
		awaitOutage(1)
		other.refused(status.SourceReachable, cutover.Failover)

		w.a.lose()
		awaitOutage(0)
		other.do(cutover.Failover)
	})
}

func TestOfflinePartitionDelaysOnlyItsTopic(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.create("broken", 2)
		for _, topic := range []string{"orders", "broken"} { // the group must not tie the topics together
			w.a.produce(topic, 2)
			w.a.consume(topic, 1)
		}
		m := w.run()
		m.caughtUp()
		restore := w.a.takeOffline("broken", 1)
		plan := m.begin(request{Kind: cutover.Promote, DryRun: true})
		require.Contains(t, codes(plan.Warnings), status.SourcePartitionOffline)
		restore()

		restore = w.b.takeOffline("broken", 1)
		req := accepting(cutover.Failover, status.SourceReachable)
		req.TimeoutSeconds, req.DryRun = 1, true
		require.Contains(t, codes(m.begin(req).Warnings), status.TargetPartitionOffline)
		req.DryRun = false
		plan = m.finish(m.begin(req))
		require.Equal(t, planstate.TimedOut, plan.State)
		require.Equal(t, []string{"broken"}, plan.Remaining)
		require.Equal(t, []string{"broken-1"}, plan.Blockers[0].Subjects)
		require.Equal(t, 1, m.count(events.TopicPromoted))

		restore()
		require.Equal(t, []string{"broken"}, m.failOverEarly().Topics)
		m.awaitStatus(status.StatePromoted, 3, status.FailedOver)
	})
}

func TestGroupThatWouldSkipRecordsBlocksAPromoteUntilItIsRepaired(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		written := w.a.produce("orders", 10)
		read := w.a.consume("orders", 2)
		m := w.run()
		w.b.AwaitCommitted(group, "orders", 0, 2)
		w.b.AwaitValues("orders", written)
		w.b.consume("orders", 7) // a trial of the consumer on the standby
		m.refused(status.GroupSkipsRecords, cutover.Promote)
		require.EqualValues(t, 7, m.begin(request{Kind: cutover.Promote, DryRun: true}).Totals.Skips)
		m.succeed("groups", "sync", group, "--force")

		w.a.Commit("unselected", "orders", 0, 1)
		m.refused(status.IdleGroupNotSelected, cutover.Promote)
		m.complete(accepting(cutover.Promote, status.IdleGroupNotSelected))
		require.Equal(t, written, append(read, w.b.consume("orders", all)...))
	})
}
