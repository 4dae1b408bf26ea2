package cutover

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// leaveOpen begins a transaction in the topic orders.
func (s *site) leaveOpen(transactionalID string) *kgo.Client {
	s.t.Helper()
	client := s.Connect(kgo.TransactionalID(transactionalID), kgo.TransactionTimeout(10*time.Minute))
	require.NoError(s.t, client.BeginTransaction())
	require.NoError(s.t, client.ProduceSync(s.t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	return client
}

func TestHostileClientLosesOnlyItsOwnTransactions(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = "preserve_offsets: true"
		w.topics = "include: [orders]"
		m, g := w.withGateway()
		w.a.create("unrelated", 1)
		unrelated := w.a.Connect(kgo.TransactionalID("unrelated"))
		require.NoError(t, unrelated.BeginTransaction())
		record := &kgo.Record{Topic: "unrelated"}
		require.NoError(t, unrelated.ProduceSync(t.Context(), record).FirstErr())
		var held time.Time // polling could miss the last phase
		g.follows(func(phase clientswitch.Phase, r *clientswitch.Report) {
			if phase == clientswitch.HoldAll && held.IsZero() {
				held = time.Now()
			}
			r.Members = []clientswitch.Member{{Group: "stubborn", ID: "m"}}
			r.Transactions = []clientswitch.Transaction{{ID: record.ProducerID, Epoch: int16(r.Number)}}
		})
		want := w.a.Values("orders")
		early := w.a.leaveOpen("early")
		want = append(want, w.a.produce("orders", 2)...)

		began := time.Now()
		plan := m.begin(accepting(cutover.Promote, status.OpenTransaction, status.GroupKeepsPartitions))
		g.holds(clientswitch.HoldGroups)
		w.a.leaveOpen("late")
		values, end := w.a.begin("orders", 2)
		g.awaits(func(d *clientswitch.Directive) bool { return d.Hold != nil && len(d.Hold.Finishing) > 0 })
		end(kgo.TryCommit)
		g.forwardsTo("b", 1)
		require.Less(t, time.Since(held), 2*time.Second)
		require.Less(t, time.Since(began), 9*time.Second)

		var aborted []string
		for _, warning := range m.requireDone(plan).Warnings {
			if warning.Code == status.OpenTransaction {
				aborted = append(aborted, warning.Subjects...)
			}
		}
		require.Equal(t, []string{"early", "late"}, aborted)
		require.Equal(t, slices.Concat(want, values), w.b.Values("orders"))
		require.NoError(t, unrelated.EndTransaction(t.Context(), kgo.TryCommit))
		require.Error(t, early.EndTransaction(t.Context(), kgo.TryCommit))
	})
}

func TestHostileClientsTransactionIsNeverSkipped(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		producer := w.a.leaveOpen("open")
		blocked := func(accepted ...status.Code) {
			req := accepting(cutover.Promote, accepted...)
			req.TimeoutSeconds = 3
			plan := m.finish(m.begin(req))
			require.Equal(t, planstate.TimedOut, plan.State)
			require.Equal(t, status.OpenTransaction, plan.Blockers[0].Code)
			require.Equal(t, len(accepted) == 0, plan.Blockers[0].Acceptable)
		}
		blocked()
		denied := kerr.TransactionalIDAuthorizationFailed
		w.a.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: denied, Count: -1})
		blocked(status.OpenTransaction)

		require.Zero(t, g.awaits(func(*clientswitch.Directive) bool { return true }).Revision)
		require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	})
}

func TestHostileClientNeedsOnlyTheCommandOfTheFirstRefusal(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = "preserve_offsets: true"
		w.topics = "include: [orders]"
		m, g := w.withGateway()
		w.a.create("unmirrored", 1)
		defer w.a.joinGroup("orders")()
		w.a.leaveOpen("open")
		w.a.produce("orders", 2)
		m.awaitCondition(status.TransactionStalled, true)
		require.Equal(t, 1, m.command("promote", "--dry-run", "--accept", "clients_left_behind").Code)

		timedOut := m.command("promote", "--yes", "--timeout", "5s")
		require.Contains(t, timedOut.Stderr, "--accept clients_left_behind,group_repeats_records,open_transaction ")

		g.serves(clientswitch.Client{Produces: []string{"unmirrored"}})
		const needed = "clients_left_behind,group_repeats_records,open_transaction,partial_move"
		require.Contains(t, m.command("promote", "--yes").Stderr, "--accept "+needed+" ")
		m.succeed("promote", "--yes", "--timeout", "20s", "--accept", needed)
		require.Equal(t, w.a.Values("orders"), w.b.Values("orders"))
	})
}

func TestHostileClientsPendingOffsetsNeedNoSecondCode(t *testing.T) {
	for name, ends := range map[string]bool{"left open": false, "late marker": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.topics = "include: [orders]"
				m, g := w.withGateway()
				w.a.create("results", 1)
				w.a.consume("orders", 1)
				commit := w.a.commitInTransaction("orders", 3)

				g.stalls(clientswitch.HoldAll)
				plan := m.begin(accepting(cutover.Promote, status.OpenTransaction))
				g.holds(clientswitch.HoldAll)
				testkit.Sleep(t.Context(), 2*time.Second) // a late gateway must not use up the wait for the marker
				g.follows(nil)
				held := time.Now()
				want := int64(1)
				if ends {
					m.awaitBlocker(plan, status.GroupRepeatsRecords)
					commit()
					want = 3
				}
				plan = m.requireDone(plan)
				require.Less(t, time.Since(held), 2*time.Second)
				require.Equal(t, want, w.b.committed("orders"))
				require.Equal(t, ends, plan.Totals.ExactGroups == 1)
				require.Equal(t, !ends, slices.Contains(codes(plan.Warnings), status.GroupRepeatsRecords))
			})
		})
	}
}

func TestHostileClientWithoutAGatewayCanBeLeftBehind(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		w.a.fake.ControlKey(int16(kmsg.DescribeProducers), func(kmsg.Request) (kmsg.Response, error, bool) {
			w.a.fake.SleepControl(func() { backoff.Sleep(t.Context(), 50*time.Millisecond) }) // the log grows in each attempt
			return nil, nil, false
		})
		stop := w.a.keepProducing("orders")
		g.stalls(clientswitch.HoldAll)
		plan := m.begin(accepting(cutover.Promote, status.GatewayBypassed))
		g.holds(clientswitch.HoldAll)
		acknowledged := w.a.EndOffsets("orders")[0]
		g.follows(nil)
		m.requireDone(plan)
		stop()

		topic := g.forwardsTo("b", 1).Topics["orders"]
		require.GreaterOrEqual(t, int64(topic.Offsets[0]), acknowledged)
		require.Less(t, int64(topic.Sequences[0].Last), int64(topic.Offsets[0]), "the batch may not be mirrored")
	})
}

func TestHostileClientThatCreatesTopicsDoesNotDelayASwitch(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = `include: ["orders.*"]`
		m, g := w.withGateway()
		ctx, hold := context.WithCancel(t.Context())
		defer hold()
		g.follows(func(phase clientswitch.Phase, _ *clientswitch.Report) {
			if phase == clientswitch.HoldAll {
				hold()
			}
		})
		var creating sync.WaitGroup
		created := 0
		creating.Go(func() {
			for ; created < 150 && backoff.Sleep(ctx, 20*time.Millisecond); created++ {
				_, _ = kadm.NewClient(w.a.Client).CreateTopic(t.Context(), 1, 1, nil, fmt.Sprint("orders", created))
			}
		})
		backoff.Sleep(ctx, 50*time.Millisecond)
		plan := m.do(cutover.Promote)
		creating.Wait()
		require.Less(t, created, 150)
		require.Equal(t, created+1, plan.Totals.Topics)
	})
}

func TestHostileClientOnTheStandbyDoesNotDelayAFailover(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		w.a.Commit(group, "orders", 0, 1<<62)
		defer w.b.joinGroup("orders")()
		w.b.leaveOpen("open")
		defer w.b.keepProducing("orders")()
		g.serves(clientswitch.Client{Consumes: []string{"orders", "unmirrored"}})

		req := request{Kind: cutover.Failover, DryRun: true}
		preview, err := m.request(req)
		require.NoError(t, err)
		began := time.Now()
		m.complete(accepting(cutover.Failover, codes(preview.Blockers)...))
		require.Less(t, time.Since(began), 2*time.Second)
	})
}
