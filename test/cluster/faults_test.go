package cluster_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

const partitions = 4

// TestC10WorkerHandovers moves partitions from one worker to another under load. It covers every way in which a worker
// can lose its partitions.
func TestC10WorkerHandovers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	topic := "come-and-go"
	l.kafka.CreateTopic(t, topic, partitions, nil)
	feed := l.startFeed(t, topic, 2000)
	one, two := newWorker(t, "one", workerConfig(l, "one", l.zookeeper.Addr())), newWorker(t, "two", workerConfig(l, "two", l.zookeeper.Addr()))
	one.start(t)
	two.start(t)
	one.ready(t)
	two.ready(t)
	l.assign(t, topic, partitions, "one")
	one.caughtUp(t, topic, partitions)

	// Move: the old owner finishes before the new owner starts.
	l.assign(t, topic, partitions, "two")
	two.caughtUp(t, topic, partitions)
	require.Empty(t, one.states(t))

	// SIGTERM: replication pauses only briefly.
	started := time.Now()
	two.stop(t)
	stopped := time.Since(started)
	l.awaitGone(t, "two")
	gone := time.Since(started)
	l.assign(t, topic, partitions, "one")
	l.awaitStates(t, topic, partitions, "one", helix.Online)
	online := time.Since(started)
	one.caughtUp(t, topic, partitions)
	paused := time.Since(started)
	t.Logf("after SIGTERM: worker exited after %v, left the cluster after %v, partitions online elsewhere after %v, caught up after %v", stopped, gone, online, paused)
	require.Less(t, paused, 15*time.Second) // takes 3 s on an idle machine

	// SIGKILL: the worker's ephemeral node remains until its session expires.
	two.start(t)
	two.ready(t)
	one.kill(t)
	l.awaitGone(t, "one")
	l.assign(t, topic, partitions, "two")
	two.caughtUp(t, topic, partitions)

	// The worker is paused for longer than its session timeout: another worker takes over, and the paused worker
	// resumes with its old assignment.
	one.start(t)
	one.ready(t)
	require.NoError(t, two.run.Pause())
	l.awaitGone(t, "two")
	l.assign(t, topic, partitions, "one")
	one.caughtUp(t, topic, partitions)
	require.NoError(t, two.run.Resume())
	// The resumed worker may answer one more API request before it notices that it was paused. It then suspends all
	// partitions and rejoins the cluster with no partitions assigned.
	require.Eventually(t, func() bool { return len(two.states(t)) == 0 }, startTimeout, 20*time.Millisecond)
	two.ready(t)
	_, eventsBody := get(t, two.api(t)+"/api/v1/events?type=lease_lost")
	require.Contains(t, eventsBody, `"lease_lost"`)

	// SIGKILL, followed by an immediate restart with the same ID.
	one.kill(t)
	one.start(t)
	one.caughtUp(t, topic, partitions)

	written := feed.end(t)
	one.caughtUp(t, topic, partitions)
	l.requireCopy(t, topic, written)
	one.stop(t)
	l.requireCopy(t, topic, written)
}

// TestZooKeeperOutages disconnects a worker from ZooKeeper under load, both briefly and for longer than its session
// timeout.
func TestZooKeeperOutages(t *testing.T) {
	t.Parallel()
	l := newLabOn(t, kafkatest.StartZooKeeper(t))
	topic := "zookeeper-comes"
	l.kafka.CreateTopic(t, topic, partitions, nil)
	proxy := l.zookeeper.Proxy()
	w := newWorker(t, "one", workerConfig(l, "one", proxy.Addr()))
	feed := l.startFeed(t, topic, 2000)
	w.start(t)
	l.assign(t, topic, partitions, "one")
	w.ready(t)
	w.caughtUp(t, topic, partitions)

	// A ZooKeeper restart does not affect the partitions.
	require.NoError(t, l.zookeeper.Kill())
	require.NoError(t, l.zookeeper.Start(t.Context()))
	w.caughtUp(t, topic, partitions)

	// After two thirds of the session timeout without a response, the worker suspends its partitions. It resumes them
	// in the same session.
	proxy.Blackhole()
	require.Eventually(t, func() bool { return w.states(t)["suspended"] == partitions }, session, 10*time.Millisecond, "the worker keeps mirroring although its session may have expired")
	code, body := get(t, w.api(t)+"/readyz")
	require.Equal(t, 503, code)
	require.Contains(t, body, status.WorkerSuspended.Entry().Summary)
	require.NoError(t, proxy.Heal())
	w.caughtUp(t, topic, partitions)
	w.ready(t)

	// After its session has expired, the worker rejoins as a new member.
	proxy.Refuse()
	l.awaitGone(t, "one")
	require.Eventually(t, func() bool { return w.states(t)["suspended"] == partitions }, session, 10*time.Millisecond)
	require.NoError(t, proxy.Heal())
	w.ready(t)
	l.awaitStates(t, topic, partitions, "one", helix.Online)
	w.caughtUp(t, topic, partitions)

	// The worker stops while ZooKeeper is unreachable, so it cannot store its checkpoints. After the restart, it finds
	// out from the target which records were already mirrored.
	proxy.Refuse()
	sleep(t, time.Second)
	w.stop(t)
	require.NoError(t, proxy.Heal())
	w.start(t)
	w.caughtUp(t, topic, partitions)
	proxy.Refuse()
	sleep(t, time.Second)
	w.kill(t)
	require.NoError(t, proxy.Heal())
	w.start(t)
	written := feed.end(t)
	w.caughtUp(t, topic, partitions)
	l.requireCopy(t, topic, written)
	l.assign(t, topic, partitions, "")
	l.awaitStates(t, topic, partitions, "one", helix.Offline)
	sum := int64(0)
	for p := range partitions {
		n, err := strconv.ParseInt(l.stored(t, topic, p), 10, 64)
		require.NoError(t, err)
		sum += n
	}
	require.GreaterOrEqual(t, sum, written, "a partition must be committed before it is reported OFFLINE")
	w.stop(t)
}
