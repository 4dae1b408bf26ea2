package cluster_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// TestZooKeeperIsAwaitedAtTheStart checks that a worker waits for an unreachable ZooKeeper, reports the address in
// /readyz, and can be stopped while it waits.
func TestZooKeeperIsAwaitedAtTheStart(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	topic := "started-first"
	l.kafka.CreateTopic(t, topic, 1, nil)
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	l.assign(t, topic, 1, "one")
	proxy := l.link(t)
	proxy.Refuse()
	w := newWorker(t, "one", workerConfig(l, "one", proxy.Addr()))
	w.start(t)
	code, body := get(t, w.api(t)+"/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.Contains(t, body, proxy.Addr())
	code, _ = get(t, w.api(t)+"/healthz")
	require.Equal(t, http.StatusOK, code, "the worker must be healthy while it waits")
	w.stop(t)
	w.start(t)
	w.api(t)
	require.NoError(t, proxy.Heal())
	w.ready(t)
	require.Eventually(t, func() bool { return w.states(t)["mirroring"] == 1 }, startTimeout, 20*time.Millisecond)
	w.caughtUp(t, topic, 1)
	l.requireCopy(t, topic, 100)
}

// TestWorkerWaitsForMissingChroot checks that a worker does not create a missing ZooKeeper chroot, because a mistyped
// path would look like an empty cluster. A controller does create the chroot and logs a warning, because the cluster
// may be new.
func TestWorkerWaitsForMissingChroot(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	w := newWorker(t, "one", workerConfig(l, "one", l.servers+"/not-there"))
	w.start(t)
	require.Eventually(t, func() bool {
		code, body := get(t, w.api(t)+"/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "/not-there")
	}, startTimeout, poll)
	found, _, err := l.session.Exists(t.Context(), "/not-there", nil)
	require.NoError(t, err)
	require.False(t, found, "the worker created the chroot")
	b := newController(t, l, "boss", l.servers+"/not-there")
	b.start(t)
	w.ready(t)
	require.Regexp(t, `\[WARN\].*path=/not-there`, b.run.Log())
	w.stop(t)
	b.stop(t)
}

// TestMistypedOffsetsChrootMirrorsNothing is a regression test. A typo in offsets.zookeeper used to hide the
// checkpoints, so all records were mirrored again.
func TestMistypedOffsetsChrootMirrorsNothing(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	topic := "slip"
	l.kafka.CreateTopic(t, topic, 1, nil)
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	l.assign(t, topic, 1, "one")
	w := newWorker(t, "one", strings.Replace(workerConfig(l, "one", l.servers), "offsets: {", `offsets: {zookeeper: "`+l.servers+`/slip", `, 1))
	w.start(t)
	require.Eventually(t, func() bool {
		code, body := get(t, w.api(t)+"/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "/slip")
	}, startTimeout, poll, "the worker must not be ready, or a rollout would continue")
	// Poll a fixed number of times, because the test expects that nothing happens: the worker must not start the
	// partition.
	for range 10 {
		states, err := l.admin.CurrentStates(t.Context(), "one", topic)
		require.True(t, err != nil || len(states) == 0, "%v: no partition may start without the checkpoint store", states)
		sleep(t, 100*time.Millisecond)
	}
	require.NoError(t, l.session.CreateAll(t.Context(), "/slip", nil))
	l.awaitStates(t, topic, 1, "one", helix.Online)
	w.ready(t)
	w.caughtUp(t, topic, 1)
	l.requireCopy(t, topic, 100)
	w.stop(t)
}

// TestDuplicateWorkerIDIsRejected starts a second worker with an ID that is already in use. The second worker must wait
// for one session timeout, because the ID could be left over from before a restart. It must then exit with an error.
// The first worker must not be affected.
func TestDuplicateWorkerIDIsRejected(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	topic := "one-name"
	l.kafka.CreateTopic(t, topic, 1, nil)
	l.assign(t, topic, 1, "one")
	first, second := newWorker(t, "one", workerConfig(l, "one", l.zookeeper.Addr())), newWorker(t, "double", workerConfig(l, "one", l.zookeeper.Addr()))
	first.start(t)
	first.ready(t)
	started := time.Now()
	second.start(t)
	require.Eventually(t, func() bool { return !second.run.Running() }, startTimeout, 20*time.Millisecond, "two workers are running with the same ID")
	require.GreaterOrEqual(t, time.Since(started), session, "the worker must wait for a previous session to expire")
	require.Equal(t, 1, second.run.ExitCode())
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	first.ready(t)
	first.caughtUp(t, topic, 1)
	l.requireCopy(t, topic, 100)
	first.stop(t)
}

// writeLegacyConfig writes the configuration files of a uReplicator worker and adds the flags that refer to them.
func writeLegacyConfig(t *testing.T, l *lab, w *worker, mapping string) {
	t.Helper()
	brokers := strings.Join(l.kafka.Bootstrap(), ",")
	for name, text := range map[string]string{
		"helix":    fmt.Sprintf("zkServer=%s\ninstanceId=%s\nhelixClusterName=%s\n", l.zookeeper.Addr(), w.id, l.cluster),
		"consumer": fmt.Sprintf("bootstrap.servers=%s\nzookeeper.connect=%s\ngroup.id=%s\nauto.offset.reset=latest\n", brokers, l.zookeeper.Addr(), l.cluster),
		"producer": fmt.Sprintf("bootstrap.servers=%s\noffset.commit.interval.ms=500\n", brokers),
		"mapping":  mapping,
	} {
		path := filepath.Join(w.dir, name+".properties")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		option := name + "_config"
		if name == "mapping" {
			option = "topic_mappings"
		}
		w.args = append(w.args, "-"+option, path)
	}
	w.args = append(w.args, "-worker_port", "0", "-topic_partition_count_observer", "true")
}

// TestWorkerResumesFromUReplicatorOffsets starts a worker with uReplicator's flags and committed offsets. The worker
// must mirror exactly the records from the committed offset onward. Then the test rewinds the offset in ZooKeeper, as
// an operator would for uReplicator.
func TestWorkerResumesFromUReplicatorOffsets(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	topic := "taken-over"
	l.kafka.CreateTopic(t, topic, 1, nil)
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 300})
	require.NoError(t, l.session.CreateAll(t.Context(), l.offsetPath(topic, 0), []byte("120")))
	l.assign(t, topic, 1, "old")
	w := prepareWorker(t, "old")
	writeLegacyConfig(t, l, w, topic+" "+topic+".copy\n")
	w.start(t)
	l.awaitStates(t, topic, 1, "old", helix.Online)
	require.Eventually(t, func() bool { return l.stored(t, topic, 0) == "300" }, startTimeout, 20*time.Millisecond)
	kafkatest.AwaitRecords(t, l.kafka.Bootstrap(), topic+".copy", 180, startTimeout)

	require.NoError(t, l.session.Put(t.Context(), l.offsetPath(topic, 0), []byte("250")))
	kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: 300, Records: 10})
	// The target gets the 10 new records, and then offsets 250 to 309 again.
	kafkatest.AwaitRecords(t, l.kafka.Bootstrap(), topic+".copy", 180+10+60, startTimeout)
	require.Eventually(t, func() bool { return l.stored(t, topic, 0) == "310" }, startTimeout, 20*time.Millisecond)
	require.Contains(t, w.log(), "checkpoint_overridden")
	require.NoError(t, w.run.Stop())
	require.Equal(t, 0, w.run.ExitCode())
}
