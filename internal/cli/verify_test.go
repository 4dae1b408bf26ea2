package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/storetest"
)

func TestVerifyFromCheckpoint(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "orders")
	fill(t, source, "orders", sampleRecords()...)
	// The target's first record is from another producer. The remaining target records are copies of the source's
	// records, starting with the third source record.
	fill(t, target, "orders", kgo.Record{Key: []byte("foreign")})
	fill(t, target, "orders", sampleRecords()[2:]...)
	dir := filepath.Join(t.TempDir(), "state")
	verify := func() (int, string, string) {
		return command(t.Context(), "verify", "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0],
			"--topics", "orders", "--from", "checkpoint", "--state", dir)
	}
	code, _, stderr := verify()
	require.Equal(t, exitIncomparable, code)
	require.Contains(t, stderr, "no checkpoints in --state "+dir)
	require.NoDirExists(t, dir, "verify must not create the directory")
	store, err := storetest.OpenDir(dir)
	require.NoError(t, err)
	require.NoError(t, store.Close())
	code, _, stderr = verify()
	require.Equal(t, exitIncomparable, code)
	require.Contains(t, stderr, "orders-0 has no checkpoint")
	store, err = storetest.OpenDir(dir)
	require.NoError(t, err)
	for p, at := range map[int32]route.Offset{0: 2, 1: 0} {
		require.NoError(t, store.Begin(t.Context(), nil, offsets.Checkpoint{
			Partition: route.Partition{Topic: "orders", Partition: p}, SourceOffset: at, TargetOffset: at / 2, ProducerID: 1, LeaderEpoch: -1,
		}))
	}
	code, _, stderr = verify()
	require.Equal(t, exitIncomparable, code, "a locked state directory cannot be read")
	require.Contains(t, stderr, "another process is using this directory")
	require.NoError(t, store.Close())
	code, stdout, stderr := verify()
	require.Equal(t, 0, code, stdout+stderr)
	require.Contains(t, stdout, "equal: 3 records in 2 partitions of 1 topic;")
	require.Contains(t, stdout, "not compared: orders-0, source offsets 0 to 1 ")
}

func TestVerifyAPartialCopy(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "orders")
	fill(t, source, "orders", sampleRecords()...)
	fill(t, target, "orders", sampleRecords()[1:4]...)
	verify := fmt.Sprintf("verify --source %s --target %s --topics orders --timeout 50ms --from ", source.ListenAddrs()[0], target.ListenAddrs()[0])
	exits(t, exitFailure, verify+"earliest")
	// The target's partition 1 is empty. Without a time, that cannot be distinguished from a partition whose records were all lost.
	for from, code := range map[string]int{"mirror-start": exitIncomparable, "2023-11-14T22:13:21Z": exitOK} {
		output := exits(t, code, verify+from)
		require.Contains(t, output, "equal: 3 records")
		require.Contains(t, output, "not compared: orders-0, source offsets 0 to 0 ")
		require.Contains(t, output, "not compared: orders-1, source offsets 0 to 0 ")
	}
	require.Contains(t, exits(t, exitIncomparable, verify+"1h"), "no records after")
	require.Contains(t, exits(t, exitIncomparable, verify+"yesterday"), "RFC 3339")
}

// Regression test: a comparison of zero records must not look like a successful check. This case occurs when verify
// starts at the checkpoints after a clean shutdown.
func TestVerifyWithoutRecordsIsNotEqual(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "orders")
	fill(t, source, "orders", sampleRecords()...)
	fill(t, target, "orders", kgo.Record{Key: []byte("something else")})
	dir := filepath.Join(t.TempDir(), "state")
	store, err := storetest.OpenDir(dir)
	require.NoError(t, err)
	for p, at := range map[int32]route.Offset{0: 4, 1: 1} {
		require.NoError(t, store.Begin(t.Context(), nil, offsets.Checkpoint{
			Partition: route.Partition{Topic: "orders", Partition: p}, SourceOffset: at, TargetOffset: 1 - route.Offset(p), ProducerID: 1, LeaderEpoch: -1,
		}))
	}
	require.NoError(t, store.Close())
	code, stdout, stderr := command(t.Context(), "verify", "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0],
		"--topics", "orders", "--from", "checkpoint", "--state", dir)
	require.Equal(t, exitIncomparable, code, stdout+stderr)
	require.Contains(t, stderr, "could not compare: there are no records after the position of --from in 2 partitions")
	require.Empty(t, stdout)
}

// Regression test: with a configuration file for cluster mode, verify silently skipped a manually added topic and
// reported "equal".
func TestVerifyWarnsAboutManuallyAddedTopics(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "causeway.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "route: {source: {bootstrap: [%q]}, target: {bootstrap: [%q]}, topics: {include: [orders]}}\n"+
		"coordination: {zookeeper: zk1}\n", embedded(t, "orders").ListenAddrs()[0], embedded(t, "orders").ListenAddrs()[0]), 0o600))
	_, _, stderr := command(t.Context(), "verify", "--config", file)
	require.Contains(t, stderr, "added manually")
	_, _, stderr = command(t.Context(), "verify", "--config", file, "--topics", "orders")
	require.NotContains(t, stderr, "added manually")
}

func TestVerifySamplesPartitions(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "orders")
	code, stdout, stderr := command(t.Context(), "verify", "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0],
		"--topics", "orders", "--sample", "0.1", "-o", "yaml")
	require.Equal(t, 0, code, stdout+stderr)
	require.Contains(t, stdout, "partitions: 1\nskipped_partitions: 1")
}

func TestVerifyFailsForAnEqualCopyThatTheTargetWillDelete(t *testing.T) {
	t.Parallel()
	source, target := embedded(t), embedded(t, "orders")
	require.NoError(t, source.CreateTopic("orders", 2, map[string]string{"retention.ms": "-1"}))
	fill(t, source, "orders", sampleRecords()...)
	fill(t, target, "orders", sampleRecords()...)
	args := []string{"verify", "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0], "--topics", "orders"}

	code, stdout, stderr := command(t.Context(), append(args, "-o", "json")...)
	require.Equal(t, 1, code, stdout+stderr)
	var found struct {
		Equal  bool     `json:"equal"`
		AtRisk []string `json:"at_risk"`
	}
	require.NoError(t, json.Unmarshal([]byte(stdout), &found))
	require.False(t, found.Equal)
	require.Len(t, found.AtRisk, 1)

	_, stdout, _ = command(t.Context(), args...)
	require.Contains(t, stdout, "retention.ms=604800000")

	intended := writeFile(t, "route: {sync: {configs: {exclude: [retention.ms]}}}\n")
	code, stdout, stderr = command(t.Context(), append(args, "--config", intended)...)
	require.Equal(t, 0, code, stdout+stderr)
}

// The route has failed back, so the mirror's source is the file's target. The file alone names the API.
func TestVerifyReadsTheKnownGapsFromTheMirror(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "a.orders")
	fill(t, source, "orders", append([]kgo.Record{{Key: []byte("stranded")}}, sampleRecords()...)...)
	fill(t, target, "a.orders", sampleRecords()...)
	mux := http.NewServeMux()
	for path, body := range map[string]string{
		"routes/default": `{"name": "default", "direction": "default.reverse", "source": "b", "target": "a"}`,
		"promotions":     `{"items": []}`,
		"gaps":           `{"items": [{"topic": "a.orders", "cluster": "a", "cluster_topic": "orders", "kind": "stranded", "on_target": true, "from": 0, "to": 1}]}`,
	} {
		mux.HandleFunc("/api/v1/"+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
	}
	mirror := httptest.NewServer(mux)
	defer mirror.Close()
	file := writeFile(t, fmt.Sprintf("route: {source: {name: a, bootstrap: [%q]}, target: {name: b, bootstrap: [%q]}, "+
		"topics: {include: [orders], rename: '{source}.{topic}'}}\nserver: {listen: %q}\n", source.ListenAddrs()[0], target.ListenAddrs()[0], mirror.Listener.Addr()))
	code, stdout, stderr := command(t.Context(), "verify", "--config", file)
	require.Equal(t, 0, code, stdout+stderr)
	require.Contains(t, stdout, "cluster a, orders-0, offsets 0 to 0")

	mirror.Close()
	code, stdout, stderr = command(t.Context(), "verify", "--config", file, "-o", "json")
	require.Equal(t, exitFailure, code, stdout+stderr)
	require.Contains(t, stdout, "known_gaps_unknown")
	require.Contains(t, stderr, "known gaps")
}
