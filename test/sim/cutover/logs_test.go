package cutover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// checkpointed waits until the target has all records, and runs a dry run, which makes the workers store their checkpoints.
func (p *process) checkpointed() (preview cutover.Plan) {
	p.t.Helper()
	p.caughtUp()
	return p.previewPromote()
}

func (p *process) previewPromote() cutover.Plan {
	p.t.Helper()
	preview, err := p.request(request{Kind: cutover.Promote, DryRun: true})
	require.NoError(p.t, err)
	return preview
}

// gapRanges describes each known gap as "KIND CLUSTER FROM-TO".
func (p *process) gapRanges() (ranges []string) {
	p.t.Helper()
	for _, g := range p.gaps() {
		ranges = append(ranges, fmt.Sprintf("%s %s %d-%d", g.Kind, g.Cluster, g.From, g.To))
	}
	return ranges
}

// deleteOnStandby mirrors ten records, and deletes eight of the copies.
func (w *world) deleteOnStandby() (m *process, deleted []string) {
	w.t.Helper()
	w.a.create("orders", 1)
	deleted = w.a.produce("orders", 10)[:8]
	m = w.run()
	m.checkpointed()
	require.NoError(w.t, w.b.fake.DeleteRecords("orders", 0, 8))
	m.awaitVerdict(m.Route, func(s *api.Status) bool {
		return status.Has(s.Route.Conditions, status.TargetDeletedRecords) && s.Route.RecoveryPointSeconds < 0
	})
	return m, deleted
}

func TestRecordsThatTheStandbyHasDeletedStayReportedAfterAPromote(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, deleted := w.deleteOnStandby()
		m.refused(status.TargetDeletedRecords, cutover.Promote)
		m.succeed("promote", "--yes", "--accept", "records_lost")
		require.EqualValues(t, 8, m.do(cutover.Promote).Totals.Missing)
		require.Equal(t, deleted, m.stranded("orders"))

		retired := m.do(cutover.Retire)
		require.EqualValues(t, 8, retired.Totals.Missing)
		require.Contains(t, codes(retired.Warnings), status.TargetDeletedRecords)
	})
}

func TestDeletedRecordsAreReportedOnlyWhileTheRouteHasTheTopic(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.a.create("other", 1)
		m, _ := w.deleteOnStandby()
		m.succeed("topics", "remove", "orders", "--yes")
		m.awaitProblems()
		m.succeed("status")

		m.succeed("topics", "add", "orders")
		m.awaitProblems(status.TargetDeletedRecords)
	})
}

func TestVerifyFailsUntilDeletedRecordsAreAccepted(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, _ := w.deleteOnStandby()
		require.Equal(t, 1, m.command("verify", "--config", w.configFile()).Code)

		require.NoError(t, m.AcceptGaps(m.ctx(), m.gaps()))
		m.succeed("verify", "--config", w.configFile())
	})
}

func TestFailoverReportsDeletedRecordsWithoutTheSource(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, _ := w.deleteOnStandby()
		m.Kill()
		w.a.lose()
		plan := w.run().do(cutover.Failover)
		require.Contains(t, codes(plan.Warnings), status.TargetDeletedRecords)
		require.EqualValues(t, 8, plan.Totals.MissingAtLeast)
	})
}

func TestAcceptedDeletionDoesNotCoverALaterOne(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, _ := w.deleteOnStandby()
		require.NoError(t, m.AcceptGaps(m.ctx(), m.gaps()))
		m.awaitProblems()
		require.NoError(t, w.b.fake.DeleteRecords("orders", 0, 10))
		m.awaitProblems(status.TargetDeletedRecords)
		require.Equal(t, []string{"deleted a 0-8", "deleted a 8-10"}, m.gapRanges())

		require.NoError(t, w.a.fake.DeleteRecords("orders", 0, 10))
		m.awaitProblems()
		require.Empty(t, m.gaps())
	})
}

func TestDeletedRecordsAreFoundAfterAFailback(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.transact("orders")
		m := w.run()
		m.caughtUp()
		m.promoteAndReverse()
		require.NoError(t, w.a.fake.DeleteRecords("orders", 0, 9))
		m.awaitProblems(status.TargetDeletedRecords)
		require.Equal(t, []string{"deleted b 0-4"}, m.gapRanges())
	})
}

// The standby deletes the copies of all records but the last one.
func TestOnlyRecordsThatHadNotExpiredAreALoss(t *testing.T) {
	const week = 7 * 24 * time.Hour
	lost := []status.Code{status.TargetDeletedRecords}
	type configs = map[string]string
	for name, test := range map[string]struct {
		configs      configs
		route        string
		keys         string
		age          time.Duration
		transactions bool // the markers have not expired
		sizeDenied   bool
		want         []status.Code
	}{
		"expired":           {keys: "abc", age: week},
		"unexpired":         {keys: "abc", age: week - time.Hour, want: lost},
		"kept forever":      {keys: "abc", age: week, configs: configs{"retention.ms": "-1"}, want: lost},
		"markers":           {keys: "abc", age: week, transactions: true},
		"filled markers":    {keys: "abc", age: week, transactions: true, route: preserveOffsets},
		"full":              {keys: "abc", configs: configs{"retention.bytes": "10"}},
		"not full":          {keys: "abc", configs: configs{"retention.bytes": "100000"}, want: lost},
		"superseded values": {keys: "aaa", configs: configs{"cleanup.policy": "compact,delete"}},
		"latest value":      {keys: "aba", configs: configs{"cleanup.policy": "compact,delete"}, want: lost},
		"size unknown": {
			keys: "abc", configs: configs{"retention.bytes": "10"}, sizeDenied: true,
			want: []status.Code{status.LogStartsNotCompared},
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.route = test.route
				require.NoError(t, w.a.fake.CreateTopic("orders", 1, test.configs))
				for key := range strings.SplitSeq(test.keys, "") {
					if test.transactions {
						_, end := w.a.begin("orders", 1)
						end(kgo.TryAbort)
					}
					w.a.Send(&kgo.Record{Topic: "orders", Key: []byte(key), Value: []byte("v"), Timestamp: time.Now().Add(-test.age)})
				}
				if test.sizeDenied {
					w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeLogDirs}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
				}
				m := w.run()
				m.caughtUp()
				m.awaitProblems()

				require.NoError(t, w.b.fake.DeleteRecords("orders", 0, w.b.EndOffsets("orders")[0]-1))
				plan, err := m.request(request{Kind: cutover.Promote, DryRun: true})
				require.NoError(t, err)
				require.Equal(t, test.want, codes(plan.Blockers))
				require.Equal(t, test.want == nil, plan.Totals.Missing == 0)
				if test.want == nil {
					require.NotEmpty(t, plan.Totals.NotCounted)
				}
			})
		})
	}
}

func TestStartPositionAndPaddingAreNoLoss(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = preserveOffsets + "\n  start: latest"
		w.a.create("orders", 1)
		w.a.produce("orders", 5)
		m := w.run()
		m.caughtUp()
		w.a.produce("orders", 2)
		m.caughtUp()
		totals := m.do(cutover.Promote).Totals
		require.Zero(t, totals.Missing)
		require.NotEmpty(t, totals.NotCounted)
		require.Empty(t, m.gaps())
	})
}

func TestAbortedTransactionOnTheStandbyIsNoForeignRecord(t *testing.T) {
	for name, line := range map[string]string{"halt": "on: {foreign_writer: halt}", "identical offsets": preserveOffsets} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.route = line
				w.a.create("orders", 1)
				w.a.produce("orders", 3)
				m := w.run()
				m.caughtUp()
				m.promoteAndReverse()
				for range 2 { // before the first batch of the producer epoch, and after it
					m.caughtUp()
					_, end := w.a.begin("orders", 3)
					require.Empty(t, m.gaps())
					end(kgo.TryAbort)
					require.Empty(t, m.gaps())
					w.b.produce("orders", 1)
				}
				w.b.consume("orders", all)
				testkit.AwaitTrue(t, func() bool { return m.checkpointed().Totals.ExactGroups == 1 })
				plan := m.complete(accepting(cutover.Promote, status.OffsetsDiffer))
				require.Equal(t, 1, plan.Totals.ExactGroups)
				require.EqualValues(t, 13, w.a.committed("orders"))
				require.Empty(t, m.gaps())
				m.requireNoSurprise()
			})
		})
	}
}

func TestOtherProducerOnTheStandbyIsAGapThatHoldsNoGroup(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 2)
		m := w.run()
		m.caughtUp()
		w.b.produce("orders", 1)
		w.a.produce("orders", 2)
		m.awaitEvent(events.ForeignWriter)
		m.checkpointed()
		m.awaitProblems(status.KnownGaps)
		require.Equal(t, []string{"foreign b 2-3"}, m.gapRanges())
		w.a.consume("orders", all)
		w.b.AwaitCommitted(group, "orders", 0, 5)
	})
}

func TestDuplicatesOfASecondDeploymentAreAGap(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 3)
		first := w.run()
		first.caughtUp()
		w.extra = "offsets: {dir: $DIR/second}"
		w.route = "start: target"
		second := w.run()
		second.caughtUp()

		second.succeed("routes", "pause", second.Route)
		second.awaitVerdict(second.Route, func(s *api.Status) bool { return s.Route.Partitions[status.StatePaused] == 1 })
		w.a.produce("orders", 2)
		first.caughtUp()
		second.succeed("routes", "resume", second.Route)
		second.checkpointed()
		require.Len(t, w.b.Values("orders"), 7)
		second.awaitProblems(status.KnownGaps)
		require.Equal(t, []string{"surplus b 3-5"}, second.gapRanges())
		first.awaitVerdict(first.Route, func(s *api.Status) bool { return s.Route.Failover == status.NotReady })
	})
}

func TestSkippedRecordsRefuseAPromoteUnlessAcceptedOrIgnored(t *testing.T) {
	for name, ignored := range map[string]string{"accepted": "other", "ignored": "orders"} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.route = "readiness: {ignore: ['known_gaps:" + ignored + "']}"
				w.a.create("orders", 1)
				m := w.run()
				m.checkpointed()
				m.succeed("topics", "pause", "orders")
				m.awaitVerdict(m.Route, func(s *api.Status) bool { return s.Route.Partitions[status.StatePaused] == 1 })
				w.a.produce("orders", 2)
				m.succeed("partitions", "reset", "--topic", "orders", "--partition", "0", "--to", "latest", "--yes")
				m.succeed("topics", "resume", "orders")
				m.checkpointed()
				require.Equal(t, []string{"skipped a 0-2"}, m.gapRanges())

				if ignored == "orders" {
					require.Contains(t, codes(m.do(cutover.Promote).Warnings), status.KnownGaps)
					return
				}
				m.refused(status.KnownGaps, cutover.Promote)
				m.complete(accepting(cutover.Promote, status.KnownGaps))
			})
		})
	}
}

func TestReportNamesTheRecordsThatTheTargetHadAtTheStart(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		for _, s := range []*site{w.a, w.b} {
			s.create("orders", 1)
			s.produce("orders", 2)
		}
		require.NoError(t, w.a.fake.DeleteRecords("orders", 0, 1))
		w.continueOtherMirror("orders", 1)
		require.Contains(t, fmt.Sprint(w.run().checkpointed().Totals.NotCounted), "other producers")
	})
}

func TestCopiesOfARecreatedTopicAreAGapUntilTheyExpire(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.transact("orders")
		m := w.run()
		m.caughtUp()
		m.Kill()
		w.a.transact("orders")
		m = w.run()
		m.checkpointed()
		require.Empty(t, m.gaps(), "a crash leaves no gap")

		w.a.produce("orders", 1) // its copy follows the stored checkpoint
		m.caughtUp()
		m.Kill()
		_, err := kadm.NewClient(w.a.Client).DeleteTopic(t.Context(), "orders")
		require.NoError(t, err)
		w.a.create("orders", 1)
		m = w.run()
		m.awaitProblems(status.KnownGaps)
		require.Equal(t, []string{"surplus b 0-13"}, m.gapRanges())

		require.NoError(t, w.b.fake.DeleteRecords("orders", 0, 13))
		testkit.AwaitTrue(t, func() bool { return len(m.gaps()) == 0 })
	})
}

func TestRebuildRestoresTheRecordsThatTheStandbyHasDeleted(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, _ := w.deleteOnStandby()
		m.succeed("topics", "rebuild", "orders", "--yes")
		require.Empty(t, m.checkpointed().Blockers)
		require.Empty(t, m.gaps())
		w.verify(m)
	})
}

func TestRemedyForALargerTargetTopicGivesEqualCounts(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.b.create("orders", 2)
		w.a.produce("orders", 3)
		m := w.run()
		require.Equal(t, []status.Code{status.PartitionCountsDiffer}, codes(m.checkpointed().Blockers))

		_, err := kadm.NewClient(w.b.Client).DeleteTopic(t.Context(), "orders")
		require.NoError(t, err)
		w.b.create("orders", 1)
		m.succeed("topics", "rebuild", "orders", "--yes")
		m.checkpointed()
		m.awaitProblems()
		w.verify(m)
	})
}

func TestRetentionBySizeDoesNotExplainAnEmptyLog(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith(users, "cleanup.policy=compact,delete retention.bytes=100000")
		w.a.setUsers("first=1 a=1")
		m := w.run()
		m.checkpointed()
		require.NoError(t, w.b.fake.DeleteRecords(users, 0, 2))
		require.Contains(t, codes(m.previewPromote().Blockers), status.TargetDeletedRecords)
	})
}

func TestManySupersededValuesAreNoLoss(t *testing.T) {
	const keys = 17_000
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith(users, "cleanup.policy=compact,delete")
		var records []*kgo.Record
		for i := range 2 * keys {
			records = append(records, &kgo.Record{Topic: users, Key: fmt.Append(nil, i%keys), Value: []byte("v")})
		}
		w.a.Send(records...)
		m := w.run()
		m.checkpointed()
		require.NoError(t, w.b.fake.DeleteRecords(users, 0, keys))
		require.Empty(t, m.checkpointed().Blockers)
		require.NoError(t, w.b.fake.DeleteRecords(users, 0, keys+1))
		require.Contains(t, codes(m.previewPromote().Blockers), status.TargetDeletedRecords)
	})
}

func TestExpiredRecordsNeedNoConfigsOfTheTarget(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.Send(&kgo.Record{Topic: "orders", Timestamp: time.Now().AddDate(0, 0, -7)})
		w.a.produce("orders", 2)
		m := w.run()
		m.checkpointed()
		w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		require.NoError(t, w.b.fake.DeleteRecords("orders", 0, 1))
		require.NotContains(t, codes(m.checkpointed().Blockers), status.LogStartsNotCompared)
		require.NoError(t, w.b.fake.DeleteRecords("orders", 0, 2))
		require.Contains(t, codes(m.checkpointed().Blockers), status.LogStartsNotCompared)
	})
}

func TestReportNamesWhatItHasNotCompared(t *testing.T) {
	for line, want := range map[string]string{
		"start: latest": "duplicates",
		"start: target": "start position",
	} {
		t.Run(want, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.route = line
				written := time.Now()
				for _, s := range []*site{w.a, w.b} {
					s.create("orders", 1)
					s.Send(&kgo.Record{Topic: "orders", Value: []byte("copied earlier"), Timestamp: written})
				}
				m := w.run()
				require.Contains(t, fmt.Sprint(m.checkpointed().Totals.NotCounted), want)
				w.a.produce("orders", 2)
				require.Contains(t, fmt.Sprint(m.do(cutover.Promote).Totals.NotCounted), want)
			})
		})
	}
}

func TestReportNamesRecordsThatOnlyOneClusterRetains(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		for _, topic := range []string{"expired", "purged", "intact"} {
			w.a.create(topic, 1)
			w.a.Send(&kgo.Record{Topic: topic, Value: []byte("v"), Timestamp: time.Now().AddDate(0, 0, -7)})
		}
		m := w.run()
		m.checkpointed()
		require.NoError(t, w.b.fake.DeleteRecords("expired", 0, 1))
		require.NoError(t, w.a.fake.DeleteRecords("purged", 0, 1))

		notes := map[string][]string{}
		for _, part := range m.do(cutover.Promote).Partitions {
			notes[part.Topic] = part.NotCounted
		}
		require.Contains(t, fmt.Sprint(notes["expired"]), "idle")
		require.Contains(t, fmt.Sprint(notes["purged"]), "only the copy")
		require.Empty(t, notes["intact"])
	})
}

// elect raises the leader epochs of all partitions of an embedded cluster.
func (s *site) elect(times int) {
	for range times {
		s.fake.ShufflePartitionLeaders()
	}
}

func TestElectionOnTheTargetCausesNoFetchAndNoCaveat(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 2)
		m := w.mirroringUsers("first=1 a=1")
		m.stayReady(func() {})
		before := m.checkpointed()

		var reads []*kfake.FaultHandle
		for _, topic := range []string{"orders", users} {
			reads = append(reads, w.b.fake.Fault(kfake.Fault{
				Keys: []kmsg.Key{kmsg.Fetch, kmsg.OffsetForLeaderEpoch}, Topic: topic, Err: kerr.KafkaStorageError, Count: -1,
			}))
		}
		for range 4 { // several periodic searches
			m.stayReady(func() {
				w.b.elect(3)
				w.a.produce("orders", 2)
			})
		}
		for _, fault := range reads {
			require.Zero(t, fault.Hits())
			fault.Remove()
		}

		w.b.elect(1)
		for _, plan := range []cutover.Plan{m.checkpointed(), m.do(cutover.Promote)} {
			require.Equal(t, codes(before.Warnings), codes(plan.Warnings))
			require.Empty(t, plan.Totals.NotCounted)
		}
	})
}
