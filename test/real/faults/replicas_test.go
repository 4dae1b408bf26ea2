package faults_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestTargetOfThreeBrokers runs the scenarios that need a replicated target. They run one after another on one cluster,
// because starting a cluster takes as much CPU time as a scenario. Each scenario except the last leaves all brokers
// running.
func TestTargetOfThreeBrokers(t *testing.T) { //nolint:tparallel // the subtests share the cluster
	testkit.Integration(t)
	t.Parallel()
	dst := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Brokers: 3, Proxy: true, Heap: "256m"})
	// The group scenario uses the cluster as a source. It comes first, while the coordinators are on different brokers.
	_ = t.Run("GroupSyncWithSourceBrokerDown", func(t *testing.T) { groupSyncWithSourceBrokerDown(t, dst) }) &&
		t.Run("UnreplicatedBatchesLost", func(t *testing.T) { unreplicatedBatchesLost(t, dst) }) &&
		t.Run("LeaderLostWhileFollowerPaused", func(t *testing.T) { leaderLostWhileFollowerPaused(t, dst, false) }) &&
		t.Run("LeaderLostWithTwoOwners", func(t *testing.T) {
			testkit.LongOnly(t)
			leaderLostWhileFollowerPaused(t, dst, true)
		}) &&
		t.Run("UncleanElection", func(t *testing.T) { uncleanElection(t, dst) })
}

// leaderAndFollower returns the leader and one follower of a topic's first partition, once all its replicas are in sync.
func leaderAndFollower(t *testing.T, k *kafkatest.Cluster, topic string) (leader, follower *kafkatest.Broker) {
	t.Helper()
	admin := kadm.NewClient(k.Client(t))
	var p kadm.PartitionDetail
	testkit.AwaitTrue(t, func() bool { // a broker that has just restarted or resumed can still report no leader
		topics, err := admin.ListTopics(t.Context(), topic)
		p = topics[topic].Partitions[0]
		return err == nil && p.Err == nil && p.Leader >= 0 && len(p.Replicas) > 0 && len(p.ISR) == len(p.Replicas)
	})
	for _, id := range p.Replicas {
		if id != p.Leader {
			follower = k.Broker(int(id))
		}
	}
	return k.Broker(int(p.Leader)), follower
}

// leaderLostWhileFollowerPaused pauses a follower, which may or may not drop out of the ISR. The function kills the
// mirror while some batches are not fully replicated. It then kills the leader, so the new leader may have a shorter
// log. A second owner of the same partitions could copy the records that the first one skips, so it needs its own run.
func leaderLostWhileFollowerPaused(t *testing.T, dst *kafkatest.Cluster, secondOwner bool) {
	t.Helper()
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	topic := kafkatest.Name(t, "replicated")
	src.CreateTopic(t, topic, 3, nil)
	dst.CreateTopic(t, topic, 3, map[string]string{"min.insync.replicas": "1"})
	flags := routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--commit-interval", "200ms")
	m := newMirror(t, "mirror", flags...)
	m.Start()
	awaitMirroring(t, m, src, topic)
	owners := []*harness.Process{m}
	if secondOwner {
		m.Stop()
		second := newMirror(t, "second", flags...)
		copyState(t, m, second)
		m.Start()
		second.Start()
		owners = append(owners, second)
	}
	f := startFeed(t, src, topic, restartRate())
	for round := range testkit.Size(1, 12) {
		leader, follower := leaderAndFollower(t, dst, topic)
		require.NoError(t, follower.Pause())
		// The paused follower is removed from the ISR after 3 s, and from the cluster after 4 s.
		randomDelay(t, 5*time.Second)
		m.Kill()
		m.Start()
		randomDelay(t, time.Second)
		require.NoError(t, leader.Kill())
		if round%2 == 0 {
			m.Kill()
			m.Start()
		}
		testkit.Sleep(t.Context(), 2*time.Second+rand.N(4*time.Second))
		require.NoError(t, follower.Resume())
		require.NoError(t, leader.Start(t.Context()))
		dst.AwaitInSync(t, topic)
	}
	written := f.End()
	for _, owner := range owners {
		owner.API().AwaitCaughtUp(topic)
		owner.Stop()
	}
	src.RequireCopy(t, dst, topic, "", written)
}

// uncleanElection elects a leader that lacks acknowledged records, while two mirrors run. Both mirrors must halt and
// report it. One is then reset with the command in its halt reason, and must copy the lost records. The cluster must use
// ZooKeeper, because a KRaft quorum would not survive the loss of two of the three nodes.
func uncleanElection(t *testing.T, dst *kafkatest.Cluster) {
	t.Helper()
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "unclean"
	src.CreateTopic(t, topic, 1, nil)
	mirrors := map[string]*harness.Process{}
	for _, name := range []string{"halt", "reset"} {
		dst.CreateTopic(t, topic+"."+name, 1, map[string]string{"unclean.leader.election.enable": "true", "min.insync.replicas": "1"})
		m := newMirror(t, name, routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--rename", "{topic}."+name)...)
		m.Args[0] = testkit.ShortTimers
		m.Configure("route: {id: " + name + "}\n")
		m.Start()
		mirrors[name] = m
	}
	src.Load(t, topic, 0, 100)
	for name, m := range mirrors {
		m.API().AwaitCaughtUp(topic)
		dst.AwaitInSync(t, topic+"."+name)
	}
	require.NoError(t, dst.Broker(1).Kill())
	require.NoError(t, dst.Broker(2).Kill())
	src.Load(t, topic, 100, 60)
	for _, m := range mirrors {
		m.API().AwaitCaughtUp(topic)
	}
	require.NoError(t, dst.Broker(0).Kill())
	require.NoError(t, dst.Broker(1).Start(t.Context()))
	src.Load(t, topic, 160, 40)

	mirrors["reset"].API().CLI(haltCommand(t, mirrors["reset"], topic, 1)...).OK(t)
	mirrors["reset"].API().AwaitCaughtUp(topic)
	require.Equal(t, ranges([2]int{0, 200}), numbers(t, dst, topic+".reset"))
	mirrors["halt"].API().AwaitEvent("target_changed", topic)
	mirrors["halt"].API().AwaitEvent("partition_halted", topic)
	require.Equal(t, ranges([2]int{0, 100}), numbers(t, dst, topic+".halt"))
}
