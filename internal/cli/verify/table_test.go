package verify

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// writeLog writes a log that is described as "a=1 b=2 a= |": key=value is a record, key= is a tombstone, and | deletes all records before it.
// All records have the same timestamp.
func writeLog(t *testing.T, c *kfake.Cluster, topic, log string, at time.Time) {
	t.Helper()
	var records []kgo.Record
	deleted := 0
	for word := range strings.FieldsSeq(log) {
		if word == "|" {
			deleted = len(records)
			continue
		}
		key, value, _ := strings.Cut(word, "=")
		rec := kgo.Record{Key: []byte(key), Timestamp: at}
		if value != "" {
			rec.Value = []byte(value)
		}
		records = append(records, rec)
	}
	fill(t, c, topic, records...)
	if deleted > 0 {
		require.NoError(t, c.DeleteRecords(topic, 0, int64(deleted)))
	}
}

func TestVerifyAllowsForCompactionAndRetention(t *testing.T) {
	t.Parallel()
	const equal, different = true, false
	compact := map[string]string{"cleanup.policy": "compact"}
	both := map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "60000"}
	short, forever := map[string]string{"retention.ms": "60000"}, map[string]string{"retention.ms": "-1"}
	small := map[string]string{"retention.ms": "-1", "retention.bytes": "100"}
	source, target := embedded(t), embedded(t)
	at := time.Now().Add(-time.Hour)
	for i, row := range []struct {
		name           string
		configs        map[string]string
		source, target string
		filter         string
		equal          bool
	}{
		{"source cleaned", compact, "b=1 a=2", "a=1 b=1 a=2", "", equal},
		{"target cleaned", compact, "a=1 b=1 a=2", "b=1 a=2", "", equal},
		{"tombstone removed on the source", compact, "b=1", "a=1 b=1 a=", "", equal},
		{"tombstone removed on the target", compact, "a=1 b=1 a=", "b=1", "", equal},
		{"key missing", compact, "a=1 b=1", "b=1", "", different},
		{"target empty", compact, "a=1", "", "", different},
		{"stale value", compact, "b=1 a=2", "a=1 b=1", "", different},
		{"old value written again", compact, "a=1 a=2", "a=1 a=2 a=1", "", different},
		{"tombstone not copied", compact, "a=1 b=1 a=", "a=1 b=1", "", different},
		{"tombstone not copied and then removed", compact, "b=1", "a=1 b=1", "", different},
		{"deleted on the target only", compact, "a=1", "a=1 a=", "", different},
		{"filter drops tombstones", compact, "b=1", "a=1 b=1", "{tombstones: drop}", equal},
		{"filter drops a key", compact, "a=1 b=1", "b=1", "{key: {matches: b}}", equal},
		{"filter was not applied", compact, "a=1 b=1", "a=1 b=1", "{key: {matches: b}}", different},
		{"table expired on the source", both, "a=1 | b=2", "a=1 b=1 b=2", "", equal},
		{"table expired on the target", both, "a=1 b=1 b=2", "a=1 | b=2", "", equal},
		{"retention does not explain a later key", both, "a=1 | b=1", "a=1 b=1 c=1", "", different},
		{"not compacted", forever, "a=1 a=2", "a=2", "", different},

		{"expired on the target first", short, "a=1 b=1 c=1", "a=1 | b=1 c=1", "", equal},
		{"size limit reached on the target first", small, "a=1 b=1 c=1", "a=1 | b=1 c=1", "", equal},
		{"both expired, offsets differ", short, "x=1 y=1 z=1 | a=1 b=1", "z=1 a=1 | b=1", "", equal},
		{"target deleted what the source keeps", forever, "a=1 b=1 c=1", "a=1 | b=1 c=1", "", different},
		{"target emptied", short, "a=1 b=1", "a=1 b=1 |", "", different},
		{"more missing than the target has deleted", short, "a=1 b=1 c=1", "a=1 | c=1", "", different},
		{"identical records at the source's start", forever, "a=1 a=1 | a=1 b=1", "a=1 a=1 a=1 b=1", "", equal},
		{"duplicates after the source's start", forever, "a=1 | b=1 c=1", "a=1 b=1 c=1 b=1 c=1", "", different},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			topic := "t" + strconv.Itoa(i)
			require.NoError(t, source.CreateTopic(topic, 1, row.configs))
			require.NoError(t, target.CreateTopic(topic, 1, row.configs))
			writeLog(t, source, topic, row.source, at)
			writeLog(t, target, topic, row.target, at)
			route := ""
			if row.filter != "" {
				route = "topics: {rules: [{match: " + topic + ", filter: " + row.filter + "}]}"
			}
			found := mustRun(t, source, target, topic, route)
			require.Equal(t, row.equal, found.Equal, found)
			require.Equal(t, row.equal, found.Difference == "", found)
		})
	}
}

func TestVerifyFailsIfTheTargetWillDeleteDataEarlier(t *testing.T) {
	t.Parallel()
	source, target := embedded(t), embedded(t)
	require.NoError(t, source.CreateTopic("orders", 1, map[string]string{"retention.ms": "-1"}))
	require.NoError(t, target.CreateTopic("orders", 1, map[string]string{"retention.ms": "60000"}))
	at := time.Now().Add(-time.Hour)
	writeLog(t, source, "orders", "a=1 b=1", at)
	writeLog(t, target, "orders", "a=1 b=1", at)
	found := mustRun(t, source, target, "orders", "")
	require.False(t, found.Equal)
	require.Contains(t, found.String(), "retention.ms=60000")

	require.NoError(t, target.DeleteRecords("orders", 0, 1))
	found = mustRun(t, source, target, "orders", `topics: {rules: [{match: orders, configs: {retention.ms: "60000"}}]}`)
	require.True(t, found.Equal, found)
}

// The mirror writes the key's latest value to the target after verify has read the target's end offset. Compaction has
// already removed the older value that verify expects.
func TestVerifyOfTablesFollowsARunningMirror(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "orders")
	at := time.Now()
	writeLog(t, source, "orders", "a=1 b=1 b=2", at)
	writeLog(t, target, "orders", "a=1 b=2", at)
	from, to := testSide(t, source), testSide(t, target)
	p := pair{sourceEnd: 2, retention: cleanup{known: true, compacted: true}}
	p.source.Topic, p.target.Topic = "orders", "orders"
	out, err := compare(t.Context(), from, to, p)
	require.NoError(t, err)
	require.Empty(t, out.difference)
}

func testSide(t *testing.T, c *kfake.Cluster) *side {
	t.Helper()
	s, err := openSide(t.Context(), "test", cluster.Config{Bootstrap: c.ListenAddrs()}, true, 50*time.Millisecond)
	require.NoError(t, err)
	t.Cleanup(s.close)
	return s
}

// The golden batches were written by Kafka's Java client, in every message format and compression codec. verify must
// decode the same records from each golden batch as from the mirror's copy of that batch.
func TestVerifyReadsEveryRecordFormat(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../kafka/batch/testdata/golden/*.bin")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	decode := func(t *testing.T, data []byte) []*kgo.Record {
		t.Helper()
		r := &partitionReader{side: &side{codecs: kgo.DefaultDecompressor()}}
		require.NoError(t, r.decode(&kmsg.FetchResponseTopicPartition{RecordBatches: data}))
		return r.buffer
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			data, err := os.ReadFile(file)
			require.NoError(t, err)
			var copied []*kgo.Record
			for rest := data; len(rest) > 0; {
				var b batch.Batch
				b, rest, err = batch.Next(rest)
				require.NoError(t, err)
				pieces, err := new(batch.Rewriter).Rewrite([]batch.Batch{b}, batch.Options{AppendTime: true})
				require.NoError(t, err)
				for _, p := range pieces {
					copied = append(copied, decode(t, p.Batch)...)
				}
			}
			original := decode(t, data)
			require.Len(t, original, len(copied))
			for i := range original {
				require.Empty(t, difference(original[i], copied[i]))
			}
		})
	}
}
