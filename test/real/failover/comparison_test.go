package failover

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var write = flag.Bool("write", false, "write the results of TestRecordsReadAgain into docs/concepts/comparison.md")

const (
	comparedRecords = 10_000
	// settleTime is how long a tool's offsets must be unchanged before the source is killed. It is six sync intervals.
	settleTime = 30 * time.Second
)

// mirrorMakerSettings are the settings that affect MirrorMaker 2's result. Group sync is on, and runs as often as
// Causeway's. Aborted records are not copied.
func mirrorMakerSettings() map[string]string {
	return map[string]string{
		"sync.group.offsets.enabled": "true", "sync.group.offsets.interval.seconds": "5", "emit.checkpoints.interval.seconds": "5",
		"refresh.groups.interval.seconds": "5", "SOURCE.consumer.isolation.level": "read_committed",
	}
}

// startMirrorMaker starts a MirrorMaker 2 that renames each topic to NAME.TOPIC.
func (s *scenario) startMirrorMaker(t *testing.T, name, maxLag string) {
	t.Helper()
	settings := mirrorMakerSettings()
	maps.Copy(settings, map[string]string{
		"clusters": "SOURCE, SOURCE-target", "SOURCE->SOURCE-target.enabled": "true", "offset.lag.max": maxLag,
		"SOURCE.bootstrap.servers": s.source.Bootstrap()[0], "SOURCE-target.bootstrap.servers": s.target.Bootstrap()[0],
		"topics": strings.Join(s.topics(), ","), "groups": kafkatest.Name(t, name) + ".*", "emit.heartbeats.enabled": "false",
	})
	for _, prefix := range []string{"", "offset-syncs.topic.", "checkpoints.topic.", "heartbeats.topic.", "config.storage.", "offset.storage.", "status.storage."} {
		settings[prefix+"replication.factor"] = "1"
	}
	properties := map[string]string{}
	for key, value := range settings {
		properties[strings.ReplaceAll(key, "SOURCE", name)] = strings.ReplaceAll(value, "SOURCE", name)
	}
	mm2 := harness.NewProcess(t, name)
	prepared, err := kafkatest.MirrorMaker(kafkatest.Kafka3, mm2.Dir, properties)
	require.NoError(t, err)
	mm2.Args = prepared.Args
	mm2.Start()
}

// awaitSlowly is testkit.Await with a longer limit, because MirrorMaker 2 needs minutes.
func awaitSlowly(t *testing.T, check func() error) {
	t.Helper()
	require.NoError(t, kafkad.Poll(t.Context(), 10*time.Minute, func(context.Context) error { return check() }))
}

// awaitCopy waits until the target has as many records as the source.
func awaitCopy(t *testing.T, admin *kadm.Client, name string, want values) {
	t.Helper()
	for topic := range want {
		awaitSlowly(t, func() error {
			ends, err := admin.ListEndOffsets(t.Context(), name+"."+topic)
			copied := 0
			ends.Each(func(o kadm.ListedOffset) { copied += int(o.Offset) })
			if err == nil && copied < len(want[topic]) {
				err = fmt.Errorf("%s has copied %d records of %s", name, copied, topic)
			}
			return err
		})
	}
}

// comparedTool is one row group of the table. name is the prefix of its topics on the target.
type comparedTool struct{ name, title string }

// comparedGroup is a consumer group.
type comparedGroup struct {
	name, title string
	// read returns how many records the group processes in partition p, which has the given number of records.
	read func(records, p int) int
}

func comparedGroups() []comparedGroup {
	return []comparedGroup{
		{"near", "17 to 128 records from the end", func(records, p int) int { return records - 17 - 37*p }},
		{"half", "about halfway", func(records, p int) int { return records/2 + 37*p }},
		{"zero", "at offset 0", func(int, int) int { return 0 }},
	}
}

// TestRecordsReadAgain fails only if Causeway is not exact. The results of MirrorMaker 2 are recorded.
func TestRecordsReadAgain(t *testing.T) {
	testkit.LongOnly(t)
	kafkatest.RequireMirrorMaker(t, kafkatest.Kafka3)
	s := newScenario(t, kafkatest.Start(t, kafkatest.Options{}), kafkatest.Start(t, kafkatest.Options{}))
	s.produceCompacted(t, comparedRecords)
	s.produce(t, 0, comparedRecords)
	tools := []comparedTool{{"causeway", "Causeway"}, {"default", "MirrorMaker 2, `offset.lag.max=100` (default)"}, {"tuned", "MirrorMaker 2, `offset.lag.max=0`"}}
	groups := comparedGroups()
	m := s.syncingMirror(t, "causeway", false, "5s")
	m.commitInterval = "5s"
	m.start()
	s.startMirrorMaker(t, "default", "100")
	s.startMirrorMaker(t, "tuned", "0")
	want, admin := s.all(t), kadm.NewClient(s.target.Client(t))
	for _, tool := range tools {
		awaitCopy(t, admin, tool.name, want)
	}

	before := map[string]values{}
	for _, tool := range tools {
		for _, g := range groups {
			group := kafkatest.Name(t, tool.name) + "-" + g.name
			before[group] = processed(s.readOnSource(t, group, g.limitsIn(want)))
		}
	}
	awaitSettled(t, s, admin, tools, groups)
	require.NoError(t, s.source.Broker(0).Kill())

	table := "| mirror | position of the group | dense | transactional | compacted | skipped |\n|---|---|---|---|---|---|\n"
	for _, tool := range tools {
		for _, g := range groups {
			group, allSkipped := kafkatest.Name(t, tool.name)+"-"+g.name, 0
			after := processed(s.readOnTarget(t, tool.name, group, map[string]string{"auto.offset.reset": "earliest"}))
			table += "| " + tool.title + " | " + g.title
			for _, topic := range s.topics() {
				again, skipped := differences(want[topic], slices.Concat(before[group][topic], after[topic]))
				require.True(t, tool.name != "causeway" || again+skipped == 0, "%s, %s: %d read again, %d skipped", group, topic, again, skipped)
				table, allSkipped = table+" | "+human.Count(again), allSkipped+skipped
			}
			table += " | " + human.Count(allSkipped) + " |\n"
		}
	}
	writeComparison(t, table)
}

// limitsIn returns how many records the group processes in each partition of each topic.
func (g comparedGroup) limitsIn(all values) map[string][]int {
	limits := map[string][]int{}
	for topic := range all {
		for p := range partitions {
			limits[topic] = append(limits[topic], g.read(len(all[topic])/partitions, p))
		}
	}
	return limits
}

// awaitSettled waits until every group has offsets on the target, and no offset has changed for settleTime. A group at
// offset 0 needs no offsets, because MirrorMaker 2 may not sync it.
func awaitSettled(t *testing.T, s *scenario, admin *kadm.Client, tools []comparedTool, groups []comparedGroup) {
	t.Helper()
	var last []any
	changed := time.Now()
	awaitSlowly(t, func() error {
		var current []any
		for _, tool := range tools {
			for _, g := range groups {
				offsets, err := s.syncedOffsets(t, admin, tool.name, kafkatest.Name(t, tool.name)+"-"+g.name)
				if err != nil && g.name != "zero" {
					return err
				}
				current = append(current, offsets)
			}
		}
		if !reflect.DeepEqual(current, last) {
			last, changed = current, time.Now()
		}
		if time.Since(changed) < settleTime {
			return fmt.Errorf("the offsets on the target keep changing: %v", current)
		}
		return nil
	})
}

// writeComparison logs the table, and with -write replaces it in the document.
func writeComparison(t *testing.T, table string) {
	t.Helper()
	const path, begin, end = "../../../docs/concepts/comparison.md", "<!-- begin: records read again -->\n", "<!-- end: records read again -->"
	settings := mirrorMakerSettings()
	text := fmt.Sprintf("Each topic has %d partitions, and %s records were produced to each partition. The brokers run Kafka %s.\n"+
		"MirrorMaker 2 is from Kafka %s and runs in dedicated mode with these settings:\n\n```properties\n",
		partitions, human.Count(comparedRecords), kafkatest.Kafka4, kafkatest.Kafka3)
	var properties strings.Builder
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&properties, "%s = %s\n", strings.ReplaceAll(key, "SOURCE", "source"), settings[key])
	}
	text += properties.String() + "```\n\nRecords read again, by topic, and records skipped in all three topics:\n\n" + table
	t.Log(text)
	if !*write {
		return
	}
	document, err := os.ReadFile(path)
	require.NoError(t, err)
	head, rest, _ := strings.Cut(string(document), begin)
	_, tail, found := strings.Cut(rest, end)
	require.True(t, found, "%s lacks the delimiters", path)
	require.NoError(t, os.WriteFile(path, []byte(head+begin+"\n"+text+"\n"+end+tail), 0o600))
}
