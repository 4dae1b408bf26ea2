package cutover

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The repartition topics of a Kafka Streams application whose application.id is the group of the tests.
const (
	repartition = group + "-count-repartition"
	subscribers = group + "-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic"
	responses   = group + "-join-subscription-response-topic"
)

// streamsReadiness makes a route ready although its group is a Kafka Streams application.
const streamsReadiness = "readiness: {ignore: [application_state]}"

// process lets the group read up to n records, and purges them as Kafka Streams does. If the group has read all records,
// it commits the log end offset, which follows the transaction marker.
func (s *site) process(topic string, n int) []string {
	s.t.Helper()
	values := s.consume(topic, n)
	if n == all {
		s.Commit(group, topic, 0, s.EndOffsets(topic)[0])
	}
	require.NoError(s.t, s.fake.DeleteRecords(topic, 0, s.committed(topic)))
	return values
}

// awaitCondition waits until the route has a condition, or until it no longer has it.
func (p *process) awaitCondition(code status.Code, present bool) {
	p.t.Helper()
	p.awaitVerdict(p.Route, func(s *api.Status) bool { return status.Has(s.Route.Conditions, code) == present })
}

// requireNoLoss requires that the route is healthy and ready, has reported no loss, and passes `causeway verify`.
func (w *world) requireNoLoss(m *process) {
	w.t.Helper()
	m.caughtUp()
	m.awaitProblems()
	require.False(w.t, status.Has(m.awaitStatus(status.StateMirroring, 0).Conditions, status.RecordsSkipped))
	m.requireNoSurprise()
	require.Zero(w.t, m.count(events.SourceTruncated))
	require.Empty(w.t, m.gaps())
	w.verify(m)
}

// requireOnlyStateWarning checks the warnings of a promote. The offsets differ, so the state directories are not valid.
func requireOnlyStateWarning(t *testing.T, warnings []finding.Finding) {
	t.Helper()
	require.Equal(t, []status.Code{status.StreamsStateInvalid}, codes(warnings))
}

// Each case has only one topic. A skip bumps the producer epoch of a partition, but kfake has one epoch for all partitions.
func TestRecordsThatArePurgedDuringAnOutageAreNoLoss(t *testing.T) {
	testkit.NotShort(t)
	some := func(s *site) []string {
		unread := s.transact(repartition)[4:]
		s.process(repartition, 8)
		return unread
	}
	for name, row := range map[string]struct {
		policy string
		outage func(*site) (unread []string)
	}{
		"continue": {"continue", some},
		"halt":     {"halt", some},
		"all records": {"halt", func(s *site) []string {
			s.transact(repartition)
			s.process(repartition, all)
			return nil
		}},
		"after a reset of the application": {"halt", func(s *site) []string {
			_, err := s.Admin.DeleteTopic(s.t.Context(), repartition)
			require.NoError(s.t, err)
			s.create(repartition, 1)
			s.transact(repartition)
			s.process(repartition, all)
			unread, end := s.begin(repartition, 2)
			end(kgo.TryCommit)
			return unread
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.route = streamsReadiness + "\n  on: {truncated: " + row.policy + "}"
				w.a.create(repartition, 1)
				w.a.transact(repartition)
				w.a.process(repartition, 2) // before the route exists
				m := w.run()
				w.requireNoLoss(m)
				m.Stop()
				unread := row.outage(w.a)

				// An unavailable coordinator is no evidence of a loss.
				loading := w.a.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetFetch}, Group: group, Err: kerr.CoordinatorLoadInProgress, Count: -1})
				m = w.run()
				m.awaitCondition(status.SourceFailing, true)
				loading.Remove()
				w.requireNoLoss(m)

				plan := m.do(cutover.Promote)
				requireOnlyStateWarning(t, plan.Warnings)
				require.Equal(t, 1, plan.Totals.ExactGroups)
				require.Equal(t, unread, w.b.consume(repartition, all))
			})
		})
	}
}

// The target has records after the checkpoint, and the source has purged their originals.
func TestRecordsThatArePurgedAfterACrashAreNoLoss(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = streamsReadiness
		w.a.create(repartition, 1)
		w.a.produce(repartition, 2)
		m := w.run()
		m.caughtUp()
		w.a.transact(repartition)
		w.b.AwaitValues(repartition, w.a.Values(repartition))
		m.Kill()
		w.a.transact(repartition)
		w.a.process(repartition, all)
		unread := w.a.produce(repartition, 2)

		m = w.run()
		m.caughtUp()
		m.awaitProblems()
		require.Zero(t, m.count(events.SourceTruncated)+m.count(events.RangeSkipped))
		w.verify(m)
		requireOnlyStateWarning(t, m.do(cutover.Promote).Warnings)
		require.Equal(t, unread, w.b.consume(repartition, all))
	})
}

// The purged range has transaction markers and aborted records, so its length does not show how many copies it has.
func TestRepeatsAfterPurgedRecordsInFlightAreAGap(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = streamsReadiness
		w.a.create(repartition, 1)
		w.a.produce(repartition, 2)
		m := w.run()
		m.checkpointed()
		w.a.transact(repartition)
		w.a.produce(repartition, 2)
		w.b.AwaitValues(repartition, w.a.Values(repartition))
		m.Kill()
		w.a.process(repartition, 8)
		// A purge of the target could otherwise delete the surplus copies first, and there would be no gap.
		w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteRecords}, Err: kerr.TopicAuthorizationFailed, Count: -1})

		m = w.run()
		m.checkpointed()
		require.Greater(t, w.b.EndOffsets(repartition)[0], int64(10))
		found := m.gapRanges()
		require.Len(t, found, 1)
		require.Contains(t, found[0], "surplus b")
	})
}

// deleteFour writes 6 records to each topic, and deletes 4 of them. Only repartition is purged: the group has not read all
// deleted records of subscribers, orders is an ordinary topic, and the last topic belongs to another application.
func (s *site) deleteFour() (left map[string][]string) {
	left = map[string][]string{}
	for topic, read := range readBeforeDeletion() {
		left[topic] = s.produce(topic, 6)[4:]
		s.consume(topic, read)
		require.NoError(s.t, s.fake.DeleteRecords(topic, 0, 4))
	}
	return left
}

func readBeforeDeletion() map[string]int {
	return map[string]int{repartition: 4, subscribers: 3, "orders": 4, "other-count-repartition": 4}
}

func topicsOf(knownGaps []gaps.Gap) (topics []string) {
	for i := range knownGaps {
		topics = append(topics, knownGaps[i].Topic)
	}
	return topics
}

func TestOtherDeletionsDuringAnOutageAreLoss(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = streamsReadiness
		for topic := range readBeforeDeletion() {
			w.a.create(topic, 1)
		}
		m := w.run()
		m.caughtUp()
		m.Stop()
		left := w.a.deleteFour()
		m = w.run()
		for topic, values := range left {
			w.b.AwaitValues(topic, values)
		}
		require.Equal(t, []string{subscribers, "orders", "other-count-repartition"}, topicsOf(m.gaps()))
		m.awaitEvent(events.SourceTruncated)
		m.awaitCondition(status.CopiesNotPurged, true) // group sync does not select the other application
	})
}

func TestFailbackIsBlockedByDeletedRecordsUnlessTheyWerePurged(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = streamsReadiness
		for topic := range readBeforeDeletion() {
			w.a.create(topic, 1)
		}
		m := w.run()
		m.failOverEarly()
		left, lost := w.b.deleteFour(), []string{subscribers, "orders", "other-count-repartition"}
		for _, topic := range lost {
			m.refused(status.LogTruncated, cutover.Failback, topic)
		}
		require.Empty(t, m.do(cutover.Failback, repartition).Warnings)
		w.a.AwaitValues(repartition, left[repartition])
		require.Empty(t, m.in(route.Reverse).gaps())

		m.in(route.Forward).complete(accepting(cutover.Failback, status.LogTruncated))
		w.a.AwaitValues("orders", left["orders"])
		require.Equal(t, lost, topicsOf(m.in(route.Reverse).gaps()))
	})
}

// The application reads all records of subscribers before each move, and only some of repartition. The records of
// responses are written once, and are read after the second move.
func TestApplicationThatPurgesMovesBackAndForth(t *testing.T) {
	testkit.NotShort(t)
	simulate(t, func(t *testing.T, w *world) {
		w.route = streamsReadiness
		written, read := map[string][]string{}, map[string][]string{}
		for _, topic := range []string{repartition, subscribers, responses} {
			w.a.create(topic, 2)
			written[topic], read[topic] = w.a.transact(topic), w.a.process(topic, 1)
		}
		m := w.run()
		work := func(s *site, move int) {
			mirrored := move == 0 || move == 3
			for topic, n := range map[string]int{repartition: 6, subscribers: all} {
				if move != 1 { // otherwise the direction mirrors no record before the next move
					written[topic] = append(written[topic], s.transact(topic)...)
					if mirrored {
						m.caughtUp() // a skip would bump the producer epoch, which kfake does not track by partition
					}
					read[topic] = append(read[topic], s.process(topic, n)...)
				}
			}
			if move == 2 {
				read[responses] = append(read[responses], s.process(responses, all)...)
			}
		}
		from, to := w.a, w.b
		work(from, 0)
		for move := 1; move <= 4; move++ {
			w.requireNoLoss(m)
			reversed := move == 3
			plan := m.complete(request{Kind: cutover.Promote, Reverse: reversed})
			requireOnlyStateWarning(t, plan.Warnings)
			require.Equal(t, 1, plan.Totals.ExactGroups, move)
			work(to, move)
			work(to, move)
			if !reversed {
				w.verify(m)
				require.Empty(t, m.do(cutover.Failback).Warnings, move)
			}
			from, to = to, from
		}
		w.requireNoLoss(m)
		requireOnlyStateWarning(t, m.do(cutover.Promote).Warnings)
		for topic := range written {
			require.Equal(t, written[topic], append(read[topic], to.consume(topic, all)...), topic)
		}
	})
}

// The checkpoint is older than the copies, and both sites purge records after it.
func TestFailbackAfterACrashAndAPurgeOnBothSites(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = streamsReadiness
		w.a.create(repartition, 1)
		w.a.produce(repartition, 2)
		w.a.consume(repartition, 1)
		m := w.run()
		m.caughtUp()
		w.b.AwaitCommitted(group, repartition, 0, 1)
		w.a.transact(repartition)
		w.b.AwaitValues(repartition, w.a.Values(repartition))
		m.Kill()
		w.a.process(repartition, all)
		stranded := w.a.produce(repartition, 2)
		w.a.lose()

		m = w.run()
		m.do(cutover.Failover)
		w.b.produce(repartition, 1)
		w.b.process(repartition, all)
		w.a.restore()
		require.Equal(t, []status.Code{status.StrandedRecords}, codes(m.do(cutover.Failback).Warnings))
		require.Equal(t, stranded, m.stranded(repartition))
	})
}

func TestUndoAfterTheApplicationHasPurgedTheSource(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = streamsReadiness + "\n  on: {truncated: halt}"
		w.a.create(repartition, 1)
		w.a.transact(repartition)
		w.a.process(repartition, all)
		m := w.run()
		m.awaitProblems()
		for range 2 { // the target is empty at the first cutover
			m.failOverEarly()
			w.a.transact(repartition)
			w.a.process(repartition, all)
			w.a.produce(repartition, 1)
			require.Empty(t, m.do(cutover.Undo).Warnings)
			m.caughtUp()
			m.awaitProblems()
		}
		require.Zero(t, m.count(events.SourceTruncated))
		require.Empty(t, m.gaps())
		m.do(cutover.Promote)
		require.Equal(t, w.a.consume(repartition, all), w.b.consume(repartition, all))
	})
}

func TestCopiesArePurged(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = streamsReadiness
		denied := w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteRecords}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		w.a.create(repartition, 1)
		w.a.create("orders", 1)
		written, orders := w.a.transact(repartition), w.a.produce("orders", 3)
		m := w.run()
		m.caughtUp()
		w.a.process("orders", all)
		w.a.process(repartition, 4)
		m.awaitCondition(status.CopiesNotPurged, true)
		w.requireNoLoss(m)
		denied.Remove()
		w.b.AwaitValues(repartition, written[4:])
		m.awaitCondition(status.CopiesNotPurged, false)
		w.requireNoLoss(m)

		w.a.process(repartition, all)
		w.b.AwaitValues(repartition, written[5:])
		w.requireNoLoss(m)
		m.Kill()
		fresh := w.a.produce(repartition, 2)
		m = w.run()
		w.b.AwaitValues(repartition, slices.Concat(written[5:], fresh))
		w.requireNoLoss(m)
		require.Equal(t, orders, w.b.Values("orders"))
	})
}

func TestDelayedTopicDelaysTheOtherTopicsOfItsApplication(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = streamsReadiness
		for _, topic := range []string{"orders", repartition, "unrelated"} {
			w.a.create(topic, 2)
			w.a.produce(topic, 2)
		}
		w.a.consume("orders", all)
		w.a.consume(repartition, all)
		m := w.run()
		m.caughtUp()
		m.awaitProblems()
		restore := w.b.takeOffline(repartition, 1)
		plan := m.begin(request{Kind: cutover.Promote})
		delayed := m.awaitPlan(plan.ID, func(now *cutover.Plan) bool { return !slices.Contains(now.Remaining, "unrelated") })
		require.Equal(t, []string{repartition, "orders"}, delayed.Remaining)
		restore()
		m.requireDone(plan)
	})
}
