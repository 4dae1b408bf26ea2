package helix_test

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/javahelix"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// proxy returns a ZooKeeper proxy whose connections a test can cut.
func (l *testEnv) proxy() *kafkatest.Proxy {
	l.Helper()
	p, err := kafkatest.NewProxy(l.addr)
	require.NoError(l, err)
	l.Cleanup(func() { require.NoError(l, p.Close()) })
	return p
}

// After its ZooKeeper session expires, the Go participant rejoins with a new session (conformance case HP19).
func TestGoParticipantRejoinsAfterSessionExpiry(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		way := l.proxy()
		w := l.workerVia(way.Addr(), a, session)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")
		before := l.tree.session(a)

		way.Refuse()
		l.expire("LIVEINSTANCES", a)
		l.view("")
		l.admin.SetIdealState(topicA, ideal("0:a_1=ONLINE"))
		require.NoError(l, way.Heal())
		l.settled("0:a_1=ONLINE")
		now := l.tree.session(a)
		require.NotEqual(l, before, now)
		require.Equal(l, []string{now}, l.tree.children("INSTANCES", a, "CURRENTSTATES"), "the old session's states must be carried over and then deleted")
		require.Equal(l, []string{"OFFLINE-ONLINE", "OFFLINE-ONLINE"}, w.ran("0"))
		require.Equal(l, []string{"OFFLINE-ONLINE", "OFFLINE-DROPPED"}, w.ran("1"), "a partition removed during the outage must be dropped")
		require.Contains(l, w.log(), "reset 0")
		require.Contains(l, w.log(), "reset 1")
	})
}

// After a short network outage, the Go participant keeps its ZooKeeper session and repeats no transition (conformance
// case HP20).
func TestGoParticipantReconnectsWithinSession(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		way := l.proxy()
		w := l.workerVia(way.Addr(), a, session)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE")
		before := l.tree.session(a)

		way.Refuse()
		l.admin.SetIdealState(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		wait(l.T, 1, func() int { return len(l.tree.children("INSTANCES", a, "MESSAGES")) })
		require.NoError(l, way.Heal())
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")
		require.Equal(l, before, l.tree.session(a))
		require.Equal(l, []string{"begin 0 OFFLINE-ONLINE", "end 0 OFFLINE-ONLINE", "begin 1 OFFLINE-ONLINE", "end 1 OFFLINE-ONLINE"}, w.log())
	})
}

// A participant dies without closing its ZooKeeper session. Its replacement starts immediately and must wait for that
// session to expire (conformance case HP21).
func TestGoParticipantWaitsForPreviousSession(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		way := l.proxy()
		first := l.workerVia(way.Addr(), a, 4*time.Second)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE")
		before := l.tree.session(a)
		way.Refuse()

		second := l.worker(a)
		first.stop()
		l.settled("0:a_1=ONLINE")
		now := l.tree.session(a)
		require.NotEqual(l, before, now)
		require.Equal(l, []string{now}, l.tree.children("INSTANCES", a, "CURRENTSTATES"))
		require.Equal(l, []string{"OFFLINE-ONLINE"}, second.ran("0"))
	})
}

// A restarted Go participant deletes the messages that were sent to its previous session (conformance cases HP22,
// HP23).
func TestGoParticipantRejoinsWithStaleMessages(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		first := l.worker(a)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE")
		old := l.tree.transition("old", a, "0", "ONLINE", "OFFLINE")
		first.stop()
		require.Empty(l, l.tree.session(a), "the participant must leave immediately")
		l.view("")

		l.tree.put(old, "INSTANCES", a, "MESSAGES", "old")
		second := l.worker(a)
		l.settled("0:a_1=ONLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE"}, second.ran("0"))
	})
}

// The Java controller is killed while transitions are in progress. The Go participant must not run any transition twice
// (conformance case HP28).
func TestGoParticipantSurvivesJavaControllerCrash(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		partitions := size(150, 1000)
		doomed := javahelix.Start(l.T, l.version, l.addr, session)
		require.True(l, doomed.Controller(l.T, l.cluster, "ctrl_9").IsLeader())
		heir := l.startJavaController()
		require.False(l, heir.IsLeader())
		w := l.worker(a)
		w.hold("0", "OFFLINE", "ONLINE")
		l.admin.AddResource(topicA, ideal(many(partitions, a, "ONLINE")))
		w.until("begin 0 OFFLINE-ONLINE")
		require.NoError(l, doomed.Kill())
		l.expire("CONTROLLER", "LEADER")
		wait(l.T, true, heir.IsLeader)
		w.succeed("0", "OFFLINE", "ONLINE")
		l.settled(many(partitions, a, "ONLINE"))
		for p := range partitions {
			require.Equal(l, []string{"OFFLINE-ONLINE"}, w.ran(strconv.Itoa(p)), "partition %d", p)
		}
	})
}

// A Java controller cancels a pending transition. Only newer Helix releases support this (conformance case HP29).
func TestJavaControllerCancelsPendingTransition(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.admin.Do("setConfig", "STATE_TRANSITION_CANCELLATION_ENABLED=true")
		l.startJavaController()
		w := l.worker(a)
		w.hold("0", "OFFLINE", "ONLINE")
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		w.until("begin 0 OFFLINE-ONLINE")
		l.admin.SetIdealState(topicA, ideal("0:a_1=OFFLINE 1:a_1=ONLINE"))
		wait(l.T, true, func() bool { return slices.Contains(w.log(), "end 1 OFFLINE-ONLINE") })
		w.succeed("0", "OFFLINE", "ONLINE")
		l.settled("0:a_1=OFFLINE 1:a_1=ONLINE")
	})
}

// Java formats session IDs of 2^63 and above as unsigned numbers, and the Go participant must do the same (conformance
// case HP30).
func TestSessionIdsWithTheHighestBit(t *testing.T) {
	eachVersion(t, func(t *testing.T, version string) {
		t.Helper()
		javahelix.Require(t)
		addr := startHighZooKeeper(t)
		l := &testEnv{T: t, version: version, cluster: clusterOf(t), addr: addr}
		l.java = javahelix.Start(t, version, addr, session)
		l.admin = l.java.Admin(t, l.cluster)
		l.tree = openTree(t, addr, l.cluster)
		l.admin.AddCluster(map[string]string{"allowParticipantAutoJoin": "true"})
		l.startJavaController()
		w := l.worker(a)
		require.Len(t, l.tree.session(a), 16, "the highest bit is set")
		require.Equal(t, l.tree.session(a), l.tree.record("LIVEINSTANCES", a).Simple["SESSION_ID"])
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE")
		l.admin.DropResource(topicA)
		wait(t, false, func() bool { return l.tree.exists("EXTERNALVIEW", topicA) })
		require.Equal(t, []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-DROPPED"}, w.ran("0"))
	})
}

// startHighZooKeeper starts a ZooKeeper server with server ID 200 and returns its address. The server ID is the top
// byte of every session ID. Only ensemble members have a server ID, so this is an ensemble of one.
func startHighZooKeeper(t *testing.T) string {
	t.Helper()
	server := harness.NewProcess(t, "zookeeper")
	ports, err := kafkad.FreePorts(3)
	require.NoError(t, err)
	addr := kafkad.Loopback(ports[2])
	server.WriteFile("myid", "200")
	config := server.WriteFile("zoo.cfg", fmt.Sprintf(
		"dataDir=%s\ntickTime=3000\ninitLimit=20\nsyncLimit=20\nstandaloneEnabled=false\nadmin.enableServer=false\nserver.200=%s:%d;%s\n",
		server.Dir, kafkad.Loopback(ports[0]), ports[1], addr,
	))
	libs, err := kafkatest.Libs(kafkatest.Kafka3)
	require.NoError(t, err)
	java, err := kafkatest.JDK("java")
	require.NoError(t, err)
	server.Args, err = kafkad.Install{Java: java, Libs: libs}.Command(server.Dir, "256m", "org.apache.zookeeper.server.quorum.QuorumPeerMain", config)
	require.NoError(t, err)
	server.Start()
	wait(t, true, func() bool {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return false
		}
		return conn.Close() == nil
	}, "the server did not start listening")
	return addr
}
