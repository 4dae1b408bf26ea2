package cutover

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// A rebuild does not list the records that the active cluster has compacted. These tests give the standby other records
// that the active cluster lacks.

const (
	compacted = "cleanup.policy=compact"
	allTopics = `include: [".*"]`
	// withoutLocalUsers is a value for world.topics whose filter drops the key "local".
	withoutLocalUsers = allTopics + `, rules: [{match: users, filter: {key: {matches: "^[^l]"}}}]`
)

// exportOf runs a command that rebuilds topics, and returns the values that it has exported.
func (p *process) exportOf(args ...string) []string {
	p.t.Helper()
	file := filepath.Join(p.t.TempDir(), "unique.jsonl")
	p.succeed(append(args, "--export-stranded", file, "--yes")...)
	return valuesInExport(p.t, file)
}

// mirroringUsers starts a process that has copied a compacted topic.
func (w *world) mirroringUsers(records string) *process {
	w.t.Helper()
	w.a.createWith(users, compacted)
	w.a.setUsers(records)
	m := w.run()
	m.checkpointed()
	return m
}

func TestRebuildWarnsOfRecordsThatItTakesForCompacted(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroringUsers("first=1 a=1")
		w.a.compactAfter("a=2")
		m.checkpointed()
		plan := m.do(cutover.Rebuild, users)
		require.Empty(t, plan.UniqueRecords)
		require.Contains(t, codes(plan.Warnings), status.CompactionAssumed)
	})
}

func TestRebuildListsRecordsAfterAnOpenTransaction(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroringUsers("first=1")
		producer := w.b.Connect(kgo.TransactionalID("early"), kgo.TransactionTimeout(10*time.Minute))
		defer producer.Close()
		require.NoError(t, producer.BeginTransaction())
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: users, Key: []byte("open")}).FirstErr())
		w.b.setUsers("early=unique")
		require.ErrorContains(t, m.command("topics", "rebuild", users, "--yes").Err(), string(status.OnlyCopy))
	})
}

func TestRebuildListsForeignRecordsWithoutAProducerID(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroringUsers("first=1")
		producer := w.b.Connect(kgo.DisableIdempotentWrite())
		defer producer.Close()
		record := &kgo.Record{Topic: users, Key: []byte("early"), Value: []byte("unique")}
		require.NoError(t, producer.ProduceSync(t.Context(), record).FirstErr())
		require.Equal(t, []string{"unique"}, m.exportOf("topics", "rebuild", users))
	})
}

func TestRebuildListsRecordsFromBeforeTheStartOfTheRoute(t *testing.T) {
	for _, standby := range []string{"target", "old source", "failed back"} {
		t.Run(standby, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.route = "start: latest"
				written := time.Now()
				for _, s := range []*site{w.a, w.b} { // an earlier mirror has copied all records but one
					s.createWith(users, compacted)
					for _, key := range []string{"first", "only on " + s.name, "last"} {
						s.Send(&kgo.Record{Topic: users, Key: []byte(key), Value: []byte(key), Timestamp: written})
					}
				}
				m := w.run()
				m.caughtUp()
				w.a.setUsers("new=1")
				m.caughtUp()
				if standby == "target" {
					require.Equal(t, []string{"only on b"}, m.exportOf("topics", "rebuild", users))
					return
				}
				m.failOverEarly()
				if standby == "failed back" {
					m.complete(accepting(cutover.Failback, status.KeysDiffer))
					m.caughtUp()
				}
				require.Equal(t, []string{"only on a"}, m.exportOf("failback", "--rebuild"))
			})
		})
	}
}

func TestRebuildListsRecordsThatAnEarlierFilterHasDropped(t *testing.T) {
	for _, removed := range []string{"never", "before the failover", "before the failback", "after the failback"} {
		t.Run(removed, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.topics = withoutLocalUsers
				w.route = preserveOffsets // the offset map then does not show the dropped records
				m := w.mirroringUsers("first=1")
				w.a.setUsers("local=unique a=1")
				m.caughtUp()
				removeFilter := func(now string) {
					if now == removed {
						m.Stop()
						w.topics = allTopics
						m = w.run()
					}
				}

				removeFilter("before the failover")
				m.failOverEarly()
				removeFilter("before the failback")
				if removed == "after the failback" {
					m.do(cutover.Failback)
					removeFilter(removed)
					m.caughtUp()
				}
				require.Equal(t, []string{"unique"}, m.exportOf("failback", "--rebuild"))
			})
		})
	}
}

func TestRebuildListsTheCopiesOfARecreatedSourceTopic(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroringUsers("first=old a=older")
		m.Kill()
		_, err := w.a.Admin.DeleteTopic(t.Context(), users)
		require.NoError(t, err)
		w.a.Reconnect()
		m = w.mirroringUsers("first=1 b=1 c=1")
		require.NoError(t, m.AcceptGaps(m.ctx(), m.gaps()))
		require.Equal(t, []string{"old", "older"}, m.exportOf("topics", "rebuild", users))
	})
}

func TestFailbackAfterAFailoverDuringARebuildLosesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroringUsers("first=1 a=2")
		noSeeds := w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.CoordinatorNotAvailable, Count: -1})
		rebuild := m.begin(request{Kind: cutover.Rebuild, Topics: []string{users}})
		m.awaitPlan(rebuild.ID, func(*cutover.Plan) bool { return noSeeds.Hits() > 0 })
		m.Kill()
		w.bed.Network.Set("a", "*", simulation.Hanging)
		noSeeds.Remove()
		m = w.run()
		m.do(cutover.Failover)
		w.b.Reconnect()
		w.b.setUsers("x=3 y=4 z=5")

		w.bed.Network.Set("a", "*", simulation.Up)
		m.refused(status.TopicRebuilt, cutover.Failback)
		exported := m.exportOf("failback", "--accept", "stranded_records,topic_rebuilt")
		require.Equal(t, []string{"1", "2", "3", "4", "5"}, slices.Concat(exported, w.b.Values(users)))
	})
}

func TestRebuildNamesARouteThatReadsTheStandby(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		last := w.newSite("c")
		w.file = fmt.Sprintf(`clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}, c: {bootstrap: [%s]}}
routes:
  - {name: default, source: a, target: b, topics: {include: [orders]}}
  - {name: onward, source: b, target: c, topics: {include: [orders], discover_interval: 1s}}
worker: {memory: %s}
`, w.a.address, w.b.address, last.address, memory)
		m := w.mirroring("orders")
		last.AwaitValues("orders", w.a.Values("orders"))
		m.refused(status.StandbyInUse, cutover.Rebuild, "orders")

		m.succeed("topics", "rebuild", "orders", "--route", "default", "--accept", "clients_locked_out", "--yes")
		m.caughtUp()
		m.on("onward").exportOf("topics", "rebuild", "orders", "--route", "onward")
		m.on("onward").caughtUp()
		last.Reconnect()
		require.Equal(t, w.a.Values("orders"), last.Values("orders"))
	})
}
