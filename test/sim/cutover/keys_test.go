package cutover

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	users           = "users"
	briefTombstones = "cleanup.policy=compact delete.retention.ms=0"
)

// setUsers writes a batch for each KEY=VALUE, and a tombstone for each KEY. No test changes the first key of a topic,
// because the embedded log cleaner would advance the log start offset.
func (s *site) setUsers(records string) {
	s.t.Helper()
	for text := range strings.FieldsSeq(records) {
		key, value, live := strings.Cut(text, "=")
		record := &kgo.Record{Topic: users, Key: []byte(key)}
		if live {
			record.Value = []byte(value)
		}
		s.Send(record)
	}
}

// compactAfter is like setUsers, and then runs the log cleaner, which ignores the last batch.
func (s *site) compactAfter(records string) {
	s.t.Helper()
	s.setUsers(records + " last=1")
	s.fake.Compact()
}

// countScans counts the Fetch requests for offset 0, where a comparison starts. Use it on the source, because an embedded
// target reads its own log to respond to DescribeProducers.
func (s *site) countScans() *atomic.Int64 {
	var count atomic.Int64
	s.fake.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if startsScan(req) {
			count.Add(1)
		}
		return nil, nil, false
	})
	return &count
}

func startsScan(req kmsg.Request) bool {
	fetch, ok := req.(*kmsg.FetchRequest)
	return ok && len(fetch.Topics) > 0 && fetch.Topics[0].Partitions[0].FetchOffset == 0
}

func (p *process) readinessNow() status.Route {
	return p.awaitVerdict(p.Route, func(*api.Status) bool { return true }).Route
}

// stayReady requires that the route becomes ready, and is ready at each of the next seconds.
func (p *process) stayReady(everySecond func()) {
	p.t.Helper()
	p.awaitProblems()
	for range 12 {
		everySecond()
		testkit.Sleep(p.t.Context(), time.Second)
		now := p.readinessNow()
		require.Equal(p.t, status.Ready, now.Failover, now.Conditions)
	}
}

func TestMissedTombstonesAreNeverReady(t *testing.T) {
	for name, miss := range map[string]func(w *world, m *process) *process{
		"stopped": func(w *world, m *process) *process {
			m.Stop()
			w.a.alter(users, "delete.retention.ms", "0")
			w.a.compactAfter("a b")
			w.a.alter(users, "delete.retention.ms", "86400000")
			return w.run()
		},
		"paused": func(w *world, m *process) *process {
			require.NoError(w.t, m.post("topics/users/pause", nil))
			w.a.alter(users, "delete.retention.ms", "0")
			testkit.Sleep(w.t.Context(), 6*time.Second)
			w.a.compactAfter("a b")
			require.NoError(w.t, m.post("topics/users/resume", nil))
			return m
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.a.createWith(users, "cleanup.policy=compact")
				w.a.setUsers("first=1 a=1 b=1 c=1")
				m := w.run()
				m.caughtUp()
				m.awaitProblems()

				m = miss(w, m)
				m.caughtUp()
				m.awaitVerdict(m.Route, func(s *api.Status) bool {
					require.Equal(t, status.NotReady, s.Route.Failover)
					return status.Has(s.Route.Conditions, status.KeysDiffer)
				})
				m.refused(status.KeysDiffer, cutover.Promote)

				w.a.setUsers("a b=2")
				m.awaitProblems()
				m.do(cutover.Promote)
			})
		})
	}
}

// missTombstone returns a process that has just started, and whose target has a key that the source has deleted.
func (w *world) missTombstone() *process {
	w.a.createWith(users, briefTombstones)
	w.a.setUsers("first=1 a=1 b=1")
	m := w.run()
	m.caughtUp()
	m.Stop()
	w.a.compactAfter("a")
	return w.run()
}

func TestFailoverWarnsOfStoredKeyDifference(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.missTombstone()
		m.refused(status.KeysDiffer, cutover.Promote)
		testkit.Sleep(t.Context(), time.Second)
		m.Kill()
		w.a.lose()
		require.Contains(t, codes(w.run().do(cutover.Failover).Warnings), status.KeysDiffer)
	})
}

func TestRebuildClearsAKeyDifference(t *testing.T) {
	testkit.Race(t)
	simulate(t, func(_ *testing.T, w *world) {
		m := w.missTombstone()
		m.awaitProblems(status.KeysDiffer)
		m.succeed("topics", "rebuild", users, "--yes")
		m.awaitProblems()
		w.verify(m)
	})
}

func TestPromoteWaitsForTheComparisonOfKeys(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith(users, briefTombstones)
		w.a.setUsers("first=1 a=1")
		m := w.run()
		m.caughtUp()
		require.NoError(t, m.post("topics/users/pause", nil))
		testkit.Sleep(t.Context(), time.Second)
		w.a.compactAfter("a=2 a=3")

		var readable atomic.Bool
		w.a.fake.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			w.a.fake.KeepControl()
			if startsScan(req) && !readable.Load() {
				return nil, errors.New("the oldest segment is unreadable"), true
			}
			return nil, nil, false
		})
		require.NoError(t, m.post("topics/users/resume", nil))
		m.awaitProblems(status.KeysNotCompared)
		plan := m.begin(request{Kind: cutover.Promote})
		testkit.Sleep(t.Context(), 10*time.Second)
		m.awaitBlocker(plan, status.KeysNotCompared)
		readable.Store(true)
		m.requireDone(plan)
	})
}

func TestKeysOfARecreatedSourceTopicAreCompared(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith(users, "cleanup.policy=compact")
		w.a.setUsers("first=1 a=1")
		m := w.run()
		m.caughtUp()
		_, err := w.a.Admin.DeleteTopic(t.Context(), users)
		require.NoError(t, err)
		w.a.createWith(users, "cleanup.policy=compact")
		w.a.Reconnect()
		w.a.setUsers("first=2")
		m.awaitVerdict(m.Route, func(s *api.Status) bool { return status.Has(s.Route.Conditions, status.KeysDiffer) })
	})
}

func TestKeyDifferenceSurvivesAChangeOfDirection(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		m := w.missTombstone()
		m.refused(status.KeysDiffer, cutover.Promote)
		m.complete(request{Kind: cutover.Promote, Reverse: true, Accept: status.Accepted{status.RiskRecordsDiffer}})
		m.refused(status.KeysDiffer, cutover.Promote)
	})
}

func TestStrandedTailMakesKeysDiffer(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith(users, "cleanup.policy=compact")
		w.a.setUsers("first=1 a=1 b=1")
		m := w.run()
		m.failOverEarly()
		w.a.setUsers("a b=stranded")
		m.complete(accepting(cutover.Failback, status.KeysDiffer))
		require.NoError(t, m.AcceptGaps(m.ctx(), m.gaps()))
		m.refused(status.KeysDiffer, cutover.Promote)
		require.Equal(t, 1, m.command("verify", "--config", w.configFile()).Code)
	})
}

func TestCopyOfAnotherMirrorIsCompared(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.a.createWith(users, "cleanup.policy=compact")
		w.b.createWith(users, "cleanup.policy=compact")
		w.a.setUsers("first=1 a=2 b=1")
		w.b.setUsers("first=1 a=1")
		w.continueOtherMirror(users, 3)
		m := w.run()
		m.caughtUp()
		_, err := w.a.Admin.DeleteGroup(m.ctx(), "other-mirror")
		require.NoError(w.t, err)
		m.refused(status.KeysDiffer, cutover.Promote)

		w.a.setUsers("a=3") // key b precedes the configured start
		m.awaitProblems()
	})
}

func TestNoRecordIsReadWithoutASuspectPartition(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith(users, "cleanup.policy=compact")
		w.a.compactAfter("first=1 a=1 a=2 b=1")
		m := w.run()
		m.caughtUp()
		onA := w.a.countScans()
		m.stayReady(func() {})

		_, err := m.request(request{Kind: cutover.Promote, DryRun: true}) // stores the checkpoint
		require.NoError(t, err)
		require.NoError(t, m.post("topics/users/pause", nil))
		testkit.Sleep(t.Context(), 10*time.Second)
		w.a.compactAfter("a=3 a=4")
		require.NoError(t, m.post("topics/users/resume", nil))
		m.stayReady(func() {})
		require.Zero(t, onA.Load(), "the first copy and the pause were shorter than delete.retention.ms")
		m.do(cutover.Promote)
	})
}

func TestMirrorThatSeesEveryOffsetIsNeverSuspect(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith(users, briefTombstones)
		w.a.setUsers("first=1")
		m := w.run()
		m.caughtUp()
		producer := w.a.Connect(kgo.TransactionalID("users"))
		defer producer.Close()
		serial := 0
		transact := func() {
			serial++
			require.NoError(t, producer.BeginTransaction())
			record := &kgo.Record{Topic: users, Key: []byte("a"), Value: fmt.Append(nil, serial)}
			require.NoError(t, producer.ProduceSync(t.Context(), record).FirstErr())
			require.NoError(t, producer.EndTransaction(t.Context(), serial%3 != 0))
		}
		onA := w.a.countScans()
		m.stayReady(transact)
		m.Stop()
		transact()
		m = w.run()
		m.stayReady(transact)
		require.Zero(t, onA.Load())

		m.promoteAndReverse()
		onB := w.b.countScans()
		m.stayReady(func() { w.b.setUsers("a b=1") })
		require.Zero(t, onB.Load())
	})
}

func TestMissedTombstonesAreFoundInOtherSetups(t *testing.T) {
	restart := func(w *world, m *process) *process {
		m.Kill()
		w.a.compactAfter("a")
		return w.run()
	}
	for name, test := range map[string]struct {
		route, worker string
		miss          func(*world, *process) *process
	}{
		"identical offsets": {route: preserveOffsets, miss: restart},
		"spill":             {worker: "spill: {dir: $DIR/spill, max_bytes: 1GiB, overflow_timeout: 200ms}", miss: restart},
		"gateway": {miss: func(w *world, m *process) *process {
			m = restart(w, m)
			m.caughtUp()
			m.gateway("one")
			return m
		}},
		"undo": {miss: func(w *world, m *process) *process {
			m.failOverEarly()
			w.a.compactAfter("a")
			m.complete(accepting(cutover.Undo, status.CutoverInexact))
			return m
		}},
		"other process": {miss: func(w *world, m *process) *process {
			other := w.run()
			other.caughtUp()
			m.succeed("topics", "pause", users)
			testkit.Sleep(w.t.Context(), 6*time.Second) // a fetch that is in flight would return the tombstone
			w.a.compactAfter("a")
			m.succeed("topics", "resume", users)
			m.caughtUp()
			m.Kill()
			return other
		}},
		"old backup": {miss: func(w *world, m *process) *process {
			file := filepath.Join(w.t.TempDir(), "backup.json")
			m.succeed("backup", "--file", file)
			m = restart(w, m)
			m.caughtUp()
			m.Stop()
			w.extra = "offsets: {dir: $DIR/restored}"
			m = w.start("causeway", "run", "--await-restore")
			m.awaitSuccess("restore", file)
			return m
		}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(_ *testing.T, w *world) {
				w.extra = stateInKafka
				w.route = test.route
				w.worker = test.worker
				w.a.createWith(users, briefTombstones)
				w.a.setUsers("first=1 a=1 b=1")
				m := w.run()
				m.checkpointed()
				test.miss(w, m).refused(status.KeysDiffer, cutover.Promote)
			})
		})
	}
}

func TestKeysAreComparedAfterAFilterWasRemoved(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = withoutLocalUsers
		w.mirroringUsers("first=1 local=1 a=1").Stop()
		w.topics = allTopics
		m := w.run()
		require.Contains(t, fmt.Sprint(m.checkpointed().Totals.NotCounted), "filtered")
		m.awaitProblems(status.KeysDiffer)
		m.succeed("topics", "rebuild", users, "--yes")
		m.awaitProblems()
		require.Empty(t, m.checkpointed().Totals.NotCounted)
	})
}

func TestPromoteFindsAKeyThatWasJustWrittenToTheStandby(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroringUsers("first=1 a=1")
		w.b.setUsers("a=2")
		require.Contains(t, codes(m.checkpointed().Warnings), status.KnownGaps)
		require.Error(t, m.command("promote", "--yes").Err())
		m.refused(status.KeysDiffer, cutover.Promote)
	})
}

// After the first foreign record, the test does not list the gaps, because that request searches the standby too.
func TestKeysAreComparedAfterFurtherWritesToTheStandby(t *testing.T) {
	for _, order := range []string{"write", "write accept", "accept write"} {
		t.Run(order, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.route = "readiness: {ignore: [known_gaps]}"
				m := w.mirroringUsers("first=1 a=1")
				w.b.setUsers("a=1")
				listed := m.gaps()
				require.Len(t, listed, 1)
				m.awaitProblems()

				expectLater := func(want ...status.Code) { // polling for this long would be slow
					testkit.Sleep(t.Context(), 20*time.Second)
					m.awaitProblems(want...)
				}
				for action := range strings.FieldsSeq(order) {
					if action == "accept" {
						require.NoError(t, m.AcceptGaps(m.ctx(), listed))
					} else {
						w.b.setUsers("a=2")
					}
				}
				expectLater(status.KeysDiffer)

				w.a.setUsers("a=3")
				expectLater()
				w.b.setUsers("a")
				expectLater(status.KeysDiffer)
			})
		})
	}
}

func TestReportSaysThatAKeyCanVanishInALeaderElection(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroringUsers("first=1 a=1")
		require.Empty(t, m.checkpointed().Totals.NotCounted)

		w.a.fake.ShufflePartitionLeaders()
		require.Contains(t, fmt.Sprint(m.checkpointed().Totals.NotCounted), "compaction")
		m.awaitProblems()
		require.Contains(t, fmt.Sprint(m.do(cutover.Promote).Totals.NotCounted), "compaction")
	})
}

func TestKeyThatDeleteRecordsRemovedFromTheSourceIsReported(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith(users, "cleanup.policy=compact,delete")
		w.a.setUsers("a=1 b=1 a=2")
		m := w.run()
		m.checkpointed()
		require.NoError(t, w.a.fake.DeleteRecords(users, 0, 1)) // a superseded value
		testkit.Sleep(t.Context(), time.Minute)
		m.awaitProblems()

		require.NoError(t, w.a.fake.DeleteRecords(users, 0, 2))
		m.refused(status.KeysDiffer, cutover.Promote)
		testkit.Sleep(t.Context(), time.Second)
		m.Kill()
		w.a.lose()
		require.Contains(t, codes(w.run().do(cutover.Failover).Warnings), status.KeysDiffer)
	})
}

func TestRetentionOfACompactedSourceRaisesNoAlarm(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith(users, "cleanup.policy=compact,delete retention.ms=3600000")
		w.a.Send(&kgo.Record{Topic: users, Key: []byte("old"), Value: []byte("1"), Timestamp: time.Now().Add(-59 * time.Minute)})
		w.a.setUsers("a=1")
		m := w.run()
		m.checkpointed()
		m.awaitProblems()
		require.NoError(t, w.a.fake.DeleteRecords(users, 0, 1))
		require.Empty(t, m.previewPromote().Blockers)
		m.stayReady(func() {})
	})
}
