package helix_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// IDs such as HP4 number the Helix conformance cases. HP cases test the Go participant with a Java controller, HC cases
// test the Go controller with Java participants, and HA cases test the admin clients.

// With auto-join enabled, the Go participant creates its own instance znodes (conformance case HP1).
func TestGoParticipantAutoJoins(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.worker(a)
		l.view("0:a_1=ONLINE 1:a_1=ONLINE")

		config := l.tree.record("CONFIGS", "PARTICIPANT", a)
		require.Equal(l, a, config.ID)
		require.Equal(l, "a", config.Simple["HELIX_HOST"])
		require.Equal(l, "1", config.Simple["HELIX_PORT"])
		require.Equal(l, "true", config.Simple["HELIX_ENABLED"])
		require.Subset(l, l.tree.children("INSTANCES", a), []string{"CURRENTSTATES", "ERRORS", "HISTORY", "MESSAGES", "STATUSUPDATES"})
		live := l.tree.record("LIVEINSTANCES", a)
		require.Equal(l, a, live.ID)
		require.Equal(l, l.tree.session(a), live.Simple["SESSION_ID"])
		require.Equal(l, "0.6.8", live.Simple["HELIX_VERSION"])
		require.NotNil(l, live.List)
		require.NotNil(l, live.Map)
		require.Contains(l, l.admin.Do("instances"), a)
		require.Equal(l, []string{a, "a", "1", "true", "[]", "{}"}, l.admin.Do("instance", a), "Java reads the configuration")

		state := l.tree.record("INSTANCES", a, "CURRENTSTATES", l.tree.session(a), topicA)
		require.Equal(l, topicA, state.ID)
		require.Equal(l, l.tree.session(a), state.Simple["SESSION_ID"])
		require.Equal(l, "OnlineOffline", state.Simple["STATE_MODEL_DEF"])
	})
}

// A Java controller takes the Go participant's replicas offline and then drops them (conformance cases HP4 to HP6).
func TestGoParticipantIsTakenOfflineAndDropped(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		w := l.worker(a)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.view("0:a_1=ONLINE 1:a_1=ONLINE")

		l.admin.SetIdealState(topicA, ideal("0:a_1=OFFLINE 1:a_1=ONLINE"))
		l.view("0:a_1=OFFLINE 1:a_1=ONLINE")
		l.states(a, "0=OFFLINE 1=ONLINE")

		l.admin.SetIdealState(topicA, ideal("1:a_1=ONLINE"))
		l.view("1:a_1=ONLINE")
		l.states(a, "1=ONLINE")

		session := l.tree.session(a)
		l.admin.DropResource(topicA)
		wait(l.T, false, func() bool {
			return l.tree.exists("INSTANCES", a, "CURRENTSTATES", session, topicA) || l.tree.exists("EXTERNALVIEW", topicA)
		})
		require.False(l, l.tree.exists("CONFIGS", "RESOURCE", topicA))
		l.quiet(a)
		require.Equal(l, []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-DROPPED"}, w.ran("0"))
		require.Equal(l, []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-DROPPED"}, w.ran("1"))
	})
}

// A failed transition puts the replica in ERROR, from which it can be reset or dropped (conformance cases HP7 to HP9).
func TestGoParticipantFailsIsResetAndDropped(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		w := l.worker(a)
		w.hold("0", "OFFLINE", "ONLINE")
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		w.until("begin 0 OFFLINE-ONLINE")
		w.until("end 1 OFFLINE-ONLINE")
		l.failAndReset(a, "0", w.fail, w.succeed, func() {
			if l.old() {
				l.admin.SetIdealState(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE 2:a_1=ONLINE"))
				l.settled("0:a_1=ERROR 1:a_1=ONLINE 2:a_1=ONLINE")
				l.admin.SetIdealState(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
				l.settled("0:a_1=ERROR 1:a_1=ONLINE")
				require.Equal(l, []string{"OFFLINE-ONLINE"}, w.ran("0"), "no further transition may be sent for the failed partition")
			}
			l.admin.ResetPartition(a, topicA, "0")
		})
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE", "ERROR-OFFLINE", "OFFLINE-ONLINE"}, w.ran("0"))

		w.hold("0", "ONLINE", "OFFLINE")
		l.admin.SetIdealState(topicA, ideal("1:a_1=ONLINE"))
		w.until("begin 0 ONLINE-OFFLINE")
		w.fail("0", "ONLINE", "OFFLINE")
		l.settled("1:a_1=ONLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE", "ERROR-OFFLINE", "OFFLINE-ONLINE", "ONLINE-OFFLINE", "ERROR-DROPPED"}, w.ran("0"))
	})
}

// The Go participant's replicas go offline while their instance, partition or resource is disabled (conformance cases
// HP10 to HP13).
func TestGoParticipantIsDisabledAndEnabled(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		w := l.worker(a)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")

		l.admin.EnablePartition(a, topicA, "1", false)
		l.settled("0:a_1=ONLINE 1:a_1=OFFLINE")
		l.admin.EnablePartition(a, topicA, "1", true)
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")

		l.admin.EnableResource(topicA, false)
		l.settled("0:a_1=OFFLINE 1:a_1=OFFLINE")
		l.admin.EnableResource(topicA, true)
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")

		l.admin.EnableInstance(a, false)
		l.settled("0:a_1=OFFLINE 1:a_1=OFFLINE")
		l.admin.SetIdealState(topicA, ideal("1:a_1=ONLINE"))
		// Add another resource, so that the controller runs again and processes the earlier change.
		l.admin.AddResource("other", ideal("0:a_1=ONLINE"))
		wait(l.T, true, func() bool { return l.tree.exists("EXTERNALVIEW", topicA) })
		l.settled("0:a_1=OFFLINE 1:a_1=OFFLINE")
		l.admin.EnableInstance(a, true)
		l.settled("1:a_1=ONLINE")
		require.Contains(l, w.ran("0"), "OFFLINE-DROPPED")

		if !l.old() {
			return // Helix 1.4 drops replicas in ERROR
		}
		w.fail("5", "OFFLINE", "ONLINE")
		l.admin.SetIdealState(topicA, ideal("1:a_1=ONLINE 5:a_1=ONLINE"))
		l.settled("1:a_1=ONLINE 5:a_1=ERROR")
		w.succeed("5", "OFFLINE", "ONLINE")
		l.admin.EnableInstance(a, false)
		l.settled("1:a_1=OFFLINE 5:a_1=ERROR")
		l.admin.EnableInstance(a, true)
		l.settled("1:a_1=ONLINE 5:a_1=ERROR")
	})
}

// A partition moves to a Java participant and back to the Go participant (conformance case HP14).
func TestPartitionMovesBetweenGoAndJavaParticipants(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		w := l.worker(a)
		p := l.java.Participant(l.T, l.cluster, b)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE")

		w.hold("0", "ONLINE", "OFFLINE")
		l.admin.SetIdealState(topicA, ideal("0:b_2=ONLINE"))
		w.until("begin 0 ONLINE-OFFLINE")
		// When this resource is ONLINE, the controller has processed the earlier changes.
		l.admin.AddResource("other", ideal("9:b_2=ONLINE"))
		wait(l.T, true, func() bool { return slices.Contains(javaLog(p), "end 9 OFFLINE-ONLINE") })
		if l.old() {
			require.NotContains(l, javaLog(p), "begin 0 OFFLINE-ONLINE", "the new owner must wait until the old owner is OFFLINE")
		}
		w.succeed("0", "ONLINE", "OFFLINE")
		l.settled("0:b_2=ONLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-DROPPED"}, w.ran("0"))

		p.Hold("0", "ONLINE", "OFFLINE")
		l.admin.SetIdealState(topicA, ideal("0:a_1=ONLINE"))
		wait(l.T, true, func() bool { return slices.Contains(javaLog(p), "begin 0 ONLINE-OFFLINE") })
		p.Succeed("0", "ONLINE", "OFFLINE")
		l.settled("0:a_1=ONLINE")
	})
}

// The ideal state is changed back while a transition is still running. The replica must end up in the state that was
// requested last (conformance case HP15).
func TestIdealStateRevertsDuringTransition(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		w := l.worker(a)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE")
		w.hold("0", "ONLINE", "OFFLINE")
		l.admin.SetIdealState(topicA, ideal("0:a_1=OFFLINE"))
		w.until("begin 0 ONLINE-OFFLINE")
		// When partition 1 is ONLINE, the controller has processed the change.
		l.admin.SetIdealState(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.states(a, "0=ONLINE 1=ONLINE")
		require.Len(l, l.tree.children("INSTANCES", a, "MESSAGES"), 1)
		w.succeed("0", "ONLINE", "OFFLINE")
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-ONLINE"}, w.ran("0"))
	})
}

// The participant receives invalid messages while a Java controller is the leader (conformance cases HP16 to HP18).
func TestGoParticipantIgnoresInvalidMessages(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startJavaController()
		w := l.worker(a)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE")
		before := w.log()

		noOp := newRecord("noop-1")
		noOp.Simple = map[string]string{
			"MSG_ID": "noop-1", "MSG_TYPE": "NO_OP", "MSG_STATE": "new", "SRC_NAME": a, "TGT_NAME": a, "TGT_SESSION_ID": "*", "CREATE_TIMESTAMP": "1",
		}
		l.tree.put(noOp, "INSTANCES", a, "MESSAGES", "noop-1")
		l.tree.put(l.tree.transition("again", a, "0", "OFFLINE", "ONLINE"), "INSTANCES", a, "MESSAGES", "again")
		l.tree.put(l.tree.transition("unknown", a, "7", "ONLINE", "OFFLINE"), "INSTANCES", a, "MESSAGES", "unknown")
		l.quiet(a)
		require.Equal(l, before, w.log(), "no transition was run")
		require.NotContains(l, l.tree.line(a, topicA), "7=ERROR")
		require.Contains(l, l.tree.line(a, topicA), "0=ONLINE")

		l.admin.SetIdealState(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")
	})
}

// The Go participant handles messages that contain the transitions of many partitions (conformance cases HP25, HP26).
func TestGoParticipantHandlesBatches(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		partitions := size(200, 1000)
		l.startJavaController()
		w := l.worker(a)
		w.hold("17", "OFFLINE", "ONLINE")
		l.admin.AddResource(topicA, ideal("BATCH_MESSAGE_MODE=true "+many(partitions, a, "ONLINE")))
		w.until("begin 17 OFFLINE-ONLINE")
		require.Len(l, l.tree.children("INSTANCES", a, "MESSAGES"), 1)
		l.failAndReset(a, "17", w.fail, w.succeed, func() {
			require.Equal(l, "ONLINE", l.tree.states(a, topicA)["18"], "the other partitions in the batch must not be affected")
			l.admin.ResetPartition(a, topicA, "17")
		})
		l.settled(many(partitions, a, "ONLINE"))

		session := l.tree.session(a)
		l.admin.DropResource(topicA)
		wait(l.T, false, func() bool { return l.tree.exists("INSTANCES", a, "CURRENTSTATES", session, topicA) })
		l.quiet(a)
		for p := range partitions {
			ran := w.ran(strconv.Itoa(p))
			require.Equal(l, []string{"ONLINE-OFFLINE", "OFFLINE-DROPPED"}, ran[len(ran)-2:], "partition %d", p)
		}
	})
}
