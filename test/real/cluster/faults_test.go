package cluster_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const partitions = 4

// TestC10WorkerHandovers moves partitions from one worker to another under load. It covers every way in which a worker
// can lose its partitions.
func TestC10WorkerHandovers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.sessionTimeout = shortSession
	l.lead(t)
	topic := "come-and-go"
	l.kafka.CreateTopic(t, topic, partitions, nil)
	feed := l.startFeed(t, topic, 2000)
	one := l.newWorker(t, "one")
	two := l.newWorker(t, "two")
	one.Start()
	two.Start()
	one.API().AwaitReady()
	two.API().AwaitReady()
	l.assign(t, topic, partitions, "one")
	awaitShare(one, topic, partitions)

	// Move: the old owner finishes before the new owner starts.
	l.assign(t, topic, partitions, "two")
	awaitShare(two, topic, partitions)
	require.Empty(t, one.API().Partitions(topic))

	// SIGTERM: the worker drains its partitions and leaves the cluster.
	two.Stop()
	l.awaitGone(t, "two")
	l.assign(t, topic, partitions, "one")
	awaitShare(one, topic, partitions)

	// SIGKILL: the worker's ephemeral node remains until its session expires.
	two.Start()
	two.API().AwaitReady()
	one.Kill()
	l.awaitGone(t, "one")
	l.assign(t, topic, partitions, "two")
	awaitShare(two, topic, partitions)

	// The worker is paused for longer than its session timeout: another worker takes over, and the paused worker
	// resumes with its old assignment.
	one.Start()
	one.API().AwaitReady()
	two.Pause()
	l.awaitGone(t, "two")
	l.assign(t, topic, partitions, "one")
	awaitShare(one, topic, partitions)
	two.Resume()
	// The resumed worker may answer one more API request before it notices that it was paused. It then suspends all
	// partitions and rejoins the cluster with no partitions assigned.
	testkit.AwaitTrue(t, func() bool { return len(two.API().Partitions(topic)) == 0 })
	two.API().AwaitReady()
	require.NotEmpty(t, two.API().Events("lease_lost"))

	// SIGKILL, followed by an immediate restart with the same ID.
	one.Kill()
	one.Start()
	awaitShare(one, topic, partitions)

	written := feed.End()
	awaitShare(one, topic, partitions)
	l.requireCopy(t, topic, written)
	one.Stop()
	l.requireCopy(t, topic, written)
}

// TestZooKeeperOutages disconnects a worker from ZooKeeper under load, both briefly and for longer than its session
// timeout.
func TestZooKeeperOutages(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	l := newLab(t)
	l.zookeeper = kafkatest.StartZooKeeper(t)
	l.sessionTimeout = shortSession
	l.lead(t)
	topic := "zookeeper-comes"
	l.kafka.CreateTopic(t, topic, partitions, nil)
	proxy := l.zookeeper.Proxy()
	w := l.newWorker(t, "one", l.zookeeper.Addr(), proxy.Addr())
	feed := l.startFeed(t, topic, 2000)
	w.Start()
	l.assign(t, topic, partitions, "one")
	w.API().AwaitReady()
	awaitShare(w, topic, partitions)

	// A ZooKeeper restart does not affect the partitions.
	require.NoError(t, l.zookeeper.Kill())
	require.NoError(t, l.zookeeper.Start(t.Context()))
	awaitShare(w, topic, partitions)

	// After two thirds of the session timeout without a response, the worker suspends its partitions. It resumes them
	// in the same session.
	proxy.Blackhole()
	w.API().AwaitState(topic, partitions, "suspended")
	w.API().RequireNotReady(status.WorkerSuspended.Entry().Summary)
	require.NoError(t, proxy.Heal())
	awaitShare(w, topic, partitions)
	w.API().AwaitReady()

	// After its session has expired, the worker rejoins as a new member.
	proxy.Refuse()
	l.awaitGone(t, "one")
	w.API().AwaitState(topic, partitions, "suspended")
	require.NoError(t, proxy.Heal())
	w.API().AwaitReady()
	l.awaitStates(t, topic, partitions, "one", helix.Online)
	awaitShare(w, topic, partitions)

	// The worker stops while ZooKeeper is unreachable, so it cannot store its checkpoints. After the restart, it finds
	// out from the target which records were already mirrored.
	proxy.Refuse()
	l.kafka.AwaitGrowth(t, topic)
	w.Stop()
	require.NoError(t, proxy.Heal())
	w.Start()
	awaitShare(w, topic, partitions)
	proxy.Refuse()
	l.kafka.AwaitGrowth(t, topic)
	w.Kill()
	require.NoError(t, proxy.Heal())
	w.Start()
	written := feed.End()
	awaitShare(w, topic, partitions)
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
	w.Stop()
}
