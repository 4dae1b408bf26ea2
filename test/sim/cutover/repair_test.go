package cutover

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func valuesInExport(t *testing.T, file string) (values []string) {
	t.Helper()
	lines, err := os.ReadFile(file)
	require.NoError(t, err)
	for line := range strings.Lines(string(lines)) {
		var r boundary.GapRecord
		require.NoError(t, json.Unmarshal([]byte(line), &r))
		values = append(values, string(r.Value))
	}
	return values
}

// updateKeys gives each key a new value, and returns the values.
func (s *site) updateKeys(topic string, keys ...string) []string {
	s.t.Helper()
	values := s.uniqueValues(len(keys))
	for i, key := range keys {
		record := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(values[i])}
		require.NoError(s.t, s.Client.ProduceSync(s.t.Context(), record).FirstErr())
	}
	return values
}

func (s *site) createChangelog(topic, deleteRetentionMs string) {
	s.t.Helper()
	require.NoError(s.t, s.fake.CreateTopic(topic, 1, map[string]string{"cleanup.policy": "compact", "delete.retention.ms": deleteRetentionMs}))
	s.updateKeys(topic, "first") // unlike Kafka, the embedded cluster moves the log start offset if it compacts the first record
}

func actionsOf(plan *cutover.Plan) map[string]string {
	actions := map[string]string{}
	for _, decision := range plan.Decisions {
		actions[decision.Topic] = fmt.Sprint(decision.Action, decision.Codes)
	}
	return actions
}

// failBackAsInTheGuide runs the command of the disaster recovery guide.
func (p *process) failBackAsInTheGuide(file string) (plan *cutover.Plan) {
	p.t.Helper()
	out := p.succeed("failback", "--export-stranded", file, "--accept", "stranded_records,topic_rebuilt", "--yes", "-o", "json")
	require.NoError(p.t, json.Unmarshal(out, &plan))
	return plan
}

func TestTopicsAreRebuiltInEitherDirection(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = `include: [".*"], rename: "{source}.{topic}"`
		w.extra = "coordination: {backend: kafka}"
		w.route = "start: latest"
		w.a.create("orders", 2)
		w.a.create("other", 1)
		written := w.a.transact("orders")
		m := w.run()
		m.caughtUp()
		written = append(written, w.a.produce("orders", 3)...)
		read := w.a.consume("orders", 7)
		m.caughtUp()
		foreign := w.b.produce("a.orders", 1)
		w.b.alter("a.orders", "flush.ms", "12345")
		untouched := w.b.fake.TopicInfo("a.other").TopicID
		m.succeed("topics", "pause", "orders")

		require.ErrorContains(t, m.command("topics", "rebuild", "orders", "--yes").Err(), "causeway topics rebuild orders --export-stranded")
		file := filepath.Join(t.TempDir(), "unique.jsonl")
		m.succeed("topics", "rebuild", "orders", "--export-stranded", file, "--yes")
		require.Equal(t, foreign, valuesInExport(t, file))
		w.b.Reconnect()
		w.b.AwaitValues("a.orders", written)
		require.Equal(t, "12345", w.b.ownConfigs("a.orders")["flush.ms"])
		require.Equal(t, untouched, w.b.fake.TopicInfo("a.other").TopicID)
		w.b.AwaitCommitted(group, "a.orders", 0, 7)
		m.awaitProblems()
		require.Empty(t, m.gaps())

		m.promoteAndReverse()
		stop := w.b.keepProducing("a.orders")
		old := w.a.fake.TopicInfo("orders").TopicID
		m.succeed("topics", "rebuild", "orders", "other", "--yes")
		stop()
		require.NotEqual(t, old, w.a.fake.TopicInfo("orders").TopicID)
		m.caughtUp()
		m.promoteAndReverse()
		w.a.Reconnect()
		require.Equal(t, w.b.Values("a.orders"), append(read, w.a.consume("orders", all)...))
		m.awaitStatus(status.StateMirroring, 0)
	})
}

func TestRebuildOfACompactedTopicListsOnlyTheRecordsThatTheSourceNeverHad(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createChangelog("table", "86400000")
		w.a.updateKeys("table", "x", "y")
		m := w.run()
		m.caughtUp()
		foreign := w.b.updateKeys("table", "foreign")
		w.a.updateKeys("table", "x", "y", "x", "y", "z")
		m.caughtUp()
		w.a.fake.Compact()
		require.Len(t, w.a.Values("table"), 4)

		file := filepath.Join(t.TempDir(), "unique.jsonl")
		m.succeed("topics", "rebuild", "table", "--export-stranded", file, "--yes")
		require.Equal(t, foreign, valuesInExport(t, file))
		w.b.Reconnect()
		w.b.AwaitValues("table", w.a.Values("table"))
		m.awaitProblems()

		// DeleteRecords is no compaction.
		w.a.alter("table", "cleanup.policy", "compact,delete")
		require.NoError(t, w.a.fake.DeleteRecords("table", 0, 5))
		m.refused(status.OnlyCopy, cutover.Rebuild, "table")
	})
}

func TestRebuildKeepsTopicsThatOthersUse(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics += ", rules: [{match: 'east|west', rename: both}]"
		for _, topic := range []string{"east", "west", "promoted", "read"} {
			w.a.create(topic, 1)
			w.a.produce(topic, 1)
		}
		m := w.run()
		m.caughtUp()
		m.do(cutover.Promote, "promoted")
		m.refused(status.RebuildImpossible, cutover.Rebuild, "promoted")
		m.refused(status.CopyOnly, cutover.Rebuild, "east")

		reader, err := kgo.NewClient(append(w.b.Client.Opts(), kgo.ConsumerGroup("local"), kgo.ConsumeTopics("read"))...)
		require.NoError(t, err)
		defer reader.Close()
		m.refused(status.StandbyInUse, cutover.Rebuild, "read")
	})
}

func TestFailoverIsNotBlockedByARebuild(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 3)
		w.a.produce("orders", 4)
		w.a.consume("orders", 2)
		m := w.run()
		m.caughtUp()
		w.b.AwaitCommitted(group, "orders", 0, 2)
		notCreated := w.b.fake.Fault(kfake.Fault{
			Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.PolicyViolation, Count: -1,
			When: func(r kmsg.Request) bool {
				req, ok := r.(*kmsg.CreateTopicsRequest)
				return ok && !req.ValidateOnly
			},
		})
		rebuild := m.begin(request{Kind: cutover.Rebuild, Topics: []string{"orders"}})
		m.awaitBlocker(rebuild, status.TopicSettingsLost)
		w.a.lose()
		m.awaitBlocker(rebuild, status.SourceUnreachable)
		notCreated.Remove()
		m.awaitVerdict(m.Route, func(s *api.Status) bool {
			return s.Route.Failover == status.NotReady && s.Route.FailoverPossible && status.Has(s.Route.Conditions, status.RebuildIncomplete)
		})

		require.Contains(t, codes(m.do(cutover.Failover).Warnings), status.RebuildIncomplete)
		require.Equal(t, planstate.Canceled, m.finish(rebuild).State)
	})
}

func TestInterruptedRebuildCanBeGivenUp(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		written := w.a.produce("orders", 4)
		m := w.run()
		m.caughtUp()
		w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteTopics}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		require.Error(t, m.command("topics", "rebuild", "orders", "--timeout", "5s", "--yes").Err())
		m.Kill()
		m = w.run()
		m.awaitVerdict(m.Route, func(s *api.Status) bool {
			interrupted, _ := status.Find(s.Route.Conditions, status.RebuildInterrupted)
			return strings.Contains(interrupted.Remedy, "causeway topics rebuild orders")
		})

		m.succeed("topics", "add", "orders")
		w.b.AwaitValues("orders", append(written, w.a.produce("orders", 1)...))
		m.awaitProblems()
	})
}

func TestFailbackDecidesForEachTopic(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.createChangelog("tombstones", "1")
		for _, topic := range []string{"busy", "intact", "tail"} {
			w.a.createChangelog(topic, "86400000")
		}
		topics := []string{"busy", "intact", "orders", "tail", "tombstones"}
		for _, topic := range topics {
			w.a.updateKeys(topic, "x", "y", "x", "y")
		}
		m := w.run()
		m.failOverEarly()
		w.a.updateKeys("busy", "y") // compaction removes it
		stranded := slices.Concat(w.a.updateKeys("busy", "y", "z"), w.a.updateKeys("tail", "x"), w.a.produce("orders", 1))
		for _, topic := range topics {
			w.b.updateKeys(topic, "x", "y", "z")
		}
		w.a.fake.Compact()
		w.b.fake.Compact()
		m.awaitVerdict(m.Route, func(s *api.Status) bool { return status.Has(s.Route.Conditions, status.StrandedRecords) })
		untouched := w.a.fake.TopicInfo("intact").TopicID

		m.refuses(status.TopicRebuilt, accepting(cutover.Failback, status.StrandedRecords))
		continued, err := m.request(request{Kind: cutover.Failback, DryRun: true, Accept: status.Accepted{status.RiskRecordsDiffer}})
		require.NoError(t, err)
		require.Empty(t, continued.Blockers)
		require.Empty(t, continued.RebuiltTopics())

		file := filepath.Join(t.TempDir(), "stranded.jsonl")
		require.Equal(t, map[string]string{
			"busy": "rebuild[cutover_offsets_inexact keys_differ]", "intact": "continue[]", "orders": "continue[]",
			"tail": "rebuild[keys_differ]", "tombstones": "rebuild[keys_differ]",
		}, actionsOf(m.failBackAsInTheGuide(file)))
		m.caughtUp()
		require.True(t, m.failBackAsInTheGuide(file).Unchanged)
		require.Equal(t, stranded, valuesInExport(t, file))
		require.Equal(t, untouched, w.a.fake.TopicInfo("intact").TopicID)
		w.a.Reconnect()
		for _, topic := range []string{"busy", "tail", "tombstones"} {
			require.Equal(t, w.b.Values(topic), w.a.Values(topic))
		}
		m.awaitProblems()
	})
}

func TestFailbackWaitsForOpenTransactionsAndKeepsOffsetsIdentical(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = preserveOffsets
		w.a.create("orders", 1)
		w.a.create("idle", 1)
		w.a.transact("orders")
		m := w.run()
		m.failOverEarly()
		_, end := w.a.begin("orders", 2)
		stranded := w.a.produce("orders", 1)
		stop := w.b.keepProducing("orders")
		require.Contains(t, m.command("failback", "--dry-run").Stdout, "abort --topic orders --partition 0 --start-offset 12")
		defer time.AfterFunc(5*time.Second, func() { end(kgo.TryAbort) }).Stop()

		file := filepath.Join(t.TempDir(), "stranded.jsonl")
		require.Equal(t, map[string]string{"idle": "continue[]", "orders": "rebuild[offsets_differ]"}, actionsOf(m.failBackAsInTheGuide(file)))
		require.Equal(t, stranded, valuesInExport(t, file))
		stop()
		m.caughtUp()
		w.a.Reconnect()
		require.Equal(t, w.b.byOffset("orders"), w.a.byOffset("orders"))

		// Config sync does not take the rebuilt topic for one that was recreated by mistake.
		m.do(cutover.Promote)
		w.a.alter("orders", "retention.ms", "2592000000")
		m.do(cutover.Failback)
		testkit.AwaitTrue(t, func() bool { return w.b.ownConfigs("orders")["retention.ms"] == "2592000000" })
		m.awaitStatus(status.StateMirroring, 0)
	})
}

func TestCompactedRecordsThatWereNeverMirroredAreListed(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = "start: latest"
		w.a.createChangelog("table", "86400000")
		beforeStart := w.a.Values("table")
		m := w.run()
		m.caughtUp()
		w.a.updateKeys("table", "second", "x", "y")
		m.failOverEarly()
		stranded := w.a.updateKeys("table", "y")
		w.b.updateKeys("table", "x", "y", "z")
		w.b.fake.Compact()

		m.refuses(status.OnlyCopy, accepting(cutover.Failback, status.StrandedRecords, status.TopicRebuilt))
		file := filepath.Join(t.TempDir(), "stranded.jsonl")
		m.failBackAsInTheGuide(file)
		require.Equal(t, slices.Concat(beforeStart, stranded), valuesInExport(t, file))
	})
}

func TestRebuildRepairsEachLossOfTheTargetWithIdenticalOffsets(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = preserveOffsets
		topics := []string{"deleted", "purged", "recreated"}
		for _, topic := range topics {
			w.a.create(topic, 1)
			w.a.transact(topic)
		}
		w.a.consume("purged", 1)
		m := w.run()
		m.caughtUp()
		require.NoError(t, w.b.fake.DeleteRecords("purged", 0, 9))
		_, err := w.b.Admin.DeleteTopics(t.Context(), "deleted", "recreated")
		require.NoError(t, err)
		w.b.create("recreated", 1)
		w.a.produce("deleted", 1)
		m.awaitVerdict(m.Route, func(s *api.Status) bool {
			return s.Route.Partitions[status.StateHalted] > 0 && status.Has(s.Route.Conditions, status.TargetDeletedRecords)
		})

		m.succeed(append([]string{"topics", "rebuild", "--yes"}, topics...)...)
		m.caughtUp()
		w.b.Reconnect()
		for _, topic := range topics {
			require.Equal(t, w.a.byOffset(topic), w.b.byOffset(topic))
		}
		w.b.AwaitCommitted(group, "purged", 0, 1)
		m.awaitProblems()
		require.Empty(t, m.gaps())
	})
}

func TestRebuildKeepsATopicThatAnotherDeploymentWrites(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		start := func(topic string, shared bool) *process {
			w.a.create(topic, 1)
			w.a.produce(topic, 1)
			w.topics = fmt.Sprintf("include: [%s], rules: [{match: %[1]s, rename: both, shared: %t}]", topic, shared)
			w.extra = "offsets: {dir: $DIR/" + topic + "}"
			m := w.run()
			m.caughtUp()
			return m
		}
		first := start("east", false)
		start("west", true)
		first.refused(status.RebuildImpossible, cutover.Rebuild, "east")
	})
}

func TestGatewaysKeepTheirTopicIDsAfterARebuild(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		public := w.a.fake.TopicInfo("orders").TopicID
		for i, to := range []*site{w.b, w.a} {
			m.do(cutover.Rebuild, "orders")
			m.caughtUp()
			m.promoteAndReverse()
			topic := g.forwardsTo(to.name, int32(i+1)).Topics["orders"]
			require.EqualValues(t, public, topic.PublicID)
			require.EqualValues(t, to.fake.TopicInfo("orders").TopicID, topic.ID)
		}
	})
}

// rebuildWithoutAlarms runs a plan whose deletions take a while, and reads the status until the route is ready again.
func (p *process) rebuildWithoutAlarms(standby *site, req request) {
	p.t.Helper()
	alarms := map[status.Code]string{}
	observe := func(s *api.Status) bool {
		for _, c := range s.Route.Conditions {
			starting := c.Code.Entry().State == status.StateStarting
			if c.Severity != status.Info && !starting || c.Code == status.GroupReadsOtherTopics {
				alarms[c.Code] = c.String()
			}
		}
		return s.Route.Failover == status.Ready
	}

	slow := standby.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteTopics}, Err: kerr.PolicyViolation, Count: -1})
	plan := p.begin(req)
	p.awaitBlocker(plan, status.TopicNotDeleted)
	p.readinessNow() // runs discovery
	defer time.AfterFunc(10*time.Second, slow.Remove).Stop()
	p.awaitVerdict(p.Route, observe)
	p.requireDone(plan)

	require.Empty(p.t, alarms)
	require.Zero(p.t, p.count(events.PatternMatchesNothing))
	require.Zero(p.t, p.count(events.GroupSyncFailed))
}

func TestRebuildRaisesNoAlarm(t *testing.T) {
	for _, topics := range []string{"orders", ".*"} {
		t.Run(topics, func(t *testing.T) {
			simulate(t, func(_ *testing.T, w *world) {
				w.topics = "include: [orders, other]"
				for _, topic := range []string{"orders", "other"} {
					w.a.create(topic, 1)
					w.a.produce(topic, 4)
					w.a.consume(topic, 2)
				}
				m := w.run()
				m.caughtUp()
				m.rebuildWithoutAlarms(w.b, request{Kind: cutover.Rebuild, Topics: []string{topics}})
				m.promoteAndReverse()
				m.caughtUp()
				m.rebuildWithoutAlarms(w.a, request{Kind: cutover.Failback, Rebuild: true, Topics: []string{topics}})
			})
		})
	}
}
