package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestZooKeeperIsAwaitedAtTheStart checks that a worker waits for an unreachable ZooKeeper, reports the address in
// /readyz, and can be stopped while it waits.
func TestZooKeeperIsAwaitedAtTheStart(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.lead(t)
	topic := "started-first"
	l.kafka.CreateTopic(t, topic, 1, nil)
	l.kafka.Load(t, topic, 0, 100)
	l.assign(t, topic, 1, "one")
	proxy := l.zookeeper.Proxy()
	proxy.Refuse()
	w := l.newWorker(t, "one", l.zookeeper.Addr(), proxy.Addr())
	w.Start()
	w.API().RequireNotReady(proxy.Addr())
	w.API().Require(http.StatusOK, http.MethodGet, "/healthz", "")
	w.Stop()
	w.Start()
	w.API()
	require.NoError(t, proxy.Heal())
	w.API().AwaitReady()
	awaitShare(w, topic, 1)
	l.requireCopy(t, topic, 100)
}

// TestWorkerWaitsForMissingChroot checks that a worker does not create a missing ZooKeeper chroot, because a mistyped
// path would look like an empty cluster. A controller does create the chroot and logs a warning, because the cluster
// may be new.
func TestWorkerWaitsForMissingChroot(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.lead(t)
	chroot := []string{l.zookeeper.Addr(), l.zookeeper.Addr() + "/not-there"}
	w := l.newWorker(t, "one", chroot...)
	w.Start()
	w.API().RequireNotReady("/not-there")
	found, _, err := l.session.Exists(t.Context(), "/not-there", nil)
	require.NoError(t, err)
	require.False(t, found, "the worker created the chroot")
	b := l.newController(t, "boss", chroot...)
	b.Start()
	w.API().AwaitReady()
	require.Regexp(t, `\[WARN\].*path=/not-there`, b.Log())
	w.Stop()
	b.Stop()
}

// TestMistypedOffsetsChrootMirrorsNothing is a regression test. A typo in offsets.zookeeper used to hide the
// checkpoints, so all records were mirrored again.
func TestMistypedOffsetsChrootMirrorsNothing(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	l := newLab(t)
	l.lead(t)
	topic := "slip"
	l.kafka.CreateTopic(t, topic, 1, nil)
	l.kafka.Load(t, topic, 0, 100)
	l.assign(t, topic, 1, "one")
	w := l.newWorker(t, "one", "offsets: {", `offsets: {zookeeper: "`+l.zookeeper.Addr()+`/slip", `)
	w.Start()
	// The worker must not stay ready, or a rollout would continue. It reports a failing store only after a few seconds.
	w.API().AwaitBody("/readyz", http.StatusServiceUnavailable, "/slip")
	// Poll a fixed number of times, because the test expects that nothing happens: the worker must not start the
	// partition.
	for range 10 {
		states, err := l.admin.CurrentStates(t.Context(), "one", topic)
		require.True(t, err != nil || len(states) == 0, "%v: no partition may start without the checkpoint store", states)
		testkit.Sleep(t.Context(), 100*time.Millisecond)
	}
	require.NoError(t, l.session.CreateAll(t.Context(), "/slip", nil))
	l.awaitStates(t, topic, 1, "one", helix.Online)
	w.API().AwaitReady()
	awaitShare(w, topic, 1)
	l.requireCopy(t, topic, 100)
	w.Stop()
}

// TestDuplicateWorkerIDIsRejected starts a second worker with an ID that is already in use. The second worker must wait
// for one session timeout, because the ID could be left over from before a restart. It must then exit with an error.
// The first worker must not be affected.
func TestDuplicateWorkerIDIsRejected(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	l := newLab(t)
	l.lead(t)
	topic := "one-name"
	l.kafka.CreateTopic(t, topic, 1, nil)
	l.assign(t, topic, 1, "one")
	first := l.newWorker(t, "one")
	l.sessionTimeout = shortSession
	second := l.newWorker(t, "one")
	first.Start()
	first.API().AwaitReady()
	started := time.Now()
	second.Start()
	require.Equal(t, 1, second.AwaitExit())
	require.GreaterOrEqual(t, time.Since(started), shortSession, "the worker must wait for a previous session to expire")
	l.kafka.Load(t, topic, 0, 100)
	first.API().AwaitReady()
	awaitShare(first, topic, 1)
	l.requireCopy(t, topic, 100)
	first.Stop()
}

// newLegacyWorker prepares a worker with the flags and the configuration files of uReplicator. reset is the value of
// auto.offset.reset.
func (l *lab) newLegacyWorker(t *testing.T, id, mapping, reset string) *harness.Process {
	t.Helper()
	w := harness.NewProcess(t, id, "causeway-worker", "-worker_port", "0", "-topic_partition_count_observer", "true")
	brokers := strings.Join(l.kafka.Bootstrap(), ",")
	for flag, text := range map[string]string{
		"helix_config": fmt.Sprintf("zkServer=%s\ninstanceId=%s\nhelixClusterName=%s\n", l.zookeeper.Addr(), w.Name, l.cluster),
		"consumer_config": fmt.Sprintf("bootstrap.servers=%s\nzookeeper.connect=%s\ngroup.id=%s\nauto.offset.reset=%s\n",
			brokers, l.zookeeper.Addr(), l.cluster, reset),
		"producer_config": fmt.Sprintf("bootstrap.servers=%s\noffset.commit.interval.ms=500\n", brokers),
		"topic_mappings":  mapping,
	} {
		w.Args = append(w.Args, "-"+flag, w.WriteFile(flag+".properties", text))
	}
	return w
}

// TestWorkerResumesFromUReplicatorOffsets starts a worker with uReplicator's flags and committed offsets. The worker
// must mirror exactly the records from the committed offset onward. Then the test rewinds the offset in ZooKeeper, as
// an operator would for uReplicator.
func TestWorkerResumesFromUReplicatorOffsets(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.lead(t)
	topic := "taken-over"
	l.kafka.CreateTopic(t, topic, 1, nil)
	l.kafka.Load(t, topic, 0, 300)
	require.NoError(t, l.session.CreateAll(t.Context(), l.offsetPath(topic, 0), []byte("120")))
	l.assign(t, topic, 1, "old")
	w := l.newLegacyWorker(t, "old", topic+" "+topic+".copy\n", "latest")
	w.Start()
	l.awaitStates(t, topic, 1, "old", helix.Online)
	testkit.AwaitTrue(t, func() bool { return l.stored(t, topic, 0) == "300" })
	kafkatest.AwaitRecords(t, l.kafka.Bootstrap(), topic+".copy", 180)

	require.NoError(t, l.session.Put(t.Context(), l.offsetPath(topic, 0), []byte("250")))
	l.kafka.Load(t, topic, 300, 10)
	// The target gets the 10 new records, and then offsets 250 to 309 again.
	kafkatest.AwaitRecords(t, l.kafka.Bootstrap(), topic+".copy", 180+10+60)
	testkit.AwaitTrue(t, func() bool { return l.stored(t, topic, 0) == "310" })
	require.Contains(t, w.Log(), "checkpoint_overridden")
	w.Stop()
}
