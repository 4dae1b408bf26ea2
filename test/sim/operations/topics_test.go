package operations

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestRunMirrorsStopsAndResumes(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders", "secret")
		d.a.write("orders")
		for range 3 {
			d.start("--topics .*,absent --exclude secret --rename {source}.{topic}").run("wait --topics orders")
			d.a.write("orders")
			excluded := d.run("wait --topics orders", "topics list --excluded")
			require.Contains(t, excluded, "secret")
			require.Contains(t, excluded, "absent")
			d.requireNotReady("absent")
			d.Stop()
			require.Contains(t, d.Log(), "absent", "a configured topic that does not exist causes a warning")

			d.requireEqual("orders --rename source.{topic}")
			require.Equal(t, d.a.count("orders"), d.b.count("source.orders"), "each record once, over every restart")
			require.Nil(t, d.b.TopicInfo("source.secret"))
		}
	})
}

func TestEveryAdminCommandWorksWithAStateDirectory(t *testing.T) {
	testkit.Race(t)
	simulateShort(t, func(t *testing.T, d *deployment) {
		const flags = "--topics orders,clicks --id w1 --commit-interval 50ms"
		d.useStateDir()
		d.a.create("orders", "clicks", "audit")
		d.a.write("audit")
		d.start(flags)
		d.run("wait", "topics add audit", "topics expand audit --partitions 2", "wait",
			"topics pause audit", "topics resume audit", "topics limit audit --records-per-second 5000",
			"partitions move --topic audit --partition 0 --worker w1",
			"partitions limit --topic audit --partition 1 --bytes-per-second 1MiB",
			"partitions retry --topic audit --partition 0", "offsets translate --topic audit --partition 0 --offset 1",
			"offsets export", "workers drain w1", "workers enable w1", "wait",
			"backup --file "+d.backup, "topics remove --yes audit")
		require.NotContains(t, d.run("topics list"), "audit")
		require.Contains(t, d.run("workers list"), "w1")
		require.Contains(t, d.run("status -o json"), `"role": "controller"`)
		d.run("restore "+d.backup, "topics remove --yes clicks", "wait", "partitions pause --topic orders --partition 1",
			"partitions reset --yes --topic orders --partition 1 --to earliest")
		require.Contains(t, d.run("events"), events.CheckpointOverridden, "a paused partition is reset at once")
		d.Stop()
		require.NotContains(t, d.Log(), events.WorkerLost)

		d.a.write("audit")
		d.start(flags)
		topics := d.run("wait --topics audit", "topics list")
		require.Regexp(t, `(?m)^audit .* manual$`, topics)
		require.Regexp(t, `(?m)^orders .*1 paused.* discovered$`, topics)
		require.NotContains(t, topics, "clicks")
		require.NotContains(t, d.run("partitions resume --topic orders --partition 1", "wait", "topics list"), "paused")
		d.requireEqual("audit")
	})
}

func TestMistakesOfAnOperatorChangeNothing(t *testing.T) {
	simulateRepair(t, func(t *testing.T, d *deployment) {
		d.a.create("audit", stateTopic)
		d.mirror()
		d.run("wait")

		d.refused("topics remove --yes ordrs")
		require.NotContains(t, d.run("backup"), "ordrs", "a rejected removal does not exclude the topic")

		offered := d.bed.Run("__complete", "topics", "add", "--api", d.address, "").OK(t)
		require.Contains(t, offered, "audit")
		require.NotContains(t, offered, stateTopic)
	})
}

func TestDashIsNotTheNameOfAnOutputFile(t *testing.T) {
	simulateRepair(t, func(t *testing.T, d *deployment) {
		d.mirror()
		d.run("wait")
		require.True(t, json.Valid([]byte(d.run("backup --file -"))))
		require.True(t, json.Valid([]byte(d.run("offsets export --file -"))))
		archive, err := gzip.NewReader(strings.NewReader(d.try("support-bundle --file -").OK(t)))
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, archive)
		require.NoError(t, err)

		require.Error(t, d.try("gaps export -").Err())
		require.Error(t, d.try("promote --dry-run --report -").Err())
		require.NoFileExists(t, "-")
	})
}

// This test mirrors and verifies the cases that mirrors often get wrong: committed and aborted transactions, compacted
// logs, LogAppendTime and large records.
func TestRunCopiesEveryKindOfRecord(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("large", "transactions")
		require.NoError(t, d.a.CreateTopic("compacted", 1, map[string]string{"cleanup.policy": "compact"}))
		require.NoError(t, d.a.CreateTopic("stamped", 2, map[string]string{"message.timestamp.type": "LogAppendTime"}))
		const updates = 50
		for i := range updates {
			d.a.Send(&kgo.Record{Topic: "compacted", Key: []byte{byte('a' + i%7)}, Value: []byte{byte(i)}})
		}
		d.a.Compact()
		d.a.write("stamped")
		d.a.Send(&kgo.Record{Topic: "large", Value: bytes.Repeat([]byte("large"), 150_000)})
		transact := func() {
			for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
				d.a.Begin("transactions", "1", "2", "3")(end)
			}
		}
		transact()

		d.start("--topics .*").run("wait")
		transact()
		d.run("wait")
		for _, topic := range []string{"large", "transactions", "compacted", "stamped"} {
			var result struct{ Records int }
			d.decode("verify --topics "+topic+d.aToB(), &result)
			require.Positive(t, result.Records, topic)
			require.Less(t, result.Records, updates, "the test requires compaction to remove records")
		}
	})
}

func TestRecordsHeldBackByATransactionAreReported(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		require.NoError(t, d.a.CreateTopic("orders", 1, nil))
		d.a.Produce("orders", "before")
		end := d.a.Begin("orders", "open")
		d.a.Produce("orders", "held back")
		flags := d.aToB() + d.config("route: {topics: {include: [orders]}, transaction_stall_timeout: 50ms}")
		d.startWith(flags)

		d.awaitCondition(status.TransactionStalled)
		d.refused("status")
		require.Equal(t, http.StatusServiceUnavailable, d.get("/readyz").Status)
		metrics := d.get("/metrics").Body
		require.Regexp(t, `(?m)^causeway_held_back_records\{.*topic="orders"\} 2$`, metrics)
		require.Regexp(t, `(?m)^causeway_partitions_at_risk\{kind="open_transaction".* 1$`, metrics)
		require.Contains(t, d.refused("wait --timeout 1s"), " 2 records")
		require.Contains(t, d.exits(exitIncomparable, "verify --timeout 1s"+flags), " 2 records")
		require.Contains(t, d.run("check"+flags), " 2 records")

		end(kgo.TryCommit)
		require.Contains(t, d.run("wait", "verify -o json"+flags), `"records": 3`)
	})
}

// A topic is reported as halted if its name is too long after renaming. The other topics are still mirrored.
func TestTopicWithAnInvalidTargetNameIsHalted(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		long := strings.Repeat("l", 245)
		d.useStateDir()
		d.a.create("orders", long)
		d.a.write("orders")
		d.start("--topics .* --rename {source}.{topic}").run("wait --topics orders")
		require.Regexp(t, long+"-0.*rename: ", d.refused("wait --timeout 1s"))
		d.requireNotReady(`"halted":["` + long + `-0","` + long + `-1"]`)
		require.Regexp(t, "error .*halted.*"+long+".*rename: ", d.refused("status"))
	})
}

func TestNewTopicIsFoundInTimeAndCopiedFromItsStart(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders")
		d.a.write("orders")
		d.start("--topics .* --start latest" + d.config("route: {topics: {discover_interval: 5s}}")).run("wait --topics orders")

		created := time.Now()
		d.a.create("later")
		d.a.write("later")
		d.awaitOutput("later", "topics list") // `wait` would start a discovery
		require.Less(t, time.Since(created), 6*time.Second, "the interval, and a second to poll")
		d.b.awaitCount("later", 4)
		require.Zero(t, d.b.count("orders"), "latest skips the records that existed at the first discovery")
	})
}

// Regression test: a route with modulo added partitions to the target topic, and no event reported added partitions.
func TestPartitionsAreAddedOnlyAsConfiguredAndWithAnEvent(t *testing.T) {
	type row struct {
		mismatch           string
		partitions, events int
	}
	simulateEach(t, map[string]row{"halt": {"halt", 2, 1}, "modulo": {"modulo", 1, 0}}, func(t *testing.T, d *deployment, row row) {
		d.useStateDir()
		d.a.create("orders")
		d.a.write("orders")
		require.NoError(t, d.b.CreateTopic("orders", 1, nil))
		flags := d.config("route: {topics: {include: [orders], partition_mismatch: " + row.mismatch + "}}")
		d.start(flags).run("wait")
		d.Stop()
		d.start(flags).run("wait") // the event must have been stored

		require.Len(t, d.b.PartitionInfos("orders"), row.partitions)
		require.Equal(t, 4, d.b.count("orders"))
		require.Equal(t, row.events, strings.Count(d.run("events -o json"), string(events.PartitionsAdded)))
	})
}

// Regression test: the leader crashed when it noticed an added partition before the next topic discovery.
func TestAddedPartitionIsMirroredBeforeTheNextDiscovery(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.a.create("orders")
		d.start(d.config("route: {topics: {include: [orders], discover_interval: 1h}}")).run("wait")
		d.a.addPartition("orders")
		d.b.awaitCount("orders", 1)
	})
}

// startTopics starts a process with the given keys of route.topics. It returns the flags for `check` and `verify`.
func (d *deployment) startTopics(keys string) string {
	d.t.Helper()
	d.useStateDir()
	flags := d.aToB() + d.config("route: {topics: {"+keys+"}}")
	d.startWith(flags)
	return flags
}

func TestLiterallyNamedConnectTopicIsMirrored(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("__connect-offsets", "__connect-status", "_orders")
		d.a.write("__connect-offsets", "__connect-status", "_orders")
		flags := d.startTopics(`include: [__connect-offsets, "_.*"]`)
		require.Contains(t, d.run("wait", "verify -o json"+flags), `"records": 8`)
		require.Nil(t, d.b.TopicInfo("__connect-status"))
	})
}

func TestGlobThatSelectsNothingIsNotCaughtUp(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		const correction = `"X_Y_.*"`
		d.a.create("X_Y_A", "X_Y_B")
		flags := d.startTopics(`include: ["X_Y_*"], discover_interval: 100ms`)
		d.awaitOutput(correction, "status")
		require.Equal(t, http.StatusServiceUnavailable, d.get("/readyz").Status)
		require.Contains(t, d.refused("wait --timeout 1s"), correction)
		require.Contains(t, d.exits(exitIncomparable, "verify"+flags), correction)
		require.Contains(t, d.run("check"+flags), correction)
		require.Equal(t, 1, strings.Count(d.run("events"), string(events.PatternMatchesNothing)))
	})
}

func TestEntriesThatMatchNothingAreWarningsWhileOthersMatch(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("log1")
		flags := d.startTopics(`include: [log1, "nomatch.*"], exclude: [Log1],
  rules: [{match: log2, rename: other}, {match: LOG1, limits: {records_per_second: 5}}]`)
		require.Contains(t, d.run("wait"), `"Log1"`)
		outputs := []string{d.refused("status"), d.run("events"), d.run("verify" + flags), d.run("check" + flags)}
		for _, entry := range []string{"nomatch.*", "Log1", "log2", "LOG1"} {
			for _, output := range outputs {
				require.Contains(t, output, entry)
			}
		}
	})
}

// A route that has not discovered a topic yet must not look like a route that does not mirror it.
func TestWaitFindsNewTopicsAndLeavesAHealthyRoute(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("log1")
		d.startTopics(`include: ["log.*"], discover_interval: 1h`)
		d.run("wait", "status")
		d.a.create("log2")
		require.Contains(t, d.run("wait --topics log.* -o json"), `"log1,log2"`)
	})
}

func TestMistypedTopicFailsWaitAndVerify(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("log1", "orders")
		flags := d.startTopics(`include: ["log1|odrers"]`)
		d.run("wait --topics log1")
		require.Contains(t, d.refused("wait --timeout 1s"), `"orders"`)
		require.Contains(t, d.refused("wait --topics Log1 --timeout 0s"), `"log1"`)
		require.Contains(t, d.exits(exitIncomparable, "verify"+flags), `"orders"`)
	})
}
