package failover

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/javaclient"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

//go:embed testdata/DirStorage.java
var dirStorage []byte

const (
	segmentBytes = 1 << 20
	// offloadedBytes is the most that a topic with two partitions keeps on a broker's disk after it has offloaded.
	offloadedBytes = 4 * segmentBytes
)

// startTiered starts a broker with tiered storage. It offloads a segment within seconds.
func startTiered(t *testing.T, version string) *kafkatest.Cluster {
	t.Helper()
	kafkatest.Require(t)
	libs, err := kafkatest.Libs(version)
	require.NoError(t, err)
	classes, err := javaclient.Compile(libs, "DirStorage", dirStorage)
	require.NoError(t, err)
	return kafkatest.Start(t, kafkatest.Options{Version: version, LongSessions: true, Config: map[string]string{
		"remote.log.storage.system.enable":                         "true",
		"remote.log.storage.manager.class.name":                    "DirStorage",
		"remote.log.storage.manager.class.path":                    classes,
		"rsm.config.dir":                                           t.TempDir(),
		"remote.log.metadata.manager.listener.name":                "PLAINTEXT",
		"rlmm.config.remote.log.metadata.topic.replication.factor": "1",
		"rlmm.config.remote.log.metadata.topic.min.isr":            "1",
		"rlmm.config.remote.log.metadata.topic.num.partitions":     "1",
		"remote.log.manager.task.interval.ms":                      "500",
		"log.retention.check.interval.ms":                          "500",
		"log.initial.task.delay.ms":                                "500",
		"log.segment.bytes":                                        strconv.Itoa(segmentBytes),
	}})
}

// diskBytes returns the size of a topic on the disks of a cluster.
func diskBytes(t *testing.T, on *kafkatest.Cluster, topic string) (size int64) {
	t.Helper()
	admin := kadm.NewClient(on.Client(t))
	defer admin.Close()
	dirs, err := admin.DescribeAllLogDirs(t.Context(), nil)
	require.NoError(t, err)
	dirs.Each(func(dir kadm.DescribedLogDir) {
		for _, partition := range dir.Topics[topic] {
			size += partition.Size
		}
	})
	return size
}

func awaitOffloaded(t *testing.T, on *kafkatest.Cluster, topic string) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool { return diskBytes(t, on, topic) < offloadedBytes }, "waiting for %s to offload", topic)
}

func awaitEqualCopy(t *testing.T, from, to *kafkatest.Cluster, topic string, records int64) {
	t.Helper()
	admin := kadm.NewClient(to.Client(t))
	defer admin.Close()
	testkit.AwaitTrue(t, func() bool {
		ends, _ := admin.ListEndOffsets(t.Context(), topic) // the topic may not exist yet
		var copied int64
		ends.Each(func(end kadm.ListedOffset) { copied += end.Offset })
		return copied >= records
	}, "waiting for the copy of %s", topic)
	from.RequireCopy(t, to, topic, topic, records)
}

// createTiered creates a tiered topic of about 20 MB, whose old records are ten times as large as its new ones.
func createTiered(t *testing.T, on *kafkatest.Cluster, topic string) {
	t.Helper()
	on.CreateTopic(t, topic, 2, map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1000", "retention.ms": "-1"})
	for i, size := range []int{2000, 200} {
		load := kafkatest.LoadOptions{Topic: topic, First: i * 9000, Records: 9000, ValueBytes: size, Codec: "none"}
		kafkatest.Load(t, on.Bootstrap(), load)
	}
}

type checkFinding struct {
	Severity, Key, Value, Remedy string
	Topics                       []string
}

// problemsOf runs `causeway check`, and returns the warnings and errors that name a topic.
func problemsOf(t *testing.T, file, topic string) []checkFinding {
	t.Helper()
	result := harness.Run(t, "causeway", "check", "--config", file, "-o", "json")
	var findings []checkFinding
	require.NoError(t, json.Unmarshal([]byte(result.Stdout), &findings), result)
	return slices.DeleteFunc(findings, func(f checkFinding) bool {
		return f.Severity == "ok" || !slices.Contains(f.Topics, topic)
	})
}

func TestTheRuleThatCheckSuggestsKeepsACopyInTieredStorage(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	a := startTiered(t, kafkatest.Kafka3)
	b := startTiered(t, kafkatest.Kafka4)
	createTiered(t, a, "history")
	createTiered(t, a, "later")
	a.CreateTopic(t, "table", 1, map[string]string{"cleanup.policy": "compact"})
	a.Load(t, "table", 0, 10)
	awaitOffloaded(t, a, "history")

	mirror := harness.NewProcess(t, "mirror", "causeway", "run", "--name", "tiered")
	configure := func(topics string, rules ...string) string {
		text := fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%q]}
  target: {name: b, bootstrap: [%q]}
  topics: {include: [%s], rules: [%s], discover_interval: 1s}
server: {listen: "127.0.0.1:0"}
`, a.Bootstrap()[0], b.Bootstrap()[0], topics, strings.Join(rules, ", "))
		mirror.Configure(text)
		return mirror.WriteFile("check.yaml", text)
	}
	tr := &trip{members: []*harness.Process{mirror}}

	// Without a rule, the whole copy is on the target's disk.
	found := problemsOf(t, configure("history"), "history")
	require.Len(t, found, 1)
	var megabytes float64
	_, err := fmt.Sscanf(found[0].Value, "%f MB", &megabytes)
	require.NoError(t, err, found)
	mirror.Start()
	awaitEqualCopy(t, a, b, "history", 18000)
	t.Logf("source disk: %d bytes; estimate: %s; copy: %d bytes", diskBytes(t, a, "history"), found[0].Value, diskBytes(t, b, "history"))
	require.InEpsilon(t, diskBytes(t, b, "history"), megabytes*1e6, 0.15)
	mirror.Stop()

	// The rule applies to the existing copy and to a new one. The target rejects it only for the compacted topic.
	rule := regexp.MustCompile(`\{match: .*\}\}`).FindString(found[0].Remedy)
	file := configure("history, later, table", rule, strings.Replace(rule, "history", "later|table", 1))
	require.Empty(t, problemsOf(t, file, "later"))
	found = problemsOf(t, file, "table")
	require.Len(t, found, 1)
	require.Equal(t, "error", found[0].Severity)
	require.Equal(t, "route.topics.rules[1].configs.remote.storage.enable", found[0].Key)
	mirror.Start()
	awaitEqualCopy(t, a, b, "later", 18000)
	awaitEqualCopy(t, a, b, "table", 10)
	awaitOffloaded(t, b, "history")
	awaitOffloaded(t, b, "later")
	mirror.Stop()

	// Only the broker knows that the local retention exceeds the total retention.
	invalid := "{match: later, configs: {remote.storage.enable: 'true', local.retention.ms: '2000', retention.ms: '1000'}}"
	found = problemsOf(t, configure("later", invalid), "later")
	require.Len(t, found, 1)
	require.Equal(t, "error", found[0].Severity)
	require.Equal(t, "route.topics.rules[0].configs.remote.storage.enable", found[0].Key)

	file = configure("history, later, table", rule, strings.Replace(rule, "history", "later", 1))
	require.Empty(t, problemsOf(t, file, "history"))
	mirror.Start()
	tr.awaitReadiness(t)

	// After a cutover and the return, both clusters still offload new records.
	tr.command(t, "promote")
	load := kafkatest.LoadOptions{Topic: "history", First: 18000, Records: 5000, ValueBytes: 2000, Codec: "none"}
	kafkatest.Load(t, b.Bootstrap(), load)
	tr.command(t, "failback")
	awaitEqualCopy(t, b, a, "history", 23000)
	awaitOffloaded(t, a, "history")
	awaitOffloaded(t, b, "history")
	tr.command(t, "promote", "--to", "a", "--reverse")
	load.First += load.Records
	kafkatest.Load(t, a.Bootstrap(), load)
	awaitEqualCopy(t, a, b, "history", 28000)
	awaitOffloaded(t, a, "history")
	awaitOffloaded(t, b, "history")
	tr.awaitReadiness(t)
}
