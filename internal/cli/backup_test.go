package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
)

// repairRig is a mirror from cluster a to cluster b whose state a test can lose.
type repairRig struct {
	t       *testing.T
	a, b    *kfake.Cluster
	dir     string // the state directory; empty if the state is in Kafka
	file    string
	process *running
	written int
}

func newRepairRig(t *testing.T, backend string, topics ...string) *repairRig {
	t.Helper()
	r := &repairRig{t: t, a: embedded(t, topics...), b: embedded(t), file: filepath.Join(t.TempDir(), "backup.json")}
	if backend == "kafka" {
		skipDeployment(t)
	} else {
		r.dir = filepath.Join(t.TempDir(), "state")
	}
	return r
}

func (r *repairRig) start(flags ...string) {
	if flags = append(flags, "--topics", "orders,clicks,secret", "--commit-interval", "50ms"); r.dir != "" {
		flags = append(flags, "--state", r.dir)
	}
	r.process = startNode(r.t, r.a, r.b, flags...)
}

func (r *repairRig) stop() { require.Equal(r.t, exitOK, r.process.end(r.t)) }

// loseState stops the mirror, and deletes its state.
func (r *repairRig) loseState() {
	r.stop()
	if r.dir != "" {
		require.NoError(r.t, os.RemoveAll(r.dir))
		return
	}
	_, err := r.admin(r.b).DeleteTopic(r.t.Context(), stateTopic)
	require.NoError(r.t, err)
}

func (r *repairRig) admin(c *kfake.Cluster) *kadm.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...))
	require.NoError(r.t, err)
	r.t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

func (r *repairRig) try(line string) (int, string) {
	code, stdout, stderr := command(r.t.Context(), append(strings.Fields(line), "--api", r.process.api(r.t))...)
	return code, stdout + stderr
}

func (r *repairRig) run(lines ...string) (output string) {
	r.t.Helper()
	for _, line := range lines {
		var code int
		code, output = r.try(line)
		require.Equal(r.t, exitOK, code, "%s: %s", line, output)
	}
	return output
}

func (r *repairRig) await(text, line string) {
	r.t.Helper()
	awaitOutput(r.t, text, append(strings.Fields(line), "--api", r.process.api(r.t))...)
}

// write produces four distinct records to each topic.
func (r *repairRig) write(c *kfake.Cluster, topics ...string) {
	for _, topic := range topics {
		var records []kgo.Record
		for range 4 {
			r.written++
			records = append(records, kgo.Record{Value: fmt.Append(nil, r.written), Partition: int32(r.written % 2)})
		}
		fill(r.t, c, topic, records...)
	}
}

func (r *repairRig) count(c *kfake.Cluster, topic string) (n int64) {
	ends, err := r.admin(c).ListEndOffsets(r.t.Context(), topic)
	require.NoError(r.t, err)
	ends.Each(func(o kadm.ListedOffset) { n += max(0, o.Offset) })
	return n
}

func (r *repairRig) requireEqual(topics string) {
	r.t.Helper()
	code, stdout, stderr := command(r.t.Context(), "verify", "--topics", topics, "--source", r.a.ListenAddrs()[0], "--target", r.b.ListenAddrs()[0])
	require.Equal(r.t, exitOK, code, stdout+stderr)
}

func TestPromotedTopicReceivesNothingAfterTheStateWentBack(t *testing.T) {
	t.Parallel()
	for name, repair := range map[string]func(r *repairRig, oldState string){
		"kafka/start at the target": func(r *repairRig, _ string) { r.loseState(); r.start("--start", "target") },
		"local/start at the target": func(r *repairRig, _ string) { r.loseState(); r.start("--start", "target") },
		"local/after a failback": func(r *repairRig, _ string) {
			r.run("failback --yes")
			r.loseState()
			r.start("--start", "target")
		},
		"local/older backup": func(r *repairRig, _ string) {
			r.loseState()
			r.start("--await-restore")
			output := r.run("restore " + r.file)
			require.Contains(r.t, output, "topic orders of the backup was not restored")
			require.Contains(r.t, output, "2 topics")
		},
		"local/older state": func(r *repairRig, oldState string) { // as after a truncation of the state topic
			r.loseState()
			require.NoError(r.t, os.Rename(oldState, r.dir))
			r.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			backend, _, _ := strings.Cut(name, "/")
			r, oldState := newRepairRig(t, backend, "orders", "clicks", "secret"), filepath.Join(t.TempDir(), "old")
			r.write(r.a, "orders", "clicks")
			r.start()
			r.run("wait", "backup --file "+r.file)
			if strings.HasSuffix(name, "older state") {
				r.stop()
				require.NoError(t, os.CopyFS(oldState, os.DirFS(r.dir)))
				r.start()
				r.run("wait")
			}
			r.run("promote --yes --topics orders")
			r.write(r.a, "orders", "clicks")
			repair(r, oldState)

			r.run("wait --topic clicks --route default")
			require.EqualValues(t, 4, r.count(r.b, "orders"))
			r.requireEqual("clicks")
			require.NotContains(t, r.run("topics list --route default"), "orders")
			r.await(string(status.TopicMissing), "status -o json")
			code, output := r.try("topics add orders --route default")
			require.Equal(t, exitFailure, code, output)
			require.EqualValues(t, 4, r.count(r.b, "orders"))
		})
	}
}

func TestRestoreBringsBackEverythingAfterTheStateWasLost(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"kafka/exactly-once", "local/exactly-once", "local/at-least-once", "local/exactly-once/halted"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			words := strings.Split(name, "/")
			r := newRepairRig(t, words[0], "orders", "clicks", "secret", "manual", "audit")
			flags := []string{"--delivery", words[1]}
			r.write(r.a, "orders", "clicks", "manual", "audit")
			r.start(flags...)
			r.run("wait", "topics remove --yes secret", "topics add manual", "topics limit clicks --records-per-second 5000", "wait",
				"promote --yes --topics orders", "routes add extra --source source --target target --topics audit", "wait --topic audit",
				"routes pause extra")
			require.Contains(t, r.run("backup --file "+r.file), "of 2 routes")
			r.write(r.a, "orders", "clicks", "manual") // the checkpoints of the backup become old
			r.run("wait --topic clicks", "wait --topic manual")
			r.loseState()

			r.write(r.a, "clicks", "manual", "audit")
			if len(words) > 2 { // the operator has not read the guide
				r.start(flags...)
				r.await(string(status.CheckpointMissing), "status -o json")
			} else {
				r.write(r.a, "secret")
				r.start(append(flags, "--await-restore")...)
				r.await(string(status.AwaitingRestore), "status -o json")
			}
			require.Equal(t, words[1] == "at-least-once", strings.Contains(r.run("restore "+r.file), "too old"))
			r.run("restore " + r.file)
			for _, topic := range []string{"clicks", "manual"} {
				r.await(`"lag_records": 0`, "wait -o json --timeout 5s --topic "+topic)
			}
			r.requireEqual("clicks,manual")
			require.EqualValues(t, 4, r.count(r.b, "orders"), "the topic is promoted")
			require.EqualValues(t, 4, r.count(r.b, "audit"), "the route is paused")
			require.Zero(t, r.count(r.b, "secret"), "the topic was removed")
			require.NotContains(t, r.run("topics list"), "secret")
			require.Contains(t, r.run("backup --route default"), `"records_per_second":5000`)
			r.run("routes resume extra", "wait --topic audit")
			r.requireEqual("audit")

			require.Regexp(t, `"ownership":.*"promoted":true`, r.run("backup --route default"), "no other route may claim the topic")

			r.write(r.b, "orders")
			r.run("failback --yes --route default")
			require.True(t, eventually(func() bool { return r.count(r.a, "orders") == 12 }, time.Minute), "4 mirrored, 4 stranded and 4 new records")
		})
	}
}

func TestRestoreDoesNotUndoALaterCutover(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, "local", "orders", "clicks", "secret")
	r.write(r.a, "orders")
	r.start()
	r.run("wait", "promote --yes --topics orders", "backup --file "+r.file, "failback --yes", "wait --route default.reverse",
		"promote --yes --route default.reverse", "failback --yes --route default.reverse", "restore "+r.file)
	r.write(r.a, "orders")
	r.run("wait --route default --topic orders")
	require.EqualValues(t, 8, r.count(r.b, "orders"))

	r.stop() // the loop marker must no longer list the promotion either
	r.start()
	r.write(r.a, "orders")
	r.run("wait --route default --topic orders")
	require.EqualValues(t, 12, r.count(r.b, "orders"))
}

func TestBackupWithoutARouteFailsAndKeepsTheLastFile(t *testing.T) {
	t.Parallel()
	skipDeployment(t)
	r := &repairRig{t: t, a: embedded(t, "orders"), b: embedded(t), file: filepath.Join(t.TempDir(), "backup.json")}
	lost := embedded(t)
	r.process = start(t, "run", "--listen", "127.0.0.1:0", "--config", writeFile(t, fmt.Sprintf(`
worker: {shutdown_timeout: 1s}
clusters: {a: {bootstrap: [%q]}, b: {bootstrap: [%q]}, c: {bootstrap: [%q]}}
routes: [{name: ab, source: a, target: b, topics: {include: [orders]}}, {name: ac, source: a, target: c, topics: {include: [orders]}}]`,
		r.a.ListenAddrs()[0], r.b.ListenAddrs()[0], lost.ListenAddrs()[0])))
	r.run("wait", "backup --file "+r.file)
	complete, err := os.ReadFile(r.file)
	require.NoError(t, err)
	lost.Close()

	code, output := r.try("backup --file " + r.file)
	require.Equal(t, exitFailure, code, output)
	require.Contains(t, output, "route ac")
	kept, err := os.ReadFile(r.file)
	require.NoError(t, err)
	require.Equal(t, complete, kept)
	code, output = r.try("restore " + r.file + ".partial")
	require.Equal(t, exitFailure, code, output)
	r.run("restore --route ab "+r.file+".partial", "backup --route ab")
}

// Regression test: without --await-restore, a backup after the loss of the state replaced the last good one.
func TestBackupAndExportFailAfterTheStateWasLost(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		before, flags []string
		// onlyFileShowsLoss is set if the route has recovered all its topics, and the target has no evidence of the rest.
		onlyFileShowsLoss bool
	}{
		"checkpoints":    {},
		"an added topic": {before: []string{"topics add manual", "wait"}, flags: []string{"--start", "target"}},
		"a promotion":    {before: []string{"promote --yes --topics orders"}, flags: []string{"--start", "target"}},
		"an added route": {
			before: []string{"routes add extra --source source --target target --topics manual", "wait --topic manual"},
			flags:  []string{"--start", "target"}, onlyFileShowsLoss: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRepairRig(t, "local", "orders", "clicks", "secret", "manual")
			r.write(r.a, "orders", "clicks", "manual")
			r.start()
			r.run("wait")
			r.run(row.before...)
			r.run("backup --file " + r.file)
			complete, err := os.ReadFile(r.file)
			require.NoError(t, err)

			r.loseState()
			r.start(row.flags...)
			if len(row.flags) > 0 {
				r.run("wait --topic clicks")
			}
			lines := []string{"backup --file " + r.file, "backup", "offsets export --file " + r.file}
			if row.onlyFileShowsLoss {
				lines = lines[:1]
			}
			for _, line := range lines {
				code, output := r.try(line)
				require.Equal(t, exitFailure, code, "%s: %s", line, output)
			}
			kept, err := os.ReadFile(r.file)
			require.NoError(t, err)
			require.Equal(t, complete, kept)

			r.run("restore "+r.file, "backup --file "+r.file)
		})
	}
}

func TestBackupSucceedsAfterTopicsAndRoutesWereRemoved(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, "local", "orders", "clicks", "secret", "manual", "audit")
	r.write(r.a, "orders", "manual", "audit")
	r.start()
	r.run("wait", "topics add manual", "wait", "routes add extra --source source --target target --topics audit",
		"wait --topic audit", "backup --file "+r.file)

	r.run("routes remove --yes extra", "topics remove --yes manual", "topics remove --yes orders", "backup --file "+r.file)
	kept, err := filepath.Glob(r.file + ".*")
	require.NoError(t, err)
	require.Len(t, kept, 1, "only the earlier file has the removed route")
}

func TestBackupFailsIfTheStateTopicIsDeletedWhileTheMirrorRuns(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, "kafka", "orders", "clicks", "secret")
	r.write(r.a, "orders")
	r.start()
	r.run("wait", "backup")
	_, err := r.admin(r.b).DeleteTopic(t.Context(), stateTopic)
	require.NoError(t, err)

	code, output := r.try("backup")
	require.Equal(t, exitFailure, code, output)
}
