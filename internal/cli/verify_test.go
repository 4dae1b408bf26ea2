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
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// compare returns a transcript of commands that compare the topic orders of two clusters.
func compare(t *testing.T, source, target *kfake.Cluster) *transcript {
	t.Helper()
	return newTranscript(t, "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0], "--topics", "orders")
}

// saveCheckpoints stores a source offset and a target offset for each partition of the topic orders.
func saveCheckpoints(t *testing.T, dir string, partitions ...[2]route.Offset) {
	t.Helper()
	store, err := storetest.OpenDir(dir)
	require.NoError(t, err)
	for p, at := range partitions {
		require.NoError(t, store.Begin(t.Context(), nil, offsets.Checkpoint{
			Partition:    route.Partition{Topic: "orders", Partition: int32(p)},
			SourceOffset: at[0], TargetOffset: at[1], ProducerID: 1, LeaderEpoch: -1,
		}))
	}
	require.NoError(t, store.Close())
}

func TestVerifyFromCheckpoint(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "orders")
	fill(t, source, "orders", sampleRecords()...)
	// The target's first record is from another producer. The remaining target records are copies of the source's
	// records, starting with the third source record.
	fill(t, target, "orders", kgo.Record{Key: []byte("foreign")})
	fill(t, target, "orders", sampleRecords()[2:]...)
	dir := t.TempDir()
	saveCheckpoints(t, dir+"/empty")
	saveCheckpoints(t, dir+"/midway", [2]route.Offset{2, 1}, [2]route.Offset{0, 0})
	saveCheckpoints(t, dir+"/end", [2]route.Offset{4, 3}, [2]route.Offset{1, 1})

	tr := compare(t, source, target)
	tr.Define("DIR", dir)
	tr.replay()
	require.NoDirExists(t, dir+"/missing", "verify must not create the directory")
}

func TestVerifyCannotReadALockedStateDirectory(t *testing.T) {
	testkit.NotShort(t) // it waits for bolt.LockTimeout
	t.Parallel()
	dir := t.TempDir()
	store, err := storetest.OpenDir(dir)
	require.NoError(t, err)
	defer store.Close()
	compare(t, embedded(t, "orders"), embedded(t, "orders")).run("verify --from checkpoint --state " + dir)
}

func TestVerifyAPartialCopy(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "orders")
	fill(t, source, "orders", sampleRecords()...)
	fill(t, target, "orders", sampleRecords()[1:4]...)
	compare(t, source, target).replay()
}

// Regression test: with a configuration file for cluster mode, verify silently skipped a manually added topic and
// reported "equal".
func TestVerifyWarnsAboutManuallyAddedTopics(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "causeway.yaml")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "route: {source: {bootstrap: [%q]}, target: {bootstrap: [%q]}, topics: {include: [orders]}}\n"+
		"coordination: {zookeeper: zk1}\n", embedded(t, "orders").ListenAddrs()[0], embedded(t, "orders").ListenAddrs()[0]), 0o600))
	newTranscript(t, "--config", file).run("verify", "verify --topics orders")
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

	compare(t, source, target).run("verify", "verify --config 'file:route: {sync: {configs: {exclude: [retention.ms]}}}'")
}

// The route has failed back, so the mirror's source is the file's target. The file alone names the API.
func TestVerifyReadsTheKnownGapsFromTheMirror(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "a.orders")
	fill(t, source, "orders", append([]kgo.Record{{Key: []byte("stranded")}}, sampleRecords()...)...)
	fill(t, target, "a.orders", sampleRecords()...)
	mux := http.NewServeMux()
	for path, body := range map[string]string{
		"routes/default": `{"name": "default", "direction": "reverse", "source": "b", "target": "a"}`,
		"promotions":     `{"items": []}`,
		"topics":         `{"items": []}`,
		"gaps":           `{"items": [{"topic": "a.orders", "cluster": "a", "cluster_topic": "orders", "kind": "stranded", "on_target": true, "from": 0, "to": 1}]}`,
	} {
		mux.HandleFunc("/api/v1/"+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
	}
	mirror := httptest.NewServer(mux)
	defer mirror.Close()
	file := writeFile(t, fmt.Sprintf("route: {source: {name: a, bootstrap: [%q]}, target: {name: b, bootstrap: [%q]}, "+
		"topics: {include: [orders], rename: '{source}.{topic}'}}\nserver: {listen: %q}\n", source.ListenAddrs()[0], target.ListenAddrs()[0], mirror.Listener.Addr()))
	newTranscript(t, "--config", file).run("verify", "verify --api 127.0.0.1:1")
	require.Contains(t, exits(t, exitFailure, "verify -o json --api 127.0.0.1:1 --config", file), "known_gaps_unknown")
}

// Regression test: verify reported the difference that it had found first, so two runs could name different partitions.
func TestVerifyReportsTheFirstPartitionThatDiffers(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t, "orders")
	// Partition 1 differs at once. Partition 0 differs only after the wait for its missing record.
	fill(t, source, "orders", kgo.Record{Key: []byte("a")}, kgo.Record{Partition: 1, Key: []byte("b")})
	fill(t, target, "orders", kgo.Record{Partition: 1, Key: []byte("c")})
	compare(t, source, target).run("verify --timeout 1s")
}
